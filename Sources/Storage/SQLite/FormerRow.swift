// FormerRow.swift: an SQL function that lets an UPDATE report the previous values of its row.
// Belongs here: the function and the values it captures. Never here: the statements that call it (MVCC/).
// Source: sqlite.org/c3ref/create_function.html. RETURNING gives only the new values, and a separate SELECT would cost
// another statement and another B-tree descent.

internal import CSQLite

/// The integers captured by the last call of the SQL function `noting`; confined to its connection's thread.
///
/// `noting(value, a, b, c, d)` returns `value` and captures the integers a to d. For example, `SET rev = noting(?, rev,
/// crev, ver, lease)` assigns a new `rev` and captures what the four columns held before.
final class FormerRow {
    typealias Numbers = (Int64, Int64, Int64, Int64)

    private struct Cells {
        var numbers: Numbers = (0, 0, 0, 0)
        var isFilled = false
    }

    // The connection owns this object, so the memory stays valid for as long as SQLite can call the function.
    private let cells = UnsafeMutablePointer<Cells>.allocate(capacity: 1)

    /// Registers the function on a connection, which must retain this object.
    init(handle: OpaquePointer) {
        cells.initialize(to: Cells())
        let code = sqlite3_create_function_v2(
            handle, "noting", 5, SQLITE_UTF8 | SQLITE_DIRECTONLY, cells,
            { context, _, values in
                guard let values, let data = sqlite3_user_data(context) else { return }
                let cells = data.assumingMemoryBound(to: Cells.self)
                cells.pointee.numbers = (
                    sqlite3_value_int64(values[1]), sqlite3_value_int64(values[2]),
                    sqlite3_value_int64(values[3]), sqlite3_value_int64(values[4])
                )
                cells.pointee.isFilled = true
                sqlite3_result_value(context, values[0])
            }, nil, nil, nil)
        precondition(code == SQLITE_OK, "adding an SQL function: result \(code)")
    }

    deinit {
        cells.deallocate()
    }

    func clear() {
        cells.pointee.isFilled = false
    }

    /// The integers captured since `clear`; nil if the statement matched no row.
    var numbers: Numbers? {
        cells.pointee.isFilled ? cells.pointee.numbers : nil
    }
}
