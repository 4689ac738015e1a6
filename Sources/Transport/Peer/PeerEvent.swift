// PeerEvent.swift: the log events and errors of peer connections.
// Belongs here: one case per kind of event, with an actionable message. Never here: secrets, frame contents.

public import Calls

/// An event on a peer connection that is logged for the operator.
public enum PeerEvent: Equatable, Sendable, CustomStringConvertible {
    /// A connection was established; `isDialed` is true if this side initiated it.
    case connected(member: UInt64, channel: PeerChannel, address: String, isDialed: Bool)
    /// An established connection was closed.
    case lost(member: UInt64, channel: PeerChannel, address: String, reason: String)
    /// A member that connected was refused.
    case refused(member: UInt64, channel: PeerChannel, address: String, PeerRefusal, String)
    /// Inbound connections from an address failed during the handshake, `count` times since the last report.
    case handshakeFailed(address: String, reason: String, count: Int)
    /// The system could not accept a connection.
    case acceptFailed(DescriptorShortage)
    /// A member could not be reached, in `count` attempts since the last report.
    case dialFailed(member: UInt64, channel: PeerChannel, PeerError, count: Int)
    /// Changed certificate files could not be loaded; the old ones stay in use.
    case certificateReloadFailed(reason: String)
    /// A notice that changed certificate files were loaded, or a warning about them.
    case certificates(String)

    /// One line for the log.
    public var description: String {
        switch self {
        // Bitnami's start script waits for this exact etcd log message.
        case .connected(let member, .log, let address, isDialed: true):
            "established TCP streaming connection with remote peer \(Self.hex(member)) at \(address)"
        case .connected(let member, let channel, let address, let isDialed):
            "\(channel) connection \(isDialed ? "to" : "from") member "
                + "\(Self.hex(member)) at \(address) is up"
        case .lost(let member, let channel, let address, let reason):
            "\(channel) connection with member \(Self.hex(member)) at \(address) is lost: "
                + reason
        case .refused(let member, let channel, let address, let code, let text):
            "refused a \(channel) connection from member \(Self.hex(member)) at "
                + "\(address) (\(code)): \(text)"
        case .handshakeFailed(let address, let reason, let count):
            "refused a connection from \(address)\(Self.others(count)): \(reason)"
        case .acceptFailed(let shortage): "peer port: \(shortage)"
        case .dialFailed(let member, let channel, let error, let count):
            "no \(channel) connection to member \(Self.hex(member))"
                + "\(Self.times(count)): \(error)"
        case .certificateReloadFailed(let reason):
            "changed certificates were not loaded, the old ones stay in use: \(reason)"
        case .certificates(let text): text
        }
    }

    /// Formats an ID in hexadecimal, as etcd does.
    static func hex(_ member: UInt64) -> String { String(member, radix: 16) }

    private static func others(_ count: Int) -> String {
        count == 1 ? "" : " and \(count - 1) more from there"
    }

    private static func times(_ count: Int) -> String { count == 1 ? "" : " \(count) times" }
}

/// Why there is no connection to a member.
public enum PeerError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The TCP connection could not be established.
    case unreachable(url: String, reason: String, fault: ConnectionFault)
    /// TLS or the hello failed.
    case handshake(url: String, reason: String, fault: ConnectionFault)
    /// One side rejected the other's certificate, or the peer closed the connection right after the TLS handshake.
    case untrusted(url: String, reason: String, fault: ConnectionFault)
    /// The remote member refused the hello.
    case refusedByPeer(url: String, PeerRefusal, String)
    /// The hello response has an unexpected protocol version, member ID or cluster ID.
    case refusedByUs(url: String, PeerRefusal, String)
    /// The URL is https and no certificate is configured.
    case noCertificate(url: String)

    /// Whether a handshake failed, and will keep failing until an operator changes a certificate, setting or binary.
    ///
    /// Such errors are retried less often, because each attempt costs both sides a handshake.
    var isPersistent: Bool {
        switch self {
        case .untrusted: true
        case .refusedByPeer(_, let refusal, _), .refusedByUs(_, let refusal, _):
            switch refusal {
            case .wrongCluster, .removedMember, .versionMismatch, .malformed, .notAllowed: true
            // A pending membership change or a completed startup may resolve these refusals.
            case .wrongMember, .unknownMember, .busy: false
            }
        case .unreachable, .handshake, .noCertificate: false
        }
    }

    /// The kind of failure.
    package var fault: ConnectionFault {
        switch self {
        case .unreachable(_, _, let fault), .handshake(_, _, let fault),
            .untrusted(_, _, let fault):
            fault
        case .refusedByPeer(_, let refusal, _), .refusedByUs(_, let refusal, _):
            ConnectionFault(refusal)
        case .noCertificate: .scheme
        }
    }

    /// Whether the host is up, and the member may start at any moment.
    var isPeerStarting: Bool { fault == .refused || fault == .starting }

    /// One line for the operator.
    public var description: String {
        switch self {
        case .unreachable(let url, let reason, _): "cannot connect to \(url): \(reason)"
        case .handshake(let url, let reason, _), .untrusted(let url, let reason, _):
            "connection to \(url) failed: \(reason)"
        case .refusedByPeer(let url, let code, let text): "\(url) refused (\(code)): \(text)"
        case .refusedByUs(let url, let code, let text): "\(url) is not used (\(code)): \(text)"
        case .noCertificate(let url):
            "\(url) needs TLS: set a peer certificate, key and trusted CA file"
        }
    }
}
