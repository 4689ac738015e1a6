// Replica+Effects.swift: performs the effects that Raft requests.
// Belongs here: their order, and leadership changes. Never here: deciding on them; applying (Replica+Apply.swift).
// Source: Docs.docc/Raft.md, "The contract"; Architecture.md, "The write path", 6 to 8.

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Passes an input to Raft and performs the effects.
    func step(_ input: Input) throws(StorageError) { try perform(raft.step(input)) }

    /// Like `step`, for callers that cannot throw: a storage error stops the replica.
    func stepOrStop(_ input: Input) { guarded { () throws(StorageError) in try step(input) } }

    func perform(_ effects: Effects) throws(StorageError) {
        for message in effects.sendNow { sender.send(message) }
        try saver.persist(effects)
        status.raft.term = node.term
        status.raft.note(last: node.last)
        if let change = effects.leadership { try handleLeadershipChange(change) }
        if let membership = effects.membership { noteMembership(membership) }
        if let committed = effects.committed { try publish(committed) }
        // The member list shows the new voters already, so they must soon suffice for a quorum.
        if effects.mayLeaveJoint { leadership?.isVoteChangeDue = true }
        noteReads(effects)
        for request in effects.needEntries { try load(request) }
        if let offer = effects.snapshotOffered {
            admission.noteSnapshotOffer(reaching: offer.reaching)
            output.fetchSnapshot(from: offer.from)
        }
        // Raft abandoned the transfer or never started it; the cause makes no difference to its callers.
        if effects.transfer != nil { transfer.end(leader: nil) }
        for member in effects.unresponsive { output.announceStepDown(to: member) }
    }

    /// Reads older entries from disk for a lagging member.
    ///
    /// If Raft is given no entries, it repeats the request at once, which could loop forever. So if the entries were
    /// removed from the log, Raft is told of the removal first. If they are not on disk yet, the request is deferred.
    private func load(_ request: EntriesRequest) throws(StorageError) {
        guard leadership?.deferredReads.hasLoaded == false else { return deferRead(request) }
        let first = request.from.rawValue
        // Raft offers a snapshot to a member that needs a removed entry, so the first entry counts as one.
        let isTooLong = first == 1 && log.bytes(after: 0) > settings.replayedBytesMax
        if !isTooLong, let term = log.term(of: first - 1),
            let found = storedEntries(request)
        {
            leadership?.deferredReads.noteLoaded()
            let base = EntryID(term: Term(term), index: LogIndex(first - 1))
            return try step(.loaded(found, after: base, for: request.member))
        }
        let begin = LogIndex(max(log.firstIndex, isTooLong ? 2 : 1))
        guard request.from < begin, begin.previous <= node.applied else {
            return deferRead(request)
        }
        logReleased(before: begin)
        try step(.loaded([], after: .zero, for: request.member))
    }

    /// Postpones a read to a later turn; does nothing on a follower, which sends no entries.
    private func deferRead(_ request: EntriesRequest) {
        leadership?.deferredReads.wait(request)
    }

    /// Reads entries from the log on disk; nil if they are not saved yet, already removed or unreadable.
    ///
    /// An unreadable entry (corrupt, or from a newer release) is not fatal. If a checkpoint covers it, only lagging
    /// members need it, so the log drops all entries up to the checkpoint and the member gets a snapshot instead. A
    /// later entry is handled the same way once the next checkpoint covers it.
    private func storedEntries(_ request: EntriesRequest) -> [Entry]? {
        do throws(StorageError) {
            guard
                let found = try log.entries(
                    from: request.from.rawValue, through: request.through.rawValue,
                    maxBytes: request.bytesMax)
            else { return nil }
            return try found.map { (entry) throws(StorageError) in try Entry(entry) }
        } catch {
            let checkpoint = pages.checkpointState.index
            guard request.from.rawValue <= checkpoint else { return nil }
            log.forget(through: checkpoint)
            output.report(.logCorrupt(error))
            return nil
        }
    }

    /// Retries the deferred reads, serving members in round-robin order.
    func loadDeferredEntries() throws(StorageError) {
        leadership?.deferredReads.beginTurn()
        while let request = leadership?.deferredReads.takeNext() { try load(request) }
    }

    // MARK: leadership

    private func handleLeadershipChange(_ change: LeadershipChange) throws(StorageError) {
        reads.restartRounds()
        forwarder.redirectToNewLeader().forEach(requeue)
        switch change {
        case .becameLeader(let term):
            status.raft.leader = node.id
            leadership = Leadership(termStart: node.last.index, since: now)
            admission.stopFollowing()
            // Send now, so that the followers and the local log writer persist the term's first entry while this member
            // opens the tip.
            sendHeartbeats()
            if try applyLogToTip(), try openTipUnlessCorrupt() { acceptBacklog() }
            output.report(.becameLeader(term: term))
        case .steppedDown(let term, let leader):
            stepDown()
            note(leader, in: term)
        case .leaderKnown(let term, let leader):
            note(leader, in: term)
        }
        if let leader = node.leader, leader != node.id { transfer.end(leader: leader) }
    }

    private func note(_ leader: MemberID?, in term: Term) {
        if leader == nil, status.raft.leader != nil { status.raft.leaderLostAt = now }
        status.raft.leader = leader
        status.raft.leadsAsSoleVoter = false
        forwarder.resume()
        output.report(.leaderChanged(term: term, leader: status.raft.leader))
    }

    /// Immediately sends heartbeats, along with the messages already queued for peers.
    ///
    /// Called during long-running work, and periodically while pages are loaded from the database file.
    func sendHeartbeats() { output.sendAtOnce(node.keepAliveMessages) }

    /// Keeps heartbeats going during a long turn, and ends its batch early.
    ///
    /// The page store calls this in the middle of an operation, so it must not touch the `Leadership` state.
    func checkTurnDuration() {
        let duration = output.turnMilliseconds
        if duration.sinceSend >= ReplicaLimits.heartbeatGapMillisecondsMax { sendHeartbeats() }
        if duration.total >= pipeline.deadline { pages.markOverdue() }
    }

    /// Applies the rest of the log to the tip, because a new leader must build on every entry that may be committed.
    ///
    /// - Returns: false if the database is corrupt, in which case this member will soon give up leadership.
    private func applyLogToTip() throws(StorageError) -> Bool {
        let first = pages.tipState.logIndex.next
        guard first <= node.last.index else { return true }
        var parts = BatchParts()
        for entry in node.entries(in: first..<node.last.index.next) {
            guard let earlier = parts.add(entry) else { continue }
            guard try applyBatch(endingWith: entry, after: earlier) else { return false }
        }
        return true
    }

    /// Discards the tip; uncommitted batches become orphans, which wait for the next leader to commit or replace them.
    private func stepDown() {
        status.raft.leadsAsSoleVoter = false
        #if SIMULATION
            if ServerBug.deposedEndsLeases.isPlanted, let leases = tip?.executor.leases {
                let next = now.advanced(milliseconds: settings.electionTimeoutMilliseconds)
                for lease in leases.bySoonestExpiry() where lease.deadline <= next {
                    let end = ReplicaRequest.Body.leaseRevoke(.with { $0.id = lease.id })
                    queue(ReplicaRequest(origin: .nobody, body: end, byteCount: 64))
                }
            }
            if ServerBug.staleCache.isPlanted { writer.keep(tip?.connection) }
        #endif
        let postponed = leadership?.postponed ?? []
        leadership = nil
        admission.startFollowing()
        pages.discard(after: pages.committedState.index)
        pipeline.orphanAll()
        sender.stopLeading()
        for response in background.stopLeading() + reads.takeResponses() { retry(response.origin) }
        backlog.append(contentsOf: postponed)
        refuseForwardedBacklog()
    }
}
