// Entry.swift: one record of the replicated log.
// Belongs here: the record. Never here: the meaning of its payload, which the caller defines.
// Source: Raft paper §5.3; the no-op is that of §8.

/// One record of the replicated log.
public struct Entry: Equatable, Sendable {
    /// The type of an entry.
    public enum Kind: UInt8, Sendable {
        /// Carries a payload that the caller proposed.
        case normal = 0
        /// The empty first entry of a leader's term.
        case noop = 1
        /// Changes the membership; replicated like any other entry.
        case membership = 2
    }

    /// The bytes that each entry counts toward `Limits` in addition to its payload.
    public static let overheadBytes = 32

    /// The entry's term and index.
    public let id: EntryID

    /// The entry's type.
    public let kind: Kind

    /// Opaque bytes, which `RaftNode` does not copy; copies of the entry share them.
    public let payload: [UInt8]

    /// Makes an entry.
    public init(id: EntryID, kind: Kind, payload: [UInt8]) {
        self.id = id
        self.kind = kind
        self.payload = payload
    }

    /// The size that the entry counts toward `Limits`, in bytes.
    public var byteCount: Int { payload.count + Entry.overheadBytes }
}
