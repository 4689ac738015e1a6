// ChangeCursor.swift: a cursor over the history of changes, for watch catch-up and hashing.
// Belongs here: iterating over the table `log`, which has one row per change. Never here: filtering the changes.
// Source: Rules.md W4, W10 (order), M6 (hash order).

/// Iterates over changes in revision order; returned bytes are valid until the next `next()` or `suspend()`.
///
/// A reader supports only one change cursor at a time.
public final class ChangeCursor {
    private let statement: Statement
    private let reader: KeyReader
    private var isDone = false
    // The change at which the cursor is suspended; nil while the statement is active or has not started.
    private var suspendedAt: PackedRevision?

    /// Begins at the first change at or after `revision`.
    public init(reader: KeyReader, from revision: PackedRevision) throws(StorageError) {
        statement = try reader.changes(from: revision)
        self.reader = reader
    }

    deinit {
        close()
    }

    /// Closes the cursor and resets its statement.
    public func close() {
        guard !isDone else { return }
        isDone = true
        statement.reset()
    }

    /// Resets the SQLite statement but remembers the position, so that `resume` or `next` can continue from it.
    ///
    /// Resume within the same transaction, because the cursor must find the same row again.
    public func suspend() {
        guard !isDone, suspendedAt == nil, statement.hasRow else { return }
        suspendedAt = revision
        statement.reset()
    }

    /// Returns to the change at which the cursor was suspended, if it was.
    public func resume() throws(StorageError) {
        guard let position = suspendedAt else { return }
        suspendedAt = nil
        statement.bind(1, position.rawValue)
        guard try statement.step(), revision == position else { throw KeyReader.missingRowError }
    }

    /// Moves to the next change; false at the end.
    public func next() throws(StorageError) -> Bool {
        precondition(!isDone, "a finished cursor was moved")
        try resume()
        if try statement.step() { return true }
        close()
        return false
    }

    /// The revision of the current change.
    public var revision: PackedRevision { PackedRevision(rawValue: statement.integer(0)) }
    /// The key that changed.
    public var key: UnsafeRawBufferPointer { statement.bytes(1) }
    /// The revision of the key's previous change; raw value 0 if there is none.
    public var previous: PackedRevision { PackedRevision(rawValue: statement.integer(2)) }
    /// The key's metadata after the change.
    public var record: KeyRecord { KeyRecord(at: revision, statement, from: 3) }

    /// The value that the change wrote, decoded again on every call; empty for a deletion.
    public func value() throws(StorageError) -> UnsafeRawBufferPointer {
        try reader.value(statement, 6, ofChangeCursor: true)
    }
}
