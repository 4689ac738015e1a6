// Defragmenter.swift: consolidates the rows of half-empty pages, in small steps.
// Belongs here: which rows move. Never here: scheduling and pacing (Member/Background).
// Source: sqlite.org/fileformat2.html, 1.6 (how much of a row is stored on its B-tree page). In a test that deleted 40%
// of 256-byte rows at random, 97% of the pages stayed in use. One pass cut that to 62%; the optimum is 59%.

/// Frees pages by deleting rows of the key-value tables and reinserting them unchanged; confined to the replica loop.
///
/// Compaction of small values may free almost no pages: SQLite merges a page with its neighbors only once two thirds of
/// it are free, and new rows never fill the gaps between old revisions. Reinserting helps, because SQLite fills each
/// page before it starts the next. Pages that are already full are left alone. All work joins the writer's transaction.
public final class Defragmenter {
    /// The progress of one scan over the key tables, which `step` advances.
    public struct Pass {
        /// The number of rows scanned so far.
        public fileprivate(set) var rowCount = 0
        fileprivate var table = 0
        /// The key at which to resume in the current table; nil at its start.
        fileprivate var resumeKey: Value?

        /// Creates a pass that starts at the first table.
        public init() {}
    }

    /// A column value in its SQLite storage class.
    fileprivate enum Value {
        case integer(Int64)
        case bytes([UInt8])
        case text([UInt8])
        case null
    }

    private struct Table {
        /// A value that sorts before all keys.
        let start: Value
        /// The maximum size of a row that needs no overflow pages.
        let inlineRowBytesMax: Int
        /// Whether the `sizes` query reads the overflow pages of long rows, which then count as page visits.
        let readsLongRows: Bool
        let columnCount: Int32
        /// Selects the key and estimated stored size of each row, starting at a given key.
        ///
        /// In a row with a long key, the integer columns may be on an overflow page, so their size is guessed.
        let sizes: Statement
        let select: Statement
        let delete: Statement
        let insert: Statement
    }

    /// A sequence of pages that are adjacent in key order.
    private struct Run {
        /// The keys of the rows that can be moved (deleted and reinserted): those without overflow pages.
        var keys: [Value] = []
        /// The first key after the run; nil at the end of the table.
        var next: Value?
        var rowCount = 0
        var pageCount = 0
        /// The number of pages accessed, including interior and overflow pages.
        var visitCount = 0
        /// The number of pages that the rows would need if stored densely.
        private var neededPageCount = 0
        private var filledBytes = 0

        mutating func add(rowBytes: Int) {
            rowCount += 1
            filledBytes += rowBytes
            guard neededPageCount == 0 || filledBytes > Defragmenter.pageBytes else { return }
            neededPageCount += 1
            filledBytes = rowBytes
        }

        /// Whether moving the rows would free enough pages.
        var isSparse: Bool {
            neededPageCount < pageCount
                && (pageCount - neededPageCount) * Defragmenter.minGainDivisor >= pageCount
        }
    }

    /// Rows move only if that frees at least 1/8 of their pages, because a freed byte costs 2 to 6 bytes of Raft log.
    public static let minGainDivisor = 8
    private static let pagesPerRun = 16
    /// The bytes of a page that are available for rows.
    private static let pageBytes = PageLimits.pageBytes - 8
    /// The minimum bytes that a row with overflow pages keeps on its B-tree page.
    private static let longRowBytesMin = 489
    private static let overflowPageBytes = PageLimits.pageBytes - 4
    /// The possible error of a row size estimate, in bytes.
    private static let sizeTolerance = 32
    /// Work is measured in key changes (such as puts): reading 4 rows counts as one, and writing a page as 16.
    private static let rowsPerChange = 4
    private static let changesPerPage = 16

    private let connection: Connection
    private let tables: [Table]

    init(connection: Connection) {
        self.connection = connection
        let changes = Table(
            start: .integer(0), inlineRowBytesMax: 4061, readsLongRows: false, columnCount: 7,
            sizes: connection.statement(
                """
                SELECT rev, length(key) + CASE typeof(val) WHEN 'text' \
                THEN length(CAST(val AS BLOB)) ELSE ifnull(length(val), 0) END \
                + CASE WHEN length(key) < 400 \
                THEN 29 + (prev <> 0) * 8 + (lease <> 0) * 8 ELSE 41 END \
                FROM log WHERE rev >= ? ORDER BY rev
                """),
            select: connection.statement("SELECT * FROM log WHERE rev = ?"),
            delete: connection.statement("DELETE FROM log WHERE rev = ?"),
            insert: connection.statement("INSERT INTO log VALUES(?, ?, ?, ?, ?, ?, ?)"))
        let keys = Table(
            start: .bytes([]), inlineRowBytesMax: 1002, readsLongRows: true, columnCount: 5,
            sizes: connection.statement(
                """
                SELECT key, length(key) + CASE WHEN length(key) < 400 \
                THEN 26 + (lease <> 0) * 8 ELSE 34 END \
                FROM cur WHERE key >= ? ORDER BY key
                """),
            select: connection.statement("SELECT * FROM cur WHERE key = ?"),
            delete: connection.statement("DELETE FROM cur WHERE key = ?"),
            insert: connection.statement("INSERT INTO cur VALUES(?, ?, ?, ?, ?)"))
        let bases = Table(
            start: .integer(0), inlineRowBytesMax: 4061, readsLongRows: false, columnCount: 3,
            sizes: connection.statement(
                "SELECT rev, length(data) + 18 FROM value_base WHERE rev >= ? ORDER BY rev"),
            select: connection.statement("SELECT * FROM value_base WHERE rev = ?"),
            delete: connection.statement("DELETE FROM value_base WHERE rev = ?"),
            insert: connection.statement("INSERT INTO value_base VALUES(?, ?, ?)"))
        tables = [changes, keys, bases]
    }

