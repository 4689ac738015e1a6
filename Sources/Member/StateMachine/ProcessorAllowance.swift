// ProcessorAllowance.swift: the processor time that one request, or the expiry of one lease, may take.
// Belongs here: the limit, and when the clock is read. Never here: the limit in steps of SQLite (RangeLimits.swift).
// Why: counting SQLite steps misses the cost of large rows. One comparison with a stored key of 1 MiB takes as long as
// 30,000 steps, even while looking up another key. Processor time is used because it excludes disk waits and pauses. On
// a busy host, however, other requests wait longer than the processor time suggests. The limit is therefore halved for
// a request whose elapsed time has exceeded it.

internal import Etcd

/// Measures one request at a time, on the thread that runs it.
package final class ProcessorAllowance {
    /// The processor time of this thread, in milliseconds.
    var clock: () -> UInt64
    /// A monotonic clock, in milliseconds.
    var elapsedClock: () -> UInt64
    /// Whether the request must stop.
    private(set) var isSpent = false
    private var milliseconds = ProcessorAllowance.requestMilliseconds
    private var operationCount = 0
    private var changeCount = 0
    private var start: (processor: UInt64, elapsed: UInt64)?

    package static let requestMilliseconds: UInt64 = 1000
    /// Every 20 changed keys add 1 ms to the limit.
    ///
    /// That is eight times the usual cost of 20 changes, so ordinary mass deletions never reach the limit.
    private static let changesPerMillisecond = 20
    /// Reading the clock is a system call, so lookups and key changes share one reading among this many operations.
    private static let operationsPerReading = 8

    package init(
        clock: @escaping () -> UInt64 = { 0 }, elapsedClock: @escaping () -> UInt64 = { 0 }
    ) {
        self.clock = clock
        self.elapsedClock = elapsedClock
    }

    /// Starts the next request.
    package func begin(milliseconds: UInt64 = requestMilliseconds) {
        self.milliseconds = milliseconds
        isSpent = false
        operationCount = 0
        changeCount = 0
        start = nil
    }

    /// Counts a changed key; deleting a long key has a `weight` above 1.
    func noteChange(weight: Int = 1) {
        changeCount += weight
        noteOperation()
    }

    /// Counts a lookup or a range, and refuses the request once its time is spent.
    func admitOperation() throws(RequestFailure) {
        noteOperation()
        try check()
    }

    /// Like `admitOperation`, but always reads the clock, because the cost of one range scan has no bound.
    func admitScan() throws(RequestFailure) {
        readClock()
        try check()
    }

    /// Extends the limit to pay for the scan that checked the size of a large deletion before executing it.
    func noteMeasured(keys count: Int) { changeCount += count / 4 }

    /// Refuses the request if its time is spent.
    func check() throws(RequestFailure) {
        if isSpent { throw .refused(.requestTooLarge) }
    }

    private func noteOperation() {
        operationCount += 1
        if operationCount % Self.operationsPerReading == 0 { readClock() }
    }

    /// Updates `isSpent`; the first reading starts the measurement.
    func readClock() {
        let now = (processor: clock(), elapsed: elapsedClock())
        let began = start ?? now
        start = began
        let limit = milliseconds + UInt64(changeCount / Self.changesPerMillisecond)
        let isLate = now.elapsed > began.elapsed + limit
        if now.processor - began.processor > (isLate ? limit / 2 : limit) {
            isSpent = true
        }
    }
}
