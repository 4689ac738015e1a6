// Replica+Batch.swift: waiting requests become one SQLite transaction and one log entry.
// Belongs here: the window, the transaction, proposing. Never here: what a request does (Executor).
// Source: Architecture.md, "The write path", 4 to 6; Docs.docc/Pages.md, "SQLite's traps", 1.

internal import Calls
internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Whether those that wait for their commit leave room for another batch.
    var hasWindow: Bool { inFlight.hasWindow(isSoleVoter: status.readsLocally, now: now) }

    /// Whether the next batch has to wait for checkpoints to catch up, or for a reader.
    var isThrottled: Bool {
        let isBlockedByReader = pageMemory.isBlockedByReader
        role.leadership?.note(isBlockedByReader: isBlockedByReader, now: now)
        let throttleBytes = capacity.budget.throttleBytes(databaseBytes: pages.tipState.byteCount)
        if pageMemory.delaysBatch(
            after: now.since(inFlight.lastBegun), throttleBytes: throttleBytes)
        {
            wantsCheckpoint = true
            return true
        }
        return isBlockedByReader || waitsForPageMemory()
    }

    /// Whether the smallest member has memory for another batch beside those that wait for their commit.
    private var hasMemoryInFlight: Bool {
        inFlight.byteCount < capacity.budget.inFlightBytes
            && inFlight.pageBytes < capacity.budget.batchPageBytes / 4
            && inFlight.responseBytes < capacity.budget.heldResponseBytes
    }

    /// Carries out what waits, as far as the window of uncommitted batches allows.
    func runBatches() throws(StorageError) {
        while hasWindow,
            hasMemoryInFlight,
            // Others may commit without this disk: the log's queue must not fill up all the same.
            !saves.isFull, !isThrottled,
            let tip
        {
            let isIsolated = isIsolating
            let chunk = takeBatchRequests(for: tip.executor)
            let logSpace = log.space
            guard logSpace.canAccept(ReplicaLimits.preparedBytesMin) else {
                // Even what frees space has to be written down first: there is no room left for that.
                for request in chunk { fail(request.origin, .noSpace) }
                return
            }
            // Under the quota's alarm puts that would end a slow copy do not come: they would all wait for it.
            if !tip.executor.hasQuotaAlarm, pageMemory.servesCopy {
                // The copy is canceled at `MemoryBudget.pinnedBytes`, which this work would soon reach.
                background.pauseDefragmentation(now: now)
            }
            let due =
                isIsolated
                ? DueWork()
                : background.takeDue(
                    now: now, executor: tip.executor, bytesInUse: status.bytesInUse,
                    isLogSpaceLow: DiskSpaceMonitor.isLow(logSpace))
            guard !chunk.isEmpty || !due.isEmpty else { return }
            inFlight.begin(now: now)
            let hadQuotaAlarm = tip.executor.hasQuotaAlarm
            let executed = try runBatch(chunk, due, on: tip)
            let wasHeavy =
                tip.executor.isBatchFull
                || chunk.reduce(0) { $0 + $1.byteCount } >= capacity.budget.batchBytes
            if wasHeavy, !isIsolating {
                backlog.takeExpired(now: now, deadline: requestDeadline).forEach(drop)
                backlog.promote(afterOnlyLight: !executed.isEmpty && executed.allSatisfy(\.isLight))
            }
            // A batch that was void has left another executor behind.
            if let executor = self.tip?.executor { reportQuota(executor, hadAlarm: hadQuotaAlarm) }
            // The connections, and with them the heartbeats, have their turn, also after a batch that came to nothing.
            // The commit of what is in flight brings the next; without any, time does (`isWaiting`).
            if tip.executor.isBatchLong { return }
        }
    }

    /// Tells operators that the quota is near, reached, or no longer reached.
    private func reportQuota(_ executor: Executor, hadAlarm: Bool) {
        if executor.hasQuotaAlarm != hadAlarm {
            output.report(.quotaReached(executor.hasQuotaAlarm))
            if executor.hasQuotaAlarm { background.checkDefragmentation(now: now) }
        }
        guard let quota = settings.executor.quotaBytes,
            quotaMonitor.crossesWarningThreshold(quota, bytesInUse: status.bytesInUse)
        else { return }
        output.report(.quotaNear(bytesInUse: status.bytesInUse, quota: quota))
        background.checkDefragmentation(now: now)
    }

    /// The next requests for one batch; one that changes the members is a batch by itself.
    private func takeBatchRequests(for executor: Executor) -> ArraySlice<ReplicaRequest> {
        while true {
            if mayChangeMembers, let change = role.leadership?.takePostponed() { return [change] }
            guard let change = backlog.first, change.body.kind.changesMembers else { break }
            _ = backlog.popFirst()
            role.leadership?.noteTaken(1)
            // Whoever may not ask for it would have a batch, and a place among the postponed, all the same.
            guard checkAuthorization(for: change, on: executor) else { continue }
            // Nothing else waits for it.
            if role.leadership?.postpone(change) == false { fail(change.origin, .tooManyRequests) }
        }
        var count = 0
        var bytes = 0
        let last = min(backlog.count, isIsolating ? 1 : ReplicaLimits.requestsPerBatchMax)
        while count < last, bytes < capacity.budget.batchBytes {
            guard !backlog[count].body.kind.changesMembers else { break }
            bytes += backlog[count].byteCount
            count += 1
        }
        role.leadership?.noteTaken(max(count, 1))
        return backlog.take(count)
    }

    /// Whether the next request is carried out by itself.
    private var isIsolating: Bool { role.leadership?.isolatedCount ?? 0 > 0 }

    /// Carries out requests, as far as one batch may change and read, and the leader's own work; the rest waits again.
    ///
    /// - Returns: the requests that it began to execute.
    @discardableResult
    private func runBatch(
        _ chunk: ArraySlice<ReplicaRequest>, _ due: DueWork, on tip: Tip
    ) throws(StorageError) -> ArraySlice<ReplicaRequest> {
        let executor = tip.executor
        executor.beginBatch(
            now: now, term: node.term.rawValue, bytesInUse: status.bytesInUse,
            isDiskFull: diskSpace.isFull, recordsEvents: publication.isWatched,
            logIndex: node.last.index.next.rawValue, budget: capacity.budget)
        var responses: [ProposedBatch.Response] = []
        responses.reserveCapacity(chunk.count)
        var rest = chunk
        let payloads: [[UInt8]]?
        do throws(RequestFailure) {
            try storing { () throws(StorageError) in try tip.begin.run() }
            restartDeadline(on: tip)
            while !executor.isBatchFull, let request = rest.popFirst() {
                try run(request, on: executor, responses: &responses)
            }
            // Background work has a deadline of its own, or slow requests would starve it.
            let wasOverdue = tip.connection.isOverdue
            if !due.isEmpty { restartDeadline(on: tip) }
            try background.run(due, on: executor, responses: &responses, output: output)
            if wasOverdue { tip.connection.isOverdue = true }
            payloads = try storing { () throws(StorageError) in try commit(tip) }
        } catch {
            try abandonBatch(chunk, begun: chunk.count - rest.count, due, responses, after: error)
            return chunk.dropLast(rest.count)
        }
        backlog.putBack(rest)
        if !repeatedPages.isEmpty { repeatedPages = [] }
        let begun = chunk.dropLast(rest.count)
        if let payloads {
            // Before the proposal, which may end this leadership.
            begun.forEach(keepForRetry)
            let isTaken = try propose(payloads, responses, from: executor)
            if !isTaken { failBatch(begun, responses, EtcdError.leaderChanged.status) }
        } else {
            status.counts.add(executor.takeOperations())
            respond(responses)
        }
        return begun
    }

    private func restartDeadline(on tip: Tip) {
        tip.connection.isOverdue = false
        batchDeadline = output.turnMilliseconds.total + ReplicaLimits.batchMillisecondsMax
    }

    /// Ends the open batch's transaction; returns its entries, or nil if it needs none.
    private func commit(_ tip: Tip) throws(StorageError) -> [[UInt8]]? {
        let executor = tip.executor
        let first = pages.tipState.header.revision + 1
        if let reading = settings.readClocks?() {
            if first <= executor.keys.revision {
                try executor.times.record(
                    first...executor.keys.revision, reading, by: &revisionClock,
                    compacted: executor.compacted)
            } else {
                try executor.times.check(reading, by: &revisionClock, before: first)
            }
        }
        try tip.commit.run()
        if background.takeFreelistOrderingRequest() {
            try pages.orderFreelist(count: SpaceReclamation.orderedPages, beneath: tip.connection)
        }
        if status.readsLocally, !pages.hasPendingChanges { return nil }
        try executor.checkPageMemory()
        // To compare and pack what many changes have left takes long, too.
        if executor.workInBatch >= ReplicaLimits.changesPerHeartbeat { executor.sendHeartbeats() }
        let header = executor.stateHeader
        let maySplit =
            min(header.format, pages.tipState.header.format) > .plain && !executor.memberRegistry.hasChanged
        let split = PageStore.Split(
            partBytes: min(
                log.payloadBytesMax / 2, settings.partBytesMax,
                capacity.budget.replicationWindowBytes),
            bytesMax: capacity.budget.batchEntryBytes)
        let payloads = try pages.encode(header: header, split: maySplit ? split : nil)
        let byteCount = payloads.reduce(0) { $0 + $1.count }
        guard byteCount <= capacity.budget.batchEntryBytes,
            payloads.allSatisfy({ $0.count <= log.payloadBytesMax })
        else {
            throw .tooLarge(what: "a batch of \(byteCount) bytes for the log")
        }
        // On a full disk the log would refuse it later, when it can't be taken back any more.
        guard log.space.canAccept(byteCount + ReplicaLimits.preparedBytesBehindBatch),
            try diskSpace.hasSpaceForBatch(
                of: byteCount, entryBytesMax: log.payloadBytesMax, hasQuorum: hasQuorum)
        else { throw .disk(.full(path: "log")) }
        return payloads
    }

    /// Carries out one request.
    private func run(
        _ request: ReplicaRequest, on executor: Executor, responses: inout [ProposedBatch.Response]
    ) throws(RequestFailure) {
        guard mayExecute(request) else { return refuse(request.origin) }
        if request.isFence { return responses.append(run(fence: request)) }
        let operation = request.body.kind.operation
        if operation != nil { output.note(.executing) }
        var succeeded = false
        defer { if let operation { output.note(.executed(operation, succeeded: succeeded)) } }
        do throws(RequestFailure) {
            let bytes = try executor.execute(
                request.body, by: request.principal, respondingAs: member(respondingTo: request.origin),
                isRetry: request.isRetry)
            succeeded = true
            executor.noteResponse(byteCount: bytes.count)
            responses.append(
                ProposedBatch.Response(
                    to: request.origin, .message(bytes),
                    mayHaveChangedState: executor.hasChangedKeys || !request.body.changesOnlyKeys))
        } catch .refused(let error) {
            responses.append(ProposedBatch.Response(to: request.origin, .failure(error.status)))
            // Whatever was written can't be taken back alone: then nothing of this batch counts.
            guard !executor.hasChangedKeys else {
                throw .store(.tooLarge(what: "a request that had begun to write"))
            }
        }
    }

    /// Whose id the answer's header bears (G4).
    func member(respondingTo origin: RequestOrigin) -> UInt64 {
        if case .member(let member, _) = origin { return member }
        return settings.identity.memberID
    }

    /// Turns what the batch changed into an entry.
    ///
    /// A batch that changed nothing is an entry too, without content, where others vote: its commit proves
    /// that this member still leads.
    ///
    /// - Returns: false if Raft did not take it: leadership is being handed over, or too much is under way.
    private func propose(
        _ payloads: [[UInt8]], _ responses: [ProposedBatch.Response], from executor: Executor
    ) throws(StorageError) -> Bool {
        let effects =
            executor.memberRegistry.hasChanged
            ? proposeMembers(payloads[0], executor.members) : node.step(.propose(payloads))
        guard case .accepted(let first) = effects.proposal else {
            try resetTip()
            try perform(effects)
            return false
        }
        let last = first.index.rawValue + UInt64(payloads.count - 1)
        let pageBytes = pages.pendingBytes
        pages.seal(index: last, term: first.term.rawValue)
        issueReceipts(of: node.last, responses: responses)
        inFlight.add(
            ProposedBatch(
                index: last, term: first.term.rawValue,
                byteCount: payloads.reduce(0) { $0 + $1.count }, responses: responses,
                events: executor.takeEvents(), header: executor.stateHeader,
                changesMembers: executor.memberRegistry.hasChanged, operations: executor.takeOperations(),
                expiries: executor.batch.expiries, grants: executor.batch.grants,
                callCount: responses.count(where: { $0.origin.isCall }), pageBytes: pageBytes))
        #if SIMULATION
            if ServerBug.answeredBeforeCommit.isPlanted {
                // Without a word on what they rest: so it is the clients' histories that have to show it.
                for response in inFlight.takeNewestResponses() { post(response, dependingOn: 0) }
            }
        #endif
        status.leases = executor.leases.count
        try perform(effects)
        return true
    }

    /// Fails, once each, the requests of a void batch and whoever else was to be answered with it.
    private func failBatch(
        _ requests: ArraySlice<ReplicaRequest>, _ responses: [ProposedBatch.Response],
        _ reason: RPCStatus
    ) {
        var notified = Set<RequestOrigin>()
        for origin in requests.map(\.origin) + responses.map(\.origin)
        where notified.insert(origin).inserted {
            deliver(.failure(reason), to: origin)
        }
    }

    /// Cuts the tip back to the last proposal, with a new writer on it.
    private func resetTip() throws(StorageError) {
        sendHeartbeats()
        // Else a loop could renew a lease between here and the new clock, and the answer would be wrong.
        tip?.executor.leases.unshareAll()
        tip?.executor.restoreEndedLeases()
        let memory = tip?.executor.carriedState
        role.leadership?.tip = nil
        pages.discard(after: pages.tipState.index)
        _ = try openTipUnlessCorrupt(with: memory)
    }

    /// Throws away a batch whose transaction failed, and begins anew with the writer.
    ///
    /// Its requests fail, unless they were only too large together, or shared it with the leader's own work.
    ///
    /// - Parameter begun: how many of the requests were carried out, or were about to be.
    private func abandonBatch(
        _ requests: ArraySlice<ReplicaRequest>, begun: Int, _ due: DueWork,
        _ responses: [ProposedBatch.Response], after failure: RequestFailure
    ) throws(StorageError) {
        guard case .store(let error) = failure else {
            preconditionFailure("a refused request got out of its batch: \(failure)")
        }
        if case .changedInMemory(let page) = error, !repeatedPages.contains(page) {
            // The requests are not at fault, and the page is read from the file this time. If that does not help,
            // they fail, or this turn would never end.
            repeatedPages.append(page)
            output.report(.batchRepeated(error))
            return try retryInIsolation(requests, due)
        }
        let mayFitAlone =
            switch error {
            case .tooLarge, .disk(.full): true
            default: false
            }
        var requests = requests
        var responses = responses
        if mayFitAlone, begun > 0 {
            backlog.putBack(requests.dropFirst(begun))
            requests = requests.prefix(begun)
            if begun > 1 || !due.isEmpty {
                return try retryInIsolation(withoutSlowRequest(requests, responses), due)
            }
        }
        let isTooLarge = if case .tooLarge = error { true } else { false }
        background.failed(due, isTooLarge: isTooLarge, now: now)
        if !mayFitAlone, !due.isEmpty {
            if due.defragments { background.abandonDefragmentation() }
            // That may have met what none of them needs. The first is next, and without it, however long this took.
            if !requests.isEmpty { role.leadership?.isolate(1) }
            backlog.putBack(requests)
            (requests, responses) = ([], [])
        }
        output.report(.requestFailed(error))
        status.countFailedProposals(requests.count)
        checkForCorruption()
        let reason: RPCStatus =
            switch (error, responses.last?.content) {
            // It was alone, and refused after it had begun to write.
            case (.tooLarge, .outcome(.failure(let refusal))?): refusal
            case (.tooLarge, _):
                begun > 0 ? EtcdError.requestTooLarge.status : EtcdError.tooManyRequests.status
            case (.queueFull, _), (.recovering, _), (.busy, _): EtcdError.tooManyRequests.status
            case (.disk(.full), _): EtcdError.noSpace.status
            default: EtcdError.corrupt.status
            }
        failBatch(requests, responses + due.renewed + due.late.map(\.response), reason)
        try resetTip()
    }

    /// Fails the last request of a void batch if it ran out of processor time, because it would do so again alone.
    private func withoutSlowRequest(
        _ requests: ArraySlice<ReplicaRequest>, _ responses: [ProposedBatch.Response]
    ) -> ArraySlice<ReplicaRequest> {
        guard tip?.executor.allowance.isSpent == true, let response = responses.last,
            response.origin == requests.last?.origin,
            case .outcome(.failure(let refusal)) = response.content,
            [EtcdError.requestTooLarge.status, EtcdError.leaderChanged.status].contains(refusal)
        else { return requests }
        status.countFailedProposals(1)
        deliver(.failure(refusal), to: response.origin)
        return requests.dropLast()
    }

    /// Carries out apart what was too large together: then only what is too large alone fails.
    private func retryInIsolation(
        _ requests: ArraySlice<ReplicaRequest>, _ due: DueWork
    ) throws(StorageError) {
        backlog.putBack(requests)
        role.leadership?.isolate(requests.count)
        background.putBack(due)
        try resetTip()
        // The leader's own work goes first: behind the requests it could meet as many again each time.
        guard !due.isEmpty, let tip else { return }
        let due = background.takeDue(
            now: now, executor: tip.executor, bytesInUse: status.bytesInUse,
            isLogSpaceLow: DiskSpaceMonitor.isLow(log.space))
        try runBatch([], due, on: tip)
    }
}
