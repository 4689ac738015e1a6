// StoreCheck.swift: full scans of the key tables, for checking a database or reporting progress.
// Belongs here: queries that read every row. Never here: acting on the results (Offline).

/// Runs queries that scan the key tables in full.
public struct StoreCheck {
    private let connection: Connection

    /// Creates a checker on `connection`.
    public init(connection: Connection) {
        self.connection = connection
    }

    /// How many changes the history has.
    public func changeCount() throws(StorageError) -> Int64 {
        try connection.integer("SELECT count(*) FROM log") ?? 0
    }

    /// How many rows of the key index (`cur`) point to a change that is missing from `log` or belongs to another key.
    public func danglingKeyCount() throws(StorageError) -> Int64 {
        try connection.integer(
            """
            SELECT count(*) FROM cur LEFT JOIN log ON log.rev = cur.rev \
            WHERE log.rev IS NULL OR log.key <> cur.key
            """) ?? 0
    }

    /// Decodes every delta-encoded value; returns the number of leaked bases, which nothing would ever remove.
    ///
    /// A base is a full value against which later versions of its key are stored as deltas. It is leaked in two cases:
    /// - No change uses it.
    /// - A key's newest version uses it and the change that created it is compacted, but it is missing from
    ///   `value_stale`, the list of bases that are due to be replaced.
    ///
    /// - Throws: `corrupt` for a value that cannot be decoded.
    @discardableResult
    public func verifyValues() throws(StorageError) -> Int {
        guard try Schema.hasTable(BaseTable.name, on: connection) else { return 0 }
        let decoder = ValueDecoder(connection: connection)
        let bases = BaseTable(connection: connection)
        let encoded = connection.statement(
            """
            SELECT val, rev = (SELECT rev FROM cur WHERE cur.key = log.key) FROM log \
            WHERE typeof(val) = 'text'
            """)
        let listed = connection.statement("SELECT 1 FROM value_stale WHERE base = ?")
        var used = Set<Int64>()
        var unlisted = 0
        while try encoded.step() {
            _ = try decoder.value(encoded, 0)
            guard let base = ValueReference(encoded.bytes(0))?.base else { continue }
            used.insert(base)
            guard encoded.integer(1) == 1, try bases.reference(of: base) == nil else { continue }
            listed.bind(1, base)
            if try !listed.step() { unlisted += 1 }
            listed.reset()
        }
        let stored = try connection.integer("SELECT count(*) FROM value_base") ?? 0
        return Int(stored) - used.count + unlisted
    }
}
