// Socket.swift: a TCP connection on loopback, for code on the main actor.
// Belongs here: reading, writing and closing. Never here: listening (Port.swift), what the bytes mean.

import Glibc
import NIOCore
import NIOPosix
import Synchronization
import Transport

/// All sockets share one thread, which only moves bytes.
nonisolated let socketThread = MultiThreadedEventLoopGroup(numberOfThreads: 1)

/// A connection that reads only on request, so that a slow receiver slows down the sender.
nonisolated final class Socket: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer

    let localPort: Int
    let remotePort: Int
    private let channel: any Channel
    private let input = AsyncStream<[UInt8]>.makeStream()
    /// Whether the current read has produced bytes.
    private let hasBytes = Atomic(false)

    private static let tlsName = "tls"

    private init(_ channel: any Channel) {
        self.channel = channel
        localPort = channel.localAddress?.port ?? 0
        remotePort = channel.remoteAddress?.port ?? 0
    }

    /// Configures a channel and adds a `Socket` as its handler; call this on the channel's event loop.
    static func attach(to channel: any Channel, tls: TLSTerminator? = nil) throws -> Socket {
        let socket = Socket(channel)
        try channel.syncOptions?.setOption(.autoRead, value: false)
        try channel.syncOptions?.setOption(.maxMessagesPerRead, value: 1)
        try channel.syncOptions?.setOption(.tcpOption(.tcp_nodelay), value: 1)
        if let handler = tls?.makeHandler(on: channel.eventLoop) {
            try channel.pipeline.syncOperations.addHandler(handler, name: tlsName)
        }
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

    /// Queues bytes, and calls `completion` once they and all earlier ones are written, or the connection has failed.
    func send(_ bytes: [UInt8], completion: @escaping @Sendable () -> Void) {
        channel.writeAndFlush(ByteBuffer(bytes: bytes)).whenComplete { _ in completion() }
    }

    /// Sends bytes, and waits for the completion.
    func write(_ bytes: [UInt8]) async {
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            send(bytes) { continuation.resume() }
        }
    }

    func close() { channel.close(promise: nil) }

    /// Closes the connection with a TCP reset.
    func reset() {
        _ = (channel as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: 1, l_linger: 0))
        channel.eventLoop.execute { [channel] in
            // Closing below the TLS handler sends no alert, which would make the reset look orderly.
            do {
                try channel.pipeline.syncOperations.context(name: Self.tlsName).close(promise: nil)
            } catch {
                channel.close(promise: nil)
            }
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        hasBytes.store(true, ordering: .relaxed)
        input.continuation.yield(Array(unwrapInboundIn(data).readableBytesView))
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        // A handshake or a part of a TLS record yields nothing.
        if !hasBytes.exchange(false, ordering: .relaxed) { context.read() }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { close() }

    func handlerRemoved(context: ChannelHandlerContext) { input.continuation.finish() }
}
