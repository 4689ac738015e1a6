// LeaseCursor.swift: reads all leases in batches, in the order in which etcd stores them.
// Belongs here: that order, and resuming the scan. Never here: access to single leases (SmallTables.swift).
// Source: etcd's bucket `lease`, where IDs sort as unsigned, so that negative IDs come last.

/// Iterates over the table `lease` by unsigned ID; no statement is active between calls.
public final class LeaseCursor {
    private let statement: Statement
    /// The last ID read; nil at the start of the non-negative IDs, and again at the start of the negative ones.
    private var last: Int64?
    private var isNegative = false

    /// Starts at the lowest unsigned ID.
    public init(connection: Connection) {
        statement = connection.statement(
            """
            SELECT id, ttl, remaining FROM lease WHERE id >= ? AND id <= ? ORDER BY id LIMIT ?
            """)
    }

    /// Returns up to `limit` more leases; empty at the end.
    public func next(limit: Int) throws(StorageError) -> [LeaseRow] {
        let rows = try read(limit)
        guard rows.isEmpty, !isNegative else { return rows }
        isNegative = true
        last = nil
        return try read(limit)
    }

    private func read(_ limit: Int) throws(StorageError) -> [LeaseRow] {
        let end: Int64 = isNegative ? -1 : .max
        guard last != end else { return [] }
        defer { statement.reset() }
        statement.bind(1, last.map { $0 + 1 } ?? (isNegative ? .min : 0))
        statement.bind(2, end)
        statement.bind(3, Int64(limit))
        var rows: [LeaseRow] = []
        while try statement.step() {
            rows.append(
                LeaseRow(
                    id: statement.integer(0), timeToLive: statement.integer(1),
                    remaining: statement.integer(2)))
        }
        if let row = rows.last { last = row.id }
        return rows
    }
}
