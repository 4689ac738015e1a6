// HistoryBatches.swift: a long history written in transactions of bearable size.
// Belongs here: the pace. Never here: reading changes (…Importer.swift), where they go (TableTarget.swift).

internal import Storage

/// Writes many changes; confined to its thread.
final class HistoryBatches {
    private let tables: any TableTarget
    private let writer: HistoryWriter
    /// Of the present transaction.
    private var changes = 0
    private var bytes = 0
    /// Of all.
    private(set) var count = 0

    private static let changesMax = 4000
    private static let bytesMax = 8 << 20

    init(_ tables: any TableTarget) throws(CommandError) {
        self.tables = tables
        writer = try withStorageErrors(in: tables.path) { () throws(StorageError) in
            try HistoryWriter(connection: tables.openConnection())
        }
        try tables.begin()
    }

    /// Writes a change.
    ///
    /// - Parameter byteCount: the size of its value.
    func write(
        _ byteCount: Int, _ change: (HistoryWriter) throws(StorageError) -> Void
    ) throws(CommandError) {
        if changes >= Self.changesMax || bytes >= Self.bytesMax {
            try tables.commit()
            try tables.begin()
            (changes, bytes) = (0, 0)
        }
        try withStorageErrors(in: tables.path) { () throws(StorageError) in try change(writer) }
        changes += 1
        bytes += byteCount
        count += 1
    }

    func finish() throws(CommandError) {
        try tables.commit()
    }
}
