// KeyReader.swift: queries for keys and their history, on one connection.
// Belongs here: statements over `cur` and `log`. Never here: limits, sorting, encoding (Member/Range).
// Source: Rules.md R1-R8, W4, W8. The table `log` has one row per change, and `cur`, the key index, has each key's
// newest change. A history search finds older versions of a key by following the column `prev` of `log`.

/// The upper end of a key range (Rules.md R1).
public enum RangeEnd {
    /// Only the key itself.
    case single
    /// All keys at or after the start key.
    case unbounded
    /// All keys before this exclusive bound.
    case before(UnsafeRawBufferPointer)
}

/// Reads keys and history on one connection; confined to the thread of its owner.
///
/// The caller wraps reads in a transaction if they must be consistent with each other.
public final class KeyReader {
    /// The connection the reader works on.
    public let connection: Connection
    /// The tree of etcd's API v2, on the same connection.
    public private(set) lazy var tree = TreeTables(connection: connection)
    /// Decodes values; a `ChangeCursor` uses `changeDecoder` instead, so that other reads do not overwrite its value.
    private lazy var decoder = ValueDecoder(connection: connection)
    private lazy var changeDecoder = ValueDecoder(connection: connection)
    private let selectKey: Statement
    private let selectChange: Statement
    private let selectRecord: Statement
    private let selectPrevious: Statement
    private let selectLeaseKeys: Statement
    private let selectLive: Statement
    private let countBounded: Statement
    private let countUnbounded: Statement
    private let lastRevision: Statement
    // One statement for each combination of `Shape` and `RangeEnd` case, prepared on first use.
    private var scans: [Statement?] = Array(repeating: nil, count: 9)
    private var changeScan: Statement?
    /// The cost of all reads so far, in SQLite VM steps of about 30 ns; a row takes about 15.
    ///
    /// A history search adds about 2 us for each change that it skips, because each is a separate lookup, often on an
    /// uncached page. For `withLiveKey` and change cursors, only decoding the values is counted, not reading the rows.
    public private(set) var work = 0
    /// Added to `work` for each change skipped in a history search, on top of the 8 steps for its row.
    private static let skippedChangeWork = 60
    /// Added to `work` for each row that `countLive` fetches from SQLite.
    private static let countedRowWork = 8
    /// Bytes of decoded values, or of counted keys, that cost one unit of `work`.
    private static let bytesPerWorkUnit = 64

    /// Thrown if a resumed scan cannot find its last row, which means corruption, because the data cannot have changed.
    static let missingRowError = StorageError.corrupt(
        file: "db", offset: 0, reason: "a row was missing when a scan resumed from it")

    /// Prepares the statements; the tables must exist before their first use.
    public init(connection: Connection) {
        self.connection = connection
        selectKey = connection.statement("SELECT rev, crev, ver, lease FROM cur WHERE key = ?")
        selectChange = connection.statement(
            "SELECT prev, crev, ver, lease, val, key FROM log WHERE rev = ?")
        // Selects the value's length instead of the value; SQLite knows a plain value's length without reading it.
        selectRecord = connection.statement(
            "SELECT key, crev, ver, lease, \(ValueReference.sizeColumn("val")) FROM log WHERE rev = ?"
        )
        selectPrevious = connection.statement("SELECT prev FROM log WHERE rev = ?")
        selectLeaseKeys = connection.statement(
            """
            SELECT key, rev, crev, ver, lease FROM cur WHERE lease = ? AND lease <> 0 \
            ORDER BY key LIMIT ?
            """)
        let isLive = "ver > \(Schema.versionBias)"
        selectLive = connection.statement(
            """
            SELECT cur.rev, cur.crev, cur.ver, cur.lease, log.val FROM cur \
            CROSS JOIN log ON log.rev = cur.rev WHERE cur.key = ? AND cur.\(isLive)
            """)
        countBounded = connection.statement(
            "SELECT key, ver FROM cur WHERE key >= ?1 AND key < ?2 ORDER BY key")
        countUnbounded = connection.statement(
            "SELECT key, ver FROM cur WHERE key >= ?1 ORDER BY key")
        lastRevision = connection.statement(
            """
            SELECT max(coalesce((SELECT max(rev) FROM log), 0), \
            coalesce((SELECT value FROM meta WHERE name = ?), 0) << \(PackedRevision.subBits))
            """)
    }

