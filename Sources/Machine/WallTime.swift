// WallTime.swift: wall-clock time as RFC 3339 text in UTC, with milliseconds.
// Belongs here: reading the clock, and formatting. Never here: decisions that depend on time.

internal import Formatting

/// A point of wall-clock time.
package struct WallTime: Equatable, Sendable {
    package let millisecondsSince1970: Int64

    package init(millisecondsSince1970: Int64) {
        self.millisecondsSince1970 = millisecondsSince1970
    }

    package static func now() -> WallTime {
        WallTime(millisecondsSince1970: WallClock.nanosecondsSince1970 / 1_000_000)
    }

    /// Appends "2026-01-02T03:04:05.678Z".
    package func write(to line: inout [UInt8]) {
        let (seconds, milliseconds) = millisecondsSince1970.quotientAndRemainder(dividingBy: 1000)
        UTCTime(seconds: seconds, nanoseconds: milliseconds * 1_000_000).append(
            to: &line, fractionDigits: 3)
    }

    /// The time in the form "20260102T030405Z".
    package var compact: String {
        UTCTime(seconds: millisecondsSince1970 / 1000).description.filter { !"-:".contains($0) }
    }
}
