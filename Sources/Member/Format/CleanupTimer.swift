// CleanupTimer.swift: turns the stored time of the last cleanup into a deadline on this leader's monotonic clock.
// Belongs here: the interval, and wrong wall clocks. Never here: the cleanup's steps (ValueRewriting.swift).
// Why: only the wall clock outlives a process. It is read when a writer is opened, a compaction ends or a cleanup
// begins, so a jump in between has no effect.

internal import Etcd
internal import Storage

/// Part of `ValueRewriting`.
struct CleanupTimer {
    private let intervalSeconds: Int64
    private let readClocks: (@Sendable () -> ClockReading)?
    /// The last reading of the wall clock, and when it was taken.
    private var reading = (second: Int64(0), tick: Tick(milliseconds: 0))

    /// - Parameter readClocks: if nil, the monotonic time stands in for the wall clock.
    init(intervalSeconds: Int64, readClocks: (@Sendable () -> ClockReading)?) {
        self.intervalSeconds = intervalSeconds
        self.readClocks = readClocks
    }

    /// Returns the seconds since 1970, by the other members' clocks if most of them disagree with this one.
    @discardableResult
    mutating func readClock(now: Tick) -> Int64 {
        let second = readClocks.map { RevisionClock().estimate($0()) }
        reading = (second ?? Int64(now.milliseconds / 1000), now)
        return reading.second
    }

    /// When the next cleanup is due, if the last one began at `second`.
    ///
    /// A time that is a whole interval in the future counts as overdue. Otherwise a clock that was once far ahead would
    /// stop the cleanups of a cluster whose leaders last less than an interval.
    func due(after second: Int64) -> Tick {
        let elapsed = reading.second - second
        guard abs(elapsed) < intervalSeconds else { return reading.tick }
        return reading.tick.advanced(milliseconds: 1000 * UInt64(intervalSeconds - max(elapsed, 0)))
    }
}
