// Listener.swift: one listening socket and the connections it accepted.
// Belongs here: accept, count, drain, close. Never here: protocols and their handlers (ProtocolDetector.swift).

import NIOCore
import NIOPosix
import Synchronization

/// A listening socket.
public final class Listener: Sendable {
    private let channel: any Channel
    private let children: ConnectionSet
    /// The file of a Unix socket, which is removed when the listener closes; nil for TCP.
    private let socketFile: UnixSocketFile?

    private init(channel: any Channel, children: ConnectionSet, socketFile: UnixSocketFile?) {
        self.channel = channel
        self.children = children
        self.socketFile = socketFile
    }

    /// Binds the address and begins to accept; must not be called on an event loop.
    ///
    /// - Parameter allowance: the connection limit that this listener shares with other listeners.
    public static func bind(
        _ configuration: ListenerConfiguration, registry: HandlerRegistry,
        allowance: ConnectionAllowance = ConnectionAllowance()
    ) throws(TransportError) -> Listener {
        let children = ConnectionSet(max: configuration.limits.connectionsMax)
        registry.diversion.add(children)
        let acceptor = Acceptor(
            configuration: configuration, registry: registry, children: children,
            allowance: allowance,
            tls: try configuration.tls.map { (tls) throws(TransportError) in
                try TLSContextSource(tls, report: registry.report)
            })
        var bootstrap = ServerBootstrap(group: registry.group)
            .serverChannelOption(.backlog, value: Limits.acceptBacklog)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AcceptPause(allowance))
                }
            }
            .childChannelOption(
                .writeBufferWaterMark,
                value: .init(
                    low: Limits.channelWaterMarks.low, high: Limits.channelWaterMarks.high)
            )
            .childChannelInitializer { channel in
                TCPKeepalive.standard.enable(on: channel)
                return acceptor.accept(channel)
            }
        if configuration.limits.hasSmallBuffers, case .tcp = configuration.address {
            bootstrap = bootstrap.childChannelOption(.tcpOption(.unsentBytesMax), value: 64 << 10)
        }
        let address = configuration.address
        var socketFile: UnixSocketFile?
        if case .unix(let path) = address { socketFile = try UnixSocketFile(path) }
        do {
            let channel = try bind(bootstrap, address, configuration.reusesPort)
            socketFile?.restoreAccess(else: configuration.socketMode)
            return Listener(channel: channel, children: children, socketFile: socketFile)
        } catch {
            throw .bind(address: "\(address)", reason: SystemErrorText.of(error))
        }
    }

    private static func bind(
        _ bootstrap: ServerBootstrap, _ address: ListenerAddress, _ reusesPort: Bool
    ) throws -> any Channel {
        switch address {
        case .unix(let path):
            return try bootstrap.bind(unixDomainSocketPath: path).wait()
        case .tcp(let host, let port):
            let tcp =
                bootstrap
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .serverChannelOption(.socketOption(.reusePort), value: reusesPort ? 1 : 0)
                .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            return try ListeningHost.bind(host, port: port) { try tcp.bind(to: $0).wait() }
        }
    }

    /// The port the socket is bound to.
    public var localPort: Int { channel.localAddress?.port ?? 0 }

    /// Connections open now.
    public var connectionCount: Int { children.count }

    /// Stops accepting, cancels long-lived calls, and closes each connection once its remaining calls finish.
    public func drain() {
        socketFile?.saveAccess()
        // Stop accepting first, so that no connection misses the drain event.
        channel.close(promise: nil)
        channel.closeFuture.whenComplete { [children] _ in
            for child in children.all {
                child.eventLoop.execute {
                    child.pipeline.fireUserInboundEventTriggered(DrainEvent())
                }
            }
        }
    }

    /// Closes the socket and all connections, and waits for that; must not be called on an event loop.
    public func close() {
        socketFile?.saveAccess()
        channel.close(promise: nil)
        wait(channel.closeFuture)
        socketFile?.remove()
        let open = children.all
        for child in open { child.close(promise: nil) }
        for child in open { wait(child.closeFuture) }
    }

    private func wait(_ future: EventLoopFuture<Void>) {
        do {
            try future.wait()
        } catch {
            preconditionFailure("a close future failed: \(error)")
        }
    }
}

/// Asks a connection's handlers to finish their open calls and then close.
struct DrainEvent: Sendable {}

final class ConnectionSet: Sendable {
    private let max: Int
    private let channels = Mutex<[ObjectIdentifier: any Channel]>([:])

    init(max: Int) {
        self.max = max
    }

    /// Adds a connection; returns false if the limit is reached.
    func insert(_ channel: any Channel) -> Bool {
        channels.withLock { channels in
            guard channels.count < max else { return false }
            channels[ObjectIdentifier(channel)] = channel
            return true
        }
    }

    func remove(_ channel: any Channel) {
        channels.withLock { _ = $0.removeValue(forKey: ObjectIdentifier(channel)) }
    }

    var count: Int { channels.withLock { $0.count } }

    var all: [any Channel] { channels.withLock { Array($0.values) } }
}
