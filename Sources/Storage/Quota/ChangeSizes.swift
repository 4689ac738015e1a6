// ChangeSizes.swift: reads the keys and value sizes of stored changes, without decoding their values.
// Belongs here: these queries of `log` and `cur`. Never here: what is counted (Member/Quota).

/// Reads changes on the writer's or a reader's connection.
package struct ChangeSizes {
    /// A row of `log`; its key is valid only during the call that receives it.
    package struct Change {
        package let revision: Int64
        /// The revision of the key's previous change, which may have been compacted; 0 if there is none.
        package let previous: Int64
        /// False for a deletion.
        package let isLive: Bool
        package let key: UnsafeRawBufferPointer
        package let valueBytes: Int

        fileprivate init(_ row: Statement) {
            revision = row.integer(0)
            previous = row.integer(1)
            isLive = row.integer(2) > Schema.versionBias
            key = row.bytes(3)
            valueBytes = row.valueByteCount(4)
        }
    }

    private let connection: Connection
    private let one: Statement
    private let ascending: Statement

    package init(connection: Connection) {
        self.connection = connection
        let select = "SELECT rev, prev, ver, key, \(ValueReference.sizeColumn("val")) FROM log"
        one = connection.statement("\(select) WHERE rev = ?")
        ascending = connection.statement("\(select) WHERE rev >= ? ORDER BY rev")
    }

    /// The packed revision after the newest change.
    package func end() throws(StorageError) -> Int64 {
        (try connection.integer("SELECT max(rev) FROM log") ?? 0) + 1
    }

    /// Whether a key with this prefix has a stored change.
    package func hasKey(under prefix: [UInt8]) throws(StorageError) -> Bool {
        let first = connection.statement("SELECT key FROM cur WHERE key >= ? ORDER BY key LIMIT 1")
        defer { first.reset() }
        prefix.withUnsafeBytes { first.bind(1, copying: $0) }
        return try first.step() && first.bytes(0).starts(with: prefix)
    }

    /// Passes the change with this packed revision to `body`; returns nil if it is not stored.
    package func with<Result>(
        changeAt revision: Int64, _ body: (Change) throws(StorageError) -> Result
    ) throws(StorageError) -> Result? {
        defer { one.reset() }
        one.bind(1, revision)
        return try one.step() ? body(Change(one)) : nil
    }

    /// Passes the changes from a packed revision on to `body` until it returns false; returns whether none is left.
    package func scan(from revision: Int64, _ body: (Change) throws(StorageError) -> Bool)
        throws(StorageError) -> Bool
    {
        defer { ascending.reset() }
        ascending.bind(1, revision)
        while try ascending.step() {
            guard try body(Change(ascending)) else { return try !ascending.step() }
        }
        return true
    }
}
