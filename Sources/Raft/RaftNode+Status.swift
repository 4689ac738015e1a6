// RaftNode+Status.swift: the state that a caller may read between steps.
// Belongs here: reading. Never here: anything that changes the node.

extension RaftNode {
    /// The ID of this member.
    public var id: MemberID { configuration.id }

    /// The current term.
    public var term: Term { hardState.term }

    /// The candidate that this member voted for in the current term.
    package var vote: MemberID? { hardState.vote }

    /// This member's role in the current term.
    public var role: Role { state.role }

    /// The leader of the current term; nil if unknown.
    public var leader: MemberID? {
        switch state {
        case .follower(let leader): leader
        case .preCandidate, .candidate: nil
        case .leader: id
        }
    }

    /// Whether a message that `member` sent in `term` is enough to prove that this node still led when it was sent.
    ///
    /// The sender had not seen a later term. If the sender and this leader form a quorum, no other leader can have been
    /// elected by then, so a round of heartbeats would prove nothing more.
    public func isConfirmed(by member: MemberID, sentIn term: Term) -> Bool {
        guard case .leader = state, term == self.term, hasCommittedInTerm else { return false }
        return quorum.isMet { $0 == id || $0 == member }
    }

    /// The read round that awaits acknowledgment without heartbeats; zero if there is none.
    ///
    /// The caller may piggyback the round on other messages; a member's echo of it counts as a heartbeat response.
    public var quietRound: ReadRound {
        guard case .leader(let leader) = state, leader.reads.isQuiet else { return .zero }
        return leader.reads.latestRound
    }

    /// The newest read round received from the leader of this term; zero if none.
    public var heardRound: ReadRound { heard.round(in: term) }

    /// The commit index.
    public var commit: LogIndex { hardState.commit }

    /// The last entry of the log, saved or not.
    public var last: EntryID { log.last }

    /// The index of the last entry that is durable on this member.
    public var durable: LogIndex { saves.durable }

    /// Whether the completion of a pending save could have an immediate effect.
    ///
    /// False on a leader until enough followers have the entries, because its own save cannot commit them before that.
    /// The caller may then delay `.saved` until the next input, unless it holds messages that wait for the save.
    public var awaitsSave: Bool {
        guard case .leader = state else { return true }
        return quorumIndex(withOwn: log.last.index) > hardState.commit
    }

    /// Whether the log through `index` is durable on a quorum of active followers, not counting this leader.
    ///
    /// Such a quorum could elect another leader and make progress even if this member's disk fails.
    public func isHeldByOthers(through index: LogIndex) -> Bool {
        guard case .leader(let leader) = state else { return false }
        return quorum.isMet { voter in
            leader.peers.contains { peer in
                peer.member == voter && peer.match >= index && peer.view.isActive
            }
        }
    }

    /// The current configuration: the newest in the log, committed or not.
    public var membership: Membership { history.current }

    /// The index of the entry that introduced `membership`, or of a later applied entry.
    public var membershipIndex: LogIndex { history.currentIndex }

    /// All voters, sorted by ID; includes both halves of a joint configuration.
    public var voters: [MemberID] { quorum.voters }

    /// The replication progress of a member; nil unless this node leads and tracks that member.
    public func progress(of member: MemberID) -> MemberProgress? {
        guard case .leader(let leader) = state, let position = leader.position(of: member) else {
            return nil
        }
        return leader.peers[position].view
    }

    /// Whether this leader has heard from a member on schedule, with a tolerance of one heartbeat interval.
    public func isResponsive(_ member: MemberID) -> Bool {
        guard case .leader(let leader) = state, let position = leader.position(of: member) else {
            return false
        }
        let timeouts = timeouts
        let longest = timeouts.heartbeat * (timeouts.heartbeatsPerResponse + 1)
        return leader.ticks - leader.peers[position].lastContact <= longest
    }

    /// The target of the leadership transfer in progress; nil if there is none.
    public var transferTarget: MemberID? {
        guard case .leader(let leader) = state else { return nil }
        return leader.transfer?.target
    }

    /// Messages that the caller sends during long work, so that other members do not consider this one failed.
    ///
    /// A leader sends heartbeats that need no response; a follower sends a heartbeat response, for the leader's quorum
    /// check. They confirm no reads and change no local state. Empty if no leader is known.
    public var keepAliveMessages: [Message] {
        switch state {
        case .leader(let leader): leader.peers.map { heartbeat(to: $0, round: .zero) }
        case .follower(.some(let leader)):
            [Message(from: id, to: leader, term: term, body: .heartbeatAnswer(round: .zero))]
        case .follower(nil), .preCandidate, .candidate: []
        }
    }

    /// The number of ticks, at least 1, until the first tick that can have an effect.
    ///
    /// A caller that sleeps may deliver the earlier ticks late and together with `skip(ticks:)`, but must do so before
    /// any other input. Other inputs change the number.
    public var ticksUntilDue: Int {
        switch state {
        case .leader(let leader):
            let timeouts = timeouts
            var due = min(
                timeouts.heartbeat - leader.heartbeatElapsed, timeouts.election - electionElapsed)
            if let transfer = leader.transfer {
                due = min(due, configuration.electionTimeoutTicks - transfer.elapsedTicks)
            }
            return max(1, min(due, ticksUntilStepDown ?? due))
        case .follower, .preCandidate, .candidate:
            if isSoleVoter, configuration.soleVoterCampaignsAtFirstTick { return 1 }
            let due = electionTimeout - electionElapsed
            return max(1, min(due, ticksUntilDetection ?? due))
        }
    }

    /// The last entry that is no longer held in memory.
    public var memoryBase: EntryID { log.base }

    /// Returns entries from the in-memory log, which holds at least all unapplied entries.
    public func entries(in range: Range<LogIndex>) -> [Entry] { log.entries(in: range) }

    /// Returns an entry from the in-memory log, which holds at least all unapplied entries.
    public func entry(at index: LogIndex) -> Entry { log[index] }

    var isVoter: Bool { quorum.contains(id) }

    /// Whether this member may campaign.
    ///
    /// A removed voter campaigns, without counting its own vote, until it knows that its removal is committed: if it
    /// has the longest log, it may be the only member that can win (thesis §4.2.2).
    var mayCampaign: Bool {
        isVoter || history.membership(asOf: hardState.commit).isVoter(id)
    }

    var isSoleVoter: Bool { quorum.voters.count == 1 && isVoter }

    /// Whether there are other members, which may need this member's entries now or when it becomes leader.
    var hasPeers: Bool { !isSoleVoter || !membership.learners.isEmpty }

    var leadershipView: LeadershipView {
        LeadershipView(term: term, leader: leader, isLeader: role == .leader)
    }
}

/// The leadership state, which is compared before and after a step.
struct LeadershipView: Equatable, Sendable {
    var term: Term
    var leader: MemberID?
    var isLeader: Bool

    /// The leadership change to report to the caller; nil if there is none.
    func change(since before: LeadershipView) -> LeadershipChange? {
        if isLeader { return before.isLeader ? nil : .becameLeader(term) }
        if before.isLeader { return .steppedDown(term: term, leader: leader) }
        let isSame = leader == before.leader && (leader == nil || term == before.term)
        return isSame ? nil : .leaderKnown(term: term, leader: leader)
    }
}
