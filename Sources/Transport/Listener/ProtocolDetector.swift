// ProtocolDetector.swift: detects a new connection's protocol, installs its handlers, and removes itself.
// Belongs here: the HTTP/2 preface, the ALPN result, the timeout for the first bytes. Never here: the protocols.
// Source: Rules.md G15; RFC 9113 section 3.4.

internal import Calls
import NIOCore

// Guarded by the connection's event loop.
final class ProtocolDetector: ChannelInboundHandler, RemovableChannelHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private enum Detection {
        case http1
        case http2
        case tls
        case undecided
    }

    private static let preface: StaticString = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

    private let loop: LoopContext
    private var peer: PeerInfo
    private let limits: ConnectionLimits
    private let servesRPC: Bool
    private let servesHTTP: Bool
    /// Creates the TLS handler on a port that accepts both TLS and plaintext; nil on other ports.
    var makeTLS: (() -> TLSHandler)?
    /// The connection's memory charge, which is corrected once the protocol is known.
    var charge: ConnectionCharge?
    private var certificateCount = 0
    private var received: ByteBuffer?
    private var timeout: Scheduled<Void>?
    private var isDecided = false

    init(
        loop: LoopContext, peer: PeerInfo, limits: ConnectionLimits, servesRPC: Bool,
        servesHTTP: Bool = true
    ) {
        self.loop = loop
        self.peer = peer
        self.limits = limits
        self.servesRPC = servesRPC
        self.servesHTTP = servesHTTP
    }

    func handlerAdded(context: ChannelHandlerContext) {
        if !peer.isTLS { startTimer(context) }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        timeout?.cancel()
    }

    func channelInactive(context: ChannelHandlerContext) {
        timeout?.cancel()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        loop.reportFailure(.connectionFailed(peer: peer.address, reason: SystemErrorText.of(error)))
        context.close(promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is DrainEvent, !isDecided {
            context.close(promise: nil)
        } else if let handshake = event as? TLSHandshakeEvent {
            if let fault = handshake.inspection.fault {
                loop.reportFailure(.handshakeFailed(peer: peer.address, reason: fault))
                context.close(promise: nil)
                return
            }
            peer.certificateCommonName = handshake.commonName
            peer.isGuest = handshake.isGuest
            peer.certificateIssuer = handshake.admission?.issuer
            peer.managedRights = handshake.admission?.rights
            certificateCount = handshake.certificateCount
            switch handshake.applicationProtocol {
            case "h2": install(.http2, context)
            case "http/1.1": install(.http1, context)
            // Without ALPN, the client's first bytes decide between HTTP/1.1 and HTTP/2.
            default: startTimer(context)
            }
        } else {
            context.fireUserInboundEventTriggered(event)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var buffer = unwrapInboundIn(data)
        guard !isDecided else {
            context.fireChannelRead(data)
            return
        }
        if var earlier = received {
            earlier.writeBuffer(&buffer)
            received = earlier
        } else {
            received = buffer
        }
        install(detect(), context)
    }

    private func detect() -> Detection {
        guard let received else { return .undecided }
        return received.withUnsafeReadableBytes { bytes in
            if bytes.first == 0x16, !peer.isTLS { return .tls }
            let count = min(bytes.count, Self.preface.utf8CodeUnitCount)
            let expected = UnsafeRawBufferPointer(start: Self.preface.utf8Start, count: count)
            guard equalBytes(UnsafeRawBufferPointer(rebasing: bytes[..<count]), expected) else {
                return .http1
            }
            return count == Self.preface.utf8CodeUnitCount ? .http2 : .undecided
        }
    }

    private func install(_ detection: Detection, _ context: ChannelHandlerContext) {
        let pipeline = context.pipeline.syncOperations
        do {
            switch detection {
            case .undecided: return
            case .tls:
                guard let makeTLS else {
                    loop.reportFailure(.tlsOnPlainText(peer: peer.address))
                    context.close(promise: nil)
                    return
                }
                return try begin(makeTLS(), pipeline)
            case .http2:
                try pipeline.addHandler(
                    HTTP2Connection(
                        loop: loop, peer: peer, limits: limits, servesRPC: servesRPC,
                        servesHTTP: servesHTTP))
            case .http1 where !servesHTTP:
                // Close the connection, as etcd does on a gRPC-only port.
                loop.reportFailure(
                    .protocolError(
                        peer: peer.address, reason: "it spoke HTTP/1.1 where only gRPC is served"))
                context.close(promise: nil)
                return
            case .http1:
                try HTTP1Pipeline(loop: loop, peer: peer, limits: limits).install(
                    on: context.channel)
            }
        } catch {
            context.fireErrorCaught(error)
            context.close(promise: nil)
            return
        }
        isDecided = true
        charge?.update(
            bytes: ConnectionCharge.bytes(
                isHTTP2: detection == .http2, isTLS: peer.isTLS, certificates: certificateCount))
        timeout?.cancel()
        if let received {
            self.received = nil
            context.fireChannelRead(wrapInboundOut(received))
        }
        pipeline.removeHandler(self, promise: nil)
    }

    /// Inserts TLS ahead of this handler, which then detects the protocol inside the TLS connection.
    private func begin(
        _ tls: TLSHandler, _ pipeline: ChannelPipeline.SynchronousOperations
    ) throws {
        timeout?.cancel()
        peer.isTLS = true
        let records = received
        received = nil
        try pipeline.addHandler(tls, position: .before(self))
        if let records { pipeline.fireChannelRead(NIOAny(records)) }
    }

    private func startTimer(_ context: ChannelHandlerContext) {
        let channel = context.channel
        timeout = loop.eventLoop.scheduleTask(
            in: .nanoseconds(limits.firstByteTimeoutNanoseconds)
        ) { [weak self] in
            guard let self, !self.isDecided else { return }
            self.loop.reportFailure(
                .connectionTimedOut(peer: self.peer.address, phase: "no request arrived"))
            channel.close(promise: nil)
        }
    }
}