    /// Resets a statement and adds its cost to `work`.
    @inline(__always)
    func finish(_ statement: Statement) {
        statement.reset()
        count(statement)
    }

    /// Adds the cost of a statement, which may still be active, to `work`.
    @inline(__always)
    func count(_ statement: Statement) {
        work += statement.takeStepCount()
    }

    /// The decoded value in a column of the current row; valid until the next call with the same `ofChangeCursor`.
    @inline(__always)
    func value(
        _ row: Statement, _ column: Int32, ofChangeCursor: Bool = false
    ) throws(StorageError) -> UnsafeRawBufferPointer {
        guard row.storageClass(column) == .text else { return row.bytes(column) }
        let value = try (ofChangeCursor ? changeDecoder : decoder).decode(row.bytes(column))
        work += value.count / Self.bytesPerWorkUnit
        return value
    }

    /// The current revision: that of the newest change, or higher after a restore; 1 on an empty store (Rules.md G1).
    public func currentRevision() throws(StorageError) -> Int64 {
        defer { lastRevision.reset() }
        lastRevision.bind(1, MetaTable.Name.revisionFloor.rawValue)
        _ = try lastRevision.step()
        return max(1, PackedRevision(rawValue: lastRevision.integer(0)).main)
    }

    /// The key's newest record, which may be a tombstone; nil if the key never existed or its tombstone is compacted.
    public func record(of key: UnsafeRawBufferPointer) throws(StorageError) -> KeyRecord? {
        defer { finish(selectKey) }
        selectKey.bind(1, key)
        guard try selectKey.step() else { return nil }
        return KeyRecord(selectKey, from: 0)
    }

    /// Passes the key, the record and the value of one change to `body`; nil if compaction has removed the change.
    public func withChange<Result>(
        at revision: PackedRevision,
        _ body: (
            _ key: UnsafeRawBufferPointer, _ record: KeyRecord, _ value: UnsafeRawBufferPointer
        ) -> Result
    ) throws(StorageError) -> Result? {
        defer { finish(selectChange) }
        selectChange.bind(1, revision.rawValue)
        guard try selectChange.step() else { return nil }
        return body(
            selectChange.bytes(5), KeyRecord(at: revision, selectChange, from: 1),
            try value(selectChange, 4))
    }

    /// The keys and records of the newest changes, newest first.
    package func lastChanges(count: Int) throws(StorageError) -> [(key: [UInt8], record: KeyRecord)]
    {
        let select = connection.statement(
            "SELECT rev, crev, ver, lease, key FROM log ORDER BY rev DESC LIMIT ?")
        defer { finish(select) }
        select.bind(1, Int64(count))
        var changes: [(key: [UInt8], record: KeyRecord)] = []
        while try select.step() {
            changes.append((Array(select.bytes(4)), KeyRecord(select, from: 0)))
        }
        return changes
    }

    /// Like `withChange`, but passes only the length of the value, which is not decoded.
    public func withRecord<Result>(
        at revision: PackedRevision,
        _ body: (_ key: UnsafeRawBufferPointer, _ record: KeyRecord, _ valueCount: Int) -> Result
    ) throws(StorageError) -> Result? {
        defer { finish(selectRecord) }
        selectRecord.bind(1, revision.rawValue)
        guard try selectRecord.step() else { return nil }
        return body(
            selectRecord.bytes(0), KeyRecord(at: revision, selectRecord, from: 1),
            selectRecord.valueByteCount(4))
    }

    /// Passes the key's last change before the revision `main` to `body`; nil if there is none or it is compacted.
    ///
    /// - Parameter previous: the `previous` link of a change at `main`; the search starts there. If one transaction
    ///   changed the key twice, the link points to another change at `main`, which the search skips.
    public func withChange<Result>(
        _ previous: PackedRevision, before main: Int64,
        _ body: (
            _ key: UnsafeRawBufferPointer, _ record: KeyRecord, _ value: UnsafeRawBufferPointer
        ) -> Result
    ) throws(StorageError) -> Result? {
        let position = try revision(
            of: previous, asOf: PackedRevision.last(of: main - 1), until: .unbounded)
        return position.rawValue == 0 ? nil : try withChange(at: position, body)
    }

