// Replica+Effects.swift: performs the effects that Raft requests.
// Belongs here: sending, saving, leadership changes. Never here: deciding on them; applying (Replica+Apply.swift).
// Source: Docs.docc/Raft.md, "The contract"; Architecture.md, "The write path", 6 to 8.

internal import Etcd
internal import Raft
internal import Storage

extension ReplicaOutput {
    /// By default, queues the messages as usual, which is soon enough where turns take no time, as in a simulation.
    func sendAtOnce(_ messages: [Message]) {
        for message in messages { send(message) }
    }

    var turnMilliseconds: (total: UInt64, sinceSend: UInt64) { (0, 0) }
    var processorMilliseconds: UInt64 { 0 }
}

extension Replica {
    func perform(_ effects: Effects) throws(StorageError) {
        for message in effects.sendNow { send(message) }
        if effects.needsSave { try save(effects) }
        if !effects.sendAfterSave.isEmpty {
            saves.hold(effects.sendAfterSave, until: effects.saveNumber)
            // The sender waits for this response, as before a leadership transfer.
            if !effects.needsSave { startDelayedSaves() }
        }
        status.term = node.term
        status.note(last: node.last)
        if let leadership = effects.leadership { try handleLeadershipChange(leadership) }
        if let membership = effects.membership { noteMembership(membership) }
        if let committed = effects.committed { try publish(committed) }
        noteReads(effects)
        for request in effects.needEntries { try load(request) }
        if let offer = effects.snapshotOffered {
            noteSnapshotOffer(reaching: offer.reaching)
            output.fetchSnapshot(from: offer.from)
        }
        if let outcome = effects.transfer { noteTransferFailed(outcome) }
        for member in effects.unresponsive { output.announceStepDown(to: member) }
    }

    private func save(_ effects: Effects) throws(StorageError) {
        var ticket: LogTicket?
        if let index = effects.truncateAfter {
            ticket = try log.truncate(after: index.rawValue, term: term(at: index).rawValue)
        }
        let entries = effects.append.map(LogEntry.init)
        let hardState = effects.save.map {
            LogHardState(
                term: $0.term.rawValue, vote: $0.vote?.rawValue ?? 0, commit: $0.commit.rawValue)
        }
        let bytes = effects.append.reduce(0) { $0 + $1.byteCount }
        let isDelayed = mayDelaySave(effects, byteCount: bytes)
        if !entries.isEmpty || hardState != nil {
            ticket = try log.append(entries, hardState: hardState, isDelayed: isDelayed)
        }
        guard let ticket else { preconditionFailure("a save without anything to save") }
        let end = saves.delayedUntil ?? now.advanced(milliseconds: settings.delayedSaveMilliseconds)
        saves.delayedUntil = isDelayed ? end : nil
        #if SIMULATION
            if isDelayed, ServerBug.delayedSaveAcknowledged.isPlanted {
                effects.sendAfterSave.forEach(output.send)
            }
        #endif
        saves.add(
            PendingSaves.Save(
                ticket: ticket, number: effects.saveNumber, byteCount: bytes, last: node.last.index,
                requestedAt: now))
    }

    private func term(at index: LogIndex) -> Term {
        index == node.memoryBase.index ? node.memoryBase.term : node.entry(at: index).id.term
    }

    /// Reads older entries from disk for a lagging member.
    ///
    /// If Raft is given no entries, it repeats the request at once, which could loop forever. So if the entries were
    /// removed from the log, Raft is told of the removal first. If they are not on disk yet, the request is deferred.
    private func load(_ request: EntriesRequest) throws(StorageError) {
        guard role.leadership?.deferredReads.hasLoaded == false else { return deferRead(request) }
        let first = request.from.rawValue
        if let term = log.term(of: first - 1),
            let found = storedEntries(request)
        {
            role.leadership?.deferredReads.noteLoaded()
            let base = EntryID(term: Term(term), index: LogIndex(first - 1))
            return try perform(node.step(.loaded(found, after: base, for: request.member)))
        }
        let begin = LogIndex(log.firstIndex)
        guard request.from < begin, begin.previous <= node.applied else {
            return deferRead(request)
        }
        logReleased(before: begin)
        try perform(node.step(.loaded([], after: .zero, for: request.member)))
    }

    /// Postpones a read to a later turn; does nothing on a follower, which sends no entries.
    private func deferRead(_ request: EntriesRequest) {
        role.leadership?.deferredReads.wait(request)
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
        role.leadership?.deferredReads.beginTurn()
        while let request = role.leadership?.deferredReads.takeNext() { try load(request) }
    }

    // MARK: leadership

    private func handleLeadershipChange(_ change: LeadershipChange) throws(StorageError) {
        reads.restartRounds()
        redirectToNewLeader()
        switch change {
        case .becameLeader(let term):
            status.leader = node.id
            role = .leader(Leadership(termStart: node.last.index, since: now))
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
        settleTransfer()
    }

    private func note(_ leader: MemberID?, in term: Term) {
        if leader == nil, status.leader != nil { status.leaderLostAt = now }
        status.leader = leader
        status.leadsAsSoleVoter = false
        forwards.resume()
        output.report(.leaderChanged(term: term, leader: status.leader))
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
        status.leadsAsSoleVoter = false
        #if SIMULATION
            if ServerBug.deposedEndsLeases.isPlanted, let leases = tip?.executor.leases {
                let next = now.advanced(milliseconds: settings.electionTimeoutMilliseconds)
                for lease in leases.bySoonestExpiry() where lease.deadline <= next {
                    let end = ReplicaRequest.Body.leaseRevoke(.with { $0.id = lease.id })
                    queue(ReplicaRequest(origin: .nobody, body: end, byteCount: 64))
                }
            }
            if ServerBug.staleCache.isPlanted { keptWriter = tip?.connection ?? keptWriter }
        #endif
        let postponed = role.leadership?.postponed ?? []
        role = .follower(FollowerState())
        pages.discard(after: pages.committedState.index)
        pipeline.orphanAll()
        endQuorumFirst()
        for response in background.stopLeading() + reads.takeResponses() { retry(response.origin) }
        backlog.append(contentsOf: postponed)
        refuseForwardedBacklog()
    }
}
