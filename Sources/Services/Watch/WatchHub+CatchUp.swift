// WatchHub+CatchUp.swift: watches that read their events from the store until they have caught up.
// Belongs here: scheduling steps, sending their events. Never here: reading the history (CatchUpStep.swift),
// live delivery (WatchHub.swift). Source: Rules.md W4, W6, W10, W19.
//
// A "step" is one bounded scan of the history, which the watches that are behind share, as in etcd. It normally starts
// at the watch furthest behind, and the others join when it reaches their revisions. A step "in queue order" starts at
// the longest-waiting watch instead, so that one watch far behind cannot starve the rest.
// One revision may exceed what a turn can send or a stream can buffer, so a step can keep its events for watches that
// have to wait. A revision with very many changes is read over several turns, and is sent only once it is complete.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

extension WatchHub {
    /// Runs one catch-up step, and reschedules itself while any watch can make progress.
    func advanceCatchUp() {
        guard let delivered else { return }
        promoteCaughtUp(after: delivered)
        isWaitingForMemory = false
        beginTransfers()
        let hasMoved = if let undeliveredStep { distribute(undeliveredStep) } else { false }
        if !hasMoved, !cold.isFetching { continueReading(through: delivered) }
        promoteCaughtUp(after: delivered)
        reportSlowWatchers()
        respondToProgressRequests()
        guard !cold.isFetching else { return }
        if pausedStep != nil || behind.contains(where: \.canCatchUp) { scheduleCatchUp() }
    }

    private func continueReading(through delivered: Int64) {
        if let pausedStep { return read(pausedStep) }
        // Skip watches on congested streams, which `drained` resumes later. Also skip watches with pending events: they
        // are waiting for memory, and will get those events from `undeliveredStep`.
        let ready = Array(
            behind.lazy.filter { $0.canCatchUp && !$0.awaitsTransfer && $0.pending.isEmpty }.prefix(
                watchesPerStep))
        guard let first = ready.first else { return }
        let lowest = ready.reduce(first.nextRevision) { min($0, $1.nextRevision) }
        let start = queueOrderBudget > 0 ? first.nextRevision : lowest
        let step = CatchUpStep(
            ready.filter { $0.nextRevision >= start }, from: start, through: delivered,
            matchesMax: limits.catchUpMatchesMax, bytesMax: limits.stepBytesMax,
            memory: memory.shared
        )
        step.isInQueueOrder = start != lowest
        read(step)
        // More watches in a step share more reading, but reach its byte limit sooner, so that each advances less.
        let wanted = step.hasReachedByteLimit ? ready.count / 2 : ready.count * 2
        watchesPerStep = min(
            max(wanted, WatchLimits.catchUpWatchesMin), WatchLimits.catchUpWatchesMax)
    }

    /// Runs a step for one turn, and updates the budget for steps in queue order.
    private func read(_ step: CatchUpStep) {
        let before = step.changesRead
        catchUp(step)
        let count = step.changesRead - before
        changesRead += count
        if step.isInQueueOrder {
            queueOrderBudget -= count
        } else {
            let earned = count / WatchLimits.catchUpReadsPerQueueOrderRead
            queueOrderBudget = min(queueOrderBudget + earned, WatchLimits.catchUpChangesMax)
        }
    }

    /// Moves the watches that have caught up to live delivery, and removes canceled ones.
    private func promoteCaughtUp(after delivered: Int64) {
        behind.removeAll { watcher in
            guard !watcher.isCanceled else { return true }
            guard watcher.nextRevision > delivered else { return false }
            makeLive(watcher)
            return true
        }
    }

    private func catchUp(_ step: CatchUpStep) {
        pausedStep = nil
        do throws(StorageError) {
            let compactedRevision = try store.read {
                (reader, state) throws(StorageError) -> Int64? in
                guard step.position.main >= state.compacted else { return state.compacted }
                if try StandbyRecord.voids(
                    watchFrom: step.position.main, in: state, on: reader.connection)
                {
                    return state.compacted + 1
                }
                try attempt(step, on: reader)
                return nil
            }
            guard !cold.isFetching else { return }
            guard let compacted = compactedRevision else {
                if step.isPaused { pausedStep = step } else { distribute(step) }
                return
            }
            let overtaken = step.watchers.filter { !$0.isCanceled && $0.nextRevision < compacted }
            for watcher in step.watchers { watcher.pending = [] }
            end(overtaken) { watcher in
                // As in etcd (Rules.md W6), send only the revision to resume from: no reason, no header revision.
                var head = WatchResponseHead(header: header(0), watchID: watcher.id)
                head.compactRevision = compacted
                return head
            }
        } catch {
            for watcher in step.blockedWatchers { watcher.isUnreadable = true }
            for watcher in step.watchers { watcher.pending = [] }
            store.report(error)
            scheduleRetry()
        }
    }

