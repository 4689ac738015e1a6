// ValueRewriting.swift: schedules the leader's rewriting of stored values: after a change of format, and to remove
// overwritten values that survive as bases. Belongs here: when a step is due, and how large it is. Never here: which
// rows are rewritten (Storage's FormatConverter).

internal import Storage

/// Part of `BackgroundWork`; it outlives a leadership, so that frequent elections do not postpone the hourly pass.
struct ValueRewriting {
    /// No step begins before this.
    private var nextStep = Tick(milliseconds: 0)
    /// From then on, stale bases are replaced until none is left.
    private var nextPass = Tick(milliseconds: 0)
    /// Halved after a step that failed, until the work is done.
    private var limit: Int
    private let limitMax: Int

    /// The time between two passes: a key that is updated all the time is rewritten in full at most this often.
    static let passMilliseconds: UInt64 = 3_600_000
    /// The pause after a step of a single value has failed.
    private static let retryMilliseconds: UInt64 = 60_000

    /// - Parameter limit: changes of keys that take as long as a step.
    init(limit: Int) {
        (self.limit, limitMax) = (limit, limit)
    }

    /// The process begins.
    mutating func start(now: Tick) {
        nextPass = now.advanced(milliseconds: Self.passMilliseconds)
    }

    /// An operator wants the overwritten values removed now.
    mutating func requestPass(now: Tick) { nextPass = min(nextPass, now) }

    mutating func hold(until end: Tick) { nextStep = max(nextStep, end) }

    /// Lengthens the pause after a step by the time that the step took.
    mutating func delay(by milliseconds: UInt64) {
        nextStep = nextStep.advanced(milliseconds: milliseconds)
    }

    /// When the next step is due; nil for never.
    ///
    /// - Parameter isCompacting: a pass waits for the compaction, which lists the stale bases.
    func due(for format: FormatState, isCompacting: Bool) -> Tick? {
        guard format.cursor == nil else { return nextStep }
        return format.current > .plain && !isCompacting ? max(nextStep, nextPass) : nil
    }

    /// Takes a step; returns whether it was the last.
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

    /// A batch with a step was void: it may have been too large for the log, or have met a page that cannot be read.
    mutating func failed(now: Tick) {
        if limit == 1 { hold(until: now.advanced(milliseconds: Self.retryMilliseconds)) }
        limit = max(1, limit / 2)
    }
}
