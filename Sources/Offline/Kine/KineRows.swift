// KineRows.swift: reads the current keys or the remaining history from the table of kine and k8s-dqlite.
// Belongs here: interpreting rows. Never here: locating the table (KineSource.swift), the new store.
// Source: the SQL of k8s-dqlite 1.0 to 1.8 and kine 0.1 to 0.16. One row is one event, and its id the revision:
//
//   id, name, created, deleted, create_revision (0 where created), prev_revision, lease (seconds), value, old_value
//
// Rows are read in id order, which needs none of the table's indexes. Per-key state is kept in a temporary database on
// disk, so memory does not grow with the table.

internal import BinarySearch
internal import Formatting
internal import Storage

/// The `kine` table, scanned once on initialization; confined to its thread.
final class KineRows: KineContent {
    private(set) var revision: Int64 = 0
    private(set) var compacted: Int64 = 0
    private(set) var keyCount = 0
    private(set) var liveBytes: UInt64 = 0
    private(set) var corruption = KineCorruption()

    /// The source's path, for messages.
    private let path: String
    private let source: LayeredDatabase
    /// A temporary database with each key's latest state; deleted when the connection closes.
    private let keys: Connection
    private let upsertKey: Statement
    /// The last revision to import; nil for all.
    private let limit: Int64?
    /// The revision ranges whose rows are unreadable.
    private var gaps: [Range<Int64>] = []
    /// The number of rows that no server would write, and the revision of the first.
    private var invalidRows: (count: Int, first: Int64) = (0, 0)

    private static let compactionKey = Array("compact_rev_key".utf8)
    /// The exclusive upper bound of the revisions that can be imported.
    static let revisionMax: Int64 = 1 << 42
    /// The maximum number of corrupt ranges; a database with more is rejected.
    private static let lossesMax = 1000
    private static let valueBytes =
        "CASE typeof(value) WHEN 'blob' THEN length(value) ELSE length(CAST(value AS BLOB)) END"

    /// The SQL expression for a row's value.
    ///
    /// kine and k8s-dqlite store `compact_rev_key` with an empty value, so the expression fills in the compacted
    /// revision from `prev_revision`. kube-apiserver logs an error every second if the value is not a number.
    private static let value = """
        CASE WHEN CAST(name AS TEXT) = 'compact_rev_key' AND NOT deleted AND coalesce(length(value), 0) = 0 \
        THEN CAST(printf('%d', max(0, coalesce(prev_revision, 0))) AS BLOB) ELSE value END
        """

    /// Whether the database has a `kine` table with `id` as its rowid, so that reading in id order needs no sort.
    static func hasTable(_ connection: Connection) throws(StorageError) -> Bool {
        try connection.integer(
            """
            SELECT 1 FROM pragma_table_info('kine') \
            WHERE name = 'id' AND pk = 1 AND type = 'INTEGER' COLLATE NOCASE
            """) != nil
    }

    /// Returns a database's latest and compacted revisions; 0 for none.
    static func revisions(
        in file: InputFile
    ) throws(CommandError) -> (last: Int64, compacted: Int64) {
        guard file.byteCount > 0 else { return (0, 0) }
        let database = try LayeredDatabase(file, log: nil)
        let connection = try database.connection()
        defer { withExtendedLifetime(database) {} }
        do throws(StorageError) {
            guard try hasTable(connection) else { return (0, 0) }
            return (
                try connection.integer("SELECT max(id) FROM kine") ?? 0,
                try connection.integer(
                    "SELECT max(prev_revision) FROM kine WHERE name = 'compact_rev_key'") ?? 0
            )
        } catch {
            throw .corrupt(file: file.path, reason: "\(error)")
        }
    }

