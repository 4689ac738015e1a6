// RoleState.swift: what a member is, each role with the data that exists only in it.
// Belongs here: the roles. Never here: how one becomes another (RaftNode+Election.swift).
// Source: Raft paper figure 4, with the pre-candidate of thesis §9.6.

/// What a member is at the moment.
public enum Role: Equatable, Sendable {
    /// Follows a leader, or waits for one.
    case follower
    /// Asks whether it could win an election.
    case preCandidate
    /// Campaigns.
    case candidate
    /// Leads.
    case leader
}

/// A role with its data.
enum RoleState: Sendable {
    case follower(leader: MemberID?)
    /// `isAfterDisconnect` if a broken connection and not a timeout led here.
    ///
    /// `votes` are those in the member's own campaign of this term; they may still make it the leader.
    case preCandidate(Ballot, isAfterDisconnect: Bool, votes: Ballot?)
    case candidate(Ballot)
    case leader(LeaderState)

    var role: Role {
        switch self {
        case .follower: .follower
        case .preCandidate: .preCandidate
        case .candidate: .candidate
        case .leader: .leader
        }
    }
}

/// The answers to a request for votes.
struct Ballot: Sendable {
    /// In the order they came, one for each member.
    private var votes: [(member: MemberID, granted: Bool)] = []

    /// Notes an answer; only the first of each member counts.
    mutating func record(_ member: MemberID, granted: Bool) {
        if vote(of: member) == nil { votes.append((member, granted)) }
    }

    func vote(of member: MemberID) -> Bool? {
        for vote in votes where vote.member == member { return vote.granted }
        return nil
    }
}

/// What exists only while a member leads.
struct LeaderState: Sendable {
    /// The other members, and those removed that still have to hear of it, in order.
    var peers: [Progress]

    /// Reads not yet confirmed.
    var reads = ReadQueue()

    /// Ticks since it leads.
    var ticks = 0

    /// When it had last heard from a quorum as of the last look, in `ticks`.
    var lastContact = 0

    /// Ticks since the last round of heartbeats.
    var heartbeatElapsed = 0

    /// Heartbeats sent by the clock so far.
    var heartbeatCount = 0

    /// Set while leadership is being handed over.
    var transfer: LeadershipTransfer?

    func position(of member: MemberID) -> Int? {
        peers.firstIndex { $0.member == member }
    }

    /// Begins a new period in which every member has to be heard from.
    mutating func endActivityPeriod() {
        for position in peers.indices {
            peers[position].wasActive = peers[position].isActive
            peers[position].isActive = false
        }
    }

    /// Lets go of members whose removal is committed by `commit` and was told to them.
    mutating func dropRemovedPeers(by commit: LogIndex, evenIfUnnotified: Bool) {
        peers.removeAll { peer in
            guard let removalIndex = peer.removalIndex, removalIndex <= commit else { return false }
            return evenIfUnnotified || (peer.sentCommit >= removalIndex && peer.next > removalIndex)
        }
    }
}

/// Leadership on its way to another member.
struct LeadershipTransfer: Sendable {
    let target: MemberID
    var elapsedTicks = 0
}
