// ProcessorAllowance.swift: the processor time that one transaction may spend on its compares and ranges.
// Belongs here: the limit, and when the clock is read. Never here: the limit in steps of SQLite (RangeLimits.swift).
// Why: steps do not show the size of rows. Each comparison with a key of 1 MiB, even by a lookup of another key, takes
// as long as 30,000 steps. Processor time does not grow while the member waits for its disk or is paused.

/// Measures one transaction, on the thread that runs it.
final class ProcessorAllowance {
    private let clock: () -> UInt64
    private var checkCount = 0
    private var start: UInt64?

    static let millisecondsMax: UInt64 = 1000
    /// Reading the clock is a system call, which the short transactions of most clients never make.
    private static let checksPerReading = 4

    /// - Parameter clock: the processor time of this thread, in milliseconds.
    init(clock: @escaping () -> UInt64) { self.clock = clock }

    /// Whether the transaction may start another range.
    func admitsRange() -> Bool {
        checkCount += 1
        guard checkCount % Self.checksPerReading == 0 else { return true }
        let now = clock()
        start = start ?? now
        return now - (start ?? now) <= Self.millisecondsMax
    }
}
