// RaftNode+Reads.swift: linearizable reads without a log entry.
// Belongs here: when a read is confirmed. Never here: the queue of pending reads (ReadIndex.swift).
// Source: thesis §6.4, steps 1 to 4. Counting a follower's request as an acknowledgment is Martlet's addition.

extension RaftNode {
    mutating func readIndex(_ context: ReadContext, mayWait: Bool) {
        switch state {
        case .leader:
            enqueueRead(ReadQueue.Request(member: id, context: context), mayWait: mayWait)
        case .follower(.some(let leader)):
            effects.sendNow.append(
                Message(
                    from: id, to: leader, term: term,
                    body: .readIndexRequest(context: context, heard: heard.round(in: term))))
        case .follower(nil), .preCandidate, .candidate:
            effects.readsFailed.append(context)
        }
    }

    mutating func receiveReadRequest(
        _ member: MemberID, context: ReadContext, heard: ReadRound
    ) {
        let request = ReadQueue.Request(member: member, context: context)
        guard case .leader = state else { return respond(request, index: nil) }
        // The request was sent after the read began, so it counts as the follower's acknowledgment of this leader.
        if isConfirmed(by: member, sentIn: term) {
            respond(request, index: hardState.commit)
        } else {
            enqueueRead(request, mayWait: false)
        }
        recordReadAck(heard, of: member)
        confirmReads()
    }

    /// Records the round that a member acknowledged, capped at the latest round that this leader began.
    mutating func recordReadAck(_ round: ReadRound, of member: MemberID) {
        guard case .leader(let leader) = state else { return }
        let begun = min(round, leader.reads.latestRound)
        withPeer(member) { peer in peer.ackedRound = max(peer.ackedRound, begun) }
    }

    mutating func receiveReadResponse(_ context: ReadContext, index: LogIndex?) {
        if let index {
            effects.readStates.append(ReadState(context: context, index: index))
        } else {
            effects.readsFailed.append(context)
        }
    }

    /// Accepts a read on the leader, which responds at once if it is the sole voter.
    private mutating func enqueueRead(_ request: ReadQueue.Request, mayWait: Bool) {
        if isSoleVoter, hasCommittedInTerm { return respond(request, index: hardState.commit) }
        #if SIMULATION
            if RaftBug.readWithoutQuorum.isPlanted {
                return respond(request, index: hardState.commit)
            }
        #endif
        guard case .leader(var leader) = state else { return }
        guard leader.reads.count < configuration.limits.pendingReadsMax else {
            return respond(request, index: nil)
        }
        state = .follower(leader: nil)
        leader.reads.add(request)
        let mayBegin =
            hasCommittedInTerm && (!leader.reads.hasRoundUnderway || leader.reads.isQuiet)
        if mayBegin, mayWait {
            _ = leader.reads.beginRound(
                commit: hardState.commit, takingWaiting: true, isQuiet: true)
        }
        state = .leader(leader)
        if mayBegin, !mayWait { beginRound() }
    }

    /// Falls back to heartbeats when followers' requests have not confirmed a quiet round (see `ReadRound`) in time.
    mutating func confirmReadsByHeartbeat() {
        guard case .leader(let leader) = state, leader.reads.isQuiet else { return }
        beginRound()
    }

    /// Sends heartbeats that also confirm the waiting reads.
    mutating func beginRound() {
        let takesWaiting = hasCommittedInTerm
        guard case .leader(var leader) = state else { return }
        state = .follower(leader: nil)
        let round = leader.reads.beginRound(commit: hardState.commit, takingWaiting: takesWaiting)
        state = .leader(leader)
        for peer in leader.peers { sendHeartbeat(to: peer, round: round) }
        #if SIMULATION
            if RaftBug.readContextReused.isPlanted {
                for peer in leader.peers where peer.ackedRound > .zero {
                    recordReadAck(round, of: peer.member)
                }
                confirmReads()
            }
        #endif
        // A sole voter needs no responses, and the members that were sent heartbeats may be down.
        if isSoleVoter { confirmReads() }
    }

