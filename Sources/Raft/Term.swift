// Term.swift: the Raft term.
// Belongs here: the type and its order. Never here: when a term begins (RaftNode+Election.swift).
// Source: Raft paper §5.1.

/// A Raft term, which has at most one leader.
///
/// Real terms start at 1; 0 is the time before the first election.
public struct Term: Hashable, Comparable, Sendable {
    /// The number as it is stored and sent.
    public let rawValue: UInt64

    /// The term before the first election.
    public static let zero = Term(0)

    /// Makes a term from its stored number.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }

    /// The next term; traps on overflow, which would take 2^64 elections.
    public var next: Term { Term(rawValue + 1) }

    /// Orders terms by time.
    public static func < (left: Term, right: Term) -> Bool { left.rawValue < right.rawValue }
}
