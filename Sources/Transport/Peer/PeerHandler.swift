// PeerHandler.swift: the callbacks from the peer transport to the server.
// Belongs here: the protocol, and the settings that all connections share. Never here: an implementation.

public import Calls
public import NIOCore

/// Handles this member's peer connections.
///
/// All functions are called on event loops and must not block. For each connection the order is `peerConnected`, any
/// number of `peerReceived` and `peerDrained`, then `peerClosed` once, all on that connection's loop. There is no order
/// across connections: a new one may be reported before the one it replaces is closed.
public protocol PeerHandler: AnyObject, Sendable {
    /// The origin and extent of this member's data, which is sent in its hello.
    var peerHistory: PeerHistory { get }
    /// Called for a hello with a valid certificate before its IDs are checked, except on the bootstrap channel.
    ///
    /// - Parameter certificate: the dialer's certificate; nil if certificates do not identify members.
    func peerIntroduced(_ hello: PeerHello, showing certificate: PeerCertificate?)
    /// Returns the refusal message for a dialer that was removed from the cluster; nil if it was not removed.
    ///
    /// Called even if the hello addresses another member, since every member the dialer knew may have been replaced.
    func peerRemoval(of hello: PeerHello) -> String?
    /// Decides whether to admit a dialer; the hello's cluster ID and destination are already checked.
    ///
    /// - Parameter certificate: the dialer's certificate; nil if certificates do not identify members.
    func peerAdmits(_ hello: PeerHello, showing certificate: PeerCertificate?) -> PeerAdmission
    /// Called when an inbound or outbound connection is established.
    func peerConnected(_ connection: PeerConnection)
    /// Called for each frame; the payload may be a slice of the read buffer, so copy it to keep it for long.
    func peerReceived(_ connection: PeerConnection, kind: UInt8, payload: ByteBuffer)
    /// Called in the turn in which this side detects that the connection has closed.
    func peerClosed(_ connection: PeerConnection)
    /// Called when the send queue is at most half full again after a refused `send`.
    func peerDrained(_ connection: PeerConnection)
}

extension PeerHandler {
    /// Ignores the hello.
    public func peerIntroduced(_ hello: PeerHello, showing certificate: PeerCertificate?) {}
}

/// The settings shared by all peer connections of this member.
public struct PeerSettings: Sendable {
    /// This member's identity.
    public var identity: PeerIdentity
    /// This member's certificates; with nil, only URLs without TLS work.
    public var tls: PeerTLS?
    /// The event loops, which must run until all connections are closed.
    public var group: any EventLoopGroup
    /// The receiver of frames and connection callbacks.
    public var handler: any PeerHandler
    /// The relay for clients that connect to the peer port; nil refuses them.
    public var clientRelay: PeerClientRelay?
    /// Serves hosts that present a token; nil refuses them.
    package var join: JoinWire.Handler?
    /// The size limits and timeouts.
    public var limits: PeerLimits
    /// Receives events for the log; called on event loops.
    public var report: @Sendable (PeerEvent) -> Void
    package var resolver = PeerResolver(authority: { _ in nil })

    /// Creates the settings.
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