    /// Scans the table and records each key's state, without reading values.
    ///
    /// - Parameter limit: the last revision to import; nil for all.
    init(_ source: LayeredDatabase, through limit: Int64? = nil) throws(CommandError) {
        self.source = source
        self.limit = limit
        path = source.file.path
        keys = try Self.withKeyIndex(path) { () throws(StorageError) in
            let keys = try Connection(path: "")
            try keys.execute("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF")
            try keys.execute(
                """
                PRAGMA cache_size = -16384; \
                CREATE TABLE key(name BLOB PRIMARY KEY, id, birth, version, isDeleted, lease, bytes) WITHOUT ROWID
                """)
            // Never committed: no other connection reads this database, and each commit would scan the page cache.
            try keys.execute("BEGIN")
            return keys
        }
        upsertKey = keys.statement(
            """
            INSERT INTO key VALUES(?1, ?2, ?3, ?4, ?5, ?6, ?7) ON CONFLICT(name) DO UPDATE SET \
            version = CASE WHEN excluded.version = 1 OR isDeleted OR birth <> excluded.birth \
            THEN excluded.version ELSE version + 1 END, \
            id = excluded.id, birth = excluded.birth, isDeleted = excluded.isDeleted, \
            lease = excluded.lease, bytes = excluded.bytes \
            RETURNING version
            """)
        try scan("NULL, \(Self.valueBytes)") { _ in }
        try Self.withKeyIndex(path) { () throws(StorageError) in
            let sums = self.keys.statement(
                "SELECT count(*), total(length(name) + bytes) FROM key WHERE NOT isDeleted")
            _ = try sums.step()
            self.keyCount = Int(sums.integer(0))
            self.liveBytes = UInt64(max(0, sums.integer(1)))
        }
    }

    func keyCountsByTTL() throws(CommandError) -> [(seconds: Int64, keyCount: Int64)] {
        var counts: [(seconds: Int64, keyCount: Int64)] = []
        try Self.withKeyIndex(path) { () throws(StorageError) in
            let groups = self.keys.statement(
                "SELECT lease, count(*) FROM key WHERE NOT isDeleted AND lease > 0 GROUP BY lease")
            while try groups.step() { counts.append((groups.integer(0), groups.integer(1))) }
        }
        return counts
    }

    func forEachKey(_ body: (KineRow) throws(CommandError) -> Void) throws(CommandError) {
        let order = keys.statement(
            "SELECT id, birth, version, lease FROM key WHERE NOT isDeleted ORDER BY id")
        let content = try source.connection().statement(
            "SELECT name, \(Self.value) FROM kine WHERE id = ?1")
        while try Self.withKeyIndex(path, { () throws(StorageError) in try order.step() }) {
            let id = order.integer(0)
            content.bind(1, id)
            do throws(StorageError) {
                guard try content.step() else {
                    throw .corrupt(file: path, offset: 0, reason: "row \(id) is gone")
                }
            } catch {
                guard LayeredDatabase.isPageCorruption(error) else {
                    throw .corrupt(file: path, reason: "\(error)")
                }
                try recordUnreadable(id)
                continue
            }
            try body(
                KineRow(
                    key: content.bytes(0), value: content.bytes(1), revision: id,
                    createRevision: order.integer(1), version: order.integer(2),
                    timeToLive: order.integer(3)))
            content.reset()
        }
    }

    /// Records the loss of a key whose value is unreadable.
    private func recordUnreadable(_ id: Int64) throws(CommandError) {
        keyCount -= 1
        let key = try Self.withKeyIndex(path) { () throws(StorageError) in
            let name = self.keys.statement("SELECT name FROM key WHERE id = ?1")
            name.bind(1, id)
            return try name.step() ? name.text(0) : ""
        }
        corruption.losses.append("\(path): the value of \(JSONText.quoted(key)) cannot be read")
    }

    func forEachChange(_ body: (KineRow) throws(CommandError) -> Void) throws(CommandError) {
        try Self.withKeyIndex(path) { () throws(StorageError) in
            try self.keys.execute("DELETE FROM key")
        }
        try scan("\(Self.value), \(Self.valueBytes)", body)
    }

