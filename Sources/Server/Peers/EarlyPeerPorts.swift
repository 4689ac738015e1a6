// EarlyPeerPorts.swift: the ports for other members before this one has a store to serve them from.
// Belongs here: opening them, one answer to one question. Never here: what is asked (Bootstrapper, MigrationVote).
// Why: who asks a port that is closed behind a proxy, which takes the connection all the same, waits for nothing until
// its time is over; and members that come from etcd have to speak with each other first.

internal import Calls
internal import Etcd
internal import Logging
internal import Member
internal import NIOCore
internal import NIOPosix
internal import Settings
internal import Transport

/// Listens at the peer URLs, and takes questions of members alone.
final class EarlyPeerPorts: @unchecked Sendable {
    // @unchecked Sendable: `listeners` belongs to the owner; the rest never changes.
    /// Answers the payload of a frame that came over a connection; nil for who has nothing to say yet.
    typealias Responder = @Sendable (PeerFrame, [UInt8], PeerConnection) -> [UInt8]?

    private let respond: Responder
    private var listeners: [PeerListener] = []

    /// Opens the ports; must not be called on an event loop.
    ///
    /// One that can't be opened is told of when the member opens it for good.
    init(
        _ configuration: Configuration, identity: PeerIdentity,
        group: MultiThreadedEventLoopGroup, tls: PeerTLS?, logger: Logger,
        respond: @escaping Responder = { _, _, _ in nil }
    ) {
        self.respond = respond
        let settings = PeerSettings(
            identity: identity, tls: tls, group: group, handler: self,
            report: { [logger] in logger.log(level: min($0.level, .info), "\($0)") })
        for url in configuration.listenPeerURLs {
            do throws(TransportError) {
                listeners.append(
                    try PeerListener.bind(
                        host: url.host, port: url.port, isTLS: url.scheme.isSecure,
                        reusesPort: configuration.socketReusePort, isUnix: url.scheme.isUnix,
                        settings: settings))
            } catch {
                logger.debug("a peer port is not open yet", metadata: ["error": "\(error)"])
            }
        }
    }

    /// Closes them; nothing is asked any more when it returns.
    func close() {
        for listener in listeners {
            do {
                try listener.close().wait()
            } catch {
                continue  // It is closed either way.
            }
        }
        listeners = []
    }
}

extension EarlyPeerPorts: PeerHandler {
    var peerHistory: PeerHistory { PeerHistory() }

    func peerRemoval(of hello: PeerHello) -> String? { nil }

    func peerAdmits(_ hello: PeerHello, showing certificate: PeerCertificate?) -> PeerAdmission {
        hello.channel == .bootstrap
            ? .accept : .refuse(.busy, "this member is still starting; try again")
    }

    func peerConnected(_ connection: PeerConnection) {}
    func peerDrained(_ connection: PeerConnection) {}
    func peerClosed(_ connection: PeerConnection) {}

    func peerReceived(_ connection: PeerConnection, kind: UInt8, payload: ByteBuffer) {
        guard let kind = PeerFrame(rawValue: kind),
            let bytes = respond(kind, Array(payload.readableBytesView), connection)
        else { return connection.close() }
        _ = connection.send(kind: PeerFrame.bootstrapResponse.rawValue, bytes)
    }
}
