// Authorizer.swift: restricts a statement to reading views and calling functions.
// Belongs here: the access rule that SQLite checks at compile time. Never here: resource limits (QueryEngine.swift).
// Source: sqlite.org/c3ref/set_authorizer.html. Actions that are not explicitly allowed are denied.

internal import CSQLite
internal import Storage

/// Authorizes one statement while SQLite compiles it.
final class Authorizer {
    static let readOnlyMessage =
        "SQL is read-only: change keys through the etcd API, for example with etcdctl"

    /// Tables or common table expressions that are used without reading a column; `QueryEngine` checks them later.
    private(set) var sources: Set<String> = []
    /// The reason for the first denial.
    private(set) var refusal: String?

    /// Runs `body`, which compiles an untrusted statement, with the authorizer installed.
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
        // The views compile their internal statements later, without the authorizer.
        defer { sqlite3_set_authorizer(connection, nil, nil) }
        return body()
    }

    private func allows(_ action: Int32, _ first: String?, _ second: String?) -> Bool {
        switch action {
        case SQLITE_SELECT, SQLITE_RECURSIVE: return true
        case SQLITE_READ:
            // A source without a name is a subquery.
            guard let name = first, !name.isEmpty, !Self.allowedTables.contains(name.lowercased())
            else {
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

    /// Functions that have effects outside the statement, or that take hours on long JSON.
    ///
    /// The member does not depend on this list: it kills a worker that crashes or runs too long.
    private static let deniedFunctions = Set(
        ["load_extension", "fts3_tokenizer", "noting", "json_patch", "jsonb_patch"]
            + StoredValueSQL.functionNames)
    private static let allowedTables = Set(Query.tables.map(\.name) + ["json_each", "json_tree"])
}
