// QuotaTable.swift: the table `quota_usage`, which has the usage of each account of the quota rules.
// Belongs here: rows and statements. Never here: counting, or when rows are written (Member/Quota).
// Source: Documentation/internals/Formats.md, "Quotas by prefix".

/// Reads and writes accounts; the table is created with its first row, and older releases ignore it.
package final class QuotaTable {
    package typealias Usage = (bytes: Int64, keys: Int64, baseline: Int64)

    private let connection: Connection
    private var exists: Bool
    private let select: Statement
    private let replace: Statement
    private let delete: Statement
    private let first: Statement

    package init(connection: Connection) throws(StorageError) {
        self.connection = connection
        exists = try Schema.hasTable("quota_usage", on: connection)
        let row = "FROM quota_usage WHERE rule = ?1 AND prefix = ?2"
        select = connection.statement("SELECT bytes, keys, baseline \(row)")
        delete = connection.statement("DELETE \(row)")
        replace = connection.statement("INSERT OR REPLACE INTO quota_usage VALUES(?, ?, ?, ?, ?)")
        first = connection.statement(
            "SELECT rule, prefix FROM quota_usage WHERE rule >= ? ORDER BY rule, prefix LIMIT 1")
    }

    /// The stored usage, which is zero for an account without a row.
    package func usage(rule: Int64, prefix: UnsafeRawBufferPointer) throws(StorageError) -> Usage {
        guard exists else { return (0, 0, 0) }
        defer { select.reset() }
        select.bind(1, rule)
        select.bind(2, prefix)
        guard try select.step() else { return (0, 0, 0) }
        return (select.integer(0), select.integer(1), select.integer(2))
    }

    /// Stores the usage of an account, or removes its row if it is empty.
    package func set(_ usage: Usage, rule: Int64, prefix: UnsafeRawBufferPointer)
        throws(StorageError)
    {
        if !exists { try create() }
        let statement = usage.bytes == 0 ? delete : replace
        statement.bind(1, rule)
        statement.bind(2, prefix)
        if usage.bytes != 0 {
            statement.bind(3, usage.bytes)
            statement.bind(4, usage.keys)
            statement.bind(5, usage.baseline)
        }
        try statement.run()
    }

    private func create() throws(StorageError) {
        try connection.execute(
            """
            CREATE TABLE quota_usage(rule INT NOT NULL, prefix BLOB NOT NULL, bytes INT NOT NULL, \
            keys INT NOT NULL, baseline INT NOT NULL, PRIMARY KEY(rule, prefix)) WITHOUT ROWID;
            CREATE INDEX quota_usage_bytes ON quota_usage(rule, bytes);
            CREATE INDEX quota_usage_keys ON quota_usage(rule, keys)
            """)
        exists = true
    }

    /// The prefixes of a rule's accounts with the most bytes, and then of those with the most keys.
    package func largest(rule: Int64, count: Int) throws(StorageError) -> [[UInt8]] {
        var prefixes: [[UInt8]] = []
        for column in ["bytes", "keys"] where exists {
            let rows = connection.statement(
                "SELECT prefix FROM quota_usage WHERE rule = \(rule) ORDER BY \(column) DESC LIMIT \(count)"
            )
            while try rows.step() { prefixes.append(Array(rows.bytes(0))) }
        }
        return prefixes
    }

    /// Removes one row of a rule that is not among `rules`; returns false if there is none.
    ///
    /// - Parameter rule: the lowest rule to consider; it advances past the rules that are kept or have no rows left.
    package func removeRow(from rule: inout Int64, keeping rules: Set<Int64>) throws(StorageError)
        -> Bool
    {
        guard exists else { return false }
        defer { first.reset() }
        while true {
            first.bind(1, rule)
            guard try first.step() else { return false }
            rule = first.integer(0)
            delete.bind(1, rule)
            delete.bind(2, copying: first.bytes(1))
            first.reset()
            guard rules.contains(rule) else { break }
            rule += 1
        }
        try delete.run()
        return true
    }
}
