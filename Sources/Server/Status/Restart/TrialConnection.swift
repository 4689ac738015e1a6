// TrialConnection.swift: a new connection to a peer, made only to learn whether that still works.
// Belongs here: the attempt and its timeouts. Never here: which certificates it uses (RestartCheck.swift).
// It uses the bootstrap channel, which all releases serve, and on which a new connection replaces no other.

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import Member
internal import NIOCore
internal import NIOPosix
internal import Transport

struct TrialConnection: Sendable {
    let peer: WireMember
    private let identity: PeerIdentity
    /// The timeout of each stage: the lookup, the TCP connection, the handshake and the request.
    private let timeout: TimeAmount

    /// Keeps the handshakes off the replica's loop; it lasts as long as the process, since a check is never awaited.
    private static let group = MultiThreadedEventLoopGroup.named("restart trials")

    /// A request for the member list, padded with an unknown field so that it fills even a jumbo frame.
    private static let request: [UInt8] = {
        var writer = ProtoWriter()
        var padding = String(
            decoding: repeatElement(UInt8(ascii: " "), count: 10_000), as: UTF8.self)
        writer.field(1000, &padding)
        return writer.take()
    }()

    init(to peer: WireMember, clusterID: UInt64, name: String, roundTripMicroseconds: Int64) {
        self.peer = peer
        identity = PeerIdentity(clusterID: clusterID, memberID: 0, name: name)
        timeout = .seconds(1) + .microseconds(4 * min(roundTripMicroseconds, 500_000))
    }

    /// Blocks until one of the peer's URLs has worked, or returns why none did.
    func failure(with tls: PeerTLS?, _ resolver: PeerResolver) -> ConnectionFailure? {
        var failure = ConnectionFailure(.other, description: "it has no valid peer URL")
        for url in peer.peerURLs.compactMap(EndpointURL.init(valid:)) {
            for _ in 0..<3 {
                guard
                    case .failure(let error) = Result(catching: { try exchange(url, tls, resolver) }
                    ), !(error is BootstrapExchange.Closed)
                else { return nil }
                failure =
                    (error as? PeerError).map {
                        ConnectionFailure($0.fault, description: $0.description)
                    }
                    ?? ConnectionFailure(.other, description: "\(url): \(error)")
                // In a large cluster, the checks of all members together can exceed the peer's connection limit.
                guard case .refusedByPeer(_, .busy, _) = error as? PeerError else { break }
                usleep(.random(in: 20_000...200_000))
            }
        }
        return failure
    }

    private func exchange(_ url: EndpointURL, _ tls: PeerTLS?, _ resolver: PeerResolver) throws {
        let response = Self.group.next().makePromise(of: [UInt8].self)
        let exchange = BootstrapExchange(promise: response)
        var settings = PeerSettings(
            identity: identity, tls: tls, group: Self.group, handler: exchange
        ) { _ in }
        settings.resolver = resolver
        settings.limits.lookupNanoseconds = timeout.nanoseconds
        settings.limits.connectNanoseconds = timeout.nanoseconds
        settings.limits.handshakeNanoseconds = timeout.nanoseconds
        PeerDialer.connect(
            to: PeerURL(url), member: peer.id, channel: .bootstrap, settings: settings
        ) { result in
            switch result {
            case .failure(let error): response.fail(error)
            case .success(let connection):
                _ = exchange.claim(for: connection)
                _ = connection.send(kind: PeerFrame.bootstrapRequest.rawValue, Self.request)
                let timer = connection.eventLoop.scheduleTask(in: timeout) {
                    let reason =
                        "a request of 10 kB was not finished within \(timeout.nanoseconds / 1_000_000) ms"
                    response.fail(
                        PeerError.handshake(url: "\(url)", reason: reason, fault: .stalled))
                    connection.reset()
                }
                response.futureResult.whenComplete { _ in timer.cancel() }
            }
        }
        _ = try response.futureResult.wait()
    }
}
