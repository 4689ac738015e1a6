// BackgroundWork.swift: schedules the leader's background work: lease expiry, compaction and space reclamation.
// Belongs here: timing and step sizes. Never here: the work itself (Executor, Compactor).
// Source: Rules.md C4, C6, L6, L11; Architecture.md, "Design decisions" (bulk work in small steps).

internal import Etcd
internal import Storage

/// The schedule of the leader's background work; part of the replica loop.
struct BackgroundWork {
    private(set) var nextLeaseCheck = Tick(milliseconds: 0)
    private(set) var nextLoginCheck = Tick(milliseconds: 0)
    private var nextLeaseCheckpoint = Tick(milliseconds: 0)
    private var urgentCheckpoints: [Int64] = []
    /// Keepalive responses that are sent with `urgentCheckpoints`.
    private var renewalsAwaitingCheckpoint: [ProposedBatch.Response] = []
    /// Keepalive responses that are sent when their expired lease is revoked.
    private var keepAlivesAwaitingRevocation: [(lease: Int64, response: ProposedBatch.Response)] =
        []
    private(set) var nextCompactionStep: Tick?
    /// Defragmentation waits until compaction has finished, because compaction leaves pages partly empty.
    private var defragmentation = Defragmentation()
    private var reclamation = SpaceReclamation()
    private var rewriting: ValueRewriting
    private var quotaCounting = QuotaCounting()
    /// The start of the turn that ran the last step; nil once that turn has ended.
    private var stepBegan: Tick?
    /// The estimated cost of a page read in a background step; unlike requests, steps read old, often uncached pages.
    private var stepLoadCost = PageLoadCost(loads: 0)
    /// The total pages that compaction, defragmentation and value rewriting have read from the database file.
    private var stepLoads = 0
    private var autoCompactor: AutoCompactor
    private let flagCompaction: AutoCompaction
    /// Revisions per compaction step; halved after a failed step, and reset when the compaction finishes.
    private(set) var stepLimit: Int
    private let stepLimitMax: Int
    /// Caps a new leader's step size, because a large step may have crashed the last leader; doubles with each step.
    private var warmUpLimit = Int.max
    private let sleepMilliseconds: UInt64
    private let checkpointTTLMin: Int64
    private let checkpointMilliseconds: UInt64
    private var isLeading = false
    private var expiry = ExpiryBackoff()
    private var diskAlarm: Bool?
    private var corruptAlarm = CorruptAlarm.none
    /// No work is due before this time.
    private var pausedUntil = Tick(milliseconds: 0)
    /// While set, the steps that change many pages stay due, but are not taken (`ReaderPrecedence`).
    var yieldsToReaders = false

    /// Ensures that corruption raises the alarm only once; the alarm then stays until an operator clears it.
    private enum CorruptAlarm {
        case none, due, raised
    }

    init(settings: ReplicaSettings) {
        autoCompactor = AutoCompactor(settings.autoCompaction)
        flagCompaction = settings.autoCompaction
        stepLimitMax = min(settings.compactionBatchLimit, ReplicaLimits.changesPerBatchMax)
        stepLimit = stepLimitMax
        rewriting = ValueRewriting(limit: stepLimitMax, settings: settings)
        sleepMilliseconds = settings.compactionSleepMilliseconds
        checkpointTTLMin = settings.leaseCheckpointTTLMin
        checkpointMilliseconds = settings.leaseCheckpointMilliseconds
    }

    mutating func start(now: Tick) {
        autoCompactor.start(now: now)
    }

    /// Samples the revision for auto-compaction; called on every member, because any may become the leader.
    mutating func sampleRevision(now: Tick, revision: Int64, mode: AutoCompaction) {
        autoCompactor.use(mode, now: now)
        autoCompactor.sample(now: now, revision: revision)
    }

    /// Called when this member becomes the leader, and whenever it reopens its SQLite writer connection as leader.
    mutating func beginLeading(isCompacting: Bool, now: Tick) {
        nextCompactionStep = isCompacting ? now : nil
        defragmentation.nextStep = now
        reclamation.nextStep = now
        rewriting.beginLeading(now: now)
        guard !isLeading else { return }
        isLeading = true
        warmUpLimit = ReplicaLimits.revisionsPerReducedStepMin
        nextLeaseCheckpoint = now.advanced(milliseconds: checkpointMilliseconds)
    }

