// PeerListener.swift: the socket to which other members connect.
// Belongs here: bind, connection limits, the pipeline of an accepted connection, close.
// Never here: the hello (PeerAcceptingNegotiator.swift).

public import NIOCore
import NIOPosix

/// A listening socket for connections of other members.
public final class PeerListener: Sendable {
    private let channel: any Channel
    private let children: ConnectionSet
    private let registry: PeerRegistry
    /// The file of a Unix socket, which is removed when the listener closes; nil for TCP.
    private let socketFile: UnixSocketFile?

    private init(
        channel: any Channel, children: ConnectionSet, registry: PeerRegistry,
        socketFile: UnixSocketFile?
    ) {
        self.channel = channel
        self.children = children
        self.registry = registry
        self.socketFile = socketFile
    }

    /// Binds the address and begins to accept; must not be called on an event loop.
    ///
    /// With `isTLS` the settings must have certificates; with `reusesPort` other processes may listen
    /// on the same port; with `isUnix`, `host` is the path of a Unix socket and `port` is ignored.
    public static func bind(
        host: String, port: Int, isTLS: Bool, reusesPort: Bool = false, isUnix: Bool = false,
        settings: PeerSettings
    ) throws(TransportError) -> PeerListener {
        guard !isTLS || settings.tls != nil else {
            throw .tlsSetting(
                "the peer URL to listen on is https: set a peer certificate, key and trusted CA")
        }
        let limits = settings.limits
        let children = ConnectionSet(max: limits.acceptedMax + limits.pendingHandshakesMax)
        let registry = PeerRegistry(limits: limits)
        let acceptor = PeerAcceptor(
            settings: settings, isTLS: isTLS, children: children, registry: registry)
        let allowance = ConnectionAllowance { [report = settings.report] in
            report(.acceptFailed($0))
        }
        let bootstrap = ServerBootstrap(group: settings.group)
            .serverChannelOption(.backlog, value: PeerBounds.acceptBacklog)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AcceptPause(allowance))
                }
            }
            .childChannelOption(.writeBufferWaterMark, value: PeerSockets.waterMark)
            .childChannelOption(.recvAllocator, value: PeerSockets.readAllocator)
            .childChannelInitializer { acceptor.accept($0) }
        let address = isUnix ? host : "\(host):\(port)"
        let socketFile: UnixSocketFile? = isUnix ? try UnixSocketFile(host) : nil
        do {
            let channel =
                if isUnix {
                    try bootstrap.bind(unixDomainSocketPath: host).wait()
                } else {
                    try bind(bootstrap, host, port, reusesPort)
                }
            socketFile?.restoreAccess()
            return PeerListener(
                channel: channel, children: children, registry: registry, socketFile: socketFile)
        } catch {
            throw .bind(address: address, reason: SystemErrorText.of(error))
        }
    }

    private static func bind(
        _ bootstrap: ServerBootstrap, _ host: String, _ port: Int, _ reusesPort: Bool
    ) throws -> any Channel {
        let tcp =
            bootstrap
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.socketOption(.reusePort), value: reusesPort ? 1 : 0)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
        return try ListeningHost.bind(host, port: port) { try tcp.bind(to: $0).wait() }
    }

    /// The port the socket is bound to.
    public var boundPort: Int { channel.localAddress?.port ?? 0 }

    /// The number of established inbound connections.
    public var connectionCount: Int { registry.count }

    /// Closes the socket and all accepted connections; the future succeeds when they are closed.
    @discardableResult
    public func close() -> EventLoopFuture<Void> {
        socketFile?.saveAccess()
        channel.close(promise: nil)
        return channel.closeFuture.flatMap { [channel, children, registry, socketFile] in
            socketFile?.remove()
            registry.closeAll(reason: "this member is stopping")
            let open = children.all
            for child in open { child.close(promise: nil) }
            return EventLoopFuture.andAllComplete(
                open.map(\.closeFuture), on: channel.eventLoop)
        }
    }
}

/// Makes the pipeline of an accepted connection.
private struct PeerAcceptor: Sendable {
    let settings: PeerSettings
    let isTLS: Bool
    let children: ConnectionSet
    let registry: PeerRegistry

    /// Called on the connection's loop; a failed future closes the connection.
    func accept(_ channel: any Channel) -> EventLoopFuture<Void> {
        let remoteIP = channel.remoteAddress?.hostText
        let host = remoteIP ?? "unknown"
        let address = channel.remoteAddress?.text ?? "unknown"
        guard children.insert(channel) else { return refuse(channel, host, address) }
        let negotiator = PeerAcceptingNegotiator(
            settings: settings, registry: registry, address: address, host: host)
        negotiator.begin(on: channel)
        channel.closeFuture.assumeIsolated().whenComplete { [children] _ in
            children.remove(channel)
            negotiator.handshakeEnded()
        }
        return channel.eventLoop.makeCompletedFuture {
            TCPKeepalive.standard.enable(on: channel)
            PeerSockets.limitRetransmissionBackoff(on: channel)
            _ = try PeerSockets.install(
                negotiator, on: channel, settings: settings, address: address,
                role: isTLS ? .accepting : nil, remoteIP: remoteIP)
        }
    }

    private func refuse(
        _ channel: any Channel, _ host: String, _ address: String
    ) -> EventLoopFuture<Void> {
        if let count = registry.failures.count(host, at: registry.now) {
            let reason = "too many connections at once; is something else using the peer port?"
            settings.report(.handshakeFailed(address: address, reason: reason, count: count))
        }
        return channel.eventLoop.makeFailedFuture(ChannelError.ioOnClosedChannel)
    }
}
