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
    private static let inquiryTicks = 2

    /// Ticks until this member asks its leader or the others; nil if it does not.
    var ticksUntilSuspicion: Int? {
        guard let timeout = suspicionTimeout, case .follower(.some) = state, mayStand
        else { return nil }
        let half = timeout / 2
        if electionElapsed < half { return half - electionElapsed }
        if electionElapsed < timeout { return timeout - electionElapsed }
        return Self.inquiryTicks - (electionElapsed - timeout) % Self.inquiryTicks
    }

    /// Asks the leader whether it is there, and later the others whether they hear it.
    mutating func tickSuspicion() {
        guard let timeout = suspicionTimeout, case .follower(let leader?) = state,
            mayStand
        else { return }
        if electionElapsed == timeout / 2 {
            return send(
                .preVoteRequest(last: log.last), to: leader, term: term.next, afterSave: false)
        }
        guard electionElapsed >= timeout, (electionElapsed - timeout) % Self.inquiryTicks == 0,
            isVoteSaved
        else { return }
        var ballot = Ballot()
        ballot.note(id, granted: true)
        inquiry = ballot
        sendToVoters(.preVoteRequest(last: log.last), term: term.next, afterSave: false)
    }

    /// Stands once a quorum suspects the leader; until then it is followed as before.
    mutating func receiveAgreement(_ message: Message, granted: Bool) {
        guard granted, message.term == term.next, var ballot = inquiry else { return }
        ballot.note(message.from, granted: true)
        inquiry = ballot
        if quorum.result(of: ballot.answer) == .won { beginElection() }
    }

    /// Answers a member that asks whether its leader is there.
    mutating func reassure(_ member: MemberID) {
        guard suspicionTimeout != nil, case .leader(let leader) = state,
            let position = leader.position(of: member)
        else { return }
        sendHeartbeat(to: leader.peers[position], round: .zero)
    }

    /// Apart from what changes peers, which are copied where a second value holds them.
    private var ticksOfLeading: Int {
        guard case .leader(let leader) = state else { return 0 }
        return leader.ticks
    }

    /// Notes that a member was heard.
    mutating func noteLife(of member: MemberID) {
        let now = ticksOfLeading
        withPeer(member) { peer in
            peer.isActive = true
            peer.heardAt = now
        }
    }

    /// Ticks until this leader has missed its quorum for too long; nil if it does not look at that.
    var ticksUntilResignation: Int? {
        guard let timeout = suspicionTimeout, case .leader(let leader) = state, !isAlone else {
            return nil
        }
        return max(0, heardFromQuorum + timeout - leader.ticks)
    }

    /// Looks whether this leader still hears a quorum; false if it has to resign.
    mutating func hearsQuorum() -> Bool {
        let heard = heardFromQuorum
        if case .leader(var leader) = state, heard > leader.heardAt {
            detector.observe(
                .quorumHeard(afterTicks: heard - leader.heardAt, ticksAgo: leader.ticks - heard))
            leader.heardAt = heard
            state = .leader(leader)
        }
        return ticksUntilResignation != 0
    }

    /// When this leader last heard from a quorum, in its own ticks.
    private var heardFromQuorum: Int {
        guard case .leader(let leader) = state else { return 0 }
        let id = id
        return quorum.greatest(
            reached: { voter in
                if voter == id { return leader.ticks }
                for peer in leader.peers where peer.member == voter { return peer.heardAt }
                return 0
            }, nobody: 0)
    }

    /// Gives leadership up: whoever hears this member, and is heard by others, may lead.
    ///
    /// A request to campaign may never leave: TCP sends hardly anything new while nothing is acknowledged. A connection
    /// that is broken shows all the same.
    mutating func resign() {
        guard case .leader(let leader) = state else { return }
        let heard = heardFromQuorum
        // No answer ever came in its time: where ways are that long, each next leader has to be given more of it.
        if heard == 0 { detector.observe(.quorumNeverHeard(ticks: leader.ticks)) }
        effects.silent = leader.peers.filter { $0.heardAt <= heard }.map(\.member)
        var successor: Progress?
        for peer in leader.peers where membership.voters.contains(peer.member) {
            guard let best = successor else { successor = peer; continue }
            if (peer.match, peer.heardAt) > (best.match, best.heardAt) { successor = peer }
        }
        if let successor { sendTimeoutNow(to: successor.member) }
        follow(nil, term: term)
    }
}
