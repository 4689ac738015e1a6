// LagDetector.swift: measures how much later than its leader a follower applies entries, whatever the cause.
// Belongs here: the measure. Never here: entries that the member knows it has refused (AppendAdmission.swift).

internal import Etcd
internal import Raft

/// Times how long a member takes to reach each of its leader's positions.
struct LagDetector {
    /// The leader's positions that this member has not reached, oldest first.
    private var goals: [(index: LogIndex, since: Tick)] = []
    /// The period without a leader in which the member turned clients away, until it learns what it has missed.
    private(set) var outage: (start: Tick, end: Tick)?

    /// How long ago the leader had applied the first entry that this member lacks.
    func milliseconds(at now: Tick) -> UInt64 {
        now.since(outage?.start ?? goals.first?.since ?? now)
    }

    /// Counts what the member turns out to have missed as due since `start`.
    mutating func noteOutage(from start: Tick, to end: Tick) { outage = (start, end) }

    /// - Parameters:
    ///   - target: the index that the leader is known to have applied.
    ///   - lagMax: longer lags are not told apart, which bounds the number of goals.
    mutating func update(applied: LogIndex, target: LogIndex, now: Tick, lagMax: UInt64) {
        if target > goals.last?.index ?? applied { goals.append((target, outage?.start ?? now)) }
        outage = nil
        while let first = goals.first,
            first.index <= applied || goals.count > 1 && now.since(goals[1].since) >= lagMax
        {
            goals.removeFirst()
        }
    }
}
