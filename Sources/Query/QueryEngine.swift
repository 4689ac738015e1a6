// QueryEngine.swift: executes one SQL statement on the pages of one committed state and encodes its rows.
// Belongs here: preparing, stepping, encoding, SQLite's limits. Never here: where it runs (Query.swift).
// Invariant: nothing that a client sends reaches the stored tables except through the views.

internal import CSQLite
internal import Etcd
internal import Glibc
internal import Storage

/// One statement in SQLite; used by one thread at a time.
///
/// A statement can crash SQLite or never return, so a server runs this only in a worker process.
final class QueryEngine: QueryExecution {
    /// SQLite's page cache gets only an eighth of the memory limit, because a scan rarely rereads a page.
    private var cacheKiB: Int { job.memoryBytesMax / 8 / 1024 }
    /// A response message is sent once it has this many bytes.
    private static let partBytes = 32 << 10
    /// SQLite calls the progress handler after this many steps: about 30 us.
    private static let stepsPerCheck: Int32 = 1000
    /// Longer LIKE patterns would take seconds for one long value.
    private static let patternBytesMax: Int32 = 1000
    private static let virtualTables = (View.all.map(\.name) + ["json_each", "json_tree"])
        .joined(separator: ", ")

    private let job: QueryJob
    private let pages: ReadAhead
    private let allowance: MemoryAllowance
    private let shouldContinue: () -> Bool
    private var connection: Connection?
    /// Provides the SQL functions with which the views decode stored values.
    private var values: StoredValueSQL?
    private var statement: OpaquePointer?
    private var sql: String { job.sql }

    /// - Parameter shouldContinue: polled while SQLite works; false fails the query as stopped.
    init(_ job: QueryJob, on source: any PageSource, shouldContinue: @escaping () -> Bool) {
        self.job = job
        self.shouldContinue = shouldContinue
        pages = ReadAhead(source)
        allowance = MemoryAllowance(byteCount: job.memoryBytesMax)
    }

    deinit {
        sqlite3_finalize(statement)
    }

    func next() throws(QueryFailure) -> [UInt8]? {
        try allowance.use { () throws(QueryFailure) in try readPart() }
    }

    private func readPart() throws(QueryFailure) -> [UInt8]? {
        var writer = ProtoWriter(capacity: Self.partBytes + 4096)
        if connection == nil {
            try begin()
            for column in 0..<sqlite3_column_count(statement) {
                let name = sqlite3_column_name(statement, column).map { String(cString: $0) } ?? ""
                writer.string(QueryPart.Field.column, name, keepsDefault: true)
            }
        }
        while statement != nil, writer.count < Self.partBytes {
            let code = sqlite3_step(statement)
            if code == SQLITE_ROW {
                for column in 0..<sqlite3_column_count(statement) {
                    write(column, &writer)
                    guard writer.count <= min(Query.partBytesMax, job.memoryBytesMax) else {
                        throw .limitExceeded("a result row is too long: select fewer columns")
                    }
                }
                continue
            }
            guard code == SQLITE_DONE else { throw failure(code) }
            sqlite3_finalize(statement)
            statement = nil
        }
        return writer.count > 0 ? writer.take() : nil
    }

    private func write(_ column: Int32, _ writer: inout ProtoWriter) {
        typealias Field = QueryPart.Field
        func bytes() -> UnsafeRawBufferPointer {
            let start = sqlite3_column_blob(statement, column)
            return UnsafeRawBufferPointer(
                start: start, count: Int(sqlite3_column_bytes(statement, column)))
        }
        switch sqlite3_column_type(statement, column) {
        case SQLITE_INTEGER:
            writer.int64(Field.integer, sqlite3_column_int64(statement, column), keepsDefault: true)
        case SQLITE_FLOAT:
            writer.uint64(
                Field.real, sqlite3_column_double(statement, column).bitPattern, keepsDefault: true)
        case SQLITE_TEXT: writer.bytes(Field.text, bytes(), keepsDefault: true)
        case SQLITE_BLOB: writer.bytes(Field.blob, bytes(), keepsDefault: true)
        default: writer.uint64(Field.null, 0, keepsDefault: true)
        }
    }
}

// MARK: preparing

extension QueryEngine {
    /// Opens a connection to the pinned state and compiles the statement.
    private func begin() throws(QueryFailure) {
        let connection: Connection
        do throws(StorageError) {
            connection = try ReadOnlyVFS.connect(to: pages)
            self.connection = connection
            values = StoredValueSQL(connection: connection)
            ViewModule.add(to: connection.handle)
            Functions.add(to: connection.handle)
            applyLimits(connection.handle)
            // Keys are bytes, so LIKE is case-sensitive, which also lets it use the key index.
            // The last SELECT makes SQLite declare the virtual tables now; the authorizer would reject that as a write.
            try connection.execute(
                """
                PRAGMA temp_store = MEMORY; PRAGMA cache_size = -\(cacheKiB); PRAGMA case_sensitive_like = ON; \
                BEGIN; SELECT 1 FROM meta LIMIT 1; SELECT 1 FROM \(Self.virtualTables) LIMIT 0
                """)
            try job.statistics.add(to: connection, for: sql)
        } catch {
            guard case .sqlite(let code, _) = error else { throw .store(error) }
            throw failure(code)
        }
        try compile(on: connection.handle)
    }