    /// Reads all rows, updates each key's state, and calls `body` for each change.
    private func scan(
        _ columns: String, _ body: (KineRow) throws(CommandError) -> Void
    ) throws(CommandError) {
        let rows = try source.connection().statement(
            """
            SELECT id, name, created, deleted, create_revision, prev_revision, lease, \(columns) \
            FROM kine NOT INDEXED WHERE id > ?1 ORDER BY id
            """)
        rows.bind(1, 0)
        revision = 0
        compacted = 0
        invalidRows = (0, 0)
        corruption = KineCorruption()
        gaps = []
        while try next(rows) {
            let id = rows.integer(0)
            guard id > revision, id < Self.revisionMax else {
                throw .corrupt(file: path, reason: "revision \(id) follows \(revision)")
            }
            revision = id
            if let row = try change(in: rows) { try body(row) }
        }
        if invalidRows.count > 0 {
            corruption.losses.append(
                "\(path): \(invalidRows.count) rows are invalid; the first has revision \(invalidRows.first)"
            )
        }
        if !gaps.isEmpty { try reportLostKeys() }
        guard let limit else { return }
        // Not written as a range, which would trap: in a corrupt source, `revision` may be below `compacted`.
        guard limit >= max(1, compacted), limit <= max(1, revision) else {
            let end = limit > revision ? "newest is \(revision)" : "oldest is \(max(1, compacted))"
            throw .refused("\(path) has no state at revision \(limit): the \(end)")
        }
        revision = limit
    }

    /// Reports the keys whose newest change is unreadable, using the table's index on `name` to identify them.
    private func reportLostKeys() throws(CommandError) {
        let lost = try Self.withKeyIndex(path) { () throws(StorageError) in
            try self.keys.execute(
                "DROP TABLE IF EXISTS lost; CREATE TABLE lost(name BLOB PRIMARY KEY, id) WITHOUT ROWID"
            )
            return self.keys.statement(
                "INSERT INTO lost VALUES(?1, ?2) ON CONFLICT(name) DO UPDATE SET id = max(id, excluded.id)"
            )
        }
        let connection = try source.connection()
        do throws(StorageError) {
            let indexes = connection.statement(
                """
                SELECT replace(list.name, '"', '""') FROM pragma_index_list('kine') list, \
                pragma_index_info(list.name) info WHERE seqno = 0 AND info.name = 'name' AND NOT partial
                """)
            guard try indexes.step() else { return }
            let rows = connection.statement(
                "SELECT CAST(name AS BLOB), id FROM kine INDEXED BY \"\(indexes.text(0))\"")
            while try rows.step() {
                let id = rows.integer(1)
                guard gaps.contains(where: { $0.contains(id) }) else { continue }
                lost.bind(1, rows.bytes(0))
                lost.bind(2, id)
                _ = try lost.step()
                lost.reset()
            }
        } catch {
            corruption.losses.append("\(path): cannot list all lost keys: \(error)")
        }
        try Self.withKeyIndex(path) { () throws(StorageError) in
            let names = self.keys.statement(
                """
                SELECT lost.name, lost.id FROM lost LEFT JOIN key USING(name) \
                WHERE key.id IS NULL OR key.id < lost.id ORDER BY lost.id
                """)
            while try names.step() {
                self.corruption.losses.append(
                    "\(self.path): the change to \(JSONText.quoted(names.text(0))) at revision \(names.integer(1)) "
                        + "is lost")
            }
        }
    }

