// Views.swift: the tables that queries may read, as described in Documentation/operate/Shell.md.
// Belongs here: their columns in terms of the stored tables. Never here: how they are read (ViewModule.swift).
// Source: Storage/MVCC/Schema.swift; table `kine` as k8s-dqlite and kine have it, for queries that were written for it.

internal import Storage

extension View {
    static let all = [keys, history, leases, members, kine]

    private static let bias = Schema.versionBias
    private static let value = StoredValueSQL.value("l.val")
    private static let size = StoredValueSQL.size("l.val")

    private static let keys = View(
        name: "keys", summary: "the current state of every key",
        source: "cur c LEFT JOIN log l ON l.rev = c.rev", filter: "c.ver > \(bias)",
        rowID: "c.rev", order: "c.key",
        columns: [
            Column("key", "TEXT", "CAST(c.key AS TEXT)", by: .key),
            Column("value", "TEXT", "readable(\(value))"),
            Column("create_revision", "INTEGER", "c.crev"),
            Column("mod_revision", "INTEGER", main("c.rev"), by: .revision("c.rev")),
            Column("version", "INTEGER", "c.ver - \(bias)"),
            // Repeat the condition of the partial index, which has only rows with a lease.
            Column(
                "lease", "INTEGER", "nullif(c.lease, 0)", by: .number("c.lease <> 0 AND c.lease")),
            Column("size", "INTEGER", size),
            Column("key_bytes", "BLOB", "c.key", by: .key),
            Column("value_bytes", "BLOB", value),
        ])

    private static let history = View(
        name: "history", summary: "every change that is not compacted yet",
        source: "log l", rowID: "l.rev", order: "l.rev", isHistory: true,
        columns: [
            Column("mod_revision", "INTEGER", main("l.rev"), by: .revision("l.rev")),
            Column("key", "TEXT", "CAST(l.key AS TEXT)", by: .key),
            Column("value", "TEXT", "readable(\(value))"),
            Column("deleted", "INTEGER", "l.ver = \(bias)"),
            Column("create_revision", "INTEGER", "l.crev"),
            Column("version", "INTEGER", "l.ver - \(bias)"),
            Column("lease", "INTEGER", "nullif(l.lease, 0)"),
            Column("size", "INTEGER", size),
            Column("key_bytes", "BLOB", "l.key", by: .key),
            Column("value_bytes", "BLOB", value),
            Column(
                "time", "TEXT",
                """
                (SELECT CASE WHEN last >= \(main("l.rev")) THEN datetime(second, 'unixepoch') END \
                FROM revision_time WHERE first <= \(main("l.rev")) ORDER BY first DESC LIMIT 1)
                """, needs: RevisionTimes.table),
        ])

    private static let leases = View(
        name: "leases", summary: "every lease", source: "lease s", rowID: "s.id", order: "s.id",
        columns: [
            Column("id", "INTEGER", "s.id", by: .number("s.id")),
            Column("hex", "TEXT", "printf('%016x', s.id)"),
            Column("ttl", "INTEGER", "s.ttl"),
            Column(
                "keys", "INTEGER", "(SELECT count(*) FROM cur WHERE lease = s.id AND lease <> 0)"),
        ])

    private static let members = View(
        name: "members", summary: "every member of the cluster", source: "member m", rowID: "m.id",
        order: "m.name",
        columns: [
            Column("name", "TEXT", "m.name"),
            Column("id", "TEXT", "printf('%x', m.id)"),
            Column("peer_urls", "TEXT", "m.peer_urls"),
            Column("client_urls", "TEXT", "m.client_urls"),
            Column("role", "TEXT", "CASE m.learner WHEN 0 THEN 'voter' ELSE 'learner' END"),
        ])

    static let kine = View(
        name: "kine", summary: "the history in the schema of k8s-dqlite and kine",
        source: "log l", rowID: "l.rev", order: "l.rev", isHistory: true,
        columns: [
            Column("id", "INTEGER", main("l.rev"), by: .revision("l.rev")),
            Column("name", "TEXT", "CAST(l.key AS TEXT)", by: .key),
            Column("created", "INTEGER", "l.ver = \(bias + 1)"),
            Column("deleted", "INTEGER", "l.ver = \(bias)"),
            Column(
                "create_revision", "INTEGER", "CASE l.ver WHEN \(bias + 1) THEN 0 ELSE l.crev END"),
            // kine's clients read the compacted revision from this column of the row `compact_rev_key`.
            Column(
                "prev_revision", "INTEGER",
                """
                CASE l.key WHEN CAST('compact_rev_key' AS BLOB) \
                THEN coalesce((SELECT value FROM meta WHERE name = 'compacted'), 0) \
                ELSE \(main("l.prev")) END
                """),
            Column("lease", "INTEGER", "coalesce((SELECT ttl FROM lease WHERE id = l.lease), 0)"),
            Column("value", "BLOB", value),
            Column(
                "old_value", "BLOB",
                "(SELECT \(StoredValueSQL.value("val")) FROM log WHERE rev = l.prev)"),
        ])

    /// A SQL expression that extracts the main revision from a packed revision.
    private static func main(_ packed: String) -> String {
        "\(packed) >> \(PackedRevision.subBits)"
    }
}
