// ValueRewriting.swift: schedules the leader's rewriting of stored values, to change their format or drop stale bases.
// Belongs here: when a step is due, and how large it is. Never here: which rows are rewritten (FormatConverter.swift).
// A large value is stored as a delta against a base, an earlier value of its key. A base is stale once its own version
// has been compacted: the overwritten value then stays on disk until a cleanup replaces the base.

internal import Etcd
internal import Storage

/// Part of `BackgroundWork`.
///
/// The cleanup's time and progress are replicated (`CleanupState`), so a restart or a leader change neither postpones
/// nor repeats it.
struct ValueRewriting {
    /// The state of an operator's request for a cleanup, which is not paced.
    private enum Request {
        case none, waiting, running
    }

    /// The earliest time for the next step.
    private var nextStep = Tick(milliseconds: 0)
    private var request = Request.none
    private var timer: CleanupTimer
    /// The step size, in key changes; halved after a failed step, and reset when the work is done.
    private var limit: Int
    private let limitMax: Int

    /// The bytes of values in one step of a scheduled cleanup; an SD card writes the step's entry in about 10 ms.
    static let pacedStepBytes = 64 << 10
    /// The pause for each `pacedStepBytes`, which leaves an SD card time to checkpoint the scattered pages.
    ///
    /// That is about 2 GB in an hour, so the values of a store at the default quota take well under a day.
    static let pacedStepMilliseconds = 100
    /// The pause after a failure at the smallest step size.
    private static let retryMilliseconds: UInt64 = 60_000

    /// - Parameter limit: the size of a step, as the number of key changes that would take as long.
    init(limit: Int, settings: ReplicaSettings) {
        self.limit = limit
        limitMax = limit
        timer = CleanupTimer(
            intervalSeconds: settings.cleanupIntervalSeconds, readClocks: settings.readClocks)
    }

    /// Called whenever this member opens its writer as leader.
    mutating func beginLeading(now: Tick) {
        timer.readClock(now: now)
        // The batch that began the requested cleanup may have been discarded.
        if request == .running { request = .waiting }
    }

    /// Notices a wall clock that has been set since the start, as on a host without a battery for its clock.
    ///
    /// The deadline can only become earlier, so a clock that is set back postpones nothing.
    mutating func noteCompaction(on executor: Executor) {
        guard let last = executor.converter.cleanup.second else { return }
        var current = timer
        current.readClock(now: executor.now)
        if current.due(after: last) < timer.due(after: last) { timer = current }
    }

    /// Drops an operator's request; the next leader continues a cleanup that has begun, at the scheduled pace.
    mutating func stopLeading() { request = .none }

    /// Begins a cleanup at full speed, because an operator asked to remove overwritten values.
    mutating func requestCleanup() { request = .waiting }

    mutating func hold(until end: Tick) { nextStep = max(nextStep, end) }

    /// Postpones the next step, to make up for the time that the last step took.
    mutating func delay(by milliseconds: UInt64) {
        nextStep = nextStep.advanced(milliseconds: milliseconds)
    }

    /// When the next step is due; nil for never.
    ///
    /// - Parameter isCompacting: whether a compaction is running; a request waits for the stale bases that it finds.
    func due(on executor: Executor, isCompacting: Bool) -> Tick? {
        let format = executor.converter.state
        let cleanup = executor.converter.cleanup
        guard format.cursor == nil else { return nextStep }
        guard format.current > .plain else { return nil }
        if cleanup.isRunning || request == .waiting && !isCompacting { return nextStep }
        // No base is stale before the first compaction, after which a step starts the schedule.
        guard let last = cleanup.second else { return executor.compacted > 0 ? nextStep : nil }
        return max(nextStep, timer.due(after: last))
    }

    /// Runs one step; returns whether it finished a conversion or a cleanup.
    mutating func step(
        on executor: Executor, pageLoadsMax: Int
    ) throws(StorageError) -> Bool {
        let converter = executor.converter
        if converter.state.cursor != nil {
            if try converter.step(limit: limit, pageLoadsMax: pageLoadsMax) { return false }
        } else {
            guard try beginCleanupIfDue(on: executor) else { return false }
            try continueCleanup(on: converter, now: executor.now, pageLoadsMax: pageLoadsMax)
            if converter.cleanup.isRunning { return false }
            executor.batch.report = .cleanedUp(wasRequested: request == .running)
            if request == .running { request = .none }
        }
        limit = limitMax
        return true
    }

    /// Returns whether a cleanup was running or has begun; this batch's requests may have changed what was due.
    private mutating func beginCleanupIfDue(on executor: Executor) throws(StorageError) -> Bool {
        let converter = executor.converter
        let now = executor.now
        if request == .waiting, try !executor.compactor.isPending() {
            request = .running
        } else if converter.cleanup.isRunning {
            return true
        } else if let last = converter.cleanup.second {
            guard timer.due(after: last) <= now else { return false }
        } else {
            try converter.scheduleCleanup(from: timer.readClock(now: now))
            return false
        }
        try converter.beginCleanup(at: timer.readClock(now: now))
        return true
    }

    private mutating func continueCleanup(
        on converter: FormatConverter, now: Tick, pageLoadsMax: Int
    ) throws(StorageError) {
        guard request != .running else {
            try converter.continueCleanup(limit: limit, pageLoadsMax: pageLoadsMax)
            return
        }
        let bytes = try converter.continueCleanup(
            limit: limit, bytesMax: Self.pacedStepBytes, pageLoadsMax: pageLoadsMax)
        let pause = bytes * Self.pacedStepMilliseconds / Self.pacedStepBytes
        hold(until: now.advanced(milliseconds: UInt64(pause)))
    }

    /// Backs off because the batch that held a step was discarded, perhaps for its size or for an unreadable page.
    mutating func failed(now: Tick) {
        if limit == 1 { hold(until: now.advanced(milliseconds: Self.retryMilliseconds)) }
        limit = max(1, limit / 2)
    }
}
