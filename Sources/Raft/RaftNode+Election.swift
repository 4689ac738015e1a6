// RaftNode+Election.swift: timeouts, campaigns and votes.
// Belongs here: becoming candidate, leader or follower. Never here: a leader's work (RaftNode+Leader.swift).
// Source: Raft paper §5.2, §5.4.1; thesis §9.6 (pre-vote), §6.4.1 and §4.2.3 (check-quorum).
//
//   follower ──campaign──▶ preCandidate ──beginElection──▶ candidate ──becomeLeader──▶ leader
//   candidate ──campaign──▶ preCandidate ──late votes──▶ leader
//   any ──becomeFollower──▶ follower

extension RaftNode {
    /// Advances the timers in constant time by several ticks in which no timer expires.
    ///
    /// - Parameter count: less than `ticksUntilDue`.
    public mutating func skip(ticks count: Int) {
        precondition(
            count >= 0 && count < ticksUntilDue, "\(count) ticks to skip, due in \(ticksUntilDue)")
        electionElapsed += count
        detector.observe(.ticksPassed(count))
        guard case .leader(var leader) = state else { return }
        leader.heartbeatElapsed += count
        leader.ticks += count
        leader.transfer?.elapsedTicks += count
        state = .leader(leader)
    }

    mutating func tick() {
        electionElapsed += 1
        detector.observe(.ticksPassed(1))
        if case .leader = state { return tickLeader() }
        // Wait while a leader is known: it may still have to replicate the change that made this member sole voter.
        let campaignsAsSoleVoter =
            isSoleVoter && configuration.soleVoterCampaignsAtFirstTick && role == .follower
            && leader == nil
        let hasTimedOut = electionElapsed >= electionTimeout
        if mayCampaign, campaignsAsSoleVoter || hasTimedOut {
            return campaign(isAfterDisconnect: false)
        }
        // A non-voter cannot campaign, but must still forget an unresponsive leader: the next leader may be a member
        // that it does not know yet, and it accepts unknown members only while it has no leader.
        if hasTimedOut, leader != nil { return becomeFollower(nil, term: term) }
        tickDetection()
    }

    /// Restarts the timer with a new random timeout, so that split votes do not repeat.
    mutating func resetElectionTimer() {
        electionElapsed = 0
        jitterDraw = Int(generator.next(below: UInt64(configuration.electionJitterTicks)))
        #if SIMULATION
            if RaftBug.timeoutDrawnOnce.isPlanted { jitterDraw = 0 }
        #endif
    }

    mutating func campaignNow() {
        if mayCampaign, role != .leader { campaign(isAfterDisconnect: false) }
    }

    /// Starts a campaign, with a pre-vote if that is enabled.
    private mutating func campaign(isAfterDisconnect: Bool) {
        resetElectionTimer()
        guard isVoteSaved else {
            // This member's last vote is not durable yet. A new term would lengthen the disk's queue and void that
            // vote, which may be the only one that its candidate still needs.
            if leader != nil { becomeFollower(nil, term: term) }
            return
        }
        guard configuration.preVote else { return beginElection() }
        let votes: Ballot? =
            switch state {
            case .candidate(let current): current
            case .preCandidate(_, isAfterDisconnect: _, votes: let earlier): earlier
            case .follower, .leader: nil
            }
        var ballot = Ballot()
        ballot.record(id, granted: true)
        state = .preCandidate(ballot, isAfterDisconnect: isAfterDisconnect, votes: votes)
        if quorum.result(of: ballot.vote) == .won { return beginElection() }
        sendToVoters(.preVoteRequest(last: log.last), term: term.next, afterSave: false)
    }

    /// Starts an election in a new term.
    ///
    /// Vote requests need not wait for this member's own vote to be saved, because it cannot become leader before that
    /// (`isVoteSaved`). They do wait for the log to be durable, because they name its last entry. If a crash lost both
    /// the tail and the term, the member could campaign in the same term with a shorter log, and count votes that were
    /// granted for the longer one.
    ///
    /// - Parameter isTransfer: whether the leader requested the campaign (thesis §3.10).
    mutating func beginElection(isTransfer: Bool = false) {
        hardState.term = hardState.term.next
        hardState.vote = id
        resetElectionTimer()
        state = .candidate(Ballot())
        sendToVoters(
            .voteRequest(last: log.last, isTransfer: isTransfer), term: term,
            afterSave: saves.durable < log.last.index)
    }

