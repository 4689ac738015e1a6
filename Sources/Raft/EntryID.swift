// EntryID.swift: the term and index that identify an entry.
// Belongs here: the pair and the comparison that elections use. Never here: the content (Entry.swift).
// Source: Raft paper §5.3 (log matching) and §5.4.1 (which log is more up to date).

/// The term and index of an entry; two entries with the same ID are the same entry.
public struct EntryID: Hashable, Sendable {
    /// The term of the leader that made the entry.
    public let term: Term

    /// The entry's index in the log.
    public let index: LogIndex

    /// The ID that precedes the first entry.
    public static let zero = EntryID(term: .zero, index: .zero)

    /// Creates an ID.
    public init(term: Term, index: LogIndex) {
        self.term = term
        self.index = index
    }

    /// Whether a log that ends with this entry is at least as up to date as one that ends with `other`.
    ///
    /// The later term wins, then the longer log (§5.4.1).
    public func isAtLeastAsUpToDate(as other: EntryID) -> Bool {
        term == other.term ? index >= other.index : term > other.term
    }
}
