// Connection.swift: one SQLite connection, owned by one thread.
// Belongs here: opening, running SQL, turning result codes into StorageError. Never here: what the SQL means.
// Source: sqlite.org/c3ref; NOMUTEX because each connection has exactly one owner.

internal import CSQLite

/// Process-wide SQLite configuration.
enum SQLiteLibrary {
    private static let result: Int32 = {
        let code = martlet_sqlite_configure()
        return code == SQLITE_OK ? MemoryAllowance.install() : code
    }()

    /// Configures SQLite on the first call, which must precede any other use of SQLite.
    static func configure() {
        precondition(result == SQLITE_OK, "SQLite was in use before it was configured: \(result)")
    }
}

/// An SQLite connection; confined to the thread of its owner.
public final class Connection {
    /// The raw handle, for calls that have no wrapper here.
    package let handle: OpaquePointer
    /// The page store's record of this connection, which holds its counters and flags; nil for an ordinary SQLite file.
    var slot: UnsafeMutablePointer<ReaderSlot>?
    /// Lets an UPDATE report its row's previous values; created on first use and shared by all statements.
    private(set) lazy var formerRow = FormerRow(handle: handle)
    /// The handles of released statements by their SQL; nil unless the owner repeats a fixed set of statements.
    var spareStatements: [String: OpaquePointer]?

    /// Opens `path` through the named VFS, or through SQLite's default VFS if `vfs` is nil.
    ///
    /// - Parameter readOnly: whether to open read-only, in which case the file must exist.
    public init(path: String, vfs: String? = nil, readOnly: Bool = false) throws(StorageError) {
        SQLiteLibrary.configure()
        var opened: OpaquePointer?
        let access = readOnly ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE
        let code = sqlite3_open_v2(path, &opened, access | SQLITE_OPEN_NOMUTEX, vfs)
        guard code == SQLITE_OK, let opened else {
            let text = opened.map { String(cString: sqlite3_errmsg($0)) } ?? "out of memory"
            sqlite3_close_v2(opened)
            throw .sqlite(code: code, message: "open \(path): \(text)")
        }
        handle = opened
        sqlite3_extended_result_codes(opened, 1)
    }

    deinit {
        for statement in (spareStatements ?? [:]).values { sqlite3_finalize(statement) }
        sqlite3_close_v2(handle)
    }

    /// The number of pages read from the database file for this connection so far; 0 for an ordinary SQLite file.
    ///
    /// Each read takes microseconds if the OS has cached the page, and 1 to 2 ms otherwise.
    public var pageLoads: Int {
        guard let slot else { return 0 }
        return slot.pointee.pageLoads
    }

    /// Whether the writer has exceeded its time budget and should stop early; stays set until the owner resets it.
    ///
    /// Row and page limits are not enough, because very long keys can make a lookup 1,000 times slower.
    public var isOverdue: Bool {
        get { slot?.pointee.isOverdue ?? false }
        set { slot?.pointee.isOverdue = newValue }
    }

    /// Counts the rows that this connection has inserted, updated or deleted; it wraps around.
    package var changeCounter: Int32 { sqlite3_total_changes(handle) }

    /// The number of page accesses (cache hits and misses) since the last call; a table scan accesses each page once.
    func takePageVisits() -> Int {
        take(SQLITE_DBSTATUS_CACHE_HIT) + take(SQLITE_DBSTATUS_CACHE_MISS)
    }

    private func take(_ counter: Int32) -> Int {
        var count: Int32 = 0
        var highest: Int32 = 0
        let code = sqlite3_db_status(handle, counter, &count, &highest, 1)
        precondition(code == SQLITE_OK, "counter \(counter): result \(code)")
        return Int(count)
    }

    /// Whether this is a page store's reader inside a transaction, so that its file has exactly what SQL would see.
    var canReadPages: Bool {
        slot != nil && sqlite3_db_readonly(handle, "main") == 1
            && sqlite3_get_autocommit(handle) == 0
    }

    /// Reads a page through the VFS, which verifies it; requires `canReadPages`.
    func read(page: UInt32, into buffer: UnsafeMutableRawBufferPointer) throws(StorageError) {
        var file: UnsafeMutablePointer<sqlite3_file>?
        sqlite3_file_control(handle, nil, SQLITE_FCNTL_FILE_POINTER, &file)
        let offset = Int64(page - 1) << PageLimits.pageShift
        let code = file?.pointee.pMethods.pointee.xRead(
            file, buffer.baseAddress, Int32(buffer.count), offset)
        guard code == SQLITE_OK else {
            throw .sqlite(code: code ?? SQLITE_MISUSE, message: "cannot read page \(page)")
        }
    }

    /// Runs one or more statements, discarding rows.
    public func execute(_ sql: String) throws(StorageError) {
        let code = sqlite3_exec(handle, sql, nil, nil, nil)
        guard code == SQLITE_OK else { throw failure(code, during: sql) }
    }

    /// Frees the pages in SQLite's cache that no statement or transaction is using.
    public func releaseCache() {
        sqlite3_db_release_memory(handle)
    }

    /// Creates a reusable statement, which is prepared on first use.
    public func statement(_ sql: String) -> Statement {
        Statement(sql, on: self)
    }

    /// Runs a query and returns the integer in its first column; nil if there is no row or the column is NULL.
    public func integer(_ sql: String) throws(StorageError) -> Int64? {
        let statement = statement(sql)
        guard try statement.step(), !statement.isNull(0) else { return nil }
        return statement.integer(0)
    }

    /// A closure that interrupts the running statements; any thread may call it while the connection is open.
    ///
    /// A statement that starts while an interrupted one is still running is interrupted too. If no statement is
    /// running, the call has no effect.
    public var interrupter: @Sendable () -> Void {
        let address = UInt(bitPattern: handle)
        return { sqlite3_interrupt(OpaquePointer(bitPattern: address)) }
    }

    /// Turns a result code into an error that names what was being done.
    func failure(_ code: Int32, during what: String) -> StorageError {
        .sqlite(
            code: code, message: "\(String(cString: sqlite3_errmsg(handle))) (\(what.prefix(120)))")
    }
}