    /// Calls `body` for up to `limit` keys attached to a lease, in key order, while `mayContinue` returns true.
    public func forEachKey(
        ofLease lease: Int64, limit: Int = .max, while mayContinue: () -> Bool = { true },
        _ body: (UnsafeRawBufferPointer, KeyRecord) -> Void
    ) throws(StorageError) {
        defer { finish(selectLeaseKeys) }
        selectLeaseKeys.bind(1, lease)
        selectLeaseKeys.bind(2, Int64(limit))
        var rowCount = 0
        while mayContinue(), try selectLeaseKeys.step() {
            rowCount += 1
            if rowCount % RangeCursor.rowsPerWorkUpdate == 0 { count(selectLeaseKeys) }
            body(selectLeaseKeys.bytes(0), KeyRecord(selectLeaseKeys, from: 1))
        }
    }

    /// Creates a statement that scans all leased keys, ordered by lease and key.
    ///
    /// Each row has the key and the lease. The statement is initially bound to scan from the beginning. To resume a
    /// scan, bind the last lease and key that were read as parameters 1 and 2.
    public func leasedKeys() throws(StorageError) -> Statement {
        let statement = connection.statement(
            """
            SELECT key, lease FROM cur WHERE lease <> 0 AND (lease, key) > (?, ?) \
            ORDER BY lease, key
            """)
        statement.bind(1, Int64.min)
        statement.bind(2, UnsafeRawBufferPointer(start: nil, count: 0))
        return statement
    }

    /// Passes the record and value of a key that exists now to `body`; nil if it does not.
    @inline(__always)
    public func withLiveKey<Result>(
        _ key: UnsafeRawBufferPointer,
        _ body: (_ record: KeyRecord, _ value: UnsafeRawBufferPointer) -> Result
    ) throws(StorageError) -> Result? {
        defer { selectLive.reset() }
        selectLive.bind(1, key)
        guard try selectLive.step() else { return nil }
        return body(KeyRecord(selectLive, from: 0), try value(selectLive, 4))
    }

    /// Counts the live keys in a range, stopping after `limit` rows or `keyBytesMax` bytes of keys.
    ///
    /// Deleted keys count toward the limits, because they have rows until they are compacted.
    ///
    /// - Returns: the count, and the last row's key if a limit was reached.
    public func countLive(
        from key: UnsafeRawBufferPointer, to end: RangeEnd, limit: Int, keyBytesMax: Int = .max
    ) throws(StorageError) -> (count: Int, lastKey: [UInt8]?) {
        let statement: Statement
        switch end {
        case .single: return (try record(of: key)?.isLive == true ? 1 : 0, nil)
        case .unbounded:
            statement = countUnbounded
        case .before(let bytes):
            statement = countBounded
            statement.bind(2, bytes)
        }
        var count = 0
        var rows = 0
        var keyBytes = 0
        defer {
            finish(statement)
            work += rows * Self.countedRowWork + keyBytes / Self.bytesPerWorkUnit
        }
        statement.bind(1, key)
        while try statement.step() {
            if statement.integer(1) > Schema.versionBias { count += 1 }
            rows += 1
            keyBytes += statement.count(0)
            if rows >= limit || keyBytes >= keyBytesMax {
                return (count, Array(statement.bytes(0)))
            }
        }
        return (count, nil)
    }

    /// The columns that a scan of the key index returns.
    ///
    /// A scan also returns deleted keys. If SQLite filtered them out, a single step could skip millions of rows, and
    /// the caller could not pause in between.
    enum Shape: Int {
        case records
        /// Records, and the values of live keys.
        case values
        /// Records, and the value lengths of live keys.
        case lengths
    }

