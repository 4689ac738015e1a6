// RoleState.swift: the Raft roles, each with its own state.
// Belongs here: the roles. Never here: transitions between them (RaftNode+Election.swift).
// Source: Raft paper figure 4, with the pre-candidate of thesis §9.6.

/// The current role of a member.
public enum Role: Equatable, Sendable {
    /// Follows a leader, or waits for one.
    case follower
    /// Runs a pre-vote to find out whether it could win an election.
    case preCandidate
    /// Requests votes in an election.
    case candidate
    /// Accepts proposals and replicates the log.
    case leader
}

enum RoleState: Sendable {
    case follower(leader: MemberID?)
    /// `isAfterDisconnect` is true if a broken connection, not a timeout, started the campaign.
    ///
    /// `votes` is the ballot of the member's earlier election in this term, which late votes can still win.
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

/// The responses to a vote or pre-vote request.
struct Ballot: Sendable {
    private var votes: [(member: MemberID, granted: Bool)] = []

    /// Records a response; only the first from each member counts.
    mutating func record(_ member: MemberID, granted: Bool) {
        if vote(of: member) == nil { votes.append((member, granted)) }
    }

    func vote(of member: MemberID) -> Bool? {
        for vote in votes where vote.member == member { return vote.granted }
        return nil
    }
}

struct LeaderState: Sendable {
    /// The other members, including removed ones that are not yet notified, sorted by ID.
    var peers: [Progress]

    var reads = ReadQueue()

    /// Ticks since this member became leader.
    var ticks = 0

    /// When the leader last heard from a quorum, in `ticks`; updated only when quorum contact is checked.
    var lastContact = 0

    /// Ticks since the last round of heartbeats.
    var heartbeatElapsed = 0

    /// The number of periodic heartbeat rounds so far.
    var heartbeatCount = 0

    var transfer: LeadershipTransfer?

    func position(of member: MemberID) -> Int? {
        peers.firstIndex { $0.member == member }
    }

    /// Resets the peers' activity flags for the next quorum check.
    mutating func endActivityPeriod() {
        for position in peers.indices {
            peers[position].wasActive = peers[position].isActive
            peers[position].isActive = false
        }
    }

    /// Drops peers whose removal is committed; without `evenIfUnnotified`, only those that were sent that commit.
    mutating func dropRemovedPeers(by commit: LogIndex, evenIfUnnotified: Bool) {
        peers.removeAll { peer in
            guard let removalIndex = peer.removalIndex, removalIndex <= commit else { return false }
            return evenIfUnnotified || (peer.sentCommit >= removalIndex && peer.next > removalIndex)
        }
    }
}

struct LeadershipTransfer: Sendable {
    let target: MemberID
    var elapsedTicks = 0
}