    mutating func sendToVoters(_ body: Message.Body, term: Term, afterSave: Bool) {
        for voter in quorum.voters where voter != id {
            send(body, to: voter, term: term, afterSave: afterSave)
        }
    }

    mutating func send(_ body: Message.Body, to member: MemberID, term: Term, afterSave: Bool) {
        let message = Message(from: id, to: member, term: term, body: body)
        if afterSave {
            effects.sendAfterSave.append(message)
        } else {
            effects.sendNow.append(message)
        }
    }

    /// Becomes a follower of `leader`, or of no leader if that is nil.
    ///
    /// The election timer restarts only if a leader was or is known. Otherwise a candidate that cannot win would
    /// restart it with each new term, and keep this member from campaigning.
    mutating func becomeFollower(_ leader: MemberID?, term newTerm: Term) {
        precondition(
            newTerm >= term, "term falls from \(term.rawValue) to \(newTerm.rawValue)")
        failReads()
        if self.leader != nil || leader != nil { resetElectionTimer() }
        if newTerm > term {
            hardState.term = newTerm
            hardState.vote = nil
        }
        state = .follower(leader: leader)
    }

    /// Whether the leader was heard from recently, so that an election would only be disruptive.
    var hasLiveLeader: Bool {
        leader != nil && electionElapsed < timeouts.election && !suspectsLeader
    }

    mutating func receivePreVoteRequest(_ message: Message, last: EntryID) {
        if hasLiveLeader { return respondToProbe(message.from) }
        if suspectsLeader, detectionPoll != nil, message.term == term.next {
            guard outranks(message.from, last: last) else {
                return rejectAndResendPreVote(against: message)
            }
            detectionPoll = nil
        }
        if case .preCandidate(_, isAfterDisconnect: true, votes: _) = state,
            message.term == term.next
        {
            guard outranks(message.from, last: last) else {
                return rejectAndResendPreVote(against: message)
            }
            becomeFollower(nil, term: term)
        }
        let mayVote =
            message.term > term
            || (message.term == term && (hardState.vote == nil || hardState.vote == message.from))
        let granted = mayVote && last.isAtLeastAsUpToDate(as: log.last)
        // Do not respond: a new vote would queue behind this member's last vote, which is not durable yet, and void it.
        if granted, !isVoteSaved { return }
        if granted, suspectsLeader { grantedPreVote = (message.from, message.term) }
        // A grant carries the proposed term; a rejection carries this member's term, so that the sender catches up. A
        // pre-vote promises nothing, so the response need not wait for a save.
        effects.sendNow.append(
            Message(
                from: id, to: message.from, term: granted ? message.term : term,
                body: .preVoteAnswer(granted: granted)))
    }

    /// Whether `other` has priority over this member when both lose the leader and campaign at the same time.
    ///
    /// All followers notice a broken connection at once. If all campaigned, the vote would split and cost a timeout.
    /// Campaigns after an ordinary election timeout do not yield, because the member with priority may be unable to
    /// win.
    private func outranks(_ other: MemberID, last: EntryID) -> Bool {
        last == log.last ? other > id : last.isAtLeastAsUpToDate(as: log.last)
    }

    /// Rejects a rival's pre-vote request and resends this member's own, which the rival may have ignored.
    ///
    /// A member grants no pre-vote while it has a live leader, and the rival may have noticed the failure later.
    private mutating func rejectAndResendPreVote(against message: Message) {
        reply(to: message, .preVoteAnswer(granted: false), afterSave: false)
        effects.sendNow.append(
            Message(
                from: id, to: message.from, term: term.next,
                body: .preVoteRequest(last: log.last)))
    }

