// HistoryScan.swift: one pass over all changes, for exports.
// Belongs here: choosing between the pages and SQL for each row. Never here: page formats (LogLeaves.swift).

/// Iterates over all changes in order; all calls must see the same state, and no statement is active between them.
public final class HistoryScan {
    private let reader: KeyReader
    /// Nil for a connection that is not reading a page store, whose rows `selectNext` finds.
    private let leaves: LogLeaves?
    private let selectNext: Statement
    private var lastRevision = Int64.min

    /// Starts at the oldest change.
    public init(reader: KeyReader) throws(StorageError) {
        self.reader = reader
        leaves = try LogLeaves(reader.connection)
        selectNext = reader.connection.statement(
            "SELECT rev FROM log WHERE rev > ? ORDER BY rev LIMIT 1")
    }

    /// Passes the next change's key, record and value to `body`; returns false at the end.
    public func nextChange(
        _ body: (UnsafeRawBufferPointer, KeyRecord, UnsafeRawBufferPointer) -> Void
    ) throws(StorageError) -> Bool {
        guard let (revision, row) = try move() else { return false }
        if let row {
            body(row.key, row.record, row.value)
        } else if try reader.withChange(at: revision, body) == nil {
            throw KeyReader.missingRowError
        }
        return true
    }

    /// Like `nextChange`, but passes only the length of the value, which is not decoded.
    public func nextSize(
        _ body: (UnsafeRawBufferPointer, KeyRecord, Int) -> Void
    ) throws(StorageError) -> Bool {
        guard let (revision, row) = try move() else { return false }
        if let row {
            body(row.key, row.record, row.value.count)
        } else if try reader.withRecord(at: revision, body) == nil {
            throw KeyReader.missingRowError
        }
        return true
    }

    private func move() throws(StorageError) -> (revision: PackedRevision, row: LogLeaves.Row?)? {
        if let leaves { return try leaves.next() }
        defer { selectNext.reset() }
        selectNext.bind(1, lastRevision)
        guard try selectNext.step() else { return nil }
        lastRevision = selectNext.integer(0)
        return (PackedRevision(rawValue: lastRevision), nil)
    }
}
