// KineRows.swift: what the table of kine and k8s-dqlite holds: keys as they are now, or every change that is left.
// Belongs here: what a row means. Never here: where the table lies (KineSource.swift), the new store.
// Source: the SQL of k8s-dqlite 1.0 to 1.8 and kine 0.1 to 0.16. One row is one event, and its id the revision:
//
//   id, name, created, deleted, create_revision (0 where created), prev_revision, lease (seconds), value, old_value
//
// Rows are read in the order of their ids, which needs none of the table's indexes; what is known of each key lies in a
// temporary database on the disk. Memory does not grow with the table.

internal import Etcd
internal import Storage

/// The table, read in full once; confined to its thread.
final class KineRows: KineContent {
    /// The greatest revision that was given.
    private(set) var revision: Int64 = 0
    /// Up to which revision the old server had let go of what was before; 0 for none.
    private(set) var compacted: Int64 = 0
    private(set) var keyCount = 0
    /// Bytes of the keys and values of now.
    private(set) var liveBytes: UInt64 = 0
    private(set) var corruption = KineCorruption()

    /// The source, for messages.
    private let path: String
    private let source: LayeredDatabase
    /// What is known of each key, in a database without a name, which goes with the connection.
    private let keys: Connection
    private let upsertKey: Statement
    /// Later rows are left out.
    private let limit: Int64?
    /// Rows that can't be read: all between two revisions.
    private var gaps: [Range<Int64>] = []
    /// Rows that no server writes, and the first of them.
    private var invalidRows: (count: Int, first: Int64) = (0, 0)

    private static let compactionKey = Array("compact_rev_key".utf8)
    /// The greatest revision that can be kept.
    static let revisionMax: Int64 = 1 << 42
    /// Places that are named; a database with more is not worth an import.
    private static let lossesMax = 1000
    private static let valueBytes =
        "CASE typeof(value) WHEN 'blob' THEN length(value) ELSE length(CAST(value AS BLOB)) END"

    /// The value of a row.
    ///
    /// The old servers leave that of `compact_rev_key` empty, and keep the compacted revision in `prev_revision`.
    /// kube-apiserver parses the value as that revision in decimal, and logs an error every second if it can't.
    private static let value = """
        CASE WHEN CAST(name AS TEXT) = 'compact_rev_key' AND NOT deleted AND coalesce(length(value), 0) = 0 \
        THEN CAST(printf('%d', max(0, coalesce(prev_revision, 0))) AS BLOB) ELSE value END
        """

    /// Whether a database has the table, in the order of its ids: to sort it would take memory.
    static func hasTable(_ connection: Connection) throws(StorageError) -> Bool {
        try connection.integer(
            """
            SELECT 1 FROM pragma_table_info('kine') \
            WHERE name = 'id' AND pk = 1 AND type = 'INTEGER' COLLATE NOCASE
            """) != nil
    }

    /// The last revision in a database, and up to which its server had let go of what was before; 0 for none.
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

    /// Reads what there is of each key, without the values.
    ///
    /// - Parameter limit: the last revision that is wanted; nil for all.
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
            // It never ends: nobody else reads the tables, and each end would look at all pages in memory.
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

    /// How many keys have each time to live, in seconds.
    func keyCountsByTTL() throws(CommandError) -> [(seconds: Int64, keyCount: Int64)] {
        var counts: [(seconds: Int64, keyCount: Int64)] = []
        try Self.withKeyIndex(path) { () throws(StorageError) in
            let groups = self.keys.statement(
                "SELECT lease, count(*) FROM key WHERE NOT isDeleted AND lease > 0 GROUP BY lease")
            while try groups.step() { counts.append((groups.integer(0), groups.integer(1))) }
        }
        return counts
    }

    /// Passes the keys as they are now, in the order of their last changes.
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

    /// Names a key whose value can't be read.
    private func recordUnreadable(_ id: Int64) throws(CommandError) {
        keyCount -= 1
        let key = try Self.withKeyIndex(path) { () throws(StorageError) in
            let name = self.keys.statement("SELECT name FROM key WHERE id = ?1")
            name.bind(1, id)
            return try name.step() ? name.text(0) : ""
        }
        corruption.losses.append("\(path): the value of \(JSONText.quoted(key)) cannot be read")
    }

    /// Passes every change that is left, in order.
    func forEachChange(_ body: (KineRow) throws(CommandError) -> Void) throws(CommandError) {
        try Self.withKeyIndex(path) { () throws(StorageError) in try self.keys.execute("DELETE FROM key")
        }
        try scan("\(Self.value), \(Self.valueBytes)", body)
    }

    /// Reads all rows, and notes what they say of their keys.
    private func scan(
        _ columns: String, _ body: (KineRow) throws(CommandError) -> Void
    ) throws(CommandError) {
        let rows = try source.connection().statement(
            """
            SELECT id, name, created, deleted, create_revision, prev_revision, lease, \(columns) \
            FROM kine NOT INDEXED WHERE id > ?1 ORDER BY id
            """)
        rows.bind(1, 0)
        (revision, compacted, invalidRows) = (0, 0, (0, 0))
        (corruption, gaps) = (KineCorruption(), [])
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
        // Of a damaged source the last row that can be read may lie before the compacted revision.
        guard limit >= max(1, compacted), limit <= max(1, revision) else {
            let end = limit > revision ? "newest is \(revision)" : "oldest is \(max(1, compacted))"
            throw .refused("\(path) has no state at revision \(limit): the \(end)")
        }
        revision = limit
    }

    /// Names the keys whose newest change is in rows that can't be read: an index has keys and revisions, too.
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

    /// Goes on to the next row that can be read, and says what is left out.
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
                corruption.losses.append("\(path) is corrupt between revision \(revision) and \(end)")
                gaps.append((revision + 1)..<(nextReadable ?? Self.revisionMax))
                guard let nextReadable else { return false }
                rows.bind(1, nextReadable - 1)
            }
        }
    }

    /// The first row behind pages that can't be read; nil if there is none.
    private func firstReadable(after revision: Int64) throws(CommandError) -> Int64? {
        let probe = try source.connection().statement(
            "SELECT id FROM kine NOT INDEXED WHERE id > ?1 ORDER BY id LIMIT 1")
        /// Whether what follows on a revision can be read.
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
        var (broken, readable) = (revision, revision + 1)
        while try !isReadable(readable) {
            guard readable < Self.revisionMax else { return nil }
            (broken, readable) = (readable, readable + 2 * (readable - revision))
        }
        while readable - broken > 1 {
            let middle = broken + (readable - broken) / 2
            if try isReadable(middle) { readable = middle } else { broken = middle }
        }
        return try isReadable(readable) && probe.hasRow ? probe.integer(0) : nil
    }

    /// Reads the present row; nil if it is not for clients.
    private func change(in rows: Statement) throws(CommandError) -> KineRow? {
        let (id, key) = (rows.integer(0), rows.bytes(1))
        let (isCreated, isDeleted) = (rows.integer(2) != 0, rows.integer(3) != 0)
        if isDeleted, !isCreated, key.elementsEqual("gap-\(id)".utf8) { return nil }
        if key.elementsEqual(Self.compactionKey) {
            // An old mistake left some with two such rows: the server goes by the greater number.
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
        // Whoever made the key changed it once at least before an update.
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

    /// Works on what is known of the keys, which fails for want of room at the most.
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
