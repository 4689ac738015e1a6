// MartletImage.swift: a Martlet database in a plain file, verified before a store is built from it.
// Belongs here: integrity checks and summary statistics. Never here: copying (StoreBuilder).
// Source: sqlite.org/fileformat2.html 1.3 (header), sqlite.org/pragma.html#pragma_integrity_check.

internal import Member
internal import Bolt
internal import CChecksum
internal import Etcd
package import Machine
package import Storage

/// A Martlet SQLite file, open for reading; confined to one thread.
package final class MartletImage {
    let file: InputFile
    package let connection: Connection
    let pageCount: UInt32

    /// The output of `snapshot status`.
    package struct Summary: Equatable {
        package var hash: UInt32
        package var revision: Int64
        package var totalKeys: Int64
        package var totalSize: UInt64
        package var version: String
    }

    /// Opens the database and checks the page count in its header against the file size.
    package convenience init(_ file: InputFile) throws(CommandError) {
        try self.init(file, connection: nil)
    }

    /// - Parameter opened: an existing connection, for a file that is already unlinked.
    package init(_ file: InputFile, connection opened: Connection?) throws(CommandError) {
        self.file = file
        let buffer = BoltBuffer(byteCount: 100)
        let header = UnsafeRawBufferPointer(buffer.prefix(100))
        try withFileErrors(file.path) { () throws(BoltError) in
            try file.read(into: buffer.prefix(100), at: 0)
        }
        let pageBytes = UInt16(bigEndian: header.loadUnaligned(fromByteOffset: 16, as: UInt16.self))
        guard Int(pageBytes) == PageLimits.pageBytes else {
            throw .corrupt(file: file.path, reason: "an SQLite file, but not a Martlet database")
        }
        let pages = UInt32(bigEndian: header.loadUnaligned(fromByteOffset: 28, as: UInt32.self))
        guard UInt64(pages) * UInt64(PageLimits.pageBytes) == file.byteCount, pages > 0,
            pages <= PageLimits.pagesMax
        else {
            throw .corrupt(
                file: file.path,
                reason: "it has \(file.byteCount) bytes, but should have \(pages) pages of "
                    + "\(PageLimits.pageBytes): it is truncated, or was copied while it was being written"
            )
        }
        pageCount = pages
        do throws(StorageError) {
            connection =
                if let opened { opened } else {
                    try Connection(path: file.reopeningPath, readOnly: true)
                }
            try connection.execute("PRAGMA trusted_schema = OFF; PRAGMA query_only = ON")
            try connection.execute("PRAGMA temp_store = MEMORY; PRAGMA cell_size_check = ON")
            file.unlinkTemporaryName()
        } catch {
            throw .corrupt(file: file.path, reason: "\(error)")
        }
    }

    /// Runs SQLite's integrity check and cross-checks the tables.
    package func verify() throws(CommandError) {
        try query { () throws(StorageError) in
            let check = self.connection.statement("PRAGMA integrity_check(1)")
            guard try check.step(), check.text(0) == "ok" else {
                throw .corrupt(file: self.file.path, offset: 0, reason: check.text(0))
            }
            check.reset()
            guard try Schema.exists(on: self.connection) else {
                throw .incompatible(file: self.file.path, found: "no Martlet tables")
            }
            // Martlet never creates triggers or views; foreign ones could run automatically on the first write.
            let unexpectedObjects = try self.connection.integer(
                "SELECT count(*) FROM sqlite_master WHERE type NOT IN ('table', 'index')")
            guard unexpectedObjects == 0 else {
                throw .incompatible(file: self.file.path, found: "triggers or views")
            }
            try StandbyRecord.checkComplete(on: self.connection)
            let tables = StoreCheck(connection: self.connection)
            try tables.verifyValues()
            let lost = try tables.danglingKeyCount()
            guard lost == 0 else {
                throw .corrupt(
                    file: self.file.path, offset: 0,
                    reason: "\(lost) keys have lost their newest change")
            }
        }
    }

    /// Runs `verify`, and fails promptly when `signal` fires.
    package func verify(until signal: StopSignal) throws(CommandError) {
        // SQLite ignores an interrupt while no statement is active, so keep one active throughout.
        let pendingStatement = try query { () throws(StorageError) in
            let pendingStatement = self.connection.statement("SELECT 1 UNION ALL SELECT 2")
            _ = try pendingStatement.step()
            return pendingStatement
        }
        defer { pendingStatement.reset() }
        try signal.interruptible(by: connection.interrupter) { () throws(CommandError) in
            try verify()
        }
    }

    func header() throws(CommandError) -> StateHeader {
        try query { () throws(StorageError) in try StateHeader(storedOn: self.connection) }
    }

    package func summary() throws(CommandError) -> Summary {
        var hash: UInt32 = 0
        try file.forEachChunk(upTo: file.byteCount) { chunk, _ in
            hash = martlet_crc32c(hash, chunk.baseAddress, chunk.count)
        }
        let (revision, keys) = try query { () throws(StorageError) in
            let reader = KeyReader(connection: self.connection)
            let all = UnsafeRawBufferPointer(start: nil, count: 0)
            return (
                try reader.currentRevision(),
                try reader.countLive(from: all, to: .unbounded, limit: Int.max).count
            )
        }
        return Summary(
            hash: hash, revision: revision, totalKeys: Int64(keys), totalSize: file.byteCount,
            version: Product.storageVersion)
    }

    private func query<Result>(
        _ body: () throws(StorageError) -> Result
    ) throws(CommandError) -> Result {
        do throws(StorageError) {
            return try body()
        } catch {
            throw .corrupt(file: file.path, reason: "\(error)")
        }
    }
}

extension StateHeader {
    /// Derives the state header from the store's tables.
    init(storedOn connection: Connection) throws(StorageError) {
        let alarms = try AlarmTable(connection: connection).all()
        self.init(
            revision: try KeyReader(connection: connection).currentRevision(),
            compactedRevision: try MetaTable(connection: connection).value(.compacted) ?? -1,
            spare: alarms.reduce(try StandbyRecord(storedOn: connection).access.headerBits) {
                $0 | 1 << Int64(min(max($1.kind, 0), 7))
            },
            format: try FormatTable(connection: connection).current())
    }
}