    /// Reads a step, or discards it at an uncached page, and has its changes fetched for the next one.
    private func attempt(_ step: CatchUpStep, on reader: KeyReader) throws(StorageError) {
        // A paused step waits for the disk, because it would have to read its large revision again and again.
        let attempt = try reader.connection.attempt(waits: cold.waits || step.isPaused) {
            () throws(StorageError) in
            try step.read(reader)
        }
        guard case .uncached(let page) = attempt else { return cold.advanced() }
        for watcher in step.watchers { watcher.pending = [] }
        let changes = UpcomingRows.history(
            from: step.position, count: WatchLimits.catchUpChangesMax,
            keys: step.watchers.map(\.range.bounds),
            previous: step.watchers.filter(\.wantsPrevious).map(\.range.bounds))
        cold.fetch(page, ahead: changes, of: store.pages, on: environment) { [self] in
            scheduleCatchUp()
        }
    }

    /// Sends each watch its events from a step, and advances it to the step's end; returns whether any watch advanced.
    ///
    /// Events that exceed the limit of this turn or of a stream wait for a later turn.
    @discardableResult
    private func distribute(_ step: CatchUpStep) -> Bool {
        let next = step.nextRevision
        var byteCount = 0
        var hasMoved = false
        var waiting: [Watcher] = []

        // Skip watches that are already past the step's end.
        for watcher in step.watchers where !watcher.isCanceled && watcher.nextRevision < next {
            let eventIndexes = watcher.pending
            let hasCapacity =
                byteCount < WatchLimits.catchUpBurstBytesMax && !watcher.stream.isCongested
            #if SIMULATION
                if ServerBug.congestedWatchSkips.isPlanted, !hasCapacity {
                    watcher.pending = []
                    watcher.nextRevision = next
                    continue
                }
            #endif
            guard eventIndexes.isEmpty || hasCapacity else {
                waiting.append(watcher)
                continue
            }
            let events = eventIndexes.map { step.events[Int($0)] }
            guard
                eventIndexes.isEmpty
                    || admits(events.byteCount, charged: step.eventBytes, for: watcher)
            else {
                isWaitingForMemory = true
                waiting.append(watcher)
                continue
            }
            hasMoved = true
            watcher.pending = []
            watcher.nextRevision = next
            #if SIMULATION
                if ServerBug.watchLosesSwitch.isPlanted { watcher.nextRevision += 1 }
            #endif
            // Put the step's last revision in the header. Some clients, and etcd's proxy, resume after the header's
            // revision, so the store's current one would make them skip events.
            send(events, at: next - 1, to: watcher)
            byteCount += events.byteCount
        }
        keep(step, for: waiting)
        guard hasMoved else { return false }
        // Move the served watches to the back, so that the skipped ones go first next time.
        let served = behind.filter { $0.nextRevision == next }
        behind.removeAll { $0.nextRevision == next }
        behind += served
        return true
    }

    /// Keeps a step's events for the watches that have not received them.
    private func keep(_ step: CatchUpStep, for waiting: [Watcher]) {
        step.keep(for: waiting)
        // Do not hold a large step in memory for clients that are not reading.
        if step.eventBytes > min(WatchLimits.catchUpKeptBytesMax, limits.stepBytesMax / 2) {
            for watcher in waiting where watcher.stream.isCongested { watcher.pending = [] }
            step.watchers.removeAll { $0.pending.isEmpty }
        }
        if step.watchers.isEmpty {
            if undeliveredStep === step { undeliveredStep = nil }
        } else if undeliveredStep !== step {
            // Only one step is kept, so the watches that waited for the previous one read their events again.
            for watcher in undeliveredStep?.watchers ?? [] { watcher.pending = [] }
            undeliveredStep = step
        }
    }

    // Retries the watches whose events could not be read, after a delay: a corrupt page can take a while to repair.
    func scheduleRetry() {
        guard !isRetryScheduled else { return }
        isRetryScheduled = true
        environment.after(milliseconds: WatchLimits.failedReadPauseMilliseconds) { [self] in
            isRetryScheduled = false
            for watcher in behind { watcher.isUnreadable = false }
            scheduleCatchUp()
        }
    }
}
