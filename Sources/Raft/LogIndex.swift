// LogIndex.swift: the position of an entry in the log.
// Belongs here: the type and its arithmetic. Never here: terms (Term.swift).
// Source: Raft paper §5.3.

/// The position of an entry in the log, starting at 1.
public struct LogIndex: Hashable, Comparable, Sendable {
    /// The number as it is stored and sent.
    public let rawValue: UInt64

    /// The index before the first entry.
    public static let zero = LogIndex(0)

    /// Makes an index from its stored number.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }

    /// The next index; traps on overflow, which only a bug can cause.
    public var next: LogIndex { LogIndex(rawValue + 1) }

    /// The previous index; traps at zero.
    public var previous: LogIndex { LogIndex(rawValue - 1) }

    /// The index `count` entries later; `count` must not be negative.
    public func advanced(by count: Int) -> LogIndex { LogIndex(rawValue + UInt64(count)) }

    /// How many entries lie after `start` up to and including this one; traps if `start` is later.
    public func distance(from start: LogIndex) -> Int { Int(rawValue - start.rawValue) }

    /// Orders indexes from the start of the log to its end.
    public static func < (left: LogIndex, right: LogIndex) -> Bool {
        left.rawValue < right.rawValue
    }
}