    /// Called when this member stops leading; returns the pending responses, whose requests must be retried or
    /// rejected.
    mutating func stopLeading() -> [ProposedBatch.Response] {
        defer {
            renewalsAwaitingCheckpoint = []
            keepAlivesAwaitingRevocation = []
        }
        isLeading = false
        urgentCheckpoints = []
        nextCompactionStep = nil
        defragmentation = Defragmentation()
        reclamation = SpaceReclamation()
        rewriting.stopLeading()
        return renewalsAwaitingCheckpoint + keepAlivesAwaitingRevocation.map(\.response)
    }

    /// Handles an operator's request to defragment pages and purge overwritten values; only a leader acts on it.
    mutating func defragment(now: Tick) {
        guard isLeading else { return }
        defragmentation.isRequested = true
        rewriting.requestCleanup()
        checkDefragmentation(now: now)
    }

    /// Schedules a checkpoint that resets a renewed lease to its full TTL (Rules.md L11), and responds after it.
    mutating func checkpointSoon(_ id: Int64, respondingWith response: ProposedBatch.Response) {
        urgentCheckpoints.append(id)
        renewalsAwaitingCheckpoint.append(response)
    }

    /// Revokes expired leases without waiting for the next check, and responds once lease `id` is gone (Rules.md L3).
    mutating func expireNow(_ id: Int64, respondingWith response: ProposedBatch.Response) {
        nextLeaseCheck = pausedUntil
        keepAlivesAwaitingRevocation.append((id, response))
    }

    /// The number of responses to keepalives that wait for a batch.
    var dependentCount: Int {
        renewalsAwaitingCheckpoint.count + keepAlivesAwaitingRevocation.count
    }

    mutating func diskChanged(isFull: Bool) {
        diskAlarm = isFull
        // On a full disk, give the free pages that are normally kept for reuse back to the file system.
        if isFull, isLeading { reclamation.nextStep = pausedUntil }
    }

    /// Schedules the CORRUPT alarm; called when this member's data is corrupt and there is no healthy copy.
    mutating func raiseCorrupt() {
        if corruptAlarm == .none { corruptAlarm = .due }
    }

    /// Called at the end of a turn; if the turn ran a step, postpones the next step by at least the turn's duration.
    ///
    /// Each step schedules the next one after a pause, counted from the start of the turn. Without this correction, a
    /// step that takes as long as the pause would be followed by the next at once, and delay all clients.
    mutating func ended(turn began: Tick, at now: Tick) {
        guard stepBegan == began else { return }
        stepBegan = nil
        let length = now.since(began)
        stepLoadCost.turnEnded(after: length, loads: stepLoads)
        nextCompactionStep = nextCompactionStep?.advanced(milliseconds: length)
        // Defragmentation reads the whole store, so leave at least half of the time to clients.
        defragmentation.nextStep = defragmentation.nextStep?.advanced(milliseconds: 2 * length)
        reclamation.nextStep = reclamation.nextStep?.advanced(milliseconds: length)
        rewriting.delay(by: 2 * length)
        quotaCounting.delay(by: length)
    }

    /// When the usage of the quota rules is to be counted further; nil for never.
    func nextQuotaStep(on executor: Executor) -> Tick? {
        quotaCounting.due(on: executor).map { max($0, pausedUntil) }
    }

    /// When stored values are to be rewritten next; nil for never.
    func nextRewrite(on executor: Executor) -> Tick? {
        rewriting.due(on: executor, isCompacting: nextCompactionStep != nil)
            .map { max($0, pausedUntil) }
    }

    /// When work is next due, not counting the expiry of leases and logins, or `nextRewrite`.
    var nextWake: Tick? {
        guard isLeading else { return nil }
        var wake = EarliestDeadline()
        wake.add(nextCompactionStep ?? defragmentation.nextStep)
        wake.add(reclamation.nextStep)
        wake.add(autoCompactor.nextSample)
        wake.add(renewalsAwaitingCheckpoint.isEmpty ? nextLeaseCheckpoint : pausedUntil)
        if !keepAlivesAwaitingRevocation.isEmpty { wake.add(nextLeaseCheck) }
        return wake.tick.map { max($0, pausedUntil) }
    }

