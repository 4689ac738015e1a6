// PeerClientRelay.swift: clients at the port for members, where a member's certificate makes one a client too.
// Belongs here: telling them by their first bytes, leading them to the port for clients. Never here: who may
// (PeerTLS.swift), what is served.
// Members are served by the one loop that also decides, clients by others: so bytes are passed on, and nothing more.

import NIOCore
import NIOPosix
import Synchronization

/// Where clients that come to the port for members are served.
public final class PeerClientRelay: Sendable {
    private let address: ListenerAddress
    private let countMax: Int
    private let count = Atomic<Int>(0)

    /// - Parameter address: the listener for clients, without TLS.
    public init(servedAt address: ListenerAddress, countMax: Int = PeerLimits().relayedClientsMax) {
        self.address = address
        self.countMax = countMax
    }

    /// Whether a connection begins as HTTP/2 does, whose first line no hello has.
    static func isHTTP2Preface(_ received: ByteBuffer) -> Bool {
        received.readableBytesView.starts(with: "PRI ".utf8)
    }

    /// Joins a connection with a new one to the listener; on its loop.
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

/// Writes what one connection says to another one of the same loop, no faster than that takes it.
private final class RelayHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private var other: (any Channel)?
    /// What came before there was another one.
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
        // An empty write ends when all before it have.
        let relay = NIOLoopBound(self, eventLoop: context.eventLoop)
        other.writeAndFlush(ByteBuffer()).whenComplete { _ in relay.value.setReading(true) }
    }

    private func setReading(_ isOn: Bool) {
        // On a channel that is closing this fails, and means nothing any more.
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
