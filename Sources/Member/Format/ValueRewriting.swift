// ValueRewriting.swift: schedules the leader's rewriting of stored values, to change their format or drop stale bases.
// Belongs here: when a step is due, and how large it is. Never here: which rows are rewritten (FormatConverter.swift).
// A large value is stored as a delta against a base, an earlier value of its key. A base is stale once its own version
// has been compacted: the overwritten value then stays on disk until a pass replaces the base.

internal import Etcd
internal import Storage

/// Part of `BackgroundWork`; kept across leader changes, so that frequent elections do not postpone the hourly pass.
struct ValueRewriting {
    /// The earliest time for the next step.
    private var nextStep = Tick(milliseconds: 0)
    /// When the next pass starts; a pass replaces stale bases until none is left.
    private var nextPass = Tick(milliseconds: 0)
    /// The step size; halved after a failed step, and reset when the work is done.
    private var limit: Int
    private let limitMax: Int

    /// The time between scheduled passes, which limits how often a frequently updated value is rewritten in full.
    static let passMilliseconds: UInt64 = 3_600_000
    /// The pause after a failure at the smallest step size.
    private static let retryMilliseconds: UInt64 = 60_000

    /// - Parameter limit: the size of a step, as the number of key changes that would take as long.
    init(limit: Int) {
        (self.limit, limitMax) = (limit, limit)
    }

    /// Schedules the next pass one interval from now.
    mutating func start(now: Tick) {
        nextPass = now.advanced(milliseconds: Self.passMilliseconds)
    }

    /// Starts a pass now, because an operator asked to remove overwritten values.
    mutating func requestPass(now: Tick) { nextPass = min(nextPass, now) }

    mutating func hold(until end: Tick) { nextStep = max(nextStep, end) }

    /// Postpones the next step, to make up for the time that the last step took.
    mutating func delay(by milliseconds: UInt64) {
        nextStep = nextStep.advanced(milliseconds: milliseconds)
    }

    /// When the next step is due; nil for never.
    ///
    /// - Parameter isCompacting: whether a compaction is running; a pass waits, because compaction finds stale bases.
    func due(for format: FormatState, isCompacting: Bool) -> Tick? {
        guard format.cursor == nil else { return nextStep }
        return format.current > .plain && !isCompacting ? max(nextStep, nextPass) : nil
    }

    /// Runs one step; returns whether it was the last.
    mutating func step(
        on converter: FormatConverter, now: Tick, pageLoadsMax: Int
    ) throws(StorageError) -> Bool {
        if converter.state.cursor != nil {
            if try converter.step(limit: limit, pageLoadsMax: pageLoadsMax) { return false }
        } else {
            if try converter.replaceStaleBases(limit: limit, pageLoadsMax: pageLoadsMax) {
                return false
            }
            start(now: now)
        }
        limit = limitMax
        return true
    }

    /// Backs off because the batch that held a step was discarded, perhaps for its size or for an unreadable page.
    mutating func failed(now: Tick) {
        if limit == 1 { hold(until: now.advanced(milliseconds: Self.retryMilliseconds)) }
        limit = max(1, limit / 2)
    }
}
