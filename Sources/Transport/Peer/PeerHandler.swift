// PeerHandler.swift: what the transport asks of, and tells, the server about its connections.
// Belongs here: the protocol and what every connection has in common. Never here: an
// implementation.

public import Calls
public import NIOCore

/// Handles the connections of this member.
///
/// All functions are called on event loops, those about one connection on its own loop, and must
/// not block. For one connection the order is `peerConnected`, any number of `peerReceived` and
/// `peerDrained`, then `peerClosed` once. Two connections of one member have no order between them:
/// a newer one may be reported before the end of the one it replaces.
public protocol PeerHandler: AnyObject, Sendable {
    /// What this member's data is, for others to judge by.
    var peerHistory: PeerHistory { get }
    /// A member with a valid certificate has introduced itself; its cluster and member ids are not checked yet.
    ///
    /// - Parameter certificate: what it showed; nil where certificates don't tell members apart.
    func peerIntroduced(_ hello: PeerHello, showing certificate: PeerCertificate?)
    /// What to tell a member that was removed from the cluster; nil if it was not.
    ///
    /// Asked whomever it means: others may have taken the places of all that it knew.
    func peerRemoval(of hello: PeerHello) -> String?
    /// Whether a member that connects may; its cluster and the member it means are already checked.
    ///
    /// - Parameter certificate: what it showed; nil where certificates don't tell members apart.
    func peerAdmits(_ hello: PeerHello, showing certificate: PeerCertificate?) -> PeerAdmission
    /// A connection stands, whichever side asked for it.
    func peerConnected(_ connection: PeerConnection)
    /// A frame came; the payload shares memory with its neighbours: copy what is kept for long.
    func peerReceived(_ connection: PeerConnection, kind: UInt8, payload: ByteBuffer)
    /// The connection is over; called in the loop turn in which this side learns it.
    func peerClosed(_ connection: PeerConnection)
    /// Sending was refused because the queue was full, and now half of it is free.
    func peerDrained(_ connection: PeerConnection)
}

extension PeerHandler {
    /// Ignores the hello.
    public func peerIntroduced(_ hello: PeerHello, showing certificate: PeerCertificate?) {}
}

/// What all connections of this member have in common.
public struct PeerSettings: Sendable {
    /// Who this member is.
    public var identity: PeerIdentity
    /// Its certificates; nil leaves only http URLs.
    public var tls: PeerTLS?
    /// The event loops, which must run until all connections are closed.
    public var group: any EventLoopGroup
    /// Where frames and news of connections go.
    public var handler: any PeerHandler
    /// Where connections lead that speak as a client; nil refuses them.
    public var clientRelay: PeerClientRelay?
    /// The bounds.
    public var limits: PeerLimits
    /// Where reports for the log go; called on event loops.
    public var report: @Sendable (PeerEvent) -> Void
    /// Where the names in URLs are looked up.
    var resolver = PeerResolver.shared

    /// Describes what all connections have in common.
    public init(
        identity: PeerIdentity, tls: PeerTLS?, group: any EventLoopGroup,
        handler: any PeerHandler, limits: PeerLimits = PeerLimits(),
        report: @escaping @Sendable (PeerEvent) -> Void
    ) {
        self.identity = identity
        self.tls = tls
        self.group = group
        self.handler = handler
        self.limits = limits
        self.report = report
    }
}
