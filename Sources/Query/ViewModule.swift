// ViewModule.swift: exposes the views as SQLite virtual tables.
// Belongs here: SQLite's callbacks and constraint pushdown. Never here: the statements that read the store
// (View.swift).
// Source: sqlite.org/vtab.html: a module without xCreate is an eponymous virtual table.

internal import CSQLite
internal import Glibc

/// The state of a virtual table; SQLite sees it as a `sqlite3_vtab`.
private struct OpenView {
    var base = sqlite3_vtab()
    let view: View
    let connection: OpaquePointer?

    /// A bit mask of the columns whose underlying tables exist in this store.
    var availableColumns: UInt64 {
        view.columns.enumerated().reduce(.max) { mask, item in
            guard let table = item.element.neededTable else { return mask }
            let code = sqlite3_table_column_metadata(
                connection, "main", table, nil, nil, nil, nil, nil, nil)
            return code == SQLITE_OK ? mask : mask & ~(1 << UInt64(item.offset))
        }
    }

    static func of(_ table: UnsafeMutablePointer<sqlite3_vtab>?) -> UnsafeMutablePointer<OpenView> {
        guard let table else { preconditionFailure("SQLite passed no table") }
        return UnsafeMutableRawPointer(table).assumingMemoryBound(to: OpenView.self)
    }
}

/// A virtual table cursor: a statement on the stored tables, which SQLite may restart with new operands.
private struct Cursor {
    var base = sqlite3_vtab_cursor()
    let connection: OpaquePointer?
    var statement: OpaquePointer?
    var isAtEnd = true

    static func of(_ cursor: UnsafeMutablePointer<sqlite3_vtab_cursor>?) -> UnsafeMutablePointer<
        Cursor
    > {
        guard let cursor else { preconditionFailure("SQLite passed no cursor") }
        return UnsafeMutableRawPointer(cursor).assumingMemoryBound(to: Cursor.self)
    }

    mutating func begin(
        _ text: UnsafePointer<CChar>, _ operands: UnsafeBufferPointer<OpaquePointer?>
    ) -> Int32 {
        if statement == nil || strcmp(sqlite3_sql(statement), text) != 0 {
            sqlite3_finalize(statement)
            statement = nil
            let code = sqlite3_prepare_v3(connection, text, -1, 0, &statement, nil)
            guard code == SQLITE_OK else { return code }
        }
        sqlite3_reset(statement)
        for (index, operand) in operands.enumerated() {
            let code = sqlite3_bind_value(statement, Int32(index + 1), operand)
            guard code == SQLITE_OK else { return code }
        }
        return next()
    }

    mutating func next() -> Int32 {
        let code = sqlite3_step(statement)
        isAtEnd = code != SQLITE_ROW
        return code == SQLITE_ROW || code == SQLITE_DONE ? SQLITE_OK : code
    }
}

enum ViewModule {
    /// Adds the views to a connection, and removes SQLite's other virtual tables except those for JSON.
    ///
    /// Depending on how the library was built, some of them (dbstat, sqlite_dbpage) expose raw pages.
    static func add(to connection: OpaquePointer) {
        let dropped = "json_each".withCString { each in
            "json_tree".withCString { tree in
                var kept: [UnsafePointer<CChar>?] = [each, tree, nil]
                return sqlite3_drop_modules(connection, &kept)
            }
        }
        precondition(dropped == SQLITE_OK, "removing virtual tables: result \(dropped)")
        for (index, view) in View.all.enumerated() {
            let code = sqlite3_create_module_v2(
                connection, view.name, methods.pointer,
                UnsafeMutableRawPointer(bitPattern: index + 1), nil)
            precondition(code == SQLITE_OK, "adding a view: result \(code)")
        }
    }

    /// The method table that all views share; never freed, because SQLite keeps a pointer to it.
    private struct Methods: @unchecked Sendable {
        // @unchecked Sendable: written once during initialization, and only read afterward.
        let pointer: UnsafeMutablePointer<sqlite3_module>
    }

    private static let methods: Methods = {
        let pointer = UnsafeMutablePointer<sqlite3_module>.allocate(capacity: 1)
        pointer.initialize(to: sqlite3_module())
        fillTable(&pointer.pointee)
        fillCursor(&pointer.pointee)
        return Methods(pointer: pointer)
    }()

    private static func fillTable(_ methods: inout sqlite3_module) {
        methods.xConnect = { connection, number, _, _, table, _ in
            let view = View.all[Int(bitPattern: number) - 1]
            let columns = view.columns.map { "\($0.name) \($0.type)" }.joined(separator: ", ")
            let code = sqlite3_declare_vtab(connection, "CREATE TABLE x(\(columns))")
            guard code == SQLITE_OK else { return code }
            let open = UnsafeMutablePointer<OpenView>.allocate(capacity: 1)
            open.initialize(to: OpenView(view: view, connection: connection))
            table?.pointee = UnsafeMutableRawPointer(open).assumingMemoryBound(
                to: sqlite3_vtab.self)
            return SQLITE_OK
        }
        methods.xDisconnect = { table in
            let open = OpenView.of(table)
            open.deinitialize(count: 1)
            open.deallocate()
            return SQLITE_OK
        }
        methods.xBestIndex = { table, indexInfo in
            guard let indexInfo else { return SQLITE_ERROR }
            return ViewModule.plan(OpenView.of(table).pointee, indexInfo)
        }
        methods.xOpen = { table, output in
            let cursor = UnsafeMutablePointer<Cursor>.allocate(capacity: 1)
            cursor.initialize(to: Cursor(connection: OpenView.of(table).pointee.connection))
            output?.pointee = UnsafeMutableRawPointer(cursor).assumingMemoryBound(
                to: sqlite3_vtab_cursor.self)
            return SQLITE_OK
        }
    }

