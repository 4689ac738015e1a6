// StoredValueSQL.swift: SQL expressions for a key's value and its length, even if it is compressed or a delta.
// Belongs here: the expressions and the functions behind them. Never here: the views that use them (Query).

internal import CSQLite

/// Lets SQL on one connection decode stored values; the expressions work for as long as this object lives.
public final class StoredValueSQL {
    /// The names of the SQL functions, which clients' statements must not call.
    public static let functionNames = ["decoded_value", "decoded_size"]

    private let decoder: ValueDecoder

    /// An SQL expression for the decoded value of `column`, which must refer to `log.val`.
    public static func value(_ column: String) -> String {
        "CASE typeof(\(column)) WHEN 'text' THEN decoded_value(\(column)) ELSE \(column) END"
    }

    /// An SQL expression for the decoded length of `column`, which is computed without decoding the value.
    public static func size(_ column: String) -> String {
        "CASE typeof(\(column)) WHEN 'text' THEN decoded_size(\(column)) ELSE length(\(column)) END"
    }

    /// Adds the functions to a connection.
    public init(connection: Connection) {
        decoder = ValueDecoder(connection: connection)
        let flags = SQLITE_UTF8 | SQLITE_DIRECTONLY
        let codes = [
            sqlite3_create_function_v2(
                connection.handle, "decoded_value", 1, flags,
                Unmanaged.passUnretained(decoder).toOpaque(),
                { context, _, values in StoredValueSQL.decode(values?[0], context) }, nil, nil, nil),
            sqlite3_create_function_v2(
                connection.handle, "decoded_size", 1, flags, nil,
                { context, _, values in
                    let size = ValueReference(StoredValueSQL.bytes(values?[0]))?.size ?? 0
                    sqlite3_result_int64(context, Int64(size))
                }, nil, nil, nil),
        ]
        precondition(codes == [SQLITE_OK, SQLITE_OK], "adding SQL functions: results \(codes)")
    }

    private static func bytes(_ value: OpaquePointer?) -> UnsafeRawBufferPointer {
        let start = sqlite3_value_blob(value)
        return UnsafeRawBufferPointer(start: start, count: Int(sqlite3_value_bytes(value)))
    }

    private static func decode(_ value: OpaquePointer?, _ context: OpaquePointer?) {
        let decoder = Unmanaged<ValueDecoder>.fromOpaque(sqlite3_user_data(context))
        do throws(StorageError) {
            let plain = try decoder.takeUnretainedValue().decode(bytes(value))
            sqlite3_result_blob(context, plain.baseAddress, Int32(plain.count), Statement.transient)
        } catch .sqlite(let code, _) {
            sqlite3_result_error_code(context, code)
        } catch {
            sqlite3_result_error(context, "\(error)", -1)
        }
    }
}
