// Defragmenter.swift: repacks the rows of half-empty pages, in small steps.
// Belongs here: which rows move. Never here: when a pass begins, and its pace (Member/Background).
// Source: sqlite.org/fileformat2.html, 1.6 (what of a row is on its table's own page). Measured with rows deleted at
// random: of 256 bytes and two fifths gone, 97 % of the pages were still in use, and 62 % after a pass; ideal are 59 %.

/// Deletes rows of the key tables and reinserts them unchanged, inside the writer's open transaction; confined to the
/// replica loop.
///
/// SQLite merges a page with its neighbors only once two thirds of it are free, and nothing is ever inserted between
/// old revisions, so compacting small values may free almost no pages. When rows are reinserted, SQLite fills each page
/// before it starts the next. Full pages are only read.
public final class Defragmenter {
    /// One way through the key tables, of which each step takes a part.
    public struct Pass {
        /// Rows that were met so far.
        public fileprivate(set) var rowCount = 0
        fileprivate var table = 0
        /// Where it goes on in the table; nil at its beginning.
        fileprivate var resumeKey: Value?

        /// A pass that begins.
        public init() {}
    }

    /// A column as it is stored.
    fileprivate enum Value {
        case integer(Int64)
        case bytes([UInt8])
        case text([UInt8])
        case null
    }

    private struct Table {
        /// What comes before all keys.
        let start: Value
        /// The most bytes that a row may take of a page and have nothing elsewhere.
        let inlineRowBytesMax: Int
        /// Whether `sizes` has to read the other pages of a long row, too.
        let readsLongRows: Bool
        let columnCount: Int32
        /// From a key on: each key, and what its row takes with all that SQLite adds.
        ///
        /// Behind a long key the numbers may be on another page: they are not looked at there.
        let sizes: Statement
        let select: Statement
        let delete: Statement
        let insert: Statement
    }

    /// Pages that are neighbours in a table.
    private struct Run {
        /// The rows that may move.
        var keys: [Value] = []
        /// The first key behind them; nil at the end of the table.
        var next: Value?
        var rowCount = 0
        var pageCount = 0
        /// All pages that were come to.
        var visitCount = 0
        /// Pages that the rows would fill one after the other.
        private var neededCount = 0
        private var filledBytes = 0

        mutating func add(rowBytes: Int) {
            rowCount += 1
            filledBytes += rowBytes
            guard neededCount == 0 || filledBytes > Defragmenter.pageBytes else { return }
            neededCount += 1
            filledBytes = rowBytes
        }

        /// Whether enough pages would become free.
        var isSparse: Bool {
            neededCount < pageCount
                && (pageCount - neededCount) * Defragmenter.minGainDivisor >= pageCount
        }
    }

    /// Rows are moved where that frees one in so many pages: each byte freed costs some two to six of log.
    public static let minGainDivisor = 8
    /// Pages that are looked at, and packed, together.
    private static let pagesPerRun = 16
    /// What rows can take of a page.
    private static let pageBytes = PageLimits.pageBytes - 8
    /// What is at least on the table's page of a row that is continued elsewhere, and what each further page has of it.
    private static let longRowBytesMin = 489
    private static let overflowPageBytes = PageLimits.pageBytes - 4
    /// By so much the size of a row may be wrong.
    private static let sizeTolerance = 32
    /// Rows that are read in the time of a change, and changes that take as long as writing down a page.
    private static let rowsPerChange = 4
    private static let changesPerPage = 16

    private let connection: Connection
    private let tables: [Table]

    /// The statements on a connection.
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

    /// Goes on with a pass that has not ended; returns whether there is more of it.
    ///
    /// - Parameters:
    ///   - limit: the step takes about as long as so many changes of keys, and up to 16 pages more.
    ///   - pageLoadsMax: pages to read from the database file, and as many more.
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
                // The last table does not exist in format 1.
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
                // To the first row there are several.
                if fitsOnPage || !table.readsLongRows { run.pageCount += 1 }
            }
            run.add(rowBytes: Self.bytesOnPage(rowBytes, inlineRowMax: table.inlineRowBytesMax))
            // To write the other pages of a long row anew would cost more than it frees.
            if fitsOnPage { run.keys.append(key) }
        }
        return run
    }

    /// How much of a row is on its table's own page.
    private static func bytesOnPage(_ rowBytes: Int, inlineRowMax: Int) -> Int {
        guard rowBytes > longRowBytesMin else { return rowBytes }
        let rest = (rowBytes - longRowBytesMin) % overflowPageBytes
        let bytes = longRowBytesMin + rest
        return bytes > inlineRowMax + sizeTolerance ? longRowBytesMin : bytes
    }

    /// Takes out what a page and a quarter of it have, puts that in again, and so on.
    ///
    /// With less at a time SQLite does not merge pages, with more it fills them less. Where keys have leases each row
    /// may need a page of their index, too: so it goes on only while it may, and says how many rows it has moved.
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
