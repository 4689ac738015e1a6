// ConnectionFault.swift: the kinds of failure to reach a member.
// Belongs here: the kinds, which travel in reports by name. Never here: advice (ConnectionFault+Advice.swift).
// The code that meets a failure chooses its kind. Messages contain host names and paths, so nothing is read from them.

/// Why a connection could not be used.
public enum ConnectionFault: String, Sendable {
    /// Nothing listens at the address.
    case refused
    /// The host or the process did not respond, or there is no route to it.
    case timedOut
    /// The TCP connection was established, but the exchange that followed timed out.
    case stalled
    case unknownName
    case lookupTimedOut
    /// This side does not accept the other's certificate.
    case untrustedCertificate
    /// The other side's certificate is for another host.
    case certificateHost
    /// The other side does not accept this side's certificate.
    case rejectedCertificate
    /// The other side speaks another protocol, or only one side uses TLS.
    case scheme
    /// The member runs, but has no usable data yet.
    case starting
    /// The member is in a cluster, but keeps its client port closed until it has a quorum.
    case awaitingQuorum
    case wrongMember
    /// The two sides disagree about the cluster, its members or the protocol version.
    case rejected
    case login
    /// A certificate or key file of this side cannot be used.
    case localFile
    /// This machine's clock makes a certificate look invalid.
    case clock
    case other

    /// Whether the attempt ran into a timeout, at any stage.
    package var isTimeout: Bool { [.timedOut, .stalled, .lookupTimedOut].contains(self) }

    /// Whether one side did not accept the other's certificate.
    package var isCertificate: Bool {
        [.untrustedCertificate, .certificateHost, .rejectedCertificate].contains(self)
    }
}

/// A failure to connect: its kind for decisions, and its message for people.
package struct ConnectionFailure: Equatable, Sendable, CustomStringConvertible {
    package let fault: ConnectionFault
    package let description: String

    package init(_ fault: ConnectionFault, description: String) {
        self.fault = fault
        self.description = description
    }
}
