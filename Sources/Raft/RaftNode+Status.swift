// RaftNode+Status.swift: what a caller may look at between steps.
// Belongs here: reading. Never here: anything that changes the node.

extension RaftNode {
    /// This member.
    public var id: MemberID { configuration.id }

    /// The current term.
    public var term: Term { hardState.term }

    /// Whom this member voted for in that term.
    package var vote: MemberID? { hardState.vote }

    /// What this member is in the current term.
    public var role: Role { state.role }

    /// Who leads the current term, as far as this member knows.
    public var leader: MemberID? {
        switch state {
        case .follower(let leader): leader
        case .preCandidate, .candidate: nil
        case .leader: id
        }
    }

    /// Whether what a member sent in a term, however it came here, proves that this one led when it was sent.
    ///
    /// The sender was in this leader's term then. Where the two are a quorum, nobody else had been elected
    /// before, and a round of heartbeats would prove nothing more.
    public func isConfirmed(by member: MemberID, sentIn term: Term) -> Bool {
        guard case .leader = state, term == self.term, hasCommittedInTerm else { return false }
        return quorum.isMet { $0 == id || $0 == member }
    }

    /// The round that waits to be acknowledged without heartbeats; zero if none does.
    ///
    /// What goes to other members anyway may carry it, and what comes back from them bring it back, as the
    /// answer to a heartbeat of that round.
    public var quietRound: ReadRound {
        guard case .leader(let leader) = state, leader.reads.isQuiet else { return .zero }
        return leader.reads.latestRound
    }

    /// The newest round that the leader of this term told of; zero if none.
    public var heardRound: ReadRound { heard.round(in: term) }

    /// Everything up to here is committed, for ever.
    public var commit: LogIndex { hardState.commit }

    /// The last entry of the log, saved or not.
    public var last: EntryID { log.last }

    /// The last entry that is on this member's disk.
    public var durable: LogIndex { saves.durable }

    /// Whether the end of a save under way may change anything here by itself.
    ///
    /// If not, its `.saved` may be handed in late, together with the next input: a leader's own disk decides
    /// nothing before enough others have the entries. Messages that the caller keeps for the save are another reason
    /// not to wait.
    public var awaitsSave: Bool {
        guard case .leader = state else { return true }
        return quorumIndex(withOwn: log.last.index) > hardState.commit
    }

    /// Whether a quorum that this leader is no part of, and hears from, has everything through an entry on its disks.
    ///
    /// It could elect another leader and go on, whatever this member's disk does.
    public func isHeldByOthers(through index: LogIndex) -> Bool {
        guard case .leader(let leader) = state else { return false }
        return quorum.isMet { voter in
            leader.peers.contains { peer in
                peer.member == voter && peer.match >= index && peer.view.isActive
            }
        }
    }

    /// The configuration in force: the newest in the log, committed or not.
    public var membership: Membership { history.current }

    /// The entry that put `membership` in force, or an applied one that came later.
    public var membershipIndex: LogIndex { history.currentIndex }

    /// Everybody who votes, in the order of their IDs; both halves while joint.
    public var voters: [MemberID] { quorum.voters }

    /// What this member knows of another as a leader; nil if it does not lead, or not the other.
    public func progress(of member: MemberID) -> MemberProgress? {
        guard case .leader(let leader) = state, let position = leader.position(of: member) else {
            return nil
        }
        return leader.peers[position].view
    }

    /// Whether a member has answered this leader lately: no more than a heartbeat after its turn.
    public func isResponsive(_ member: MemberID) -> Bool {
        guard case .leader(let leader) = state, let position = leader.position(of: member) else {
            return false
        }
        let timeouts = timeouts
        let longest = timeouts.heartbeat * (timeouts.heartbeatsPerResponse + 1)
        return leader.ticks - leader.peers[position].lastContact <= longest
    }

    /// Whether leadership is being handed over, and to whom.
    public var transferTarget: MemberID? {
        guard case .leader(let leader) = state else { return nil }
        return leader.transfer?.target
    }

    /// What a caller sends that is busy for so long that others would take this member for gone.
    ///
    /// Of a leader heartbeats that nobody answers; of a follower an answer to its leader, which needs a quorum that it
    /// hears from. They confirm nothing, and sending them changes nothing here. Empty if no leader is known.
    public var keepAliveMessages: [Message] {
        switch state {
        case .leader(let leader): leader.peers.map { heartbeat(to: $0, round: .zero) }
        case .follower(.some(let leader)):
            [Message(from: id, to: leader, term: term, body: .heartbeatAnswer(round: .zero))]
        case .follower(nil), .preCandidate, .candidate: []
        }
    }

    /// How many ticks may still pass, at least 1, until one of them can have an effect.
    ///
    /// All before it only count; a caller that wants to sleep may hand them in together, later (`skip`), as long as
    /// nothing else is handed in before them. Other inputs change the number.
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
            return max(1, min(due, ticksUntilSuspicion ?? due))
        }
    }

    /// The last entry that is no longer held in memory.
    public var memoryBase: EntryID { log.base }

    /// The entries of a range held in memory; all that are not applied are.
    public func entries(in range: Range<LogIndex>) -> [Entry] { log.entries(in: range) }

    /// The entry at a place held in memory; every one that is not applied is.
    public func entry(at index: LogIndex) -> Entry { log[index] }

    var isVoter: Bool { quorum.contains(id) }

    /// Whether this member may campaign.
    ///
    /// One that is removed does so, without a vote of its own, until it knows that to be committed:
    /// with a log longer than the others' it may be the only one who can win (thesis §4.2.2).
    var mayCampaign: Bool {
        isVoter || history.membership(asOf: hardState.commit).isVoter(id)
    }

    /// Whether this member alone decides.
    var isSoleVoter: Bool { quorum.voters.count == 1 && isVoter }

    /// Whether anybody else may need entries of us, now or as the leader's successor.
    var hasPeers: Bool { !isSoleVoter || !membership.learners.isEmpty }

    var leadershipView: LeadershipView {
        LeadershipView(term: term, leader: leader, isLeader: role == .leader)
    }
}

/// Who leads as seen before or after a step.
struct LeadershipView: Equatable, Sendable {
    var term: Term
    var leader: MemberID?
    var isLeader: Bool

    /// What the caller has to know about the way from `before` to here.
    func change(since before: LeadershipView) -> LeadershipChange? {
        if isLeader { return before.isLeader ? nil : .becameLeader(term) }
        if before.isLeader { return .steppedDown(term: term, leader: leader) }
        let isSame = leader == before.leader && (leader == nil || term == before.term)
        return isSame ? nil : .leaderKnown(term: term, leader: leader)
    }
}
