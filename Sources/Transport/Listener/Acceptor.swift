// Acceptor.swift: builds the pipeline of an accepted connection.
// Belongs here: connection limits, and adding TLS. Never here: protocol detection (ProtocolDetector.swift).

internal import Calls
import NIOCore
import Synchronization

struct Acceptor: Sendable {
    let configuration: ListenerConfiguration
    let registry: HandlerRegistry
    let children: ConnectionSet
    let allowance: ConnectionAllowance
    let tls: TLSContextSource?

    /// Called on the connection's loop; a failed future closes the connection.
    func accept(_ channel: any Channel) -> EventLoopFuture<Void> {
        let counters = registry.counters
        let address = channel.remoteAddress.map { $0.text ?? "unix" } ?? "unknown"
        let loop = registry.context(of: channel.eventLoop)
        let bytes = ConnectionCharge.initialBytes(mayBeTLS: tls != nil)
        guard loop.admits(channel, bytes: bytes, from: address), admit(channel, address) else {
            loop.reserve.remove(channel)
            counters.connectionsRefused.wrappingAdd(1, ordering: .relaxed)
            return channel.eventLoop.makeFailedFuture(ChannelError.connectionLimit)
        }
        counters.connectionsAccepted.wrappingAdd(1, ordering: .relaxed)
        counters.connectionsOpen.wrappingAdd(1, ordering: .relaxed)
        let (small, normal) = Limits.readBufferBytesMax
        let charge = ConnectionCharge(
            bytes: bytes, readBytesMax: configuration.limits.hasSmallBuffers ? small : normal,
            to: loop.memory)
        loop.connectionCount += 1
        channel.closeFuture.whenComplete { [children, allowance] _ in
            charge.release()
            loop.connectionCount -= 1
            loop.reserve.remove(channel)
            children.remove(channel)
            allowance.release()
            counters.connectionsOpen.wrappingSubtract(1, ordering: .relaxed)
        }
        return channel.eventLoop.makeCompletedFuture {
            try channel.syncOptions?.setOption(.recvAllocator, value: charge)
            try configure(channel.pipeline.syncOperations, loop, charge, address: address)
        }
    }

    /// Reserves a connection slot in the process and in this listener; reports and returns false if either is full.
    private func admit(_ channel: any Channel, _ address: String) -> Bool {
        guard allowance.take(for: address) else { return false }
        guard children.insert(channel) else {
            allowance.release()
            registry.report(
                .connectionRefused(peer: address, limit: configuration.limits.connectionsMax))
            return false
        }
        return true
    }

    private func configure(
        _ pipeline: ChannelPipeline.SynchronousOperations, _ loop: LoopContext,
        _ charge: ConnectionCharge, address: String
    ) throws {
        let isTLS = tls != nil && !configuration.acceptsPlainText
        if let tls, isTLS { try pipeline.addHandler(handler(of: tls, loop, address)) }
        let detector = ProtocolDetector(
            loop: loop, peer: PeerInfo(address: address, isTLS: isTLS),
            limits: configuration.limits, servesRPC: configuration.servesRPC,
            servesHTTP: configuration.servesHTTP)
        detector.charge = charge
        if let tls, !isTLS { detector.makeTLS = { handler(of: tls, loop, address) } }
        try pipeline.addHandler(detector)
    }

    private func handler(
        of tls: TLSContextSource, _ loop: LoopContext, _ address: String
    ) -> TLSHandler {
        let handler = TLSHandler(
            role: .accepting, buffers: loop.tlsBuffers,
            context: tls.current(at: loop.nowNanoseconds), peer: address,
            timeoutNanoseconds: configuration.limits.handshakeTimeoutNanoseconds,
            report: { loop.reportFailure($0) },
            inspect: { TLSInspection(fault: tls.rules.fault(of: $0)) })
        handler.clientCertificates = configuration.clientCertificates
        return handler
    }
}

extension ChannelError {
    /// An arbitrary error, used only to make NIO close a refused connection.
    fileprivate static var connectionLimit: ChannelError { .ioOnClosedChannel }
}
