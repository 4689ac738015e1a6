// TransportEvent.swift: what Transport reports; the server decides what to log.
// Belongs here: one case per kind of report with its data. Never here: secrets, message contents.

public import Calls

/// Something an operator may want to know about connections.
public enum TransportEvent: Equatable, Sendable, CustomStringConvertible {
    /// A connection was refused because the connection limit was reached.
    case connectionRefused(peer: String, limit: Int)
    /// A connection timed out in the given phase.
    case connectionTimedOut(peer: String, phase: String)
    /// A TLS handshake failed.
    case handshakeFailed(peer: String, reason: String, fault: ConnectionFault = .other)
    /// A client spoke plain text on a TLS port.
    case plainTextOnTLS(peer: String)
    /// A client spoke TLS on a plain-text port.
    case tlsOnPlainText(peer: String)
    /// The client violated the HTTP/2 or HTTP/1.1 protocol.
    case protocolError(peer: String, reason: String)
    /// The client exceeded a rate or keepalive limit and was disconnected.
    case enhanceYourCalm(peer: String, reason: String)
    /// Too many calls are open, so new calls from busy clients are refused; `peer` has the most open calls.
    case callsRefused(peer: String, calls: Int)
    /// The connection failed with a network error.
    case connectionFailed(peer: String, reason: String, fault: ConnectionFault = .other)
    /// Changed certificate files could not be loaded; the old ones stay in use.
    case certificateReloadFailed(reason: String)
    /// Changed certificate files are in use for new connections.
    case certificatesReloaded(file: String)
    /// The certificate files are usable, but need the operator's attention.
    case certificateWarning(String)

    /// One line for the log.
    public var description: String {
        switch self {
        case .connectionRefused(let peer, let limit):
            "connection from \(peer) refused: there are \(limit) already"
        case .connectionTimedOut(let peer, let phase): "connection from \(peer) timed out: \(phase)"
        case .handshakeFailed(let peer, let reason, _):
            "TLS handshake with \(peer) failed: \(reason)"
        case .plainTextOnTLS(let peer): "\(peer) spoke plain text on a TLS port"
        case .tlsOnPlainText(let peer): "\(peer) spoke TLS on a plain-text port"
        case .protocolError(let peer, let reason): "protocol error from \(peer): \(reason)"
        case .enhanceYourCalm(let peer, let reason): "\(peer) was disconnected: \(reason)"
        case .callsRefused(let peer, let calls):
            "too many calls are open, and new ones are refused: \(peer) has most, \(calls)"
        case .connectionFailed(let peer, let reason, _): "connection to \(peer) failed: \(reason)"
        case .certificateReloadFailed(let reason): "changed certificates were not loaded: \(reason)"
        case .certificatesReloaded(let file):
            "reloaded certificates for new connections: \(file) and its related files"
        case .certificateWarning(let text): text
        }
    }
}
