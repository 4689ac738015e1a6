// Poll.swift: the pauses of a command that waits for the members to follow a change.
// Belongs here: their lengths, and the deadline. Never here: what is awaited.

internal import Glibc
internal import Machine

/// The pauses begin short, because members usually follow within milliseconds.
struct Poll {
    private let deadline: UInt64
    private var microseconds: UInt32 = 10_000

    private static let microsecondsMax: UInt32 = 250_000

    /// - Parameter deadline: in nanoseconds of the monotonic clock.
    init(until deadline: UInt64) { self.deadline = deadline }

    init(seconds: UInt64) { self.init(until: MonotonicClock.nanoseconds + seconds * 1_000_000_000) }

    /// Sleeps before the next attempt; returns false instead if the deadline has passed.
    mutating func pause() -> Bool {
        guard MonotonicClock.nanoseconds < deadline else { return false }
        usleep(microseconds)
        microseconds = min(2 * microseconds, Self.microsecondsMax)
        return true
    }
}
