// ChangeSizes.swift: one pass over the history that reads no key and no value, only how long they are.
// Belongs here: its columns. Never here: stepping and resting (ChangeCursor.swift), what the sizes are for.

/// A pass over all changes, in order, for whoever has to know how much they will take.
///
/// A long value costs no more than a short one: SQLite knows the length without reading it.
public final class ChangeSizes {
    private let cursor: ChangeCursor

    /// Begins at the oldest change; the statement is this pass's own.
    public init(reader: KeyReader) {
        let statement = reader.connection.statement(
            """
            SELECT rev, length(key), prev, crev, ver, lease, \(ValueReference.sizeColumn("val")) \
            FROM log WHERE rev >= ? ORDER BY rev
            """)
        statement.bind(1, 0)
        cursor = ChangeCursor(statement, of: reader)
    }

    /// Ends the pass.
    public func close() { cursor.close() }

    /// As `ChangeCursor.rest`.
    public func suspend() { cursor.suspend() }

    /// Moves to the next change; false at the end.
    public func next() throws(StorageError) -> Bool { try cursor.next() }

    /// What the change made of the key.
    public var record: KeyRecord { cursor.record }
    /// The length of the key.
    public var keyBytes: Int { Int(cursor.statement.integer(1)) }
    /// The length of the new value; 0 for a deletion.
    public var valueBytes: Int { cursor.statement.valueCount(6) }
}
