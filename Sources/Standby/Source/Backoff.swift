// Backoff.swift: how long a standby waits after a failed attempt.
// Belongs here: the pauses, and the cost that they depend on. Never here: what counts as a success.

internal import Etcd

/// An estimate of the work that the source has done for the standby.
struct SourceCost {
    var bytes = 0
    var logins: UInt64 = 0

    /// A login takes a bcrypt hash, and a snapshot is downloaded at this rate.
    var milliseconds: UInt64 {
        100 * logins + UInt64(bytes) / SourceClient.snapshotBytesPerMillisecondMax
    }
}

/// Retries soon after attempts that cost the source nothing, and ever later after those that cost it time.
struct Backoff {
    private static let doublingsMax = 8
    private static let costlyPauseMillisecondsMax: UInt64 = 3_600_000

    private(set) var failureCount = 0
    private var costlyCount = 0
    var nextAttempt = Tick(milliseconds: 0)

    /// - Parameter pauseMax: the longest pause after an attempt without a cost, in milliseconds.
    mutating func failed(
        at now: Tick, cost: SourceCost, endpointCount: Int, pauseMax: UInt64 = 5000
    ) {
        failureCount += 1
        let pause = min(100 << min(failureCount / endpointCount, Self.doublingsMax), pauseMax)
        let repayment = cost.milliseconds << min(costlyCount, Self.doublingsMax)
        if cost.milliseconds > 0 { costlyCount += 1 }
        nextAttempt = now.advanced(
            milliseconds: pause + min(repayment, Self.costlyPauseMillisecondsMax))
    }
}
