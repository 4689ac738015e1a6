// RaftNode+Election.swift: timeouts, campaigns and votes.
// Belongs here: how a member comes to lead, or to follow. Never here: what a leader does.
// Source: Raft paper §5.2, §5.4.1; thesis §9.6 (pre-vote), §6.4.1 and §4.2.3 (check-quorum).
//
//   follower ──campaign──▶ preCandidate ──beginElection──▶ candidate ──lead──▶ leader
//   candidate ──campaign──▶ preCandidate ──votes that come late──▶ leader
//   any ──follow──▶ follower

extension RaftNode {
    /// Takes ticks that only count, at once and at hardly any cost.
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
        // A leader that made us the sole voter may still have to tell others of it.
        let campaignsAsSoleVoter =
            isSoleVoter && configuration.soleVoterCampaignsAtFirstTick && role == .follower
            && leader == nil
        let hasTimedOut = electionElapsed >= electionTimeout
        if mayCampaign, campaignsAsSoleVoter || hasTimedOut { return campaign(isAfterDisconnect: false) }
        // One that has no vote can't ask for an election, but must not take for its leader for ever who leads
        // no more: the next one may be a member that it does not know yet, and takes in only without a leader.
        if hasTimedOut, leader != nil { return becomeFollower(nil, term: term) }
        tickSuspicion()
    }

    /// Draws a new timeout, so that members which once campaigned together do not do so again.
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

    /// Campaigns, first asking whether that could succeed.
    private mutating func campaign(isAfterDisconnect: Bool) {
        resetElectionTimer()
        guard isVoteSaved else {
            // The disk has not even taken the last vote: a new term would only add to its queue, and make that vote
            // void, which may be all that its candidate lacks.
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

    /// Begins a term of our own.
    ///
    /// The requests need not wait for our own vote to be saved: we do not lead, and the term has no
    /// effect, before it is (`isVoteSaved`). But they speak of the end of our log, and so wait for
    /// that: if a crash took the end and the term, we could campaign in the same term again with a
    /// shorter log, and count votes that were given to the longer one.
    ///
    /// - Parameter isTransfer: whether the leader itself asked us to campaign (thesis §3.10).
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

    /// Goes back to following.
    ///
    /// The timer goes on unless there was a leader: a candidate that asks in vain must not keep
    /// others from campaigning.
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

    /// Whether a live leader is known, so that an election would only disturb.
    var hasLiveLeader: Bool {
        leader != nil && electionElapsed < timeouts.election && !suspectsLeader
    }

    mutating func receivePreVoteRequest(_ message: Message, last: EntryID) {
        if hasLiveLeader { return respondToProbe(message.from) }
        if suspectsLeader, suspicionPoll != nil, message.term == term.next {
            guard outranks(message.from, last: last) else { return rejectAndResendPreVote(against: message) }
            suspicionPoll = nil
        }
        if case .preCandidate(_, isAfterDisconnect: true, votes: _) = state, message.term == term.next {
            guard outranks(message.from, last: last) else { return rejectAndResendPreVote(against: message) }
            becomeFollower(nil, term: term)
        }
        let mayVote =
            message.term > term
            || (message.term == term && (hardState.vote == nil || hardState.vote == message.from))
        let granted = mayVote && last.isAtLeastAsUpToDate(as: log.last)
        // Our vote would wait behind the one that the disk has yet to take, and make that one void.
        if granted, !isVoteSaved { return }
        if granted, suspectsLeader { grantedPreVote = (message.from, message.term) }
        // A grant names the term it is for. A refusal names ours, for the sender to catch up.
        // Nothing is promised, so nothing need be saved.
        effects.sendNow.append(
            Message(
                from: id, to: message.from, term: granted ? message.term : term,
                body: .preVoteAnswer(granted: granted)))
    }

    /// Whether another member that a broken connection made campaign, as it did us, should go first.
    ///
    /// All members that lose their leader learn it at once. If all campaigned, the vote would be split,
    /// and a timeout be lost. Only hinted attempts yield: in general the one that outranks the
    /// others may be one that cannot win.
    private func outranks(_ other: MemberID, last: EntryID) -> Bool {
        last == log.last ? other > id : last.isAtLeastAsUpToDate(as: log.last)
    }

    /// Refuses, and asks again: the member may have still followed the leader when we asked first.
    private mutating func rejectAndResendPreVote(against message: Message) {
        reply(to: message, .preVoteAnswer(granted: false), afterSave: false)
        effects.sendNow.append(
            Message(
                from: id, to: message.from, term: term.next,
                body: .preVoteRequest(last: log.last)))
    }

    /// Votes, whatever our own configuration says of the sender and of us.
    ///
    /// The sender counts only the voters of the configuration in its log. That may be newer than
    /// ours: a learner just made a voter may be needed before it knows (§6: servers accept
    /// requests without regard to their own configuration).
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
        if suspectsLeader { return receiveSuspicionVote(message, granted: granted) }
        guard case .preCandidate(var ballot, let isAfterDisconnect, let votes) = state else { return }
        guard !granted || message.term == term.next else { return }
        ballot.record(message.from, granted: granted)
        state = .preCandidate(ballot, isAfterDisconnect: isAfterDisconnect, votes: votes)
        switch quorum.result(of: ballot.vote) {
        case .won: beginElection()
        case .lost: becomeFollower(nil, term: term)
        case .pending: break
        }
    }

    /// Counts a vote, also one that comes after the timeout: the voter's disk may be slower than that.
    ///
    /// Nothing in our log has changed since we asked for it: who is sent entries in this term follows.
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

    /// Whether the newest vote we gave, to whomever, is on the disk.
    var isVoteSaved: Bool { voteSave <= saves.completed }

    /// Counts our own vote once it is on the disk.
    mutating func countOwnVote() {
        guard case .candidate(var votes) = state, isVoteSaved else { return }
        votes.record(id, granted: true)
        state = .candidate(votes)
        decideElection()
    }

    /// Leads if a quorum wants it and our own vote is on the disk.
    ///
    /// Without the second, after a crash the same voters could elect us again in the same term,
    /// and we would give the same IDs to other entries.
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

    /// Takes a closed connection as a hint that the leader died, or that a member needs a probe.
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
