// Socket.swift: a TCP connection on loopback, for code on the main actor.
// Belongs here: reading, writing and closing. Never here: listening (Port.swift), what the bytes mean.

import Glibc
import NIOCore
import NIOPosix

/// All sockets share one thread, which only moves bytes.
nonisolated let socketThread = MultiThreadedEventLoopGroup(numberOfThreads: 1)

/// A connection that reads only on request, so that a slow receiver slows down the sender.
nonisolated final class Socket: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer

    let localPort: Int
    let remotePort: Int
    private let channel: any Channel
    private let input = AsyncStream<[UInt8]>.makeStream()

    private init(_ channel: any Channel) {
        self.channel = channel
        localPort = channel.localAddress?.port ?? 0
        remotePort = channel.remoteAddress?.port ?? 0
    }

    /// Configures a channel and adds a `Socket` as its handler; call this on the channel's event loop.
    static func attach(to channel: any Channel) throws -> Socket {
        let socket = Socket(channel)
        try channel.syncOptions?.setOption(.autoRead, value: false)
        try channel.syncOptions?.setOption(.maxMessagesPerRead, value: 1)
        try channel.syncOptions?.setOption(.tcpOption(.tcp_nodelay), value: 1)
        try channel.pipeline.syncOperations.addHandler(socket)
        return socket
    }

    /// Connects to a loopback port; nil if the connection fails.
    static func connect(to port: Int) async -> Socket? {
        do {
            let address = try SocketAddress(ipAddress: "127.0.0.1", port: port)
            return try await ClientBootstrap(group: socketThread).connect(to: address) { channel in
                channel.eventLoop.makeCompletedFuture { try attach(to: channel) }
            }
        } catch {
            return nil
        }
    }

    /// The next bytes; nil at the end of the connection.
    func read() async -> [UInt8]? {
        channel.read()
        var chunks = input.stream.makeAsyncIterator()
        return await chunks.next()
    }

    /// Sends bytes, and waits until they and all earlier ones are written, or the connection has failed.
    func write(_ bytes: [UInt8]) async {
        await withCheckedContinuation { continuation in
            channel.writeAndFlush(ByteBuffer(bytes: bytes)).whenComplete { _ in
                continuation.resume()
            }
        }
    }

    func close() { channel.close(promise: nil) }

    /// Closes the connection with a TCP reset.
    func reset() {
        _ = (channel as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: 1, l_linger: 0))
        close()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        input.continuation.yield(Array(unwrapInboundIn(data).readableBytesView))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { close() }

    func handlerRemoved(context: ChannelHandlerContext) { input.continuation.finish() }
}
