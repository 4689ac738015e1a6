// Replica+Rollback.swift: discards a batch that could not be committed in SQLite or proposed to Raft.
// Belongs here: which of its requests fail, and which run again. Never here: proposed batches (Replica+Orphans.swift).

internal import Calls
internal import Etcd
internal import Storage

extension Replica {
    /// Fails the requests of a discarded batch and any other callers that wait for it, each exactly once.
    func failBatch(
        _ requests: ArraySlice<ReplicaRequest>, _ responses: [ProposedBatch.Response],
        _ reason: RPCStatus
    ) {
        var notified = Set<RequestOrigin>()
        for origin in requests.map(\.origin) + responses.map(\.origin)
        where notified.insert(origin).inserted {
            responder.deliver(.failure(reason), to: origin)
        }
    }

    /// Rolls the tip back to the last proposal, and opens a new write connection on it.
    func resetTip() throws(StorageError) {
        sendHeartbeats()
        // Stop event loops from renewing leases, or the new executor could miss a renewal that they acknowledge.
        tip?.executor.leases.unshareAll()
        tip?.executor.restoreEndedLeases()
        let memory = tip?.executor.carriedState
        leadership?.tip = nil
        pages.discard(after: pages.tipState.index)
        _ = try openTipUnlessCorrupt(with: memory)
    }

    /// Discards a batch whose transaction failed, and resets the tip.
    ///
    /// Its requests normally fail. They are retried instead if they may fit when executed one per batch, if background
    /// work in the same batch may be at fault, or if a cached page was corrupt.
    ///
    /// - Parameter begun: the number of requests whose execution started.
    func abandonBatch(
        _ requests: ArraySlice<ReplicaRequest>, begun: Int, _ due: DueWork,
        _ responses: [ProposedBatch.Response], after failure: RequestFailure
    ) throws(StorageError) {
        guard case .store(let error) = failure else {
            preconditionFailure("a refused request got out of its batch: \(failure)")
        }
        if case .changedInMemory(let page) = error, pipeline.allowRepeat(for: page) {
            // A cached page was corrupted in memory, so retry; the page is now reloaded from the file.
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
                return try retryInIsolation(failingSlowRequest(requests, responses), due)
            }
        }
        let isTooLarge = if case .tooLarge = error { true } else { false }
        background.failed(due, isTooLarge: isTooLarge, now: now)
        if !mayFitAlone, !due.isEmpty {
            if due.defragments { background.abandonDefragmentation() }
            // The background work may be at fault. Retry the requests, the first in its own batch to ensure progress.
            backlog.putBack(requests, isolating: 1)
            requests = []
            responses = []
        }
        output.report(.requestFailed(error))
        status.requests.countFailedProposals(requests.count)
        integrity.checkForCorruption()
        let reason: RPCStatus =
            switch (error, responses.last?.content) {
            // The batch had one request, which was refused after it had started to write.
            case (.tooLarge, .outcome(.failure(let refusal))?): refusal
            case (.tooLarge, _):
                begun > 0 ? oversizedBatchRefusal : EtcdError.tooManyRequests.status
            case (.queueFull, _), (.recovering, _), (.busy, _): EtcdError.tooManyRequests.status
            case (.disk(.full), _): EtcdError.noSpace.status
            default: integrity.badPageStatus(error)
            }
        failBatch(
            requests, responses + due.renewalResponses + due.lateKeepAlives.map(\.response), reason)
        try resetTip()
    }

    /// Fails the request that ended a discarded batch by running out of processor time, if any; returns the others.
    ///
    /// That request would run out of time again, even in a batch of its own.
    private func failingSlowRequest(
        _ requests: ArraySlice<ReplicaRequest>, _ responses: [ProposedBatch.Response]
    ) -> ArraySlice<ReplicaRequest> {
        guard tip?.executor.allowance.isSpent == true, let response = responses.last,
            response.origin == requests.last?.origin,
            case .outcome(.failure(let refusal)) = response.content,
            [EtcdError.requestTooLarge.status, EtcdError.leaderChanged.status].contains(refusal)
        else { return requests }
        status.requests.countFailedProposals(1)
        responder.deliver(.failure(refusal), to: response.origin)
        return requests.dropLast()
    }

    /// Requeues requests to execute one per batch, so that only a request that is too large on its own fails.
    private func retryInIsolation(
        _ requests: ArraySlice<ReplicaRequest>, _ due: DueWork
    ) throws(StorageError) {
        backlog.putBack(requests, isolating: requests.count)
        background.putBack(due)
        try resetTip()
        // Run the background work now, in its own batch; sharing one with requests could make it fail every time.
        guard !due.isEmpty, let tip else { return }
        let due = background.takeDue(
            now: now, executor: tip.executor, bytesInUse: status.published.bytesInUse,
            isLogSpaceLow: DiskSpaceMonitor.isLow(log.space))
        try runBatch([], due, on: tip)
    }
}
