// PeerHello.swift: what a member says when it calls another, and what may be said to that.
// Belongs here: plain values, which Transport carries and Member judges. Never here: their bytes
// (PeerHello+Bytes.swift), who is refused (PeerDirectory.swift).

/// Who this member is to the others.
public struct PeerIdentity: Equatable, Sendable {
    /// The cluster; 0 while a new member does not know it.
    public var clusterID: UInt64
    /// This member; 0 while it has no id.
    public var memberID: UInt64
    /// Its name, for people.
    public var name: String
    /// Its peer URL as others should know it, for people.
    public var url: String

    /// Describes this member.
    public init(clusterID: UInt64, memberID: UInt64, name: String, url: String = "") {
        self.clusterID = clusterID
        self.memberID = memberID
        self.name = name
        self.url = url
    }
}

/// What a connection is for; each has its own limits.
public enum PeerChannel: UInt8, CaseIterable, Sendable {
    /// Raft messages.
    case log = 1
    /// Requests that a follower hands to the leader.
    case forward
    /// A snapshot's pages.
    case snapshot
    /// Questions of a member that is not in the cluster yet.
    case bootstrap
}

/// Which history a member's data is of, and how far it has it.
public struct PeerHistory: Equatable, Sendable {
    /// What tells its cluster from one that was begun anew under the same id; 0 is not known.
    public var incarnation: UInt64
    /// The term of its last log entry; 0 is not known.
    public var lastTerm: UInt64
    /// The index of its last log entry.
    public var lastIndex: UInt64
    /// Whether no member has connected to this process yet.
    ///
    /// Members dial the URLs in their tables, so they never reach a copy of a member that runs somewhere else.
    public var hasNoInboundPeer = false
    /// Whether, in addition, its own member table lists none of the peer URLs that it advertises.
    public var isURLUnconfirmed = false
    /// Identifies the in-place migration that its data comes from; 0 if there was none, or it is not known.
    public var migration: UInt64 = 0

    /// A history; without arguments that of a member without data.
    public init(incarnation: UInt64 = 0, lastTerm: UInt64 = 0, lastIndex: UInt64 = 0) {
        self.incarnation = incarnation
        self.lastTerm = lastTerm
        self.lastIndex = lastIndex
    }
}

/// What a member that connects says about itself.
public struct PeerHello: Equatable, Sendable {
    /// The versions of the protocol that this release speaks.
    public static let versions: ClosedRange<UInt16> = 1...9

    /// The oldest protocol version it speaks.
    public var oldestVersion: UInt16
    /// The newest protocol version it speaks.
    public var newestVersion: UInt16
    /// The cluster it belongs to; 0 is not known yet, only on the bootstrap channel.
    public var clusterID: UInt64
    /// Its member id; 0 is none yet, only on the bootstrap channel.
    public var from: UInt64
    /// The member it wants to speak to; 0 is any.
    public var to: UInt64
    /// What the connection is for.
    public var channel: PeerChannel
    /// Its name.
    public var name: String
    /// Its peer URL, not verified.
    public var url: String
    /// What its data is.
    public var history: PeerHistory

    /// A hello of this release.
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
    /// The URL leads to another member than the one meant.
    case wrongMember
    /// The cluster does not know the member that connects.
    case unknownMember
    /// The member that connects was removed from the cluster.
    case removedMember
    /// The members have no protocol version in common.
    case versionMismatch
    /// The hello breaks the protocol.
    case malformed
    /// There are as many connections as are allowed.
    case busy
    /// The certificate is valid, but not one that may connect.
    case notAllowed
}

/// What the caller says to a hello.
public enum PeerAdmission: Equatable, Sendable {
    /// The member may connect.
    case accept
    /// It may not; the text tells its operator what to do.
    case refuse(PeerRefusal, String)
}
