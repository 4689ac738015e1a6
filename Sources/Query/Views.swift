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
            Column("key", type: "TEXT", expression: "CAST(c.key AS TEXT)", by: .key),
            Column("value", type: "TEXT", expression: "readable(\(value))"),
            Column("create_revision", type: "INTEGER", expression: "c.crev"),
            Column(
                "mod_revision", type: "INTEGER", expression: main("c.rev"), by: .revision("c.rev")),
            Column("version", type: "INTEGER", expression: "c.ver - \(bias)"),
            // Repeat the condition of the partial index, which has only rows with a lease.
            Column(
                "lease", type: "INTEGER", expression: "nullif(c.lease, 0)",
                by: .number("c.lease <> 0 AND c.lease")),
            Column("size", type: "INTEGER", expression: size),
            Column("key_bytes", type: "BLOB", expression: "c.key", by: .key),
            Column("value_bytes", type: "BLOB", expression: value),
        ])

    private static let history = View(
        name: "history", summary: "every change that is not compacted yet",
        source: "log l", rowID: "l.rev", order: "l.rev", isHistory: true,
        columns: [
            Column(
                "mod_revision", type: "INTEGER", expression: main("l.rev"), by: .revision("l.rev")),
            Column("key", type: "TEXT", expression: "CAST(l.key AS TEXT)", by: .key),
            Column("value", type: "TEXT", expression: "readable(\(value))"),
            Column("deleted", type: "INTEGER", expression: "l.ver = \(bias)"),
            Column("create_revision", type: "INTEGER", expression: "l.crev"),
            Column("version", type: "INTEGER", expression: "l.ver - \(bias)"),
            Column("lease", type: "INTEGER", expression: "nullif(l.lease, 0)"),
            Column("size", type: "INTEGER", expression: size),
            Column("key_bytes", type: "BLOB", expression: "l.key", by: .key),
            Column("value_bytes", type: "BLOB", expression: value),
            Column(
                "time", type: "TEXT",
                expression: """
                    (SELECT CASE WHEN last >= \(main("l.rev")) THEN datetime(second, 'unixepoch') END \
                    FROM revision_time WHERE first <= \(main("l.rev")) ORDER BY first DESC LIMIT 1)
                    """, needs: RevisionTimes.table),
        ])

    private static let leases = View(
        name: "leases", summary: "every lease", source: "lease s", rowID: "s.id", order: "s.id",
        columns: [
            Column("id", type: "INTEGER", expression: "s.id", by: .number("s.id")),
            Column("hex", type: "TEXT", expression: "printf('%016x', s.id)"),
            Column("ttl", type: "INTEGER", expression: "s.ttl"),
            Column(
                "keys", type: "INTEGER",
                expression: "(SELECT count(*) FROM cur WHERE lease = s.id AND lease <> 0)"),
        ])

    private static let members = View(
        name: "members", summary: "every member of the cluster", source: "member m", rowID: "m.id",
        order: "m.name",
        columns: [
            Column("name", type: "TEXT", expression: "m.name"),
            Column("id", type: "TEXT", expression: "printf('%x', m.id)"),
            Column("peer_urls", type: "TEXT", expression: "m.peer_urls"),
            Column("client_urls", type: "TEXT", expression: "m.client_urls"),
            Column(
                "role", type: "TEXT",
                expression: "CASE m.learner WHEN 0 THEN 'voter' ELSE 'learner' END"),
        ])

    static let kine = View(
        name: "kine", summary: "the history in the schema of k8s-dqlite and kine",
        source: "log l", rowID: "l.rev", order: "l.rev", isHistory: true,
        columns: [
            Column("id", type: "INTEGER", expression: main("l.rev"), by: .revision("l.rev")),
            Column("name", type: "TEXT", expression: "CAST(l.key AS TEXT)", by: .key),
            Column("created", type: "INTEGER", expression: "l.ver = \(bias + 1)"),
            Column("deleted", type: "INTEGER", expression: "l.ver = \(bias)"),
            Column(
                "create_revision", type: "INTEGER",
                expression: "CASE l.ver WHEN \(bias + 1) THEN 0 ELSE l.crev END"),
            // kine's clients read the compacted revision from this column of the row `compact_rev_key`.
            Column(
                "prev_revision", type: "INTEGER",
                expression: """
                    CASE l.key WHEN CAST('compact_rev_key' AS BLOB) \
                    THEN coalesce((SELECT value FROM meta WHERE name = 'compacted'), 0) \
                    ELSE \(main("l.prev")) END
                    """),
            Column(
                "lease", type: "INTEGER",
                expression: "coalesce((SELECT ttl FROM lease WHERE id = l.lease), 0)"),
            Column("value", type: "BLOB", expression: value),
            Column(
                "old_value", type: "BLOB",
                expression: "(SELECT \(StoredValueSQL.value("val")) FROM log WHERE rev = l.prev)"),
        ])

    /// A SQL expression that extracts the main revision from a packed revision.
    private static func main(_ packed: String) -> String {
        "\(packed) >> \(PackedRevision.subBits)"
    }
}
