// QuotaCounting.swift: schedules the steps in which the leader counts the history for new quota rules.
// Belongs here: when a step is due. Never here: counting (QuotaLedger.swift).

internal import Etcd
internal import Storage

/// Part of `BackgroundWork`.
struct QuotaCounting {
    /// The pause between steps, to which the duration of each step is added twice.
    private static let pauseMilliseconds: UInt64 = 2

    private var nextStep = Tick(milliseconds: 0)

    /// When the next step is due; nil for never.
    func due(on executor: Executor) -> Tick? {
        // The tables of a standby's unfinished copy are inconsistent.
        executor.quotas.hasWork && !executor.isCorrupt && executor.standby.phase != .copying
            ? nextStep : nil
    }

    /// Leaves at least half of the time to clients, after a turn that took this long.
    mutating func delay(by milliseconds: UInt64) {
        nextStep = nextStep.advanced(milliseconds: 2 * milliseconds)
    }

    mutating func step(on executor: Executor, limit: Int, pageLoadsMax: Int) throws(RequestFailure)
    {
        // A request of the same batch may have begun a copy.
        guard due(on: executor) != nil else { return }
        try storing { () throws(StorageError) in
            try executor.quotas.step(limit: limit, pageLoadsMax: pageLoadsMax)
        }
        nextStep = executor.now.advanced(milliseconds: Self.pauseMilliseconds)
    }
}
