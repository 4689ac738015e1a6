// BackgroundWork.swift: what a leader does on its own: expiring leases, compacting, giving space back.
// Belongs here: when, and how much at once. Never here: how (Executor, Compactor).
// Source: Rules.md C4, C6, L6, L11; Architecture.md, "Design decisions" (bulk work in small steps).

internal import Etcd
internal import Storage

/// The part of the background work that goes into one batch.
struct DueWork {
    var expired: [Int64] = []
    /// Logins that nobody has used for too long, by digest.
    var expiredLogins: [[UInt8]] = []
    /// Leases whose remaining time is to be written down.
    var checkpoints: [Int64] = []
    /// Answers that wait for the checkpoints.
    var renewed: [ProposedBatch.Response] = []
    /// Answers to keep-alives that came too late; each waits until its lease is revoked.
    var late: [(lease: Int64, response: ProposedBatch.Response)] = []
    var compactTo: Int64?
    var compacts = false
    var defragments = false
    var reclaimsSpace = false
    var rewritesValues = false
    /// The format that a new cluster takes.
    var initialFormat: StoreFormat?
    /// Raise, or clear, the alarm that the disk is full.
    var diskAlarm: Bool?
    /// Clear the alarm that the quota raised.
    var clearsQuotaAlarm = false
    /// Raise the alarm that this member's data is damaged.
    var raisesCorrupt = false
    /// The timetable before this was taken from it.
    fileprivate let former: BackgroundWork?

    init(takenFrom former: BackgroundWork? = nil) { self.former = former }

    var isEmpty: Bool {
        expired.isEmpty && expiredLogins.isEmpty && checkpoints.isEmpty && renewed.isEmpty
            && late.isEmpty && compactTo == nil && !compacts && !defragments && !reclaimsSpace
            && !rewritesValues && initialFormat == nil
            && diskAlarm == nil && !clearsQuotaAlarm && !raisesCorrupt
    }
}

/// The timetable of a leader's own work; part of the replica loop.
struct BackgroundWork {
    private(set) var nextLeaseCheck = Tick(milliseconds: 0)
    private(set) var nextLoginCheck = Tick(milliseconds: 0)
    private var nextLeaseCheckpoint = Tick(milliseconds: 0)
    private var urgentCheckpoints: [Int64] = []
    /// Answers that leave with the checkpoints above.
    private var renewalWaiters: [ProposedBatch.Response] = []
    /// Answers that leave with the revocation of their lease.
    private var lateWaiters: [(lease: Int64, response: ProposedBatch.Response)] = []
    private var nextCompactionStep: Tick?
    /// Waits for compaction, which makes the holes.
    private var defragmentation = Defragmentation()
    private var reclamation = SpaceReclamation()
    private var rewriting: ValueRewriting
    /// The beginning of the turn with the last step, until that turn has ended.
    private var stepBegan: Tick?
    /// What compaction reads is old, and may be on the disk alone while what clients ask for is in memory.
    private var stepLoadCost = PageLoadCost(loads: 0)
    /// Pages that all steps of compaction and packing together have read from the database file.
    private var stepLoads = 0
    private var autoCompactor: AutoCompactor
    /// Revisions that a step of compaction looks at: fewer once a step came to nothing, until all are done.
    private(set) var stepLimit: Int
    private let stepLimitMax: Int
    /// The size of a new leader's next step, which doubles with each: its predecessor may have died of this work.
    private var warmUpLimit = Int.max
    private let sleepMilliseconds: UInt64
    private let checkpointTTLMin: Int64
    private let checkpointMilliseconds: UInt64
    private var isLeading = false
    private var expiry = ExpiryBackoff()
    private var diskAlarm: Bool?
    private var corruptAlarm = CorruptAlarm.none
    /// Nothing is due before this.
    private var pausedUntil = Tick(milliseconds: 0)

    /// Damage that nobody can repair is told once; the alarm stays until an operator ends it.
    private enum CorruptAlarm {
        case none, due, raised
    }

    init(settings: ReplicaSettings) {
        autoCompactor = AutoCompactor(settings.autoCompaction)
        stepLimitMax = min(settings.compactionBatchLimit, ReplicaLimits.changesPerBatchMax)
        stepLimit = stepLimitMax
        rewriting = ValueRewriting(limit: stepLimitMax)
        sleepMilliseconds = settings.compactionSleepMilliseconds
        checkpointTTLMin = settings.leaseCheckpointTTLMin
        checkpointMilliseconds = settings.leaseCheckpointMilliseconds
    }

