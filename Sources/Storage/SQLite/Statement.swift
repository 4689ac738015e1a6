// Statement.swift: a prepared statement with typed binding and zero-copy column access.
// Belongs here: bind, step, column. Never here: SQL text.
// Source: sqlite.org/c3ref/bind_blob.html and column_blob.html (lifetimes).

internal import CSQLite

/// A statement, prepared when it is first used and reused for the life of its connection.
///
/// Preparing costs more than running most statements, and some are never used, so lazy preparation lets leaders and
/// readers start sooner. SQL errors and failures to read the schema are thrown by the first `step`.
///
/// Except with `bind(_:copying:)`, bound bytes are not copied, and the caller must keep them valid until `reset`.
/// Column bytes are valid until the next `step` or `reset`.
public final class Statement {
    private let sql: String
    private var handle: OpaquePointer?
    /// An error from preparing or binding, which `step` and `run` throw.
    private var deferredError: StorageError?
    /// SQLite's VM step counter at the last `takeStepCount`.
    private var countedSteps: Int32 = 0
    // Keeps the connection open for as long as a statement may run on it.
    private let connection: Connection
    // SQLITE_TRANSIENT, which Swift cannot import because the C macro is a cast.
    static let transient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)

    init(_ sql: String, on connection: Connection) {
        self.sql = sql
        self.connection = connection
    }

    deinit {
        if let handle, connection.spareStatements != nil {
            sqlite3_reset(handle)
            sqlite3_clear_bindings(handle)
            sqlite3_finalize(connection.spareStatements?.updateValue(handle, forKey: sql))
        } else {
            sqlite3_finalize(handle)
        }
    }

    /// The handle, prepared on demand; nil if preparing failed, in which case `step` throws.
    @inline(__always)
    private var prepared: OpaquePointer? { handle ?? prepare() }

    // A failed attempt is never retried: `bind` does nothing without a handle, so a statement that was prepared by a
    // later attempt could run with parameters missing.
    private func prepare() -> OpaquePointer? {
        guard deferredError == nil else { return nil }
        if let spare = connection.spareStatements?.removeValue(forKey: sql) {
            handle = spare
            return spare
        }
        // For the same reason, reading the schema must not stop at an uncached page.
        let waits = connection.slot?.pointee.waitsForDisk ?? true
        connection.slot?.pointee.waitsForDisk = true
        defer { connection.slot?.pointee.waitsForDisk = waits }
        let code = sqlite3_prepare_v3(
            connection.handle, sql, -1, UInt32(SQLITE_PREPARE_PERSISTENT), &handle, nil)
        if code != SQLITE_OK { deferredError = connection.failure(code, during: sql) }
        return handle
    }

    /// Binds an integer; parameters count from 1.
    @inline(__always)
    public func bind(_ index: Int32, _ value: Int64) {
        guard let prepared else { return }
        let code = sqlite3_bind_int64(prepared, index, value)
        precondition(code == SQLITE_OK, "bind \(index): result \(code)")
    }

    /// Binds bytes without copying them; an empty range is an empty blob, not NULL.
    @inline(__always)
    public func bind(_ index: Int32, _ bytes: UnsafeRawBufferPointer) {
        bind(index, bytes, nil)
    }

    /// Binds a copy of the bytes, for statements that are stepped after the original buffer is released.
    public func bind(_ index: Int32, copying bytes: UnsafeRawBufferPointer) {
        bind(index, bytes, Self.transient)
    }

    @inline(__always)
    private func bind(
        _ index: Int32, _ bytes: UnsafeRawBufferPointer, _ keeping: sqlite3_destructor_type?
    ) {
        guard let prepared else { return }
        let code =
            bytes.count == 0
            ? sqlite3_bind_zeroblob(prepared, index, 0)
            : sqlite3_bind_blob(prepared, index, bytes.baseAddress, Int32(bytes.count), keeping)
        if code != SQLITE_OK { failBind(index, code) }
    }

    /// Binds bytes as TEXT; SQLite stores them as they are, whether or not they are UTF-8.
    func bind(_ index: Int32, text bytes: UnsafeRawBufferPointer, isCopied: Bool = false) {
        guard let prepared else { return }
        let code = sqlite3_bind_text(
            prepared, index, bytes.baseAddress, Int32(bytes.count), isCopied ? Self.transient : nil)
        if code != SQLITE_OK { failBind(index, code) }
    }

    /// Binds NULL.
    public func bindNull(_ index: Int32) {
        guard let prepared else { return }
        let code = sqlite3_bind_null(prepared, index)
        precondition(code == SQLITE_OK, "bind \(index): result \(code)")
    }

    /// Binds text, copied by SQLite.
    public func bind(_ index: Int32, _ text: String) {
        guard let prepared else { return }
        let code = sqlite3_bind_text(prepared, index, text, -1, Self.transient)
        if code != SQLITE_OK { failBind(index, code) }
    }

    /// Saves an out-of-memory error for `step` to throw: exceeding a `MemoryAllowance` must not crash the process.
    private func failBind(_ index: Int32, _ code: Int32) {
        precondition(code == SQLITE_NOMEM, "bind \(index): result \(code)")
        deferredError = connection.failure(code, during: sql)
        sqlite3_finalize(handle)
        handle = nil
    }

    /// Advances to the next row; false when there is none.
    @inline(__always)
    public func step() throws(StorageError) -> Bool {
        let code = sqlite3_step(prepared)
        if code == SQLITE_ROW { return true }
        if code == SQLITE_DONE { return false }
        throw failure(code)
    }

    /// Whether the last `step` found a row, and `reset` has not been called since.
    public var hasRow: Bool { sqlite3_data_count(handle) > 0 }

    /// Runs a statement that returns no rows, and makes it ready for the next use.
    @inline(__always)
    public func run() throws(StorageError) {
        let code = sqlite3_step(prepared)
        guard code == SQLITE_DONE else { throw failure(code) }
        sqlite3_reset(handle)
    }

    /// Makes the statement ready for the next use; bound bytes may be released afterwards.
    @inline(__always)
    public func reset() {
        // The result is ignored: it only repeats the error that the last `step` already threw.
        sqlite3_reset(handle)
    }

    /// The number of SQLite VM steps since the last call, including steps spent on rows that were filtered out.
    @inline(__always)
    func takeStepCount() -> Int {
        guard let handle else { return 0 }
        // Take the difference instead of resetting the counter. SQLite calls the progress handler each time this
        // counter has grown by a set amount, so with resets it would never call the handler for short statements.
        let steps = sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_VM_STEP, 0)
        defer { countedSteps = steps }
        return Int(UInt32(bitPattern: steps &- countedSteps))
    }

    /// The integer in a column of the current row; columns count from 0.
    @inline(__always)
    public func integer(_ column: Int32) -> Int64 {
        sqlite3_column_int64(handle, column)
    }

    /// The bytes in a column of the current row; NULL is empty.
    @inline(__always)
    public func bytes(_ column: Int32) -> UnsafeRawBufferPointer {
        let start = sqlite3_column_blob(handle, column)
        return UnsafeRawBufferPointer(
            start: start, count: Int(sqlite3_column_bytes(handle, column)))
    }

    /// The length in bytes of a column of the current row.
    @inline(__always)
    public func count(_ column: Int32) -> Int {
        Int(sqlite3_column_bytes(handle, column))
    }

    /// The text in a column of the current row.
    public func text(_ column: Int32) -> String {
        String(decoding: bytes(column), as: UTF8.self)
    }

    /// Whether a column of the current row is NULL.
    @inline(__always)
    public func isNull(_ column: Int32) -> Bool {
        sqlite3_column_type(handle, column) == SQLITE_NULL
    }

    enum StorageClass {
        case blob, text
        /// A number or NULL.
        case other
    }

    @inline(__always)
    func storageClass(_ column: Int32) -> StorageClass {
        switch sqlite3_column_type(handle, column) {
        case SQLITE_BLOB: .blob
        case SQLITE_TEXT: .text
        default: .other
        }
    }

    private func failure(_ code: Int32) -> StorageError {
        if let deferredError { return deferredError }
        let error = connection.failure(code, during: sql)
        sqlite3_reset(handle)
        return error
    }
}
