// PeerHello.swift: the handshake that a member sends when it connects to a peer, and the possible replies.
// Belongs here: plain values, which Transport carries and Member validates. Never here: their encoding
// (PeerHello+Bytes.swift), admission decisions (PeerDirectory.swift).

/// The identity that this member presents to its peers.
public struct PeerIdentity: Equatable, Sendable {
    /// The cluster ID; 0 while a new member does not know it.
    public var clusterID: UInt64
    /// The member ID; 0 until one is assigned.
    public var memberID: UInt64
    /// The member's name, for diagnostics.
    public var name: String
    /// The advertised peer URL, for diagnostics.
    public var url: String

    /// Describes this member.
    public init(clusterID: UInt64, memberID: UInt64, name: String, url: String = "") {
        self.clusterID = clusterID
        self.memberID = memberID
        self.name = name
        self.url = url
    }
}

/// The purpose of a peer connection; each channel has its own limits.
public enum PeerChannel: UInt8, CaseIterable, Sendable {
    /// Raft messages.
    case log = 1
    /// Requests that a follower forwards to the leader.
    case forward
    /// A snapshot's pages.
    case snapshot
    /// Requests from a member that has not joined the cluster yet.
    case bootstrap
}

/// The cluster incarnation that a member's data belongs to, and the position of its log.
public struct PeerHistory: Equatable, Sendable {
    /// Distinguishes clusters that were bootstrapped with the same cluster ID; 0 if unknown.
    public var incarnation: UInt64
    /// The term of the last log entry; 0 if unknown.
    public var lastTerm: UInt64
    /// The index of the last log entry.
    public var lastIndex: UInt64
    /// Whether no member has connected to this process yet.
    ///
    /// This stays true for a copy of a member at another address, because members dial the URLs in their tables.
    public var hasNoInboundPeer = false
    /// Whether `hasNoInboundPeer` holds and the member's own table lists none of its advertised peer URLs.
    public var isURLUnconfirmed = false
    /// Identifies the in-place migration that produced the member's data; 0 if there was none or it is unknown.
    public var migration: UInt64 = 0

    /// Creates a history; the defaults describe a member without data.
    public init(incarnation: UInt64 = 0, lastTerm: UInt64 = 0, lastIndex: UInt64 = 0) {
        self.incarnation = incarnation
        self.lastTerm = lastTerm
        self.lastIndex = lastIndex
    }
}

/// The handshake message of a connecting member.
public struct PeerHello: Equatable, Sendable {
    /// The versions of the protocol that this release speaks; the newest is 3 in 0.3.0, and 5 in 0.5.0.
    public static let versions: ClosedRange<UInt16> = 3...11

    /// The oldest protocol version that the sender supports.
    public var oldestVersion: UInt16
    /// The newest protocol version that the sender supports.
    public var newestVersion: UInt16
    /// The sender's cluster ID; 0 (unknown) is allowed only on the bootstrap channel.
    public var clusterID: UInt64
    /// The sender's member ID; 0 (unassigned) is allowed only on the bootstrap channel.
    public var from: UInt64
    /// The intended recipient's member ID; 0 for any member.
    public var to: UInt64
    /// The purpose of the connection.
    public var channel: PeerChannel
    /// The sender's name.
    public var name: String
    /// The sender's peer URL, which is not verified.
    public var url: String
    /// The sender's incarnation and log position.
    public var history: PeerHistory

    /// Creates a handshake with this release's protocol versions.
    public init(
        identity: PeerIdentity, history: PeerHistory = PeerHistory(), to: UInt64,
        channel: PeerChannel
    ) {
        oldestVersion = Self.versions.lowerBound
        newestVersion = Self.versions.upperBound
        clusterID = identity.clusterID
        from = identity.memberID
        self.to = to
        self.channel = channel
        name = identity.name
        url = identity.url
        self.history = history
    }
}

/// Why a connection is refused.
public enum PeerRefusal: UInt8, CaseIterable, Sendable {
    /// The other member belongs to another cluster.
    case wrongCluster = 1
    /// The URL reaches a different member than the intended one.
    case wrongMember
    /// The cluster does not know the member that connects.
    case unknownMember
    /// The member that connects was removed from the cluster.
    case removedMember
    /// The members have no protocol version in common.
    case versionMismatch
    /// The handshake violates the protocol.
    case malformed
    /// The connection limit is reached.
    case busy
    /// The certificate is valid, but not authorized to connect.
    case notAllowed
}

/// The decision on an incoming handshake.
public enum PeerAdmission: Equatable, Sendable {
    /// The member may connect.
    case accept
    /// The connection is refused; the text tells the connecting member's operator what to do.
    case refuse(PeerRefusal, String)
}
