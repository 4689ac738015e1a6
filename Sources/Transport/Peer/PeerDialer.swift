// PeerDialer.swift: a single attempt to connect to another member.
// Belongs here: connecting, with one result per attempt. Never here: retries (PeerLink.swift), DNS
// (PeerResolver.swift).

public import Calls
import NIOCore
import NIOPosix

/// Connects to another member without retries, for snapshots and for the requests of a bootstrapping member.
public enum PeerDialer {
    /// Connects, and calls `done` once, on an event loop.
    ///
    /// `member` is the expected member ID, or 0 for any. On success `done` runs before the handler's `peerConnected`,
    /// so that it can set the connection's `state`.
    public static func connect(
        to url: PeerURL, member: UInt64, channel: PeerChannel, settings: PeerSettings,
        done: @escaping @Sendable (Result<PeerConnection, PeerError>) -> Void
    ) {
        let dial = PeerDial(
            url: url, member: member, channel: channel, opened: { done(.success($0)) },
            failed: { done(.failure($0)) }, closed: { _ in })
        dial.start(on: settings.group.next(), settings)
    }
}

/// One connection attempt, which calls either `failed`, or `opened` and later `closed`.
struct PeerDial: Sendable {
    var url: PeerURL
    var member: UInt64
    var channel: PeerChannel
    var opened: @Sendable (PeerConnection) -> Void
    var failed: @Sendable (PeerError) -> Void
    var closed: @Sendable (PeerConnection) -> Void
    /// Asked before the handshake, which makes the other side close an older connection; false fails the attempt.
    var isWanted: @Sendable () -> Bool = { true }

    /// Starts the attempt; no callback runs inside this call, because the caller may hold locks.
    ///
    /// - Returns: the promise of the address lookup; failing it cancels an attempt that still waits for addresses.
    @discardableResult
    func start(
        on loop: any EventLoop, _ settings: PeerSettings
    ) -> EventLoopPromise<[SocketAddress]> {
        let addresses = loop.makePromise(of: [SocketAddress].self)
        addresses.futureResult.whenComplete { result in
            switch result {
            case .failure(let error): fail(error)
            case .success(let found): connect(to: found, on: loop, settings)
            }
        }
        loop.execute {
            if url.isTLS, settings.tls == nil {
                addresses.fail(PeerError.noCertificate(url: url.description))
            } else if url.isUnix {
                addresses.completeWith(
                    Result { [try SocketAddress(unixDomainSocketPath: url.host)] })
            } else {
                settings.resolver.resolve(
                    url.address ?? url.host, limits: settings.limits, for: addresses)
            }
        }
        return addresses
    }

    private func connect(
        to addresses: [SocketAddress], on loop: any EventLoop, _ settings: PeerSettings
    ) {
        var bootstrap = ClientBootstrap(group: loop)
            .connectTimeout(.nanoseconds(settings.limits.connectNanoseconds))
            .channelOption(.writeBufferWaterMark, value: PeerSockets.waterMark)
            .channelOption(.recvAllocator, value: PeerSockets.readAllocator)
        var addresses = addresses
        if let source = settings.tls?.source(for: addresses) {
            bootstrap = bootstrap.bind(to: source)
            addresses.removeAll { $0.protocol != source.protocol }
        }
        let connected =
            if url.isUnix, let address = addresses.first {
                bootstrap.connect(to: address)
            } else {
                bootstrap.channelOption(.tcpOption(.tcp_nodelay), value: 1)
                    .resolver(KnownAddresses(loop: loop, addresses: addresses))
                    .connect(host: url.host, port: url.port)
            }
        connected.whenComplete { result in
            switch result {
            case .failure(let error): fail(error)
            case .success(let channel): startHandshake(on: channel, settings)
            }
        }
    }

    private func fail(_ error: any Error) {
        if let error = error as? PeerError {
            failed(error)
        } else {
            let failure = failure(for: error)
            failed(
                .unreachable(
                    url: url.description, reason: failure.description, fault: failure.fault))
        }
    }

    /// Adds handlers only once connected, since NIO may race several addresses and only the winner may report a result.
    private func startHandshake(on channel: any Channel, _ settings: PeerSettings) {
        guard isWanted() else {
            channel.close(promise: nil)
            return fail(CancellationError())
        }
        let negotiator = PeerDialingNegotiator(self, settings: settings)
        guard channel.isActive else {
            negotiator.failed(
                ConnectionFailure(.other, description: "the other side closed it at once"))
            return
        }
        TCPKeepalive.standard.enable(on: channel)
        PeerSockets.limitRetransmissionBackoff(on: channel)
        do {
            let handshake = try PeerSockets.install(
                negotiator, on: channel, settings: settings, address: url.description,
                role: url.isTLS ? .dialing(host: url.certifiedHost) : nil, remoteIP: nil)
            // TLS may have failed and closed the channel before the handshake handler was added.
            if !channel.isActive { handshake.end() }
        } catch {
            negotiator.failed(ConnectionFailure(.other, description: "\(error)"))
            channel.close(promise: nil)
        }
    }

    private func failure(for error: any Error) -> ConnectionFailure {
        switch error {
        case PeerResolverError.unknown:
            ConnectionFailure(
                .unknownName,
                description: "\(url.host) has no address: is the name right, and does DNS know it?"
            )
        case PeerResolverError.unassigned:
            ConnectionFailure(
                .timedOut, description: "no route to \(url.host): the Service lacks that pod")
        case PeerResolverError.timedOut:
            ConnectionFailure(
                .lookupTimedOut,
                description: "DNS does not respond for \(url.host): are its name servers up?")
        case ChannelError.connectTimeout:
            ConnectionFailure(
                .timedOut, description: "connection timed out: is the host up and the port open?")
        case let error as NIOConnectionError:
            error.connectionErrors.first.map { failure(for: $0.error) }
                ?? ConnectionFailure(.other, description: "\(error)")
        default:
            ConnectionFailure(
                ConnectionFault(socketError: error), description: SystemErrorText.of(error))
        }
    }
}

/// Passes resolved addresses to NIO's Happy Eyeballs, which tries IPv6 first and soon skips unresponsive addresses.
struct KnownAddresses: Resolver, Sendable {
    let loop: any EventLoop
    let addresses: [SocketAddress]

    func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        resolve(port) { if case .v4 = $0 { true } else { false } }
    }

    func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        resolve(port) { if case .v6 = $0 { true } else { false } }
    }

    func cancelQueries() {}

    private func resolve(
        _ port: Int, _ isIncluded: (SocketAddress) -> Bool
    ) -> EventLoopFuture<[SocketAddress]> {
        var found = addresses.filter(isIncluded)
        for index in found.indices { found[index].port = port }
        return loop.makeSucceededFuture(found)
    }
}