    private func applyLimits(_ connection: OpaquePointer) {
        sqlite3_limit(connection, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, Self.patternBytesMax)
        sqlite3_limit(connection, SQLITE_LIMIT_LENGTH, Int32(Functions.valueBytesMax))
        sqlite3_progress_handler(
            connection, Self.stepsPerCheck,
            { context in
                guard let context else { return 1 }
                return Unmanaged<QueryEngine>.fromOpaque(context)._withUnsafeGuaranteedRef {
                    $0.shouldContinue() ? 0 : 1
                }
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    private func compile(on connection: OpaquePointer) throws(QueryFailure) {
        let authorizer = Authorizer()
        let (code, isSingleStatement) = authorizer.authorizing(connection) {
            sql.withCString { text in
                var rest: UnsafePointer<CChar>?
                let code = sqlite3_prepare_v3(connection, text, -1, 0, &statement, &rest)
                guard code == SQLITE_OK else { return (code, true) }
                // Trailing comments and whitespace do not count as a second statement.
                var second: OpaquePointer?
                let next = sqlite3_prepare_v3(connection, rest, -1, 0, &second, nil)
                defer { sqlite3_finalize(second) }
                return (code, next == SQLITE_OK && second == nil)
            }
        }
        if let refusal = authorizer.refusal { throw .refused(refusal) }
        guard code == SQLITE_OK else { throw failure(code) }
        guard isSingleStatement else { throw .refused("one statement at a time") }
        guard sqlite3_stmt_readonly(statement) != 0 else {
            throw .refused(Authorizer.readOnlyMessage)
        }
        for name in authorizer.sources.sorted() where isBuiltIn(name, connection) {
            authorizer.refuse(table: name)
        }
        if let refusal = authorizer.refusal { throw .refused(refusal) }
        // An EXPLAIN statement only lists its bytecode and reads no table.
        if statement != nil, sqlite3_stmt_isexplain(statement) == 0 {
            try checkProgram(on: connection)
        }
    }

    /// Whether a name refers to a built-in virtual table, such as pragma_table_info.
    private func isBuiltIn(_ name: String, _ connection: OpaquePointer) -> Bool {
        // Leave stored tables to `checkProgram`: a common table expression may reuse their names.
        guard
            sqlite3_table_column_metadata(connection, nil, name, nil, nil, nil, nil, nil, nil)
                != SQLITE_OK
        else { return false }
        var source: OpaquePointer?
        defer { sqlite3_finalize(source) }
        return sqlite3_prepare_v3(connection, "SELECT 1 FROM \"\(name)\"", -1, 0, &source, nil)
            == SQLITE_OK
    }

    /// Rejects bytecode that opens a stored table, because the authorizer is not told of every column in a join.
    ///
    /// The views read the stored tables through separate statements.
    private func checkProgram(on connection: OpaquePointer) throws(QueryFailure) {
        var program: OpaquePointer?
        defer { sqlite3_finalize(program) }
        var code = sqlite3_prepare_v3(connection, "EXPLAIN " + sql, -1, 0, &program, nil)
        guard code == SQLITE_OK else { throw failure(code) }
        while true {
            code = sqlite3_step(program)
            guard code == SQLITE_ROW else { break }
            // EXPLAIN's columns are addr, opcode, p1, p2, p3. Here p3 is the database; 0 has the stored tables.
            let step = sqlite3_column_text(program, 1).map { String(cString: $0) } ?? ""
            if ["OpenRead", "OpenWrite", "ReopenIdx"].contains(step),
                sqlite3_column_int(program, 4) == 0
            {
                throw .refused("there is no such table here: .help lists the tables")
            }
        }
        guard code == SQLITE_DONE else { throw failure(code) }
    }

    private func failure(_ code: Int32) -> QueryFailure {
        if let failure = pages.failure { return failure }
        switch code & 0xff {
        case SQLITE_INTERRUPT: return .stopped
        case SQLITE_NOMEM:
            return .limitExceeded(
                "the query exceeds its memory limit: sort and group fewer rows, or shorter ones"
            )
        default:
            guard let connection, let message = sqlite3_errmsg(connection.handle) else {
                return .refused("SQLite rejected the statement: result code \(code)")
            }
            let bytes = UnsafeRawBufferPointer(start: message, count: strlen(message))
            return .refused(QueryFailure.reason(bytes))
        }
    }
}
