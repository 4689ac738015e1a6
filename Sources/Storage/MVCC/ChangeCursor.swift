// ChangeCursor.swift: a cursor over the history of changes, for watch catch-up and hashing.
// Belongs here: iterating over `log`. Never here: filtering the changes.
// Source: Rules.md W4, W10 (order), M6 (hash order).

/// Iterates over changes in revision order; returned bytes are valid until the next `next()` or `suspend()`.
///
/// A reader supports only one change cursor at a time.
public final class ChangeCursor {
    let statement: Statement
    private let reader: KeyReader
    private var isDone = false
    // The change at which the cursor is suspended; nil while the statement is active or has not started.
    private var suspendedAt: PackedRevision?

    /// Begins at the first change at or after `revision`.
    public convenience init(
        reader: KeyReader, from revision: PackedRevision
    ) throws(StorageError) {
        self.init(try reader.changes(from: revision), of: reader)
    }

    /// - Parameter statement: has the columns of `KeyReader.changes`, and the start revision as its parameter.
    init(_ statement: Statement, of reader: KeyReader) {
        (self.statement, self.reader) = (statement, reader)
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

    /// Resets the statement but remembers the position, to which `resume` and `next` return.
    ///
    /// The cursor must be resumed within the same transaction, because it needs the same state.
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

    /// The new value, which each call decodes; empty for a deletion.
    public func value() throws(StorageError) -> UnsafeRawBufferPointer {
        try reader.value(statement, 6, ofChangeCursor: true)
    }
}