    /// The statement for a scan, bound to its range and ready to step.
    func scan(
        _ shape: Shape, from key: UnsafeRawBufferPointer, to end: RangeEnd
    ) throws(StorageError) -> Statement {
        let endSlot: Int
        let condition: String
        switch end {
        case .single:
            endSlot = 0
            condition = "cur.key = ?1"
        case .unbounded:
            endSlot = 1
            condition = "cur.key >= ?1"
        case .before:
            endSlot = 2
            condition = "cur.key >= ?1 AND cur.key < ?2"
        }
        let slot = shape.rawValue * 3 + endSlot
        let statement: Statement
        if let prepared = scans[slot] {
            statement = prepared
        } else {
            let columns = "cur.key, cur.rev, cur.crev, cur.ver, cur.lease"
            // Deleted keys have no value, so the lookup in `log` is skipped for them.
            let joined =
                """
                LEFT JOIN log ON log.rev = \
                CASE WHEN cur.ver > \(Schema.versionBias) THEN cur.rev END
                """
            let range = "WHERE \(condition) ORDER BY cur.key"
            let sql =
                switch shape {
                case .records: "SELECT \(columns) FROM cur \(range)"
                case .values: "SELECT \(columns), log.val FROM cur \(joined) \(range)"
                case .lengths:
                    "SELECT \(columns), \(ValueReference.sizeColumn("log.val")) FROM cur \(joined) \(range)"
                }
            statement = connection.statement(sql)
            scans[slot] = statement
        }
        statement.bind(1, copying: key)
        if case .before(let bytes) = end { statement.bind(2, copying: bytes) }
        return statement
    }

    /// The key of the row that comes `offset` rows after the first one at or after `start`.
    func key(from start: [UInt8], offset: Int) throws(StorageError) -> [UInt8] {
        let select = connection.statement(
            "SELECT key FROM cur WHERE key >= ? ORDER BY key LIMIT 1 OFFSET ?")
        defer { finish(select) }
        start.withUnsafeBytes { select.bind(1, copying: $0) }
        select.bind(2, Int64(offset))
        guard try select.step() else { throw Self.missingRowError }
        return Array(select.bytes(0))
    }

    /// The statement that scans all changes from `revision` on, in order, ready to step.
    func changes(from revision: PackedRevision) throws(StorageError) -> Statement {
        let statement: Statement
        if let changeScan {
            statement = changeScan
        } else {
            statement = connection.statement(
                "SELECT rev, key, prev, crev, ver, lease, val FROM log WHERE rev >= ? ORDER BY rev")
            changeScan = statement
        }
        statement.bind(1, revision.rawValue)
        return statement
    }

    /// The revision of a key's newest change at or before `position`; raw value 0 if there is none.
    ///
    /// This takes one lookup for each later change of the key, of which there may be millions.
    ///
    /// - Parameters:
    ///   - newest: The key's newest change, or the result of an earlier search that ran out of budget.
    ///   - budget: When it is used up, the search stops early, but only after skipping at least one change. If the
    ///     result is still after `position`, pass it as `newest` to continue.
    public func revision(
        of newest: PackedRevision, asOf position: PackedRevision, until budget: ReadBudget
    ) throws(StorageError) -> PackedRevision {
        var candidate = newest
        while candidate > position {
            selectPrevious.bind(1, candidate.rawValue)
            defer { finish(selectPrevious) }
            guard try selectPrevious.step() else { return PackedRevision(rawValue: 0) }
            candidate = PackedRevision(rawValue: selectPrevious.integer(0))
            work += Self.skippedChangeWork
            if isPast(budget) { break }
        }
        return candidate
    }
}

extension KeyRecord {
    /// Reads the consecutive columns `rev`, `crev`, `ver` and `lease` of a row.
    @inline(__always)
    init(_ row: Statement, from column: Int32) {
        self.init(at: PackedRevision(rawValue: row.integer(column)), row, from: column + 1)
    }

    /// Reads the columns `crev`, `ver` and `lease` of a row.
    @inline(__always)
    init(at revision: PackedRevision, _ row: Statement, from column: Int32) {
        self.init(
            revision: revision, createRevision: row.integer(column),
            version: row.integer(column + 1) - Schema.versionBias, lease: row.integer(column + 2))
    }
}
