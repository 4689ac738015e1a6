// History.swift: everything that the clients of one run sent and received.
// Belongs here: the whole record that checkers read. Never here: faults and membership (the world).

/// The record of a run.
///
/// Array order is irrelevant: checkers use the times and numbers in the elements.
public struct History: Hashable, Sendable {
    /// Unary calls and lease keepalives.
    public var operations: [Operation]
    /// Watches, each with all the streams on which it was resumed.
    public var watches: [Watch]

    /// Creates a history, empty by default.
    public init(operations: [Operation] = [], watches: [Watch] = []) {
        self.operations = operations
        self.watches = watches
    }
}

/// One member's store contents at the end of a run.
public struct FinalContent: Hashable, Sendable {
    /// The member's ID.
    public var member: UInt64
    /// The member's store revision.
    public var revision: Int64
    /// Every live key, in key order.
    public var keyValues: [KeyValue]

    /// Creates a record of a member's contents.
    public init(member: UInt64, revision: Int64, keyValues: [KeyValue]) {
        self.member = member
        self.revision = revision
        self.keyValues = keyValues
    }
}
