// Moment.swift: virtual time.
// Belongs here: the time type. Never here: the clocks of individual machines (Node/NodeClock.swift).

/// A point in virtual time: microseconds since the world began.
public struct Moment: Hashable, Comparable, Sendable {
    /// Microseconds since the world began.
    public let microseconds: UInt64

    /// Creates the time `microseconds` after the start of the world.
    @inlinable
    public init(microseconds: UInt64) {
        self.microseconds = microseconds
    }

    /// The start of the world.
    public static let zero = Moment(microseconds: 0)
    /// A time later than any event.
    public static let never = Moment(microseconds: .max)

    /// Whether `left` comes before `right`.
    @inlinable
    public static func < (left: Moment, right: Moment) -> Bool {
        left.microseconds < right.microseconds
    }

    /// Returns this time advanced by `microseconds`.
    @inlinable
    public func after(microseconds: UInt64) -> Moment {
        Moment(microseconds: self.microseconds + microseconds)
    }

    /// Returns the microseconds elapsed since `earlier`; 0 if `earlier` is in the future.
    @inlinable
    public func since(_ earlier: Moment) -> UInt64 {
        microseconds > earlier.microseconds ? microseconds - earlier.microseconds : 0
    }
}

extension UInt64 {
    /// Converts milliseconds to microseconds.
    @inlinable
    public static func milliseconds(_ count: UInt64) -> UInt64 { count * 1000 }
    /// Converts seconds to microseconds.
    @inlinable
    public static func seconds(_ count: UInt64) -> UInt64 { count * 1_000_000 }
}

extension Moment {
    /// The time in seconds, formatted with six decimal places.
    package var seconds: String {
        let digits = String(microseconds % 1_000_000)
        let zeros = String(repeating: "0", count: 6 - digits.utf8.count)
        return "\(microseconds / 1_000_000).\(zeros)\(digits)"
    }
}