    /// Removes the work that is due from the schedule and returns it.
    ///
    /// - Parameter isLogSpaceLow: whether the log's remaining space must be reserved for deletions.
    mutating func takeDue(
        now: Tick, executor: Executor, bytesInUse: Int64, isLogSpaceLow: Bool
    ) -> DueWork {
        var due = DueWork(takenFrom: self)
        guard now >= pausedUntil else { return due }
        // While the store is corrupt, no key or revision may be deleted, even by background work (Rules.md M4).
        // The tables of a standby's unfinished copy are inconsistent, and are left alone in the same way.
        let isCopying = executor.standby.phase == .copying
        let isFrozen = executor.isCorrupt || corruptAlarm == .due || isCopying
        let later = now.advanced(milliseconds: ReplicaLimits.failedWorkPauseMilliseconds)
        if isFrozen || executor.keepsCompactedRows {
            nextCompactionStep = nextCompactionStep.map { max($0, later) }
        }
        if isFrozen || isLogSpaceLow {
            pauseDefragmentation(now: now)
            reclamation.nextStep = reclamation.nextStep.map { max($0, later) }
        }
        if executor.isTooFullToConvert(bytesInUse: bytesInUse) { rewriting.hold(until: later) }
        due.rewritesValues = mayStep(at: nextRewrite(on: executor), now: now)
        due.countsQuotas = !isLogSpaceLow && nextQuotaStep(on: executor).map { $0 <= now } ?? false
        if !isFrozen || isCopying { due.initialFormat = executor.initialFormat }
        due.clearsQuotaAlarm = executor.canClearQuotaAlarm(bytesInUse: bytesInUse)
        let isLate = !keepAlivesAwaitingRevocation.isEmpty
        if nextLeaseCheck <= now, isLate || executor.leases.nextDeadline.map({ $0 <= now }) == true
        {
            if !isFrozen, executor.expiresLeases {
                due.expired = expiry.takeExpired(now: now, from: &executor.leases)
            }
            swap(&due.lateKeepAlives, &keepAlivesAwaitingRevocation)
            nextLeaseCheck = now.advanced(milliseconds: ReplicaLimits.leaseCheckMilliseconds)
        }
        if nextLoginCheck <= now, let end = executor.logins.clock.nextDeadline, end <= now {
            due.expiredLogins = executor.logins.clock.expired(
                now: now, limit: AuthLimits.expiredLoginsPerBatchMax)
            nextLoginCheck = now.advanced(milliseconds: ReplicaLimits.leaseCheckMilliseconds)
        }
        if !urgentCheckpoints.isEmpty || nextLeaseCheckpoint <= now {
            due.checkpoints = takeCheckpoints(now: now, leases: &executor.leases)
        }
        swap(&due.renewalResponses, &renewalsAwaitingCheckpoint)
        if mayStep(at: nextCompactionStep, now: now) {
            due.compacts = true
            nextCompactionStep = nil
        } else if nextCompactionStep == nil, mayStep(at: defragmentation.nextStep, now: now) {
            due.defragments = true
            defragmentation.nextStep = nil
        }
        if mayStep(at: reclamation.nextStep, now: now) {
            due.reclaimsSpace = true
            reclamation.nextStep = nil
        }
        if corruptAlarm == .due {
            due.raisesCorrupt = true
            corruptAlarm = .raised
        }
        due.diskAlarm = diskAlarm
        diskAlarm = nil
        if !isFrozen, executor.mayCompactAutomatically {
            autoCompactor.use(executor.settings.autoCompaction ?? flagCompaction, now: now)
            due.compactTo = autoCompactor.takeDue(now: now, compacted: executor.compacted)
        }
        return due
    }

    /// Whether a step of bulk work that is scheduled for `time` may run now.
    private func mayStep(at time: Tick?, now: Tick) -> Bool {
        !yieldsToReaders && time.map { $0 <= now } ?? false
    }

    /// Schedules a check whether defragmentation is needed; called near the quota or on an operator's request.
    mutating func checkDefragmentation(now: Tick) {
        if isLeading { defragmentation.nextStep = defragmentation.nextStep ?? now }
    }

    /// Postpones defragmentation and value rewriting.
    private mutating func pauseDefragmentation(now: Tick) {
        let later = now.advanced(milliseconds: ReplicaLimits.failedWorkPauseMilliseconds)
        defragmentation.nextStep = defragmentation.nextStep.map { max($0, later) }
        rewriting.hold(until: later)
    }

    /// Gives up the pass after an error such as an unreadable page, because each retry would fail its whole batch.
    mutating func abandonDefragmentation() {
        defragmentation.abandon()
    }

