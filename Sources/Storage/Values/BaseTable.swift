// BaseTable.swift: stores bases, the full values against which later versions of a key are stored as deltas.
// Belongs here: the tables `value_base` and `value_stale`. Never here: when a base is made (ValueEncoder.swift) or
// removed (Compactor.swift, FormatConverter.swift). A base is identified by the revision that wrote its value.

/// Writes bases inside the writer's open transaction; the tables exist from storage format 2 on.
final class BaseTable {
    static let name = "value_base"
    static let staleName = "value_stale"

    private let selectEncoded: Statement
    private let insertBase: Statement
    private let deleteBase: Statement
    private let insertStale: Statement
    private let firstStale: Statement
    private let lastStale: Statement
    private let deleteStale: Statement

    static func create(on connection: Connection) throws(StorageError) {
        try connection.execute(
            """
            CREATE TABLE IF NOT EXISTS value_base(rev INTEGER PRIMARY KEY, size INT NOT NULL, \
            data BLOB NOT NULL);
            CREATE TABLE IF NOT EXISTS value_stale(base INTEGER PRIMARY KEY, key BLOB NOT NULL)
            """)
    }

    init(connection: Connection) {
        selectEncoded = connection.statement(
            "SELECT val FROM log WHERE rev = ? AND typeof(val) = 'text'")
        insertBase = connection.statement("INSERT INTO value_base VALUES(?, ?, ?)")
        deleteBase = connection.statement("DELETE FROM value_base WHERE rev = ?")
        insertStale = connection.statement(
            "INSERT OR IGNORE INTO value_stale SELECT ?1, key FROM log WHERE rev = ?1")
        firstStale = connection.statement(
            "SELECT base, key FROM value_stale WHERE base <= ? ORDER BY base LIMIT 1")
        lastStale = connection.statement("SELECT base FROM value_stale ORDER BY base DESC LIMIT 1")
        deleteStale = connection.statement("DELETE FROM value_stale WHERE base = ?")
    }

    /// The header that names the base of the value at `revision`; nil if that row is gone or its value has no base.
    func reference(of revision: Int64) throws(StorageError) -> ValueReference? {
        guard revision != 0 else { return nil }
        defer { selectEncoded.reset() }
        selectEncoded.bind(1, revision)
        guard try selectEncoded.step() else { return nil }
        guard let reference = ValueReference(selectEncoded.bytes(0)) else {
            throw ValueReference.corruption("has a malformed header")
        }
        return reference
    }

    /// Adds a base of `size` bytes; if `data` is shorter than that, it holds the base in compressed form.
    func insert(_ base: Int64, size: Int, data: UnsafeRawBufferPointer) throws(StorageError) {
        insertBase.bind(1, base)
        insertBase.bind(2, Int64(size))
        insertBase.bind(3, data)
        try insertBase.run()
    }

    func remove(_ base: Int64) throws(StorageError) {
        deleteBase.bind(1, base)
        try deleteBase.run()
        try unmarkStale(base)
    }

    /// Lists a base as stale: compaction is removing the version that created it, but later versions need the base.
    func markStale(_ base: Int64) throws(StorageError) {
        insertStale.bind(1, base)
        try insertStale.run()
    }

    /// The newest base in the stale list; nil if the list is empty.
    func newestStale() throws(StorageError) -> Int64? {
        defer { lastStale.reset() }
        return try lastStale.step() ? lastStale.integer(0) : nil
    }

    /// Removes the oldest base from the stale list and returns it, unless it is newer than `end`.
    func takeStale(through end: Int64) throws(StorageError) -> (base: Int64, key: [UInt8])? {
        firstStale.bind(1, end)
        let found =
            try firstStale.step() ? (firstStale.integer(0), Array(firstStale.bytes(1))) : nil
        firstStale.reset()
        if let found { try unmarkStale(found.0) }
        return found
    }

    private func unmarkStale(_ base: Int64) throws(StorageError) {
        deleteStale.bind(1, base)
        try deleteStale.run()
    }
}
