// Statement.swift: a prepared statement with typed binding and columns that are not copied.
// Belongs here: bind, step, column. Never here: SQL text.
// Source: sqlite.org/c3ref/bind_blob.html and column_blob.html (lifetimes).

internal import CSQLite

/// A statement, prepared when it is first used and reused for the life of its connection.
///
/// Preparing costs more than most statements do, and a connection never needs some of those it has: leaders and readers
/// begin sooner without. What is wrong with the SQL, or keeps SQLite from reading the schema, is thrown by the first
/// `step`.
///
/// Bound bytes are not copied, unless `bind(_:copying:)` says so: they must stay valid until `reset`,
/// which the closures of the callers guarantee. Column bytes are valid until the next `step` or `reset`.
public final class Statement {
    private let sql: String
    /// Nil until it is prepared.
    private var handle: OpaquePointer?
    /// Why it could not be prepared, or not have its parameters.
    private var deferredError: StorageError?
    /// SQLite's count of steps at the last `takeWork`.
    private var countedSteps: Int32 = 0
    // Keeps the connection open for as long as a statement may run on it.
    private let connection: Connection
    // SQLITE_TRANSIENT, a cast that the importer can't see.
    static let transient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)

    init(_ sql: String, on connection: Connection) {
        self.sql = sql
        self.connection = connection
    }

    deinit {
        sqlite3_finalize(handle)
    }

    /// The handle; nil if the statement could not be prepared, which `step` tells.
    @inline(__always)
    private var prepared: OpaquePointer? { handle ?? prepare() }

    // Once only: parameters are bound before the first step, and would be missing if a later attempt succeeded.
    private func prepare() -> OpaquePointer? {
        guard deferredError == nil else { return nil }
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

    /// Binds a copy of bytes, for statements that are stepped after the bytes' owner is out of sight.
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

    /// Has `step` tell that there is no memory for a copy: work with an allowance ends by it, not the process.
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

    /// Makes the statement ready for the next use; bound bytes may go afterwards.
    @inline(__always)
    public func reset() {
        // The code repeats the error of the last step, which was thrown there.
        sqlite3_reset(handle)
    }

    /// The steps that SQLite's machine took since this was asked last: also for rows that it passed over.
    @inline(__always)
    func takeWork() -> Int {
        guard let handle else { return 0 }
        // SQLite calls the progress handler by this counter. With a reset, a short statement would never reach it.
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

    /// The length of the bytes in a column, without reading them.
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

    /// How SQLite stores a value.
    enum StorageClass {
        case blob, text
        /// A number or NULL.
        case other
    }

    /// The storage class of a column of the current row.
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
