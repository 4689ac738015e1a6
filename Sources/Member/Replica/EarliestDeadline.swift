// EarliestDeadline.swift: the minimum of several optional deadlines.
// Belongs here: the comparison. Never here: the sources of the deadlines.
// Why: the replica computes this after every turn, and an array would cost an allocation each time.

internal import Etcd

struct EarliestDeadline {
    /// The earliest deadline added so far; nil if there is none.
    private(set) var tick: Tick?

    mutating func add(_ other: Tick?) {
        guard let other else { return }
        tick = min(tick ?? other, other)
    }
}
