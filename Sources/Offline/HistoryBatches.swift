// HistoryBatches.swift: writes a long key history in transactions of bounded size.
// Belongs here: batching. Never here: reading changes (…Importer.swift), the destination (TableTarget.swift).

package import Storage

/// Writes many changes; confined to its thread.
package final class HistoryBatches {
    private let tables: any TableTarget
    private let writer: HistoryWriter
    /// The number of changes and value bytes in the current transaction.
    private var changes = 0
    private var bytes = 0
    /// The total number of changes written.
    private(set) var count = 0

    private static let changesMax = 4000
    private static let bytesMax = 8 << 20

    package init(_ tables: any TableTarget) throws(CommandError) {
        self.tables = tables
        writer = try withStorageErrors(in: tables.path) { () throws(StorageError) in
            try HistoryWriter(connection: tables.openConnection())
        }
        try tables.begin()
    }

    /// Writes one change, whose value has `byteCount` bytes.
    package func write(
        _ byteCount: Int, _ change: (HistoryWriter) throws(StorageError) -> Void
    ) throws(CommandError) {
        if changes >= Self.changesMax || bytes >= Self.bytesMax {
            try tables.commit()
            try tables.begin()
            changes = 0
            bytes = 0
        }
        try withStorageErrors(in: tables.path) { () throws(StorageError) in try change(writer) }
        changes += 1
        bytes += byteCount
        count += 1
    }

    package func finish() throws(CommandError) {
        try tables.commit()
    }
}