    /// The process begins.
    mutating func start(now: Tick) {
        autoCompactor.start(now: now)
        rewriting.start(now: now)
    }

    /// Looks at what the leader will go by, whoever leads then.
    mutating func sampleRevision(now: Tick, revision: Int64) {
        autoCompactor.sample(now: now, revision: revision)
    }

    /// This member leads from now on, or goes on with another writer.
    mutating func beginLeading(isCompacting: Bool, now: Tick) {
        nextCompactionStep = isCompacting ? now : nil
        defragmentation.nextStep = now
        reclamation.nextStep = now
        guard !isLeading else { return }
        isLeading = true
        warmUpLimit = ReplicaLimits.revisionsPerReducedStepMin
        nextLeaseCheckpoint = now.advanced(milliseconds: checkpointMilliseconds)
    }

    /// Another member leads from now on, or nobody; returns the answers that will not come.
    mutating func stopLeading() -> [ProposedBatch.Response] {
        defer { (renewalWaiters, lateWaiters) = ([], []) }
        isLeading = false
        urgentCheckpoints = []
        nextCompactionStep = nil
        defragmentation = Defragmentation()
        reclamation = SpaceReclamation()
        return renewalWaiters + lateWaiters.map(\.response)
    }

    /// An operator wants half-empty pages repacked and stale bases replaced; only a leader does that.
    mutating func defragment(now: Tick) {
        guard isLeading else { return }
        defragmentation.isRequested = true
        rewriting.requestPass(now: now)
        checkDefragmentation(now: now)
    }

    /// Writes a renewed lease down as full again (L11), and then answers.
    mutating func checkpointSoon(_ id: Int64, respondingWith response: ProposedBatch.Response) {
        urgentCheckpoints.append(id)
        renewalWaiters.append(response)
    }

    /// Revokes what has expired without waiting for the next look at leases; answers once this one is gone (L3).
    mutating func expireNow(_ id: Int64, respondingWith response: ProposedBatch.Response) {
        nextLeaseCheck = pausedUntil
        lateWaiters.append((id, response))
    }

    /// The disk is full, or has space again: the alarm follows.
    mutating func diskChanged(isFull: Bool) {
        diskAlarm = isFull
        // It needs the free pages that were kept.
        if isFull, isLeading { reclamation.nextStep = pausedUntil }
    }

    /// This member's data is damaged and there is no healthy copy.
    mutating func raiseCorrupt() {
        if corruptAlarm == .none { corruptAlarm = .due }
    }

    /// A turn is over: the pause after a step that was taken in it begins only now.
    ///
    /// Else the next step would be due at once after one that took as long as the pause, and clients would wait for
    /// each.
    mutating func ended(turn began: Tick, at now: Tick) {
        guard stepBegan == began else { return }
        stepBegan = nil
        let length = now.since(began)
        stepLoadCost.turnEnded(after: length, loads: stepLoads)
        nextCompactionStep = nextCompactionStep?.advanced(milliseconds: length)
        // All of the store is read: clients have half of the time at least.
        defragmentation.nextStep = defragmentation.nextStep?.advanced(milliseconds: 2 * length)
        reclamation.nextStep = reclamation.nextStep?.advanced(milliseconds: length)
        rewriting.delay(by: 2 * length)
    }

    /// When stored values are to be rewritten next; nil for never.
    func nextRewrite(on executor: Executor) -> Tick? {
        rewriting.due(for: executor.converter.state, isCompacting: nextCompactionStep != nil)
            .map { max($0, pausedUntil) }
    }

    /// When there will be something to do, leases apart.
    var nextWake: Tick? {
        guard isLeading else { return nil }
        var wake = EarliestDeadline()
        wake.add(nextCompactionStep ?? defragmentation.nextStep)
        wake.add(reclamation.nextStep)
        wake.add(autoCompactor.nextSample)
        wake.add(renewalWaiters.isEmpty ? nextLeaseCheckpoint : pausedUntil)
        if !lateWaiters.isEmpty { wake.add(nextLeaseCheck) }
        return wake.tick.map { max($0, pausedUntil) }
    }

