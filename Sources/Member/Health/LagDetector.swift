// LagDetector.swift: detects that a follower applies entries much later than its leader, whatever the cause.
// Belongs here: the rule. Never here: entries that the member knows it has refused (AppendAdmission.swift).

internal import Etcd
internal import Raft

/// Times how long a member takes to reach one of its leader's positions after another.
struct LagDetector {
    private var goal: (index: LogIndex, since: Tick)?
    /// Set when a goal is overdue, and cleared only when one is reached promptly.
    private(set) var isLagging = false
    /// When the member last turned clients away for lack of a leader; nil once it has caught up.
    private(set) var lastOutage: Tick?

    func milliseconds(at now: Tick) -> UInt64 { now.since(goal?.since ?? now) }

    /// Counts the member as lagging until it has shown otherwise.
    mutating func noteOutage(at now: Tick) { (isLagging, lastOutage) = (true, now) }

    /// - Parameter target: the index that the leader is known to have applied.
    mutating func update(applied: LogIndex, target: LogIndex, now: Tick) {
        guard applied < target else { return self = LagDetector() }
        if let goal, applied < goal.index {
            if milliseconds(at: now) >= HealthLimits.tolerance { isLagging = true }
            return
        }
        if goal != nil, milliseconds(at: now) <= HealthLimits.freshness { isLagging = false }
        goal = (target, now)
    }
}
