// Authorizer.swift: what a statement may touch: views and functions, and nothing else.
// Belongs here: the rule, asked while SQLite compiles. Never here: limits on what it costs (QueryEngine.swift).
// Source: sqlite.org/c3ref/set_authorizer.html. Whatever is not named here is refused.

internal import CSQLite
internal import Storage

/// Looks at one statement while it is compiled.
final class Authorizer {
    static let readOnlyMessage =
        "SQL is read-only: change keys through the etcd API, for example with etcdctl"

    /// Sources without a column that is asked for: tables, or names that WITH gives.
    private(set) var sources: Set<String> = []
    /// Why something was refused.
    private(set) var refusal: String?

    /// Runs `body`, which compiles a statement of somebody else's.
    func authorizing<Result>(_ connection: OpaquePointer, _ body: () -> Result) -> Result {
        sqlite3_set_authorizer(
            connection,
            { context, action, first, second, _, _ in
                guard let context else { return SQLITE_DENY }
                return Unmanaged<Authorizer>.fromOpaque(context)._withUnsafeGuaranteedRef {
                    $0.allows(
                        action, first.map { String(cString: $0) },
                        second.map { String(cString: $0) })
                } ? SQLITE_OK : SQLITE_DENY
            }, Unmanaged.passUnretained(self).toOpaque())
        // What the views run for themselves is compiled later.
        defer { sqlite3_set_authorizer(connection, nil, nil) }
        return body()
    }

    private func allows(_ action: Int32, _ first: String?, _ second: String?) -> Bool {
        switch action {
        case SQLITE_SELECT, SQLITE_RECURSIVE: return true
        case SQLITE_READ:
            // Without a name it is a subquery.
            guard let name = first, !name.isEmpty, !Self.allowedTables.contains(name.lowercased()) else {
                return true
            }
            guard second?.isEmpty == false else {
                sources.insert(name)
                return true
            }
            refuse(table: name)
        case SQLITE_FUNCTION:
            guard let name = second, Self.deniedFunctions.contains(name) else { return true }
            refusal = refusal ?? "\(name)() is not allowed here"
        default:
            refusal = refusal ?? Self.readOnlyMessage
        }
        return false
    }

    func refuse(table name: String) {
        refusal = refusal ?? "there is no table \(name) here: .help lists the tables"
    }

    /// Functions that reach outside of the statement, or that take hours on long JSON.
    ///
    /// The member does not depend on this list: it kills a worker that crashes or runs too long.
    private static let deniedFunctions = Set(
        ["load_extension", "fts3_tokenizer", "noting", "json_patch", "jsonb_patch"]
            + StoredValueSQL.functionNames)
    private static let allowedTables = Set(Query.tables.map(\.name) + ["json_each", "json_tree"])
}