    /// Takes what is due now.
    ///
    /// - Parameter isLogSpaceLow: whether deletions need all the room that the log has.
    mutating func takeDue(
        now: Tick, executor: Executor, bytesInUse: Int64, isLogSpaceLow: Bool
    ) -> DueWork {
        var due = DueWork(takenFrom: self)
        guard now >= pausedUntil else { return due }
        // Then nothing is deleted, whoever wants it (M4).
        let isCorrupt = executor.isCorrupt || corruptAlarm == .due
        let later = now.advanced(milliseconds: ReplicaLimits.failedWorkPauseMilliseconds)
        if isCorrupt { nextCompactionStep = nextCompactionStep.map { max($0, later) } }
        if isCorrupt || isLogSpaceLow {
            pauseDefragmentation(now: now)
            reclamation.nextStep = reclamation.nextStep.map { max($0, later) }
        }
        if executor.isTooFullToConvert(bytesInUse: bytesInUse) { rewriting.hold(until: later) }
        due.rewritesValues = nextRewrite(on: executor).map { $0 <= now } ?? false
        if !isCorrupt { due.initialFormat = executor.initialFormat }
        due.clearsQuotaAlarm = executor.isQuotaAlarmOver(bytesInUse: bytesInUse)
        let isLate = !lateWaiters.isEmpty
        if nextLeaseCheck <= now, isLate || executor.leases.nextDeadline.map({ $0 <= now }) == true
        {
            if !isCorrupt { due.expired = expiry.takeExpired(now: now, from: &executor.leases) }
            swap(&due.late, &lateWaiters)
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
        swap(&due.renewed, &renewalWaiters)
        if let step = nextCompactionStep, step <= now {
            due.compacts = true
            nextCompactionStep = nil
        } else if nextCompactionStep == nil, let step = defragmentation.nextStep, step <= now {
            due.defragments = true
            defragmentation.nextStep = nil
        }
        if let tick = reclamation.nextStep, tick <= now {
            due.reclaimsSpace = true
            reclamation.nextStep = nil
        }
        if corruptAlarm == .due {
            due.raisesCorrupt = true
            corruptAlarm = .raised
        }
        due.diskAlarm = diskAlarm
        diskAlarm = nil
        if !isCorrupt {
            due.compactTo = autoCompactor.takeDue(now: now, compacted: executor.compacted)
        }
        return due
    }

    /// Has packing look for a reason: the quota is near, or reached, or an operator wants a pass.
    mutating func checkDefragmentation(now: Tick) {
        if isLeading { defragmentation.nextStep = defragmentation.nextStep ?? now }
    }

    /// Has packing and the rewriting of values wait for a while.
    mutating func pauseDefragmentation(now: Tick) {
        let later = now.advanced(milliseconds: ReplicaLimits.failedWorkPauseMilliseconds)
        defragmentation.nextStep = defragmentation.nextStep.map { max($0, later) }
        rewriting.hold(until: later)
    }

    /// Defragmentation met a page that can't be read: tried again it would take all other work of its batch with it.
    mutating func abandonDefragmentation() {
        defragmentation.abandon()
    }

    /// A batch with this work came to nothing: it is due again, but not at once, for it may fail again.
    mutating func failed(_ due: DueWork, isTooLarge: Bool = false, now: Tick) {
        guard !due.isEmpty else { return }
        putBack(due)
        // Who waited for it is told that it failed.
        renewalWaiters = []
        if !due.late.isEmpty { lateWaiters = [] }
        pausedUntil = now.advanced(milliseconds: ReplicaLimits.failedWorkPauseMilliseconds)
        nextLeaseCheck = max(nextLeaseCheck, pausedUntil)
        expiry.failed(due.expired, isTooLarge: isTooLarge, now: now)
        if due.rewritesValues { rewriting.failed(now: now) }
        guard due.compacts else { return }
        let minimum = min(stepLimit, ReplicaLimits.revisionsPerReducedStepMin)
        stepLimit = max(minimum, stepLimit / 2)
    }

    /// Takes back work that was not done, with everything that the batch's requests have added since.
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
        // A renewal from here on comes by the replica, which writes it down.
        for id in ids { leases.unshare(id) }
        return ids
    }

