// RaftTicker.swift: schedules Raft's ticks from the time that is passed to the replica.
// Belongs here: counting them. Never here: what a tick does (Raft), when the replica wakes (Replica+Wake.swift).

internal import Etcd

struct RaftTicker {
    private let milliseconds: UInt64
    private let lateMilliseconds: UInt64
    private var next = Tick(milliseconds: 0)

    /// - Parameters:
    ///   - milliseconds: the tick interval.
    ///   - lateMilliseconds: if a tick is overdue by more than this, the process is assumed to have been paused.
    init(milliseconds: UInt64, lateMilliseconds: UInt64) {
        self.milliseconds = milliseconds
        self.lateMilliseconds = lateMilliseconds
    }

    mutating func start(now: Tick) { next = now }

    func isDue(now: Tick) -> Bool { next <= now }

    /// Consumes the due ticks that only advance counters, and returns their number; call it only if `isDue`.
    ///
    /// - Parameter count: the number of ticks up to and including the next one that has an effect.
    mutating func skip(before count: Int, now: Tick) -> Int {
        let passed = Int(now.since(next) / milliseconds) + 1
        let idle = min(passed, count - 1)
        next = next.advanced(milliseconds: UInt64(idle) * milliseconds)
        return idle
    }

    /// Drops the ticks missed during a process pause, so that Raft sees one tick instead of a burst of hundreds.
    mutating func dropMissedTicks(now: Tick) {
        if now.since(next) > lateMilliseconds { next = now }
    }

    /// Consumes one tick if it is due.
    mutating func take(now: Tick) -> Bool {
        guard next <= now else { return false }
        next = next.advanced(milliseconds: milliseconds)
        return true
    }

    /// When the `count`th tick from now is due.
    func due(after count: Int) -> Tick {
        next.advanced(milliseconds: UInt64(count - 1) * milliseconds)
    }
}
