// HistoryTruncation.swift: removes the newest revisions from a copy of the database.
// Belongs here: undoing changes in the key tables. Never here: which revision is wanted (Backup/Restore).
// Why: a log entry holds many revisions, so replaying the log may overshoot the revision that a restore wants.

/// Rolls a database back to an uncompacted revision.
package struct HistoryTruncation {
    /// The TTL for a restored lease whose real TTL is unknown, because it was granted and revoked within one log entry.
    private static let unknownLeaseSeconds: Int64 = 60

    private let connection: Connection
    private let bases: BaseTable?
    private let newest: Statement
    private let removeChange: Statement
    private let removeKey: Statement
    private let restoreKey: Statement
    private let markStale: Statement

    package init(connection: Connection) throws(StorageError) {
        self.connection = connection
        let hasBases = try FormatTable(connection: connection).current() >= .encodedValues
        bases = hasBases ? BaseTable(connection: connection) : nil
        newest = connection.statement("SELECT rev, prev, key FROM log ORDER BY rev DESC LIMIT 1")
        removeChange = connection.statement("DELETE FROM log WHERE rev = ?")
        removeKey = connection.statement("DELETE FROM cur WHERE key = ?")
        restoreKey = connection.statement(
            "INSERT INTO cur SELECT key, rev, crev, ver, lease FROM log WHERE rev = ?")
        markStale = connection.statement(
            "INSERT OR IGNORE INTO value_stale SELECT ?2, key FROM log WHERE rev = ?1")
    }

    /// Removes all changes after `revision`, inside the caller's transaction.
    ///
    /// - Parameter leases: the leases of an earlier state, used to recreate the leases of restored keys.
    package func run(to revision: Int64, leases: [LeaseRow]) throws(StorageError) {
        let end = PackedRevision.last(of: revision).rawValue
        while try newest.step(), newest.integer(0) > end {
            let change = newest.integer(0)
            let previous = newest.integer(1)
            removeKey.bind(1, copying: newest.bytes(2))
            newest.reset()
            try removeKey.run()
            try releaseBase(of: change, previous: previous)
            removeChange.bind(1, change)
            try removeChange.run()
            restoreKey.bind(1, previous)
            try restoreKey.run()
        }
        newest.reset()
        if try Schema.hasTable(RevisionTimes.table, on: connection) {
            try connection.execute(
                """
                DELETE FROM revision_time WHERE first > \(revision);
                UPDATE revision_time SET last = \(revision) WHERE last > \(revision)
                """)
        }
        try restore(leases)
    }

    /// Removes a change's base (the full value that its delta refers to), unless the key's previous version shares it.
    ///
    /// The previous version becomes current again. If the change that created its base is compacted, that base is
    /// marked for replacement.
    private func releaseBase(of change: Int64, previous: Int64) throws(StorageError) {
        guard let bases else { return }
        let kept = try bases.reference(of: previous)?.base
        if let base = try bases.reference(of: change)?.base, base != kept { try bases.remove(base) }
        guard let kept, try bases.reference(of: kept)?.base != kept else { return }
        markStale.bind(1, previous)
        markStale.bind(2, kept)
        try markStale.run()
    }

    private func restore(_ leases: [LeaseRow]) throws(StorageError) {
        let orphans = connection.statement(
            "SELECT DISTINCT lease FROM cur WHERE lease <> 0 AND lease NOT IN (SELECT id FROM lease)"
        )
        var missing: [Int64] = []
        while try orphans.step() { missing.append(orphans.integer(0)) }
        let earlier = Dictionary(leases.map { ($0.id, $0) }) { first, _ in first }
        let table = LeaseTable(connection: connection)
        let seconds = Self.unknownLeaseSeconds
        for id in missing {
            try table.set(earlier[id] ?? LeaseRow(id: id, timeToLive: seconds, remaining: seconds))
        }
    }
}