    /// Does what was due, inside the batch's transaction.
    mutating func run(
        _ due: DueWork, on executor: Executor, responses: inout [ProposedBatch.Response],
        output: any ReplicaOutput
    ) throws(RequestFailure) {
        try expire(due.expired, on: executor, output: output)
        if !due.expiredLogins.isEmpty { try executor.endLogins(due.expiredLogins) }
        responses += due.renewed
        respondToLateKeepAlives(due, on: executor, responses: &responses)
        for id in due.checkpoints { try executor.checkpoint(id) }
        // An operator may have chosen one in the same batch.
        if let format = due.initialFormat, executor.converter.state.isUndecided {
            try storing { () throws(StorageError) in try executor.converter.change(to: format) }
        }
        if due.raisesCorrupt { try executor.raiseCorrupt() }
        if let isFull = due.diskAlarm {
            try isFull ? executor.raiseNoSpace(.disk) : executor.clearNoSpace(.disk)
        }
        if due.clearsQuotaAlarm { try executor.clearNoSpace(.quota) }
        // A client may have asked for more in the same batch.
        if let revision = due.compactTo, revision > executor.compacted {
            try executor.beginCompaction(at: revision)
        }
        let connection = executor.keys.reader.connection
        let loadsBefore = connection.pageLoads
        // Followers read events from the history: what this batch wrote must not go with it.
        if due.compacts, !executor.compaction.isNew { try compact(on: executor, output: output) }
        if due.defragments { try stepDefragmentation(on: executor) }
        if due.rewritesValues { try rewriteValues(on: executor) }
        // A step that fails does not count: its batch is void, and `putBack` takes back all that was noted.
        stepLoads += connection.pageLoads - loadsBefore
        if due.reclaimsSpace { try reclaimSpace(on: executor) }
        guard executor.takeNewCompaction() else { return }
        nextCompactionStep = executor.now
        output.note(.compacting)
    }

    /// Ends leases as far as one batch may change keys; the rest is due at once.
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

    /// Answers late keep-alives whose lease is gone; the others wait for the batch that revokes it, if one may.
    private mutating func respondToLateKeepAlives(
        _ due: DueWork, on executor: Executor, responses: inout [ProposedBatch.Response]
    ) {
        for waiter in due.late {
            // One that was granted since under the same id is another lease.
            guard let lease = executor.leases[waiter.lease], lease.deadline <= executor.now else {
                responses.append(waiter.response)
                continue
            }
            guard !executor.isCorrupt else {
                // etcd's leader would not answer before the alarm is over, nor any other message of the stream.
                responses.append(
                    ProposedBatch.Response(
                        to: waiter.response.origin, .failure(EtcdError.corrupt.status)))
                continue
            }
            lateWaiters.append(waiter)
            // At once only as long as batches get on with it.
            if !due.expired.isEmpty { nextLeaseCheck = executor.now }
        }
    }

    private mutating func compact(
        on executor: Executor, output: any ReplicaOutput
    ) throws(RequestFailure) {
        let limit = nextStepLimit(stepLimit, on: executor)
        let hasMore = try storing { () throws(StorageError) in
            try executor.compactor.step(limit: limit, pageLoadsMax: pageLoadsPerStepMax)
        }
        defragmentation.removedCount += executor.compactor.removedCount
        if hasMore {
            // Else a large store would be compacted more slowly than it grows.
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
        output.report(.compacted(revision: executor.compacted))
    }

    /// The size of the step that begins now.
    private mutating func nextStepLimit(_ limit: Int, on executor: Executor) -> Int {
        defer { warmUpLimit = warmUpLimit < stepLimitMax ? 2 * warmUpLimit : .max }
        return min(limit, warmUpLimit, executor.batch.budget.compactionStepMax)
    }

    /// Pages that a step may read from the database file.
    private var pageLoadsPerStepMax: Int {
        ReplicaLimits.changesPerBatchMax / stepLoadCost.changesPerLoad
    }

    private mutating func stepDefragmentation(on executor: Executor) throws(RequestFailure) {
        let (limit, pageLoadsMax) = (nextStepLimit(stepLimitMax, on: executor), pageLoadsPerStepMax)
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
            try rewriting.step(
                on: executor.converter, now: executor.now, pageLoadsMax: pageLoadsMax)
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

    /// Whether the open batch has to order the freelist, once its transaction has ended.
    mutating func takeFreelistOrderingRequest() -> Bool { reclamation.takeOrderingRequest() }
}
