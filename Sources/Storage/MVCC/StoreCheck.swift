// StoreCheck.swift: questions about the key tables as a whole, for checking a database or reporting progress.
// Belongs here: queries that read every row. Never here: what is done about the result (Offline).

/// Reads the key tables from end to end.
public struct StoreCheck {
    private let connection: Connection

    /// The checks on a connection.
    public init(connection: Connection) {
        self.connection = connection
    }

    /// How many changes the history has.
    public func changeCount() throws(StorageError) -> Int64 {
        try connection.integer("SELECT count(*) FROM log") ?? 0
    }

    /// How many keys point to a change that is missing, or that belongs to another key.
    public func danglingKeyCount() throws(StorageError) -> Int64 {
        try connection.integer(
            """
            SELECT count(*) FROM cur LEFT JOIN log ON log.rev = cur.rev \
            WHERE log.rev IS NULL OR log.key <> cur.key
            """) ?? 0
    }

    /// Decodes every encoded value; returns how many bases would never be removed.
    ///
    /// Such a base is used by no change, or is the compacted version of a key that still uses it and is not listed as
    /// stale.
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
