// Connection.swift: one SQLite connection, owned by one thread.
// Belongs here: opening, running SQL, turning result codes into StorageError. Never here: what the SQL means.
// Source: sqlite.org/c3ref; NOMUTEX because each connection has exactly one owner.

internal import CSQLite

/// Settings of SQLite for the whole process.
enum SQLiteLibrary {
    private static let result: Int32 = {
        let code = martlet_sqlite_configure()
        return code == SQLITE_OK ? MemoryAllowance.install() : code
    }()

    /// Makes the settings, the first time it is called; to be called before anything else of SQLite is.
    static func configure() {
        precondition(result == SQLITE_OK, "SQLite was in use before it was configured: \(result)")
    }
}

/// An SQLite connection; confined to the thread of its owner.
public final class Connection {
    /// The raw handle, for calls that have no wrapper here.
    package let handle: OpaquePointer
    /// Where the page store counts for this connection; nil on a plain database.
    var slot: UnsafeMutablePointer<ReaderSlot>?
    /// Made at first use; one for all statements of the connection.
    private(set) lazy var formerRow = FormerRow(handle: handle)

    /// Opens `path` through the named VFS, or SQLite's own if nil.
    ///
    /// - Parameter readOnly: opens without the right to write; the file must exist.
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
        sqlite3_close_v2(handle)
    }

    /// Pages that had to be read from the database file for this connection so far; 0 on a plain database.
    ///
    /// The system may have them in memory: then each takes microseconds, else a millisecond or two.
    public var pageLoads: Int {
        guard let slot else { return 0 }
        return slot.pointee.pageLoads
    }

    /// Whether the writer's work has taken so long that it should end early, until its owner resets this.
    ///
    /// Counts of rows and pages miss some costs: beside long keys, a lookup takes a thousand times as long.
    public var isOverdue: Bool {
        get { slot?.pointee.isOverdue ?? false }
        set { slot?.pointee.isOverdue = newValue }
    }

    /// Pages that statements have come to since this was asked last, whether or not they had to be read.
    ///
    /// One that passes over a table comes to each of its pages once.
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

    /// Runs one or more statements, discarding rows.
    public func execute(_ sql: String) throws(StorageError) {
        let code = sqlite3_exec(handle, sql, nil, nil, nil)
        guard code == SQLITE_OK else { throw failure(code, during: sql) }
    }

    /// Frees the pages in SQLite's cache that no statement or transaction is using.
    public func releaseCache() {
        sqlite3_db_release_memory(handle)
    }

    /// A statement that will be used many times; it is prepared at its first use.
    public func statement(_ sql: String) -> Statement {
        Statement(sql, on: self)
    }

    /// The single integer of a query, or nil if it has no row or the column is NULL.
    public func integer(_ sql: String) throws(StorageError) -> Int64? {
        let statement = statement(sql)
        guard try statement.step(), !statement.isNull(0) else { return nil }
        return statement.integer(0)
    }

    /// Makes what runs fail, and what begins while any statement is under way; without one it does nothing.
    ///
    /// Any thread may call it for as long as the connection is open.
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
