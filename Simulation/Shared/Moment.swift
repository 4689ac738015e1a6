// Moment.swift: virtual time.
// Belongs here: the unit. Never here: whose clock shows what (Node/NodeClock.swift).

/// A point in virtual time: microseconds since the world began.
public struct Moment: Hashable, Comparable, Sendable {
    /// Microseconds since the world began.
    public let microseconds: UInt64

    /// The time `microseconds` after the beginning.
    @inlinable
    public init(microseconds: UInt64) {
        self.microseconds = microseconds
    }

    /// When the world begins.
    public static let zero = Moment(microseconds: 0)
    /// Later than everything.
    public static let never = Moment(microseconds: .max)

    /// Whether `left` comes before `right`.
    @inlinable
    public static func < (left: Moment, right: Moment) -> Bool {
        left.microseconds < right.microseconds
    }

    /// The time so much later.
    @inlinable
    public func after(microseconds: UInt64) -> Moment {
        Moment(microseconds: self.microseconds + microseconds)
    }

    /// Microseconds from `earlier` to this; 0 if it lies ahead.
    @inlinable
    public func since(_ earlier: Moment) -> UInt64 {
        microseconds > earlier.microseconds ? microseconds - earlier.microseconds : 0
    }
}

extension UInt64 {
    /// So many milliseconds, in microseconds.
    @inlinable
    public static func milliseconds(_ count: UInt64) -> UInt64 { count * 1000 }
    /// So many seconds, in microseconds.
    @inlinable
    public static func seconds(_ count: UInt64) -> UInt64 { count * 1_000_000 }
}

extension Moment {
    /// Seconds since the world began, with all six digits behind the point.
    package var seconds: String {
        let digits = String(microseconds % 1_000_000)
        let zeros = String(repeating: "0", count: 6 - digits.utf8.count)
        return "\(microseconds / 1_000_000).\(zeros)\(digits)"
    }
}
