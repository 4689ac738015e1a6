// EarlyPeerPorts.swift: temporary peer ports for a member that has no store yet.
// Belongs here: listening, and sending responses. Never here: the content of requests (Bootstrapper, MigrationVote).
// Why: a proxy accepts connections even if the port behind it is closed, so a peer would wait for its full timeout.
// Also, members that migrate from etcd must vote before they have a store.

internal import Calls
internal import Etcd
internal import Logging
internal import Member
internal import NIOCore
internal import NIOPosix
internal import Settings
internal import Transport

/// Listens at the peer URLs, and accepts only connections on the bootstrap channel.
final class EarlyPeerPorts: @unchecked Sendable {
    // @unchecked Sendable: `listeners` belongs to the owner; the rest never changes.
    /// Returns the response to a frame, or nil to close the connection.
    typealias Responder = @Sendable (PeerFrame, [UInt8], PeerConnection) -> [UInt8]?

    private let respond: Responder
    private var listeners: [PeerListener] = []

    /// Opens the ports; must not be called on an event loop.
    ///
    /// A failure is logged only at debug level; the member reports it when it opens its real peer ports.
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

    /// Closes the ports, and waits until they are closed.
    func close() {
        for listener in listeners {
            do {
                try listener.close().wait()
            } catch {
                continue  // The listener is closed even after an error.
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
