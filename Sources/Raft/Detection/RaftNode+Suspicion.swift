// RaftNode+Suspicion.swift: a leader that nobody hears, or that hears nobody, is replaced before the election timeout.
// Belongs here: who suspects whom, and what follows. Never here: for how long (FailureDetector.swift), votes.
// Source: our own addition; the argument and the figures are in Documentation/Failover.md.
//
//   follower: hears ──half the time──▶ asks its leader ──all of it──▶ suspects, and asks all voters
//                ▲                         │                              │
//                └──the leader is heard────┴──────────────────────────────┘ a quorum suspects it too ──▶ candidate
//   leader: hears a quorum ──misses it for the whole time──▶ asks a follower to campaign, and resigns

extension RaftNode {
    /// What the failure detector asks for in this member's present state, within the bounds that the core needs.
    var timeouts: Timeouts {
        switch state {
        case .leader: detector.leading
        case .follower(.some): detector.following
        case .follower(nil), .preCandidate, .candidate: detector.leaderless
        }
    }

    /// Tells the failure detector a round-trip time that the caller has measured; the built-in detectors need none.
    ///
    /// Like an input, it may change `ticksUntilDue`.
    ///
    /// - Parameters:
    ///   - member: the other end; a follower heeds only its leader.
    ///   - ticks: the time, with its fraction; nil if the probe was lost.
    public mutating func noteRoundTrip(to member: MemberID, ticks: Double?) {
        guard role == .leader || leader == member else { return }
        detector.observe(.roundTrip(to: member, ticks: ticks))
    }

    /// Ticks without a message after which others are suspected to be gone; nil to leave that to the election timeout.
    private var suspicionTimeout: Int? { timeouts.suspicion }

    /// Whether the leader that this member follows has been silent for so long that it may be gone.
    var suspectsLeader: Bool {
        guard let timeout = suspicionTimeout, case .follower(.some) = state else {
            return false
        }
        return electionElapsed >= timeout
    }

    /// Ticks without a message from a leader after which this member campaigns, whatever the others say.
    var electionTimeout: Int {
        let timeouts = timeouts
        let ticks =
            timeouts.election + jitterDraw * timeouts.jitter / configuration.electionJitterTicks
        #if SIMULATION
            if RaftBug.standsLate.isPlanted { return 4 * ticks }
        #endif
        return ticks
    }

    /// How often a member that suspects its leader asks the others.
    private static let suspicionPollTicks = 2

    /// Ticks until this member asks its leader or the others; nil if it does not.
    var ticksUntilSuspicion: Int? {
        guard let timeout = suspicionTimeout, case .follower(.some) = state, mayCampaign
        else { return nil }
        let half = timeout / 2
        if electionElapsed < half { return half - electionElapsed }
        if electionElapsed < timeout { return timeout - electionElapsed }
        return Self.suspicionPollTicks - (electionElapsed - timeout) % Self.suspicionPollTicks
    }

    /// Asks the leader whether it is there, and later the others whether they hear it.
    mutating func tickSuspicion() {
        guard let timeout = suspicionTimeout, case .follower(let leader?) = state,
            mayCampaign
        else { return }
        if electionElapsed == timeout / 2 {
            return send(
                .preVoteRequest(last: log.last), to: leader, term: term.next, afterSave: false)
        }
        guard electionElapsed >= timeout, (electionElapsed - timeout) % Self.suspicionPollTicks == 0,
            isVoteSaved
        else { return }
        var ballot = Ballot()
        ballot.record(id, granted: true)
        suspicionPoll = ballot
        sendToVoters(.preVoteRequest(last: log.last), term: term.next, afterSave: false)
    }

    /// Stands once a quorum suspects the leader; until then it is followed as before.
    mutating func receiveSuspicionVote(_ message: Message, granted: Bool) {
        guard granted, message.term == term.next, var ballot = suspicionPoll else { return }
        ballot.record(message.from, granted: true)
        suspicionPoll = ballot
        if quorum.result(of: ballot.vote) == .won { beginElection() }
    }

    /// Answers a member that asks whether its leader is there.
    mutating func respondToProbe(_ member: MemberID) {
        guard suspicionTimeout != nil, case .leader(let leader) = state,
            let position = leader.position(of: member)
        else { return }
        sendHeartbeat(to: leader.peers[position], round: .zero)
    }

    /// Apart from what changes peers, which are copied where a second value holds them.
    private var leaderTicks: Int {
        guard case .leader(let leader) = state else { return 0 }
        return leader.ticks
    }

    /// Notes that a member was heard.
    mutating func recordContact(of member: MemberID) {
        let now = leaderTicks
        withPeer(member) { peer in
            peer.isActive = true
            peer.lastContact = now
        }
    }

    /// Ticks until this leader has missed its quorum for too long; nil if it does not look at that.
    var ticksUntilStepDown: Int? {
        guard let timeout = suspicionTimeout, case .leader(let leader) = state, !isSoleVoter else {
            return nil
        }
        return max(0, lastQuorumContact + timeout - leader.ticks)
    }

    /// Looks whether this leader still hears a quorum; false if it has to resign.
    mutating func checkQuorumContact() -> Bool {
        let contact = lastQuorumContact
        if case .leader(var leader) = state, contact > leader.lastContact {
            detector.observe(
                .quorumHeard(afterTicks: contact - leader.lastContact, ticksAgo: leader.ticks - contact))
            leader.lastContact = contact
            state = .leader(leader)
        }
        return ticksUntilStepDown != 0
    }

    /// When this leader last heard from a quorum, in its own ticks.
    private var lastQuorumContact: Int {
        guard case .leader(let leader) = state else { return 0 }
        let id = id
        return quorum.quorumValue(
            reached: { voter in
                if voter == id { return leader.ticks }
                for peer in leader.peers where peer.member == voter { return peer.lastContact }
                return 0
            }, ifNoVoters: 0)
    }

    /// Gives leadership up: whoever hears this member, and is heard by others, may lead.
    ///
    /// A request to campaign may never leave: TCP sends hardly anything new while nothing is acknowledged. A connection
    /// that is broken shows all the same.
    mutating func stepDown() {
        guard case .leader(let leader) = state else { return }
        let contact = lastQuorumContact
        // No answer ever came in its time: where ways are that long, each next leader has to be given more of it.
        if contact == 0 { detector.observe(.quorumNeverHeard(ticks: leader.ticks)) }
        effects.unresponsive = leader.peers.filter { $0.lastContact <= contact }.map(\.member)
        var successor: Progress?
        for peer in leader.peers where membership.voters.contains(peer.member) {
            guard let best = successor else { successor = peer; continue }
            if (peer.match, peer.lastContact) > (best.match, best.lastContact) { successor = peer }
        }
        if let successor { sendTimeoutNow(to: successor.member) }
        becomeFollower(nil, term: term)
    }
}