    /// Reschedules the work of a failed batch after a pause, because it may fail again.
    mutating func failed(_ due: DueWork, isTooLarge: Bool = false, now: Tick) {
        guard !due.isEmpty else { return }
        putBack(due)
        // The waiting keepalives get the batch's error, so drop their responses.
        renewalsAwaitingCheckpoint = []
        if !due.lateKeepAlives.isEmpty { keepAlivesAwaitingRevocation = [] }
        pausedUntil = now.advanced(milliseconds: ReplicaLimits.failedWorkPauseMilliseconds)
        nextLeaseCheck = max(nextLeaseCheck, pausedUntil)
        expiry.failed(due.expired, isTooLarge: isTooLarge, now: now)
        if due.rewritesValues { rewriting.failed(now: now) }
        guard due.compacts else { return }
        let minimum = min(stepLimit, ReplicaLimits.revisionsPerReducedStepMin)
        stepLimit = max(minimum, stepLimit / 2)
    }

    /// Restores the schedule as it was before `due` was taken, which also undoes what the batch's requests scheduled.
    mutating func putBack(_ due: DueWork) {
        if let former = due.former { self = former }
    }

    private mutating func takeCheckpoints(now: Tick, leases: inout LeaseClock) -> [Int64] {
        var ids = urgentCheckpoints
        urgentCheckpoints = []
        if nextLeaseCheckpoint <= now {
            nextLeaseCheckpoint = now.advanced(milliseconds: checkpointMilliseconds)
            ids += leases.soonest(
                ReplicaLimits.leaseCheckpointsPerBatchMax, longerThan: checkpointTTLMin)
        }
        // Stop in-memory renewals on event loops: after a checkpoint, the replica must persist a lease's next renewal.
        for id in ids { leases.unshare(id) }
        return ids
    }

    /// Runs the due work inside the batch's transaction.
    mutating func run(
        _ due: DueWork, on executor: Executor, responses: inout [ProposedBatch.Response],
        output: any ReplicaOutput
    ) throws(RequestFailure) {
        try expire(due.expired, on: executor, output: output)
        if !due.expiredLogins.isEmpty { try executor.endLogins(due.expiredLogins) }
        responses += due.renewalResponses
        respondToLateKeepAlives(due, on: executor, responses: &responses)
        for id in due.checkpoints { try executor.checkpoint(id) }
        // An operator may have chosen a format in the same batch.
        if let format = due.initialFormat, executor.converter.state.isUndecided {
            try storing { () throws(StorageError) in try executor.converter.change(to: format) }
        }
        if due.raisesCorrupt { try executor.raiseCorrupt() }
        if let isFull = due.diskAlarm {
            try isFull ? executor.raiseNoSpace(.disk) : executor.clearNoSpace(.disk)
        }
        if due.clearsQuotaAlarm { try executor.clearNoSpace(.quota) }
        // A client may have compacted further in the same batch.
        if let revision = due.compactTo, revision > executor.compacted,
            executor.mayCompactAutomatically
        {
            try executor.beginCompaction(at: revision)
        }
        let connection = executor.keys.reader.connection
        let loadsBefore = connection.pageLoads
        // Take no step in the batch that began the compaction. The step could remove revisions that this batch wrote,
        // before followers have read the watch events of those revisions.
        if due.compacts, !executor.compaction.isNew { try compact(on: executor, output: output) }
        if due.defragments { try stepDefragmentation(on: executor) }
        if due.rewritesValues { try rewriteValues(on: executor) }
        if due.countsQuotas {
            try quotaCounting.step(
                on: executor, limit: stepLimitMax, pageLoadsMax: pageLoadsPerStepMax)
            stepBegan = executor.now
        }
        // A failed step is not counted: its batch is discarded, and `putBack` restores these counters.
        stepLoads += connection.pageLoads - loadsBefore
        if due.reclaimsSpace { try reclaimSpace(on: executor) }
        guard executor.takeNewCompaction() else { return }
        nextCompactionStep = executor.now
        output.note(.compacting)
    }

    /// Revokes leases until a limit on key changes, bytes or time is reached; the rest are due again immediately.
    private mutating func expire(
        _ expired: [Int64], on executor: Executor, output: any ReplicaOutput
    ) throws(RequestFailure) {
        guard !expired.isEmpty else { return }
        let limit = executor.workInBatch + ReplicaLimits.changesPerBatchMax
        var rest = expired[...]
        while let id = rest.first, executor.workInBatch < limit,
            rest.count == expired.count
                || executor.writtenBytes() < executor.batch.budget.batchPageBytes / 4
                    && !executor.keys.reader.connection.isOverdue,
            try executor.expire(id, stepMax: expiry.stepMax)
        {
            rest = rest.dropFirst()
        }
        output.note(.expiredLeases(expired.count - rest.count))
        guard !rest.isEmpty else { return expiry.succeeded() }
        executor.leases.retry(Array(rest), at: executor.now)
        nextLeaseCheck = executor.now
    }

