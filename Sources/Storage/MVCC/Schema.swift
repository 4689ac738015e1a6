// Schema.swift: the table definitions and their format version.
// Belongs here: DDL and column encodings. Never here: queries.
// Source: Architecture.md, "Design decisions": `log` and `cur`, and why numbers have a fixed width.

/// The tables of a store.
///
/// `log` is append-only, with one row per change; `prev` links each change to the key's previous one. `cur` is the key
/// index: it holds the newest change of each key, including deleted keys until they are compacted.
///
/// `ver` is the key's version plus `versionBias`. SQLite stores small integers in fewer bytes, so without the bias a
/// row would grow with its version. A row of constant size is overwritten in place, and the Raft entry then holds a few
/// changed bytes instead of half a page.
public enum Schema {
    /// The value of the row `format` in `meta` for format 1; see `FormatTable` for later formats.
    public static let formatVersion: Int64 = 1
    /// Replaces `formatVersion` while auth is enabled; both numbers mean format 1.
    public static let formatVersionWithAuth: Int64 = 2
    /// Added to a key's version in the column `ver`; a tombstone has version 0, so it stores exactly this number.
    package static let versionBias: Int64 = 1 << 24

    /// The tables that every release creates.
    private static let statements = [
        """
        CREATE TABLE log(rev INTEGER PRIMARY KEY, key BLOB NOT NULL, prev INT NOT NULL, \
        crev INT NOT NULL, ver INT NOT NULL, lease INT NOT NULL, val BLOB)
        """,
        """
        CREATE TABLE cur(key BLOB PRIMARY KEY, rev INT NOT NULL, crev INT NOT NULL, \
        ver INT NOT NULL, lease INT NOT NULL) WITHOUT ROWID
        """,
        "CREATE INDEX cur_lease ON cur(lease) WHERE lease <> 0",
        "CREATE TABLE lease(id INTEGER PRIMARY KEY, ttl INT NOT NULL, remaining INT NOT NULL)",
        """
        CREATE TABLE alarm(member INT NOT NULL, kind INT NOT NULL, \
        PRIMARY KEY(member, kind)) WITHOUT ROWID
        """,
        """
        CREATE TABLE member(id INTEGER PRIMARY KEY, name TEXT NOT NULL, peer_urls TEXT NOT NULL, \
        client_urls TEXT NOT NULL, learner INT NOT NULL)
        """,
        "CREATE TABLE meta(name TEXT PRIMARY KEY, value INT NOT NULL) WITHOUT ROWID",
        "CREATE TABLE removed_member(id INTEGER PRIMARY KEY)",
        """
        CREATE TABLE auth_user(name BLOB PRIMARY KEY, hash BLOB NOT NULL, \
        no_password INT NOT NULL) WITHOUT ROWID
        """,
        """
        CREATE TABLE auth_user_role(user BLOB NOT NULL, role BLOB NOT NULL, \
        PRIMARY KEY(user, role)) WITHOUT ROWID
        """,
        "CREATE TABLE auth_role(name BLOB PRIMARY KEY) WITHOUT ROWID",
        """
        CREATE TABLE auth_permission(role BLOB NOT NULL, key BLOB NOT NULL, \
        range_end BLOB NOT NULL, kind INT NOT NULL, PRIMARY KEY(role, key, range_end)) WITHOUT ROWID
        """,
        """
        CREATE TABLE auth_token(digest BLOB PRIMARY KEY, user BLOB NOT NULL, \
        idx INT NOT NULL) WITHOUT ROWID
        """,
    ]

    /// Creates the tables inside the caller's transaction.
    public static func create(on connection: Connection) throws(StorageError) {
        try createOriginalTables(on: connection)
        try upgrade(on: connection)
    }

    /// Creates the tables of release 0.3.0, inside the caller's transaction.
    package static func createOriginalTables(on connection: Connection) throws(StorageError) {
        for statement in statements { try connection.execute(statement) }
        try MetaTable(connection: connection).set(.formatVersion, to: formatVersion)
    }

    /// Whether the tables exist.
    ///
    /// - Throws: `StorageError.incompatible` if they are of a newer format.
    public static func exists(on connection: Connection) throws(StorageError) -> Bool {
        guard try hasTable("meta", on: connection) else { return false }
        let found = try MetaTable(connection: connection).value(.formatVersion) ?? 0
        guard found >= formatVersion else {
            throw .incompatible(file: "db", found: "table format \(found)")
        }
        try FormatTable(connection: connection).current().checkSupported(in: "db")
        return true
    }

    /// Whether all tables of this release exist.
    ///
    /// If its tip lacks tables, the leader calls ``create(on:)`` or ``upgrade(on:)`` in a transaction that becomes a
    /// log entry of its own. Followers get the new tables by applying that entry's page changes.
    public static func isCurrent(on connection: Connection) throws(StorageError) -> Bool {
        guard try exists(on: connection) else { return false }
        return try hasTable(RevisionTimes.table, on: connection)
    }

    /// Adds `revision_time`, which releases up to 0.5.0 do not create, inside the caller's transaction.
    ///
    /// The new table does not affect the others, so the format version is unchanged and those releases can still read
    /// the store.
    public static func upgrade(on connection: Connection) throws(StorageError) {
        try connection.execute(
            """
            CREATE TABLE IF NOT EXISTS revision_time(first INTEGER PRIMARY KEY, last INT NOT NULL, \
            second INT NOT NULL)
            """)
    }

    static func hasTable(
        _ name: String, on connection: Connection
    ) throws(StorageError) -> Bool {
        try connection.integer(
            "SELECT count(*) FROM sqlite_master WHERE type = 'table' AND name = '\(name)'") == 1
    }
}
