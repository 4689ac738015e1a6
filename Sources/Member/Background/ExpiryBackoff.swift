// ExpiryBackoff.swift: shrinks the steps of lease expiry after a failure.
// Belongs here: the size of a step, and postponed leases. Never here: when expiry is due (BackgroundWork.swift).
// Source: Rules.md L6.

internal import Etcd

/// The leader's backoff state after failed batches of lease expiries.
struct ExpiryBackoff {
    /// The most key changes in one step (one revision) of an expiry; nil unless a batch of expiries has failed.
    private(set) var stepMax: Int?
    /// Leases with a key that is too large to delete, which are tried again at `retryTime`.
    private var postponed: [Int64] = []
    private var retryTime = Tick(milliseconds: 0)

    private static let stepMin = ReplicaLimits.changesPerExpiryMax / 16

    /// The leases that expire in the next batch.
    mutating func takeExpired(now: Tick, from leases: inout LeaseClock) -> [Int64] {
        if retryTime <= now { postponed = [] }
        // At the smallest step size, expire one lease at a time to find the lease that causes the failure.
        let limit = stepMax == Self.stepMin ? 1 : ReplicaLimits.expiredLeasesPerBatchMax
        let ids = leases.expired(now: now, limit: limit)
        leases.retry(ids.filter(postponed.contains), at: retryTime)
        return ids.filter { !postponed.contains($0) }
    }

    /// Shrinks the step after a failed batch; at the smallest size, postpones a lease that is still too large.
    mutating func failed(_ ids: [Int64], isTooLarge: Bool, now: Tick) {
        guard !ids.isEmpty else { return }
        guard isTooLarge, stepMax == Self.stepMin else {
            stepMax = stepMax.map { max(Self.stepMin, $0 / 4) } ?? ReplicaLimits.changesPerExpiryMax
            return
        }
        postponed = postponed + ids
        retryTime = now.advanced(milliseconds: 60_000)
        stepMax = nil
    }

    /// Resets the step size after all leases of a batch were revoked.
    mutating func succeeded() { stepMax = nil }
}