    /// Advances an unfinished pass; returns whether work remains.
    ///
    /// - Parameters:
    ///   - limit: the work allowed, as the number of key changes (such as puts) that would take equally long. The step
    ///     may exceed it by the work for 16 pages.
    ///   - pageLoadsMax: the budget of page reads from the database file; the step may use up to twice as many.
    public func step(
        _ pass: inout Pass, limit: Int, pageLoadsMax: Int = Compactor.pageLoadsPerStepMax
    ) throws(StorageError) -> Bool {
        let loads = connection.pageLoads
        let mayContinue = { [connection] in
            connection.pageLoads - loads < pageLoadsMax && !connection.isOverdue
        }
        var work = 0
        repeat {
            let table = tables[pass.table]
            let run = try measure(table, from: pass.resumeKey ?? table.start)
            pass.rowCount += run.rowCount
            var next = run.next
            if run.isSparse {
                let moved = try move(run, in: table, while: mayContinue)
                if moved < run.keys.count {
                    next = run.keys[moved]
                    pass.rowCount -= run.keys.count - moved
                }
                work += max(2 * run.rowCount, run.pageCount * Self.changesPerPage)
            } else {
                work += max(run.rowCount, run.visitCount) / Self.rowsPerChange
            }
            pass.resumeKey = next
            if next == nil {
                pass.table += 1
                // The last table, `value_base`, does not exist in storage format 1.
                let hasBases = try Schema.hasTable(BaseTable.name, on: connection)
                guard pass.table < tables.count - (hasBases ? 0 : 1) else { return false }
            }
        } while work < limit && mayContinue()
        return true
    }

    /// Reads keys and sizes of the rows on the next pages.
    private func measure(_ table: Table, from start: Value) throws(StorageError) -> Run {
        var run = Run()
        defer { table.sizes.reset() }
        table.sizes.bind(1, start)
        _ = connection.takePageVisits()
        while try table.sizes.step() {
            let key = table.sizes.value(0)
            let rowBytes = Int(table.sizes.integer(1))
            let fitsOnPage = rowBytes <= table.inlineRowBytesMax
            let visits = connection.takePageVisits()
            if visits > 0 {
                guard run.pageCount < Self.pagesPerRun, run.visitCount < 2 * Self.pagesPerRun else {
                    run.next = key
                    break
                }
                run.visitCount += visits
                // A visit means that the scan reached another page. Count one page at most, because the first seek also
                // visits interior pages. Count none if the visits may have been to a long row's overflow pages.
                if fitsOnPage || !table.readsLongRows { run.pageCount += 1 }
            }
            run.add(rowBytes: Self.bytesOnPage(rowBytes, inlineRowMax: table.inlineRowBytesMax))
            // Leave long rows in place: rewriting their overflow pages would cost more than moving them gains.
            if fitsOnPage { run.keys.append(key) }
        }
        return run
    }

    /// The bytes of a row that are stored on its B-tree page rather than on overflow pages.
    private static func bytesOnPage(_ rowBytes: Int, inlineRowMax: Int) -> Int {
        guard rowBytes > longRowBytesMin else { return rowBytes }
        let rest = (rowBytes - longRowBytesMin) % overflowPageBytes
        let bytes = longRowBytesMin + rest
        return bytes > inlineRowMax + sizeTolerance ? longRowBytesMin : bytes
    }

    /// Deletes and reinserts the run's rows, 1.25 pages' worth at a time; returns the number of rows moved.
    ///
    /// With smaller groups SQLite does not merge pages, and with larger groups it fills them less. Moving a key that
    /// has a lease may read a page of the lease index from disk, so `mayContinue` is checked after each group.
    private func move(
        _ run: Run, in table: Table, while mayContinue: () -> Bool
    ) throws(StorageError) -> Int {
        let divisor = 4 * run.pageCount
        let rowsPerBatch = (5 * run.keys.count + divisor - 1) / divisor
        var rest = run.keys[...]
        while !rest.isEmpty {
            var rows: [[Value]] = []
            for key in rest.prefix(rowsPerBatch) {
                rows.append(try columns(of: key, in: table))
                table.delete.bind(1, key)
                try table.delete.run()
            }
            rest = rest.dropFirst(rowsPerBatch)
            for row in rows {
                for (index, value) in row.enumerated() {
                    table.insert.bind(Int32(index) + 1, value)
                }
                try table.insert.run()
            }
            guard mayContinue() else { break }
        }
        return run.keys.count - rest.count
    }

    private func columns(of key: Value, in table: Table) throws(StorageError) -> [Value] {
        defer { table.select.reset() }
        table.select.bind(1, key)
        guard try table.select.step() else { throw KeyReader.missingRowError }
        return (0..<table.columnCount).map { table.select.value($0) }
    }
}

extension Statement {
    fileprivate func bind(_ index: Int32, _ value: Defragmenter.Value) {
        switch value {
        case .integer(let number): bind(index, number)
        case .bytes(let bytes): bytes.withUnsafeBytes { bind(index, copying: $0) }
        case .text(let bytes): bytes.withUnsafeBytes { bind(index, text: $0, isCopied: true) }
        case .null: bindNull(index)
        }
    }

    fileprivate func value(_ column: Int32) -> Defragmenter.Value {
        switch storageClass(column) {
        case .blob: .bytes(Array(bytes(column)))
        case .text: .text(Array(bytes(column)))
        case .other: isNull(column) ? .null : .integer(integer(column))
        }
    }
}
