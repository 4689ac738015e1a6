// RaftTicker.swift: when the ticks of the consensus core are due, by the time that the replica is told.
// Belongs here: counting them. Never here: what a tick does (Raft), when the replica wakes (Replica+Wake.swift).

/// The core's ticks.
struct RaftTicker {
    private let milliseconds: UInt64
    private let lateMilliseconds: UInt64
    /// When the next one is due.
    private var next = Tick(milliseconds: 0)

    /// - Parameters:
    ///   - milliseconds: from one to the next.
    ///   - lateMilliseconds: a pause of the process is longer than this.
    init(milliseconds: UInt64, lateMilliseconds: UInt64) {
        (self.milliseconds, self.lateMilliseconds) = (milliseconds, lateMilliseconds)
    }

    /// The first is due now.
    mutating func start(now: Tick) { next = now }

    /// Whether one is due.
    func areDue(now: Tick) -> Bool { next <= now }

    /// Passes over those that only count: all that are due, but for one that would have an effect.
    ///
    /// - Parameter count: how many ticks there are until one has an effect, with that one.
    /// - Returns: how many they were.
    mutating func skip(before count: Int, now: Tick) -> Int {
        let passed = Int(now.since(next) / milliseconds) + 1
        let idle = min(passed, count - 1)
        next = next.advanced(milliseconds: UInt64(idle) * milliseconds)
        return idle
    }

    /// Leaves out what a pause of the process has delayed: what came meanwhile is heard first, before one tick and not
    /// hundreds.
    mutating func dropMissedTicks(now: Tick) {
        if now.since(next) > lateMilliseconds { next = now }
    }

    /// Whether one is due; then the next is due later.
    mutating func take(now: Tick) -> Bool {
        guard next <= now else { return false }
        next = next.advanced(milliseconds: milliseconds)
        return true
    }

    /// When the last of so many is due.
    func due(after count: Int) -> Tick {
        next.advanced(milliseconds: UInt64(count - 1) * milliseconds)
    }
}
