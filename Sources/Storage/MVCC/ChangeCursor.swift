// ChangeCursor.swift: one pass over the history, as watches that catch up and hashes need it.
// Belongs here: stepping over `log`. Never here: which changes matter to whom.
// Source: Rules.md W4, W10 (order), M6 (hash order).

/// A pass over all changes from a place on, in order; bytes are valid until the next `next()` or `suspend()`.
///
/// One at a time on a reader.
public final class ChangeCursor {
    let statement: Statement
    private let reader: KeyReader
    private var isDone = false
    // The change at which the pass rests; nil while the statement is under way, or has yet to begin.
    private var suspendedAt: PackedRevision?

    /// Begins at the first change at or after `revision`.
    public convenience init(
        reader: KeyReader, from revision: PackedRevision
    ) throws(StorageError) {
        self.init(try reader.changes(from: revision), of: reader)
    }

    /// - Parameter statement: has the columns of `KeyReader.changes`, and the place it begins at as its parameter.
    init(_ statement: Statement, of reader: KeyReader) {
        (self.statement, self.reader) = (statement, reader)
    }

    deinit {
        close()
    }

    /// Ends the pass and frees the statement.
    public func close() {
        guard !isDone else { return }
        isDone = true
        statement.reset()
    }

    /// Ends the statement for a while; `resume` stands at the same change again, and `next` goes on from it.
    ///
    /// To be called within the transaction in which they follow: they need the same state.
    public func suspend() {
        guard !isDone, suspendedAt == nil, statement.hasRow else { return }
        suspendedAt = revision
        statement.reset()
    }

    /// The opposite of `suspend`.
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

    /// The change's place.
    public var revision: PackedRevision { PackedRevision(rawValue: statement.integer(0)) }
    /// The key that changed.
    public var key: UnsafeRawBufferPointer { statement.bytes(1) }
    /// The key's change before this one; raw value 0 if none.
    public var previous: PackedRevision { PackedRevision(rawValue: statement.integer(2)) }
    /// What the change made of the key.
    public var record: KeyRecord { KeyRecord(at: revision, statement, from: 3) }

    /// The new value, which each call decodes; empty for a deletion.
    public func value() throws(StorageError) -> UnsafeRawBufferPointer {
        try reader.value(statement, 6, ofChangeCursor: true)
    }
}