    /// Sends the periodic heartbeats, and requests responses from only some members if possible.
    ///
    /// Responses show liveness, confirm reads and reveal lost appends. For liveness alone, members can respond in
    /// rotation.
    mutating func sendDueHeartbeats() {
        guard case .leader(let leader) = state else { return }
        let latest = leader.reads.latestRound
        let needsAllResponses =
            latest == .zero || leader.reads.count > 0 || leader.transfer != nil
            || leader.peers.contains { $0.match < log.last.index || $0.mode != .replicate }
            || !isRotationEnough(of: leader)
        if needsAllResponses { return beginRound() }
        for position in leader.peers.indices {
            let wantsResponse = isTurn(of: position, in: leader)
            sendHeartbeat(to: leader.peers[position], round: wantsResponse ? latest : .zero)
        }
    }

    /// Whether the rotation asks the peer at `position` to respond to the current heartbeat.
    private func isTurn(of position: Int, in leader: LeaderState) -> Bool {
        (leader.heartbeatCount + position) % timeouts.heartbeatsPerResponse == 0
    }

    /// Whether responses in rotation are enough for this leader's failure detection.
    ///
    /// With fast failover, the leader and the responding members must form a quorum, and no member may have missed its
    /// last response. Otherwise one more late response would make the leader step down.
    private func isRotationEnough(of leader: LeaderState) -> Bool {
        let timeouts = timeouts
        guard timeouts.detection != nil else { return true }
        let longest = timeouts.heartbeat * timeouts.heartbeatsPerResponse
        let isAnyLate = leader.peers.contains { leader.ticks - $0.lastContact > longest }
        guard !isAnyLate else { return false }
        return quorum.isMet { voter in
            voter == id || leader.position(of: voter).map { isTurn(of: $0, in: leader) } == true
        }
    }

    mutating func sendHeartbeat(to peer: Progress, round: ReadRound) {
        effects.sendNow.append(heartbeat(to: peer, round: round))
    }

    /// Builds a heartbeat; the member responds unless `round` is zero.
    func heartbeat(to peer: Progress, round: ReadRound) -> Message {
        // The commit index is capped at `match`, because later entries in the member's log may differ.
        let commit: LogIndex
        #if SIMULATION
            commit =
                RaftBug.heartbeatCommitsUnproven.isPlanted
                ? hardState.commit : min(peer.match, hardState.commit)
        #else
            commit = min(peer.match, hardState.commit)
        #endif
        return Message(
            from: id, to: peer.member, term: term, body: .heartbeat(commit: commit, round: round))
    }

    /// Responds to the reads whose round a quorum has acknowledged, and begins a round for reads that arrived since.
    mutating func confirmReads() {
        guard case .leader(var leader) = state, leader.reads.hasRoundUnderway else { return }
        let id = id
        let peers = leader.peers
        let latest = leader.reads.latestRound
        let round = quorum.quorumValue(
            reached: { voter in
                if voter == id { return latest }
                for peer in peers where peer.member == voter { return peer.ackedRound }
                return .zero
            }, ifNoVoters: ReadRound.zero)
        state = .follower(leader: nil)
        let confirmed = leader.reads.confirm(through: round)
        let mayBegin = leader.reads.hasWaiting && !leader.reads.hasRoundUnderway
        state = .leader(leader)
        for read in confirmed { respond(read.request, index: read.index) }
        if mayBegin { beginRound() }
    }

    /// Resumes the reads that arrived before the leader committed an entry of its term.
    mutating func serveWaitingReads() {
        guard case .leader(var leader) = state, leader.reads.hasWaiting else { return }
        guard isSoleVoter else { return beginRound() }
        let requests = leader.reads.removeAll()
        state = .leader(leader)
        for request in requests { respond(request, index: hardState.commit) }
    }

    /// Fails all pending reads when the leader steps down.
    mutating func failReads() {
        guard case .leader(var leader) = state else { return }
        let requests = leader.reads.removeAll()
        state = .leader(leader)
        for request in requests { respond(request, index: nil) }
    }

    private mutating func respond(_ request: ReadQueue.Request, index: LogIndex?) {
        if request.member == id {
            receiveReadResponse(request.context, index: index)
        } else {
            effects.sendNow.append(
                Message(
                    from: id, to: request.member, term: term,
                    body: .readIndexAnswer(
                        context: request.context, index: index, round: quietRound)))
        }
    }
}
