// ExpiryBackoff.swift: makes the expiry of leases cheaper after it has failed.
// Belongs here: the size of a step, and postponed leases. Never here: when expiry is due (BackgroundWork.swift).
// Source: Rules.md L6.

/// What a leader has learned from batches of expiries that failed.
struct ExpiryBackoff {
    /// After an expiry was too large for the log, the disk or memory: the most changes of each further revision.
    private(set) var stepMax: Int?
    /// Leases with a key that is too large to delete, which are tried again at `retryTime`.
    private var postponed: [Int64] = []
    private var retryTime = Tick(milliseconds: 0)

    private static let stepMin = ReplicaLimits.changesPerExpiryMax / 16

    /// The leases that expire in the next batch.
    mutating func takeExpired(now: Tick, from leases: inout LeaseClock) -> [Int64] {
        if retryTime <= now { postponed = [] }
        // In the smallest step a lease expires alone, which shows whether it is the cause.
        let limit = stepMax == Self.stepMin ? 1 : ReplicaLimits.expiredLeasesPerBatchMax
        let ids = leases.expired(now: now, limit: limit)
        leases.retry(ids.filter(postponed.contains), at: retryTime)
        return ids.filter { !postponed.contains($0) }
    }

    /// A batch with these leases has failed.
    mutating func failed(_ ids: [Int64], isTooLarge: Bool, now: Tick) {
        guard !ids.isEmpty else { return }
        guard isTooLarge, stepMax == Self.stepMin else {
            stepMax = stepMax.map { max(Self.stepMin, $0 / 4) } ?? ReplicaLimits.changesPerExpiryMax
            return
        }
        (postponed, retryTime, stepMax) = (postponed + ids, now.advanced(milliseconds: 60_000), nil)
    }

    /// All leases of a batch have expired.
    mutating func succeeded() { stepMax = nil }
}
