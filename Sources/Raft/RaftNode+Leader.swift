// RaftNode+Leader.swift: the leader's proposals, commits and heartbeats.
// Belongs here: the leader's decisions. Never here: building appends (RaftNode+Replication.swift).
// Source: Raft paper §5.3, §5.4.2 (figure 8), §8 (no-op); thesis §6.2 (check-quorum).

extension RaftNode {
    /// Becomes the leader of the current term; the election must already be won.
    mutating func becomeLeader() {
        precondition(hardState.vote == id, "leads term \(term.rawValue) without its own vote")
        resetElectionTimer()
        var peers: [Progress] = []
        for member in membership.members where member != id {
            peers.append(
                Progress(
                    member: member, next: log.last.index.next, limits: configuration.limits))
        }
        state = .leader(LeaderState(peers: peers))
        // Entries of older terms commit only with an entry of the current term (§5.4.2), so append a no-op (§8).
        appendAsLeader(kind: .noop, payload: [])
        sendAppendsToAll(evenIfEmpty: true)
    }

    mutating func propose(_ payloads: [[UInt8]]) {
        precondition(!payloads.isEmpty, "a proposal has one payload at least")
        if let rejection = proposalRejection {
            effects.proposal = .rejected(rejection)
            return
        }
        effects.proposal = .accepted(first: EntryID(term: term, index: log.last.index.next))
        effects.append.reserveCapacity(payloads.count)
        for payload in payloads { appendAsLeader(kind: .normal, payload: payload) }
        sendAppendsToAll(evenIfEmpty: false)
    }

    /// The reason why every proposal is currently rejected; nil if proposals are accepted.
    var proposalRejection: ProposalRejection? {
        guard case .leader(let leader) = state else { return .notLeader(leader: leader) }
        if let transfer = leader.transfer { return .transferUnderway(to: transfer.target) }
        // The new proposal's size is not counted, so a proposal of any size is accepted when the backlog is empty.
        if uncommittedBytes >= configuration.limits.uncommittedBytesMax {
            return .tooMuchUncommitted
        }
        if unappliedBytes >= configuration.limits.unappliedBytesMax { return .tooMuchUnapplied }
        return nil
    }

    mutating func appendAsLeader(kind: Entry.Kind, payload: [UInt8]) {
        let entry = Entry(
            id: EntryID(term: term, index: log.last.index.next), kind: kind, payload: payload)
        log.append(entry)
        uncommittedBytes += entry.byteCount
        effects.append.append(entry)
    }

    mutating func tickLeader() {
        guard case .leader(var leader) = state else { return }
        let timeouts = timeouts
        if electionElapsed >= timeouts.election {
            electionElapsed = 0
            if configuration.checkQuorum, !quorum.isMet(by: { isActive($0, among: leader.peers) }) {
                return becomeFollower(nil, term: term)
            }
            leader.endActivityPeriod()
            leader.dropRemovedPeers(by: hardState.commit, evenIfUnnotified: true)
        }
        leader.heartbeatElapsed += 1
        leader.ticks += 1
        let isDue = leader.heartbeatElapsed >= timeouts.heartbeat
        if isDue {
            leader.heartbeatElapsed = 0
            leader.heartbeatCount &+= 1
            for position in leader.peers.indices { leader.peers[position].detectStall() }
        }
        state = .leader(leader)
        if !checkQuorumContact() { return stepDown() }
        tickTransfer()
        guard isDue else { return }
        sendDueHeartbeats()
        offerSnapshots()
        completeTransfer()
        effects.mayLeaveJoint = mayLeaveJoint
    }

    private func isActive(_ voter: MemberID, among peers: [Progress]) -> Bool {
        voter == id || peers.contains { $0.member == voter && $0.isActive }
    }

