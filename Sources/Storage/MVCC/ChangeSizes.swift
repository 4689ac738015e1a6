// ChangeSizes.swift: a cursor over the history that reads only the lengths of keys and values.
// Belongs here: its query. Never here: stepping and suspending (ChangeCursor.swift), using the sizes.

/// Iterates over all changes in order, to measure their size.
///
/// SQLite knows the length of a plain value without reading it. An encoded value is read, but not decoded.
public final class ChangeSizes {
    private let cursor: ChangeCursor

    /// Starts at the oldest change; it prepares its own statement, so `reader` can also have a `ChangeCursor` open.
    public init(reader: KeyReader) {
        let statement = reader.connection.statement(
            """
            SELECT rev, length(key), prev, crev, ver, lease, \(ValueReference.sizeColumn("val")) \
            FROM log WHERE rev >= ? ORDER BY rev
            """)
        statement.bind(1, 0)
        cursor = ChangeCursor(statement, of: reader)
    }

    /// Closes the cursor.
    public func close() { cursor.close() }

    /// See `ChangeCursor.suspend`.
    public func suspend() { cursor.suspend() }

    /// Moves to the next change; false at the end.
    public func next() throws(StorageError) -> Bool { try cursor.next() }

    /// The key's metadata after the change.
    public var record: KeyRecord { cursor.record }
    /// The length of the key.
    public var keyBytes: Int { Int(cursor.statement.integer(1)) }
    /// The length of the new value; 0 for a deletion.
    public var valueBytes: Int { cursor.statement.valueByteCount(6) }
}
