// WatchHub+CatchUp.swift: watches that read their events from the store until they have caught up.
// Belongs here: whose turn it is, handing out what a step found. Never here: reading the history (CatchUpStep.swift),
// live delivery (WatchHub.swift). Source: Rules.md W4, W6, W10, W19.
//
// All watches behind share their reading, as in etcd: a step begins at the one furthest behind, the others join
// where it reaches them, and all go on together. So that one far behind does not keep the rest waiting, a part
// of the reading begins at the watch that has waited longest. What a step found is kept until all have their events:
// one revision may be more than a turn can send, or a stream can take. It may also be more than a turn can read: then
// the step goes on in the next ones, and nobody gets anything of it before it is read as a whole.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

extension WatchHub {
    /// Moves watches that are behind on by one step, and comes again while any can move.
    func pump() {
        guard let delivered else { return }
        enterLive(after: delivered)
        isWaitingForMemory = false
        beginTransfers()
        let hasMoved = if let undeliveredStep { distribute(undeliveredStep) } else { false }
        if !hasMoved { continueReading(through: delivered) }
        enterLive(after: delivered)
        reportSlowWatchers()
        respondToProgressRequests()
        if pausedStep != nil || behind.contains(where: \.canCatchUp) { schedulePump() }
    }

    private func continueReading(through delivered: Int64) {
        if let pausedStep { return read(pausedStep) }
        // `drained` brings back those whose stream is congested.
        // A watch with pending events waits for memory, and still has them from `undeliveredStep`.
        let ready = Array(
            behind.lazy.filter { $0.canCatchUp && !$0.awaitsTransfer && $0.pending.isEmpty }.prefix(
                watchesPerStep))
        guard let first = ready.first else { return }
        let lowest = ready.reduce(first.nextRevision) { min($0, $1.nextRevision) }
        let start = outOfTurnBudget > 0 ? first.nextRevision : lowest
        let step = CatchUpStep(
            ready.filter { $0.nextRevision >= start }, from: start, through: delivered,
            matchesMax: limits.catchUpMatchesMax, bytesMax: limits.stepBytesMax, memory: memory.memory
        )
        step.isOutOfTurn = start != lowest
        read(step)
        // More watches share more reading; but where bytes end a step, each would get less of them at a time.
        let wanted = step.isFullOfBytes ? ready.count / 2 : ready.count * 2
        watchesPerStep = min(
            max(wanted, WatchLimits.catchUpWatchesMin), WatchLimits.catchUpWatchesMax)
    }

    /// Has a step read for one turn, and counts what it read.
    private func read(_ step: CatchUpStep) {
        let before = step.changesRead
        catchUp(step)
        let count = step.changesRead - before
        changesRead += count
        if step.isOutOfTurn {
            outOfTurnBudget -= count
        } else {
            let earned = count / WatchLimits.catchUpReadsPerOutOfTurnRead
            outOfTurnBudget = min(outOfTurnBudget + earned, WatchLimits.catchUpChangesMax)
        }
    }

    /// Watches that have nothing left to read are handed events as they come; those that ended go.
    private func enterLive(after delivered: Int64) {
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
            let compactedRevision = try store.read { (reader, state) throws(StorageError) -> Int64? in
                guard step.position.main >= state.compacted else { return state.compacted }
                try step.read(reader)
                return nil
            }
            guard let compacted = compactedRevision else {
                if step.isPaused { pausedStep = step } else { distribute(step) }
                return
            }
            let overtaken = step.watchers.filter { !$0.isCanceled && $0.nextRevision < compacted }
            for watcher in step.watchers { watcher.pending = [] }
            end(overtaken) { watcher in
                // W6: no reason, no revision in the header, but the revision to go on from.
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

    /// Sends each watch its events of a step, and moves it on to where the step ended.
    ///
    /// What is too much for this turn, or for a stream, waits for a later one.
    ///
    /// - Returns: whether any watch moved.
    @discardableResult
    private func distribute(_ step: CatchUpStep) -> Bool {
        let next = step.nextRevision
        var byteCount = 0
        var hasMoved = false
        var waiting: [Watcher] = []

        // One that is further ahead was not reached.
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
            guard eventIndexes.isEmpty || admits(events.byteCount, charged: step.eventBytes, for: watcher)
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
            // The header says how far the step looked, in a quiet store its revision. Some clients resume behind it
            // when their stream breaks, and etcd's proxy does when it joins two watches.
            send(events, at: next - 1, to: watcher)
            byteCount += events.byteCount
        }
        keep(step, for: waiting)
        guard hasMoved else { return false }
        // Who was passed over goes first the next time.
        let served = behind.filter { $0.nextRevision == next }
        behind.removeAll { $0.nextRevision == next }
        behind += served
        return true
    }

    /// Keeps what a step found for the watches that did not get it yet.
    private func keep(_ step: CatchUpStep, for waiting: [Watcher]) {
        step.keep(for: waiting)
        // A client that does not read must not have much kept for it.
        if step.eventBytes > min(WatchLimits.catchUpKeptBytesMax, limits.stepBytesMax / 2) {
            for watcher in waiting where watcher.stream.isCongested { watcher.pending = [] }
            step.watchers.removeAll { $0.pending.isEmpty }
        }
        if step.watchers.isEmpty {
            if undeliveredStep === step { undeliveredStep = nil }
        } else if undeliveredStep !== step {
            // Those that waited for another step read again: one is kept at a time.
            for watcher in undeliveredStep?.watchers ?? [] { watcher.pending = [] }
            undeliveredStep = step
        }
    }

    // The page that a watch needs may be damaged, and stay so for a while.
    func scheduleRetry() {
        guard !isRetryScheduled else { return }
        isRetryScheduled = true
        environment.after(milliseconds: WatchLimits.failedReadPauseMilliseconds) { [self] in
            isRetryScheduled = false
            for watcher in behind { watcher.isUnreadable = false }
            schedulePump()
        }
    }
}