    private static func fillCursor(_ methods: inout sqlite3_module) {
        methods.xClose = { cursor in
            let cursor = Cursor.of(cursor)
            sqlite3_finalize(cursor.pointee.statement)
            cursor.deallocate()
            return SQLITE_OK
        }
        methods.xFilter = { cursor, _, text, count, operands in
            guard let text else { return SQLITE_ERROR }
            return Cursor.of(cursor).pointee.begin(
                text, UnsafeBufferPointer(start: operands, count: Int(count)))
        }
        methods.xNext = { Cursor.of($0).pointee.next() }
        methods.xEof = { Cursor.of($0).pointee.isAtEnd ? 1 : 0 }
        methods.xColumn = { cursor, context, column in
            // Column 0 of the statement is the row ID.
            sqlite3_result_value(
                context, sqlite3_column_value(Cursor.of(cursor).pointee.statement, column + 1))
            return SQLITE_OK
        }
        methods.xRowid = { cursor, number in
            number?.pointee = sqlite3_column_int64(Cursor.of(cursor).pointee.statement, 0)
            return SQLITE_OK
        }
    }

    // MARK: planning

    /// Implements xBestIndex: chooses the constraints to push down, estimates the cost and builds the statement.
    private static func plan(
        _ open: OpenView, _ indexInfo: UnsafeMutablePointer<sqlite3_index_info>
    )
        -> Int32
    {
        let view = open.view
        var conditions = conditions(on: view, indexInfo)
        func isOnKey(_ condition: View.Condition) -> Bool {
            if case .key = view.columns[condition.column].lookup { true } else { false }
        }
        let hasKey = conditions.contains { isOnKey($0.1) && $0.1.comparison == "=" }
        // Scanning a revision range is faster than following the history of every key in a key range.
        if view.isHistory, !hasKey, conditions.contains(where: { !isOnKey($0.1) }) {
            conditions.removeAll { isOnKey($0.1) }
        }
        for (index, (constraintIndex, condition)) in conditions.enumerated() {
            indexInfo.pointee.aConstraintUsage[constraintIndex].argvIndex = Int32(index + 1)
            // Skip SQLite's recheck: it treats a text and a blob as different even if their bytes are equal.
            if isOnKey(condition) { indexInfo.pointee.aConstraintUsage[constraintIndex].omit = 1 }
        }
        var direction: String?
        if indexInfo.pointee.nOrderBy == 1, indexInfo.pointee.aOrderBy[0].iColumn == 0 {
            direction = indexInfo.pointee.aOrderBy[0].desc == 0 ? "ASC" : "DESC"
            indexInfo.pointee.orderByConsumed = 1
        }
        // A rough estimate, which SQLite uses to choose the join order.
        let isExact = conditions.contains { $0.1.comparison == "=" }
        indexInfo.pointee.estimatedRows = isExact ? 10 : conditions.isEmpty ? 1_000_000 : 10_000
        indexInfo.pointee.estimatedCost = Double(indexInfo.pointee.estimatedRows) * 2
        let text = view.statement(
            indexInfo.pointee.colUsed & open.availableColumns, where: conditions.map(\.1), direction
        )
        guard let copy = sqlite3_malloc64(UInt64(text.utf8.count + 1)) else { return SQLITE_NOMEM }
        text.withCString { copy.copyMemory(from: $0, byteCount: text.utf8.count + 1) }
        indexInfo.pointee.idxStr = copy.assumingMemoryBound(to: CChar.self)
        indexInfo.pointee.needToFreeIdxStr = 1
        return SQLITE_OK
    }

    /// The constraints that the view can evaluate, each with its index in `aConstraint`.
    private static func conditions(
        on view: View, _ indexInfo: UnsafeMutablePointer<sqlite3_index_info>
    ) -> [(Int, View.Condition)] {
        (0..<Int(indexInfo.pointee.nConstraint)).compactMap { constraintIndex in
            let constraint = indexInfo.pointee.aConstraint[constraintIndex]
            // Stored keys are ordered bytewise, so only the BINARY collation can be pushed down.
            guard constraint.usable != 0, constraint.iColumn >= 0,
                let comparison = comparisonOperator(constraint.op),
                let lookup = view.columns[Int(constraint.iColumn)].lookup,
                strcmp(sqlite3_vtab_collation(indexInfo, Int32(constraintIndex)), "BINARY") == 0
            else { return nil }
            if case .number = lookup, comparison != "=" { return nil }
            return (
                constraintIndex,
                View.Condition(column: Int(constraint.iColumn), comparison: comparison)
            )
        }
    }

    /// The SQL operator for a constraint; LIKE and GLOB with a literal prefix also arrive as range constraints.
    private static func comparisonOperator(_ code: UInt8) -> String? {
        switch Int32(code) {
        case SQLITE_INDEX_CONSTRAINT_EQ: "="
        case SQLITE_INDEX_CONSTRAINT_GT: ">"
        case SQLITE_INDEX_CONSTRAINT_GE: ">="
        case SQLITE_INDEX_CONSTRAINT_LT: "<"
        case SQLITE_INDEX_CONSTRAINT_LE: "<="
        default: nil
        }
    }
}