    /// Responds to keepalives that arrived after their lease expired, once that lease has been revoked.
    private mutating func respondToLateKeepAlives(
        _ due: DueWork, on executor: Executor, responses: inout [ProposedBatch.Response]
    ) {
        for waiter in due.lateKeepAlives {
            // Respond if the lease is gone. An unexpired lease with this ID is a new one, granted after the revocation.
            guard let lease = executor.leases[waiter.lease], lease.deadline <= executor.now else {
                responses.append(waiter.response)
                continue
            }
            guard !executor.isCorrupt, !executor.refusesWrites else {
                // No lease is revoked in these states, so fail the keepalive; etcd would block its stream.
                let status = executor.status(of: executor.isCorrupt ? .corrupt : .readOnly)
                responses.append(
                    ProposedBatch.Response(
                        to: waiter.response.origin, .failure(status)))
                continue
            }
            keepAlivesAwaitingRevocation.append(waiter)
            // Check again at once only if this batch expired leases; otherwise the leader would spin.
            if !due.expired.isEmpty { nextLeaseCheck = executor.now }
        }
    }

    private mutating func compact(
        on executor: Executor, output: any ReplicaOutput
    ) throws(RequestFailure) {
        let limit = nextStepLimit(stepLimit, on: executor)
        let hasMore = try storing { () throws(StorageError) in
            try executor.compactor.step(
                limit: limit, pageLoadsMax: pageLoadsPerStepMax,
                willRemove: executor.quotas.removalObserver)
        }
        defragmentation.removedCount += executor.compactor.removedCount
        if hasMore {
            // A step that hit its limit on page reads or time removed little. Pause less after it, or a large store
            // would grow faster than it is compacted.
            let pause =
                executor.compactor.wasCutShort
                ? max(1, sleepMilliseconds / ReplicaLimits.shortStepPauseDivisor)
                : sleepMilliseconds
            nextCompactionStep = executor.now.advanced(milliseconds: pause)
            stepBegan = executor.now
            return
        }
        stepLimit = stepLimitMax
        defragmentation.nextStep = executor.now
        reclamation.nextStep = executor.now
        rewriting.noteCompaction(on: executor)
        output.report(.compacted(revision: executor.compacted))
    }

    /// Returns the size of the next step, and doubles `warmUpLimit` for the step after it.
    private mutating func nextStepLimit(_ limit: Int, on executor: Executor) -> Int {
        defer { warmUpLimit = warmUpLimit < stepLimitMax ? 2 * warmUpLimit : .max }
        return min(limit, warmUpLimit, executor.batch.budget.compactionStepMax)
    }

    private var pageLoadsPerStepMax: Int {
        ReplicaLimits.changesPerBatchMax / stepLoadCost.changesPerLoad
    }

    private mutating func stepDefragmentation(on executor: Executor) throws(RequestFailure) {
        let limit = nextStepLimit(stepLimitMax, on: executor)
        let pageLoadsMax = pageLoadsPerStepMax
        let outcome = try storing { () throws(StorageError) in
            try defragmentation.step(on: executor, limit: limit, pageLoadsMax: pageLoadsMax)
        }
        switch outcome {
        case .idle: return
        case .inProgress:
            defragmentation.nextStep = executor.now.advanced(milliseconds: sleepMilliseconds)
        case .finished:
            defragmentation.nextStep = executor.now
            reclamation.nextStep = executor.now
        }
        stepBegan = executor.now
    }

    private mutating func rewriteValues(on executor: Executor) throws(RequestFailure) {
        let pageLoadsMax = pageLoadsPerStepMax
        let isDone = try storing { () throws(StorageError) in
            try rewriting.step(on: executor, pageLoadsMax: pageLoadsMax)
        }
        rewriting.hold(until: executor.now.advanced(milliseconds: sleepMilliseconds))
        stepBegan = executor.now
        if isDone { reclamation.nextStep = executor.now }
    }

    private mutating func reclaimSpace(on executor: Executor) throws(RequestFailure) {
        let hasMore = try storing { () throws(StorageError) in
            try reclamation.step(on: executor, pauseMilliseconds: sleepMilliseconds)
        }
        if hasMore { stepBegan = executor.now }
    }

    /// Whether SQLite's freelist must be sorted after the open batch's transaction has ended; clears the request.
    mutating func takeFreelistOrderingRequest() -> Bool { reclamation.takeOrderingRequest() }
}
