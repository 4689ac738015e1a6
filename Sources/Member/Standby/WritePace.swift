// WritePace.swift: spaces a leader's writes, so that the etcd of a rollback catches up with them.
// Belongs here: which queued request may run. Never here: choosing the rate (RollbackSession+Switch.swift).

internal import Etcd

struct WritePace {
    /// A write that has waited this long exceeds the pace, because the rollback may fail, but no request should.
    private static let delayMillisecondsMax: UInt64 = 1500
    /// How long unused turns are kept, which is longer than the replica's tick.
    private static let creditMicrosecondsMax: UInt64 = 200_000

    /// The time of the next write, in microseconds.
    private var next: UInt64 = 0

    /// Delays only the requests that change keys, so that the rollback's own commands never wait.
    mutating func admits(_ request: ReplicaRequest, perSecond rate: UInt64, now: Tick) -> Bool {
        guard request.body.changesOnlyKeys,
            now.since(request.waitingSince) < Self.delayMillisecondsMax
        else { return true }
        let time = 1000 * now.milliseconds
        guard next <= time else { return false }
        next = max(next, time - min(time, Self.creditMicrosecondsMax)) + 1_000_000 / rate
        return true
    }
}
