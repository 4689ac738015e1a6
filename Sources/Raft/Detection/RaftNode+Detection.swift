// RaftNode+Detection.swift: replaces an unresponsive or isolated leader before the election timeout.
// Belongs here: probes, suspicion polls, stepping down. Never here: the timeouts (FailureDetector.swift), votes.
// Source: Martlet's own extension of Raft; the rationale is in Documentation/reference/FailureDetection.md.
// In the diagram, "the time" and "the whole timeout" mean the detection timeout.
//
//   follower: hears ──half the time──▶ asks its leader ──all of it──▶ suspects, and asks all voters
//                ▲                         │                              │
//                └──the leader is heard────┴──────────────────────────────┘ a quorum suspects it too ──▶ candidate
//   leader: hears a quorum ──no quorum for the whole timeout──▶ asks a follower to campaign, and steps down

extension RaftNode {
    /// The failure detector's clamped timeouts for this member's current state.
    var timeouts: Timeouts {
        switch state {
        case .leader: detector.leading
        case .follower(.some): detector.following
        case .follower(nil), .preCandidate, .candidate: detector.leaderless
        }
    }

    /// Reports a measured round-trip time to the failure detector; the built-in detectors do not use it.
    ///
    /// Like an input, it may change `ticksUntilDue`.
    ///
    /// - Parameters:
    ///   - member: the peer that was probed; a follower ignores all peers but its leader.
    ///   - ticks: the round-trip time in fractional ticks; nil if the probe was lost.
    public mutating func noteRoundTrip(to member: MemberID, ticks: Double?) {
        guard role == .leader || leader == member else { return }
        detector.observe(.roundTrip(to: member, ticks: ticks))
    }

    /// Ticks without a message before a leader or a quorum is suspected; nil if only the election timeout applies.
    private var detectionTimeout: Int? { timeouts.detection }

    /// Whether this follower has not heard from its leader for the detection timeout.
    var suspectsLeader: Bool {
        guard let timeout = detectionTimeout, case .follower(.some) = state else {
            return false
        }
        return electionElapsed >= timeout
    }

    /// Ticks without a message from a leader before this member campaigns, even if no quorum shares its suspicion.
    var electionTimeout: Int {
        let timeouts = timeouts
        let ticks =
            timeouts.election + jitterDraw * timeouts.jitter / configuration.electionJitterTicks
        #if SIMULATION
            if RaftBug.standsLate.isPlanted { return 4 * ticks }
        #endif
        return ticks
    }

    /// The interval at which a follower that suspects its leader polls the other voters.
    private static let detectionPollTicks = 2

    /// Ticks until this follower next probes its leader or polls the voters; nil if it does neither.
    var ticksUntilDetection: Int? {
        guard let timeout = detectionTimeout, case .follower(.some) = state, mayCampaign
        else { return nil }
        let half = timeout / 2
        if electionElapsed < half { return half - electionElapsed }
        if electionElapsed < timeout { return timeout - electionElapsed }
        return Self.detectionPollTicks - (electionElapsed - timeout) % Self.detectionPollTicks
    }

    /// Probes the leader after half the detection timeout, and polls the voters with pre-votes after all of it.
    mutating func tickDetection() {
        guard let timeout = detectionTimeout, case .follower(let leader?) = state,
            mayCampaign
        else { return }
        if electionElapsed == timeout / 2 {
            return send(
                .preVoteRequest(last: log.last), to: leader, term: term.next, afterSave: false)
        }
        guard electionElapsed >= timeout,
            (electionElapsed - timeout) % Self.detectionPollTicks == 0,
            isVoteSaved
        else { return }
        var ballot = Ballot()
        ballot.record(id, granted: true)
        detectionPoll = ballot
        sendToVoters(.preVoteRequest(last: log.last), term: term.next, afterSave: false)
    }

    /// Campaigns once a quorum suspects the leader; until then this member remains its follower.
    mutating func receiveDetectionVote(_ message: Message, granted: Bool) {
        guard granted, message.term == term.next, var ballot = detectionPoll else { return }
        ballot.record(message.from, granted: true)
        detectionPoll = ballot
        if quorum.result(of: ballot.vote) == .won { beginElection() }
    }

    /// Responds to a follower's probe with a heartbeat.
    mutating func respondToProbe(_ member: MemberID) {
        guard detectionTimeout != nil, case .leader(let leader) = state,
            let position = leader.position(of: member)
        else { return }
        sendHeartbeat(to: leader.peers[position], round: .zero)
    }

    /// A separate getter, so that no second reference to `peers` forces a copy when the caller mutates them.
    private var leaderTicks: Int {
        guard case .leader(let leader) = state else { return 0 }
        return leader.ticks
    }

    mutating func recordContact(of member: MemberID) {
        let now = leaderTicks
        withPeer(member) { peer in
            peer.isActive = true
            peer.lastContact = now
        }
    }

    /// Ticks until this leader steps down for lack of quorum contact; nil if the check does not apply.
    var ticksUntilStepDown: Int? {
        guard let timeout = detectionTimeout, case .leader(let leader) = state, !isSoleVoter else {
            return nil
        }
        return max(0, lastQuorumContact + timeout - leader.ticks)
    }

    /// Reports new quorum contact to the failure detector; returns false if this leader must step down.
    mutating func checkQuorumContact() -> Bool {
        let contact = lastQuorumContact
        if case .leader(var leader) = state, contact > leader.lastContact {
            detector.observe(
                .quorumHeard(
                    afterTicks: contact - leader.lastContact, ticksAgo: leader.ticks - contact))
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

    /// Steps down, and asks the most up-to-date voter to campaign in case it can still receive from this member.
    ///
    /// TCP sends little new data while nothing is acknowledged, so the request may never leave. The node's caller
    /// therefore also notifies the unresponsive members on another path.
    mutating func stepDown() {
        guard case .leader(let leader) = state else { return }
        let contact = lastQuorumContact
        // No quorum responded during this term: if latency is the cause, the next leader needs a longer timeout.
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
