// SaveNumber.swift: the sequence number of a save, which is a request to persist entries or hard state.
// Belongs here: the type. Never here: what a save covers (SaveTracker.swift).
// Source: thesis §10.2.1 (parallel disk writes), extended to tolerate late completions.

/// The sequence number of a save, counted from 1 after each start of a node.
///
/// A completion names the save rather than its entries: an entry can be written, truncated and written again with the
/// same ID, and only the last write makes it durable.
public struct SaveNumber: Hashable, Comparable, Sendable {
    /// The number; 0 stands for the restored state.
    public let rawValue: UInt64

    /// The state that the node was restored from, which is durable by definition.
    public static let restored = SaveNumber(0)

    /// Makes a number; only tests and callers that pass it between threads need this.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }

    /// The number of the following save.
    public var next: SaveNumber { SaveNumber(rawValue + 1) }

    /// Orders saves by the time they were issued.
    public static func < (left: SaveNumber, right: SaveNumber) -> Bool {
        left.rawValue < right.rawValue
    }
}
