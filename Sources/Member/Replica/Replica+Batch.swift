// Replica+Batch.swift: executes queued requests as one SQLite transaction, and proposes the result to Raft.
// Belongs here: when a batch may start, the transaction, proposing. Never here: what a request does (Executor), failed
// batches (Replica+Rollback.swift).
// Source: Architecture.md, "The write path", 3 to 5; Docs.docc/Pages.md, "SQLite's traps", 1.

internal import Calls
internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Whether the limit on uncommitted batches allows another batch.
    var canStartBatch: Bool {
        pipeline.canStartBatch(isSoleVoter: status.raft.leadsAsSoleVoter, now: now)
    }

    /// Whether the next batch must wait for checkpoints to catch up, or for a reader to release pages.
    var isThrottled: Bool {
        let isBlockedByReader = resources.pageMemory.isBlockedByReader
        leadership?.note(isBlockedByReader: isBlockedByReader, now: now)
        return resources.delaysBatch(after: pipeline.lastBegun) || isBlockedByReader
            || resources.waitsForPageMemory()
    }

    /// Executes queued requests in batches, until a limit on uncommitted batches or on memory is reached.
    func runBatches() throws(StorageError) {
        while canStartBatch, pipeline.hasMemory(within: resources.capacity.budget),
            // A quorum may commit without this disk, so unsaved log entries can pile up and need their own limit.
            !saver.saves.isFull, !isThrottled,
            let tip
        {
            let isPause = pipeline.admitsOnlyLight(now: now)
            let (chunk, byteCount) = takeBatchRequests(for: tip.executor, onlyLight: isPause)
            let isIsolated = chunk.first?.isIsolated ?? false
            let logSpace = log.space
            guard logSpace.canAccept(ReplicaLimits.logReserveBytes) else {
                // Even deletions must be written to the log first, and it has no space left.
                for request in chunk { responder.fail(request.origin, .noSpace) }
                return
            }
            background.yieldsToReaders = resources.yieldsToReaders(
                on: tip.executor, isCompacting: background.nextCompactionStep != nil)
            let due =
                isIsolated
                ? DueWork()
                : background.takeDue(
                    now: now, executor: tip.executor, bytesInUse: status.published.bytesInUse,
                    isLogSpaceLow: DiskSpaceMonitor.isLow(logSpace))
            guard !chunk.isEmpty || !due.isEmpty || needsStampBatch(on: tip) else { return }
            pipeline.begin(now: now)
            let hadQuotaAlarm = tip.executor.hasQuotaAlarm
            let began = output.turnMilliseconds.total
            try runBatch(chunk, due, on: tip)
            let mustPause = pipeline.end(afterMilliseconds: output.turnMilliseconds.total - began)
            let wasHeavy =
                tip.executor.isBatchFull || byteCount >= resources.capacity.budget.batchBytes
            if wasHeavy {
                backlog.takeExpired(now: now, deadline: requestDeadline).forEach(responder.drop)
            }
            // The short batches of a pause, and those that repeat a failed one, do not show that the load has fallen.
            backlog.isContended = wasHeavy || isPause || isIsolated && backlog.isContended
            // Read `self.tip` again: discarding a batch replaces the executor.
            if let executor = self.tip?.executor { reportQuota(executor, hadAlarm: hadQuotaAlarm) }
            // After a long batch, even a discarded one, return so that heartbeats can be handled. The next commit
            // starts the next batch; if no batch is in flight, a timer does (see `isWaiting`).
            if tip.executor.isBatchLong || mustPause { return }
        }
    }

    /// Whether the history stamps need a batch of their own; the last space on a disk is reserved for deletions.
    private func needsStampBatch(on tip: Tip) -> Bool {
        tip.stamps.needsBatch(for: tip.executor.members) && !resources.diskSpace.isFull
            && !DiskSpaceMonitor.isLow(log.space)
    }

    /// Reports that the quota is nearly reached, reached, or no longer reached.
    private func reportQuota(_ executor: Executor, hadAlarm: Bool) {
        if executor.hasQuotaAlarm != hadAlarm {
            output.report(.quotaReached(executor.hasQuotaAlarm))
            if executor.hasQuotaAlarm { background.checkDefragmentation(now: now) }
        }
        if resources.reportIfNearQuota() { background.checkDefragmentation(now: now) }
    }

    /// Takes the requests for the next batch; a membership change forms its own batch.
    private func takeBatchRequests(for executor: Executor, onlyLight: Bool) -> RequestQueue.Batch {
        var countMax = ReplicaLimits.requestsPerBatchMax
        let bytesMax = resources.capacity.budget.batchBytes
        if onlyLight { return backlog.takeLightBatch(countMax: countMax, bytesMax: bytesMax) }
        backlog.usage.beginRound()
        if backlog.isContended { backlog.reorder() }
        if let rate = executor.pacedWritesPerSecond {
            countMax = min(countMax, backlog.applyPace(perSecond: rate, now: now))
        }
        while true {
            if let change = takeMembershipChange() { return ([change], change.byteCount) }
            guard let change = backlog.first, change.body.kind.changesMembers else { break }
            _ = backlog.popFirst()
            // Authorize now, or an unauthorized change would still cost a batch and a slot in the postponed queue.
            guard checkAuthorization(for: change, on: executor) else { continue }
            // Set the change aside, so that other requests do not wait behind it.
            if leadership?.postpone(change) == false {
                responder.fail(change.origin, .tooManyRequests)
            }
        }
        return backlog.takeBatch(countMax: countMax, bytesMax: bytesMax)
    }

    /// Executes requests up to the batch's work limits, then the background work that is due; requeues the remainder.
    func runBatch(
        _ chunk: ArraySlice<ReplicaRequest>, _ due: DueWork, on tip: Tip
    ) throws(StorageError) {
        let executor = tip.executor
        executor.beginBatch(
            now: now, term: node.term, bytesInUse: status.published.bytesInUse,
            isDiskFull: resources.diskSpace.isFull, recordsEvents: publisher.isWatched,
            logIndex: node.last.index.next, budget: resources.capacity.budget)
        var responses: [ProposedBatch.Response] = []
        responses.reserveCapacity(chunk.count)
        var rest = chunk
        let encoded: EncodedBatch?
        do throws(RequestFailure) {
            try storing { () throws(StorageError) in try tip.begin.run() }
            restartDeadline(on: tip)
            while !executor.isBatchFull, let request = rest.popFirst() {
                // Without contention, a sample suffices to tell established connections from new ones.
                if backlog.isContended || rest.count == chunk.count - 1 {
                    try runAndCharge(request, on: executor, responses: &responses)
                } else {
                    try run(request, on: executor, responses: &responses)
                }
            }
            // Background work has a deadline of its own, or slow requests would starve it.
            let wasOverdue = tip.connection.isOverdue
            if !due.isEmpty { restartDeadline(on: tip) }
            try background.run(due, on: executor, responses: &responses, output: output)
            if wasOverdue { tip.connection.isOverdue = true }
            encoded = try storing { () throws(StorageError) in try commit(tip) }
        } catch {
            let begun = chunk.count - rest.count
            return try abandonBatch(chunk, begun: begun, due, responses, after: error)
        }
        backlog.putBack(rest)
        pipeline.resetRepeatedPages()
        let begun = chunk.dropLast(rest.count)
        if let encoded {
            // Keep the requests for a retry first, because this member may lose leadership while proposing.
            begun.forEach(responder.keepForRetry)
            let isTaken = try propose(encoded, responses, from: executor)
            if !isTaken { failBatch(begun, responses, EtcdError.leaderChanged.status) }
        } else {
            status.counts.add(executor.takeOperations())
            if let event = executor.batch.report { output.report(event) }
            respond(responses)
        }
    }

    private func restartDeadline(on tip: Tip) {
        tip.connection.isOverdue = false
        pipeline.restartDeadline(turnMilliseconds: output.turnMilliseconds.total)
    }

    /// Commits the batch's SQLite transaction; returns the entry payloads, or nil if no log entry is needed.
    private func commit(_ tip: Tip) throws(StorageError) -> EncodedBatch? {
        let executor = tip.executor
        try writer.recordTimes(of: executor)
        try executor.quotas.endBatch()
        try tip.stamps.endBatch(for: executor.members)
        try tip.commit.run()
        if background.takeFreelistOrderingRequest() {
            try pages.orderFreelist(count: SpaceReclamation.orderedPages, beneath: tip.connection)
        }
        if status.raft.leadsAsSoleVoter, !pages.hasPendingChanges, !executor.batch.needsEntry {
            return nil
        }
        return try writer.encode(batchOf: executor, leadingSince: leadership?.since)
    }

    /// Executes a request, and charges its connection for the counted work or the elapsed time, whichever is more.
    private func runAndCharge(
        _ request: ReplicaRequest, on executor: Executor, responses: inout [ProposedBatch.Response]
    ) throws(RequestFailure) {
        let work = executor.workInBatch
        let began = output.turnMilliseconds.total
        defer {
            let counted = (executor.workInBatch - work) * ReplicaLimits.microsecondsPerChange
            // The clock counts whole milliseconds, so even the shortest request may see it advance by one.
            let elapsed = (Int(output.turnMilliseconds.total - began) - 1) * 1000
            backlog.usage.charge(request, microseconds: max(counted, elapsed))
        }
        try run(request, on: executor, responses: &responses)
    }

    private func run(
        _ request: ReplicaRequest, on executor: Executor, responses: inout [ProposedBatch.Response]
    ) throws(RequestFailure) {
        guard mayExecute(request) else { return responder.returnToSender(request.origin) }
        if request.isFence { return responses.append(run(fence: request)) }
        let operation = request.body.kind.operation
        if operation != nil { output.note(.executing) }
        let readWork = executor.keys.reader.work
        executor.precompressed.waiting = request.waitingValues?[...]
        defer { executor.precompressed.waiting = nil }
        var succeeded = false
        defer { if let operation { output.note(.executed(operation, succeeded: succeeded)) } }
        do throws(RequestFailure) {
            let bytes = try executor.execute(
                request.body, by: request.principal,
                respondingAs: member(respondingTo: request.origin),
                isRetry: request.isRetry)
            succeeded = true
            executor.noteResponse(byteCount: bytes.count)
            responses.append(
                ProposedBatch.Response(
                    to: request.origin, .message(bytes),
                    mayHaveChangedState: executor.hasChangedKeys || !request.body.changesOnlyKeys))
        } catch .refused(let error) {
            let status = refusal(
                error, of: request, readWork: executor.keys.reader.work - readWork, on: executor)
            responses.append(ProposedBatch.Response(to: request.origin, .failure(status)))
            // A single request's writes cannot be rolled back, so the whole batch is discarded.
            guard !executor.hasChangedKeys else {
                throw .store(.tooLarge(what: "a request that had begun to write"))
            }
        }
        if let event = executor.quotaEvent {
            executor.quotaEvent = nil
            output.report(event)
        }
    }

    /// The ID of the member to which the client sent the request, for the response header (Rules.md G4).
    func member(respondingTo origin: RequestOrigin) -> MemberID {
        if case .member(let member, _) = origin { return member }
        return node.id
    }

    /// Proposes the batch's changes to Raft.
    ///
    /// If there are other voters, even a batch without changes is proposed: its commit proves that this member still
    /// leads, so that what the batch read was not stale.
    ///
    /// - Returns: false if Raft refused, because of a leadership transfer or too many uncommitted or unapplied entries.
    private func propose(
        _ encoded: EncodedBatch, _ responses: [ProposedBatch.Response], from executor: Executor
    ) throws(StorageError) -> Bool {
        let (payloads, byteCount) = encoded
        var effects =
            executor.memberRegistry.hasChanged
            ? proposeMembers(payloads[0], executor.members) : raft.step(.propose(payloads))
        guard case .accepted(let first) = effects.proposal else {
            try resetTip()
            try perform(effects)
            return false
        }
        let last = first.index.advanced(by: payloads.count - 1)
        let pageBytes = pages.pendingBytes
        pages.seal(index: last.rawValue, term: first.term.rawValue)
        forwarder.issueReceipts(of: node.last, responses: responses)
        pipeline.add(
            ProposedBatch(
                index: last, term: first.term, byteCount: byteCount, responses: responses,
                events: executor.takeEvents(), header: executor.stateHeader,
                changesMembers: executor.memberRegistry.hasChanged,
                operations: executor.takeOperations(),
                expiries: executor.batch.expiries, grants: executor.batch.grants,
                pageBytes: pageBytes, report: executor.batch.report))
        #if SIMULATION
            if ServerBug.answeredBeforeCommit.isPlanted {
                // Index 0 bypasses `checkResponse`, so that the checkers must find this bug in the client histories.
                for response in pipeline.takeNewestResponses() {
                    post(response, dependingOn: .zero)
                }
            }
        #endif
        status.replica.leases = executor.leases.count
        status.replica.writesMostlyBases = executor.precompressed.writesMostlyBases
        sender.holdSpareAppends(in: &effects, of: pipeline)
        try perform(effects)
        return true
    }
}