    /// Steps to the next readable row, recording any corrupt range that it skips; returns false at the end.
    private func next(_ rows: Statement) throws(CommandError) -> Bool {
        while true {
            do throws(StorageError) {
                return try rows.step()
            } catch {
                guard LayeredDatabase.isPageCorruption(error) else {
                    throw .corrupt(file: path, reason: "\(error)")
                }
                guard corruption.losses.count < Self.lossesMax else {
                    throw .corrupt(file: path, reason: "it is corrupt in too many places")
                }
                let nextReadable = try firstReadable(after: revision)
                let end = nextReadable.map { "revision \($0)" } ?? "the end"
                corruption.losses.append(
                    "\(path) is corrupt between revision \(revision) and \(end)")
                gaps.append((revision + 1)..<(nextReadable ?? Self.revisionMax))
                guard let nextReadable else { return false }
                rows.bind(1, nextReadable - 1)
            }
        }
    }

    /// Finds the first readable row after corrupt pages by exponential and binary search; nil if there is none.
    private func firstReadable(after revision: Int64) throws(CommandError) -> Int64? {
        let probe = try source.connection().statement(
            "SELECT id FROM kine NOT INDEXED WHERE id > ?1 ORDER BY id LIMIT 1")
        /// Whether the row after `id` can be read.
        func isReadable(_ id: Int64) throws(CommandError) -> Bool {
            probe.reset()
            probe.bind(1, id)
            do throws(StorageError) {
                _ = try probe.step()
                return true
            } catch {
                guard LayeredDatabase.isPageCorruption(error) else {
                    throw .corrupt(file: path, reason: "\(error)")
                }
                return false
            }
        }
        var broken = revision
        var readable = revision + 1
        while try !isReadable(readable) {
            guard readable < Self.revisionMax else { return nil }
            broken = readable
            readable = readable + 2 * (readable - revision)
        }
        readable = try (broken + 1..<readable).partitionPoint { (id) throws(CommandError) in
            try !isReadable(id)
        }
        return try isReadable(readable) && probe.hasRow ? probe.integer(0) : nil
    }

    /// Decodes the current row; nil if it is not to be imported, such as a gap filler.
    private func change(in rows: Statement) throws(CommandError) -> KineRow? {
        let id = rows.integer(0)
        let key = rows.bytes(1)
        let isCreated = rows.integer(2) != 0
        let isDeleted = rows.integer(3) != 0
        if isDeleted, !isCreated, key.elementsEqual("gap-\(id)".utf8) { return nil }
        if key.elementsEqual(Self.compactionKey) {
            // An old bug left some databases with two such rows; the server uses the higher revision.
            let target = rows.integer(5)
            guard target >= compacted, target <= Self.revisionMax else { return nil }
            compacted = target
        }
        if let limit, id > limit { return nil }
        var createRevision = isCreated ? id : rows.integer(4)
        let lease = rows.integer(6)
        if key.isEmpty || lease < 0 || !isDeleted && !(1...id).contains(createRevision) {
            invalidRows = (invalidRows.count + 1, invalidRows.count == 0 ? id : invalidRows.first)
            guard !key.isEmpty else { return nil }
            createRevision = id
        }
        // An update implies an earlier creation, so its version is at least 2.
        let versionMin: Int64 = isCreated ? 1 : 2
        upsertKey.bind(1, key)
        for (index, number) in [
            id, createRevision, versionMin, isDeleted ? 1 : 0, max(0, lease), rows.integer(8),
        ].enumerated() {
            upsertKey.bind(Int32(index + 2), number)
        }
        _ = try Self.withKeyIndex(path) { () throws(StorageError) in try self.upsertKey.step() }
        defer { upsertKey.reset() }
        return KineRow(
            key: key, value: rows.bytes(7), revision: id, createRevision: createRevision,
            version: upsertKey.integer(0), timeToLive: max(0, lease), isDeleted: isDeleted)
    }

    /// Runs an operation on the temporary key database, whose only expected failure is a full disk.
    private static func withKeyIndex<Result>(
        _ path: String, _ body: () throws(StorageError) -> Result
    ) throws(CommandError) -> Result {
        do throws(StorageError) {
            return try body()
        } catch {
            throw .refused(
                "\(path) cannot be sorted: \(error). Set TMPDIR to a directory with enough free space"
            )
        }
    }
}