    /// Handles a vote request, even if the local configuration lists the sender or this member as no voter.
    ///
    /// The sender counts votes by the configuration in its own log, which may be newer: a promoted learner's vote may
    /// be needed before it learns of its promotion (§6: servers accept requests without regard to their own
    /// configuration).
    mutating func receiveVoteRequest(_ message: Message, last: EntryID) {
        #if SIMULATION
            if RaftBug.votesTwice.isPlanted, last.isAtLeastAsUpToDate(as: log.last) {
                return reply(to: message, .voteAnswer(granted: true), afterSave: true)
            }
        #endif
        #if SIMULATION
            if RaftBug.votesForShorterLog.isPlanted, leader == nil,
                hardState.vote == nil || hardState.vote == message.from
            {
                hardState.vote = message.from
                return reply(to: message, .voteAnswer(granted: true), afterSave: true)
            }
        #endif
        let mayVote = leader == nil && (hardState.vote == nil || hardState.vote == message.from)
        let granted =
            message.term == term && mayVote && last.isAtLeastAsUpToDate(as: log.last)
        if granted {
            hardState.vote = message.from
            resetElectionTimer()
        }
        reply(to: message, .voteAnswer(granted: granted), afterSave: true)
    }

    mutating func receivePreVoteResponse(_ message: Message, granted: Bool) {
        if suspectsLeader { return receiveDetectionVote(message, granted: granted) }
        guard case .preCandidate(var ballot, let isAfterDisconnect, let votes) = state else {
            return
        }
        guard !granted || message.term == term.next else { return }
        ballot.record(message.from, granted: granted)
        state = .preCandidate(ballot, isAfterDisconnect: isAfterDisconnect, votes: votes)
        switch quorum.result(of: ballot.vote) {
        case .won: beginElection()
        case .lost: becomeFollower(nil, term: term)
        case .pending: break
        }
    }

    /// Counts a vote, even after the election timeout, because the voter's disk may be slower than that timeout.
    ///
    /// A late vote is still valid: the log is unchanged since the request, as an append would have ended the campaign.
    mutating func receiveVoteResponse(_ message: Message, granted: Bool) {
        switch state {
        case .candidate(var votes):
            votes.record(message.from, granted: granted)
            state = .candidate(votes)
            decideElection()
        case .preCandidate(let ballot, let isAfterDisconnect, var votes?):
            votes.record(message.from, granted: granted)
            state = .preCandidate(ballot, isAfterDisconnect: isAfterDisconnect, votes: votes)
            if quorum.result(of: votes.vote) == .won { becomeLeader() }
        case .preCandidate, .follower, .leader:
            break
        }
    }

    /// Whether this member's latest vote, for itself or another candidate, is durable.
    var isVoteSaved: Bool { voteSave <= saves.completed }

    /// Counts this candidate's own vote once it is durable.
    mutating func countOwnVote() {
        guard case .candidate(var votes) = state, isVoteSaved else { return }
        votes.record(id, granted: true)
        state = .candidate(votes)
        decideElection()
    }

    /// Becomes leader once a quorum has granted its vote and this candidate's own vote is durable.
    ///
    /// If the own vote were lost in a crash, the same voters could elect this member again in the same term, and it
    /// would reuse entry IDs for different entries.
    private mutating func decideElection() {
        #if SIMULATION
            if RaftBug.leadsBeforeOwnVote.isPlanted, case .candidate(var early) = state {
                early.record(id, granted: true)
                if quorum.result(of: early.vote) == .won { return becomeLeader() }
            }
        #endif
        guard case .candidate(let votes) = state else { return }
        switch quorum.result(of: votes.vote) {
        case .won: if isVoteSaved { becomeLeader() }
        case .lost: becomeFollower(nil, term: term)
        case .pending: break
        }
    }

    /// Handles a closed connection: a follower assumes that its leader failed, and a leader probes the member again.
    mutating func disconnect(_ member: MemberID) {
        switch state {
        case .leader:
            withPeer(member) { peer in peer.resetMatch() }
            abortTransfer(to: member)
        case .follower(let leader):
            #if SIMULATION
                if RaftBug.hintIgnored.isPlanted { return }
            #endif
            // Without pre-vote a mere broken connection would depose a live leader.
            guard leader == member, configuration.preVote else { return }
            state = .follower(leader: nil)
            if mayCampaign { campaign(isAfterDisconnect: true) }
        case .preCandidate, .candidate:
            break
        }
    }
}