    /// The highest index that is durable on a quorum, assuming that the leader's log is durable through `durable`.
    ///
    /// The leader counts like any other voter: a quorum need not include it (thesis §10.2.1), and cannot once the
    /// leader is removed from the voters (§6).
    func quorumIndex(withOwn durable: LogIndex) -> LogIndex {
        guard case .leader(let leader) = state else { return .zero }
        return quorum.quorumValue(
            reached: { voter in
                if voter == id { return durable }
                for peer in leader.peers where peer.member == voter { return peer.match }
                return .zero
            }, ifNoVoters: LogIndex.zero)
    }

    /// Commits the highest current-term entry that is durable on a quorum (§5.4.2), and notifies the followers.
    mutating func advanceCommit() {
        guard case .leader = state else { return }
        let index = quorumIndex(withOwn: saves.durable)
        #if SIMULATION
            if RaftBug.soleVoterUnsaved.isPlanted, quorum.voters == [id],
                last.index > hardState.commit
            {
                return commitEntries(through: last.index)
            }
            if RaftBug.oldTermCommit.isPlanted, index > hardState.commit {
                return commitEntries(through: index)
            }
        #endif
        guard index > hardState.commit, log.term(at: index) == term else { return }
        let isFirstOfTerm = !hasCommittedInTerm
        let endsChange = hardState.commit < membershipIndex && membershipIndex <= index
        commitEntries(through: index)
        sendAppendsToAll(evenIfEmpty: false)
        if isFirstOfTerm { serveWaitingReads() }
        guard endsChange else { return }
        dropRemovedPeers()
        stepDownIfRemoved()
        // Pending reads may have been waiting for members that are now removed.
        confirmReads()
    }

    /// Whether an entry of this term is committed, so that the commit index covers all earlier leaders' commits (§8).
    var hasCommittedInTerm: Bool { log.term(at: hardState.commit) == term }

    mutating func receiveAccepted(_ member: MemberID, match: LogIndex) {
        guard match <= log.last.index else { return }
        var didAdvance = false
        var isRemoved = false
        let base = log.base.index
        withPeer(member) { peer in
            didAdvance = peer.accept(match: match)
            isRemoved = peer.removalIndex != nil
            switch peer.mode {
            case .snapshot: peer.replicate()
            case .probe where match.next == peer.next:
                // No progress means that the probe's entries were lost or dropped by backpressure, so keep probing.
                if didAdvance { peer.replicate() } else { peer.probe(from: peer.next) }
            // The response is for an append that was sent before the probe.
            case .probe: break
            case .load(isProbe: true): if peer.next > base { peer.replicate() }
            case .load(isProbe: false), .replicate: break
            }
        }
        if didAdvance { advanceCommit() }
        sendAppends(to: member, evenIfEmpty: false)
        if isRemoved { dropRemovedPeers() }
        if didAdvance, transferTarget == member { completeTransfer() }
    }

    mutating func receiveRejected(_ member: MemberID, previous: LogIndex, hint: EntryID) {
        guard case .leader(let leader) = state, let position = leader.position(of: member),
            leader.peers[position].isCurrentRejection(previous: previous)
        else { return }
        // Skip entries that cannot match: those after the hint's index, and those with a term above the hint's.
        let limit = min(hint.index, previous.previous)
        let next = min(log.lastEntryID(atOrBefore: limit, notAbove: hint.term).index, limit).next
        withPeer(member) { peer in peer.probe(from: next) }
        sendAppends(to: member, evenIfEmpty: true)
    }

    mutating func receiveHeartbeatResponse(_ member: MemberID, round: ReadRound) {
        let last = log.last.index
        var mayProbe = false
        var probeAfter: EntryID?
        recordReadAck(round, of: member)
        withPeer(member) { peer in
            guard peer.match < last else { return }
            mayProbe = peer.mode == .probe(isPaused: false)
            probeAfter = peer.takeStallProbe()
        }
        if mayProbe { sendAppends(to: member, evenIfEmpty: true) }
        if let probeAfter { append([], after: probeAfter, to: member) }
        confirmReads()
    }
}
