// PeerClientRelay.swift: relays clients that connect to the peer port with a member's certificate.
// Belongs here: recognizing clients by their first bytes, and relaying them to the client listener. Never here:
// authentication (PeerTLS.swift), serving requests.
// Peer connections share the replica's event loop, so that loop only copies the bytes; other loops serve the requests.

import NIOCore
import NIOPosix
import Synchronization

/// Relays client connections from the peer port to the client listener.
public final class PeerClientRelay: Sendable {
    private let address: ListenerAddress
    private let countMax: Int
    private let count = Atomic<Int>(0)

    /// Creates a relay to `address`, a client listener without TLS, for up to `countMax` connections.
    public init(servedAt address: ListenerAddress, countMax: Int = PeerLimits().relayedClientsMax) {
        self.address = address
        self.countMax = countMax
    }

    /// Whether the bytes start like the HTTP/2 preface, which a peer hello never does.
    static func isHTTP2Preface(_ received: ByteBuffer) -> Bool {
        received.readableBytesView.starts(with: "PRI ".utf8)
    }

    /// Connects to the client listener and relays `channel` to it, starting with `bytes`; call on the channel's loop.
    func connect(_ channel: any Channel, first bytes: ByteBuffer) {
        guard count.wrappingAdd(1, ordering: .relaxed).newValue <= countMax else {
            count.wrappingSubtract(1, ordering: .relaxed)
            channel.close(promise: nil)
            return
        }
        channel.closeFuture.whenComplete { [self] _ in
            count.wrappingSubtract(1, ordering: .relaxed)
        }
        let inbound = RelayHandler()
        do {
            try channel.pipeline.syncOperations.addHandler(inbound)
        } catch {
            return channel.close(promise: nil)
        }
        inbound.hold(bytes)
        let held = NIOLoopBound(inbound, eventLoop: channel.eventLoop)
        dial(from: channel.eventLoop).whenComplete { result in
            guard case .success(let other) = result, channel.isActive else {
                if case .success(let other) = result { other.close(promise: nil) }
                return channel.close(promise: nil)
            }
            let outbound = RelayHandler()
            do {
                try other.pipeline.syncOperations.addHandler(outbound)
            } catch {
                other.close(promise: nil)
                return channel.close(promise: nil)
            }
            outbound.join(channel)
            held.value.join(other)
        }
    }

    private func dial(from loop: any EventLoop) -> EventLoopFuture<any Channel> {
        let bootstrap = ClientBootstrap(group: loop)
            .channelOption(.writeBufferWaterMark, value: PeerSockets.waterMark)
        return switch address {
        case .unix(let path): bootstrap.connect(unixDomainSocketPath: path)
        case .tcp(let host, let port): bootstrap.connect(host: host, port: port)
        }
    }
}

/// Copies one channel's input to another channel on the same loop, with backpressure.
private final class RelayHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private var other: (any Channel)?
    /// Bytes received before the other channel was connected.
    private var held = ByteBuffer()
    private var context: ChannelHandlerContext?

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func hold(_ bytes: ByteBuffer) {
        held.writeImmutableBuffer(bytes)
        setReading(false)
    }

    func join(_ other: any Channel) {
        self.other = other
        if held.readableBytes > 0 { other.writeAndFlush(held, promise: nil) }
        held = ByteBuffer()
        setReading(true)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        guard let other else { return hold(bytes) }
        other.writeAndFlush(bytes, promise: nil)
        guard !other.isWritable else { return }
        setReading(false)
        // An empty write completes once all earlier writes have completed.
        let relay = NIOLoopBound(self, eventLoop: context.eventLoop)
        other.writeAndFlush(ByteBuffer()).whenComplete { _ in relay.value.setReading(true) }
    }

    private func setReading(_ isOn: Bool) {
        // This fails only on a closing channel, where it no longer matters.
        context?.channel.setOption(.autoRead, value: isOn).whenFailure { _ in }
    }

    func channelInactive(context: ChannelHandlerContext) {
        other?.close(promise: nil)
        other = nil
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}
