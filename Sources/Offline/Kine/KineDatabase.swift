// KineDatabase.swift: an SQLite database with kine's table, as it lies on the disk: state.db, a dump of dqlite's.
// Belongs here: its files, that nobody writes them, that SQLite finds it whole. Never here: rows (KineRows.swift).
// Source: sqlite.org/fileformat2.html: the newest pages are in the file -wal alone.

internal import Storage

/// An open database of kine; confined to its thread.
final class KineDatabase {
    let rows: KineRows
    /// The number by which the server knows the age of its tables: 0 is kine's, or of k8s-dqlite before 1.1.
    let schema: Int64
    private(set) var corruption: KineCorruption
    /// Its files, with their marks before anything was read.
    private let files: [(file: InputFile, stamp: [Int])]

    /// Opens the files of a stopped server; nil if the database has no such table.
    convenience init?(
        _ path: String, through revision: Int64?, disk: any Disk
    ) throws(CommandError) {
        func sibling(_ suffix: String) throws(CommandError) -> InputFile? {
            guard try InputFile.exists(path + suffix, disk) else { return nil }
            return try InputFile(path + suffix)
        }
        let file = try InputFile(path)
        guard !file.isOpenForWriting else {
            throw .refused("\(path) is in use: stop its server first")
        }
        if let journal = try sibling("-journal"), journal.byteCount > 0 {
            throw .refused(
                "\(journal.path) has an unfinished transaction: start its server once and stop it"
            )
        }
        let index = try sibling("-shm")
        var log: SQLiteLog?
        var loss: String?
        do throws(CommandError) {
            log = try sibling("-wal").flatMap { (file) throws(CommandError) in
                try SQLiteLog(file, index: index)
            }
            if log == nil, let frames = try index.flatMap(SQLiteLog.frames(indexedBy:)),
                frames.count > 0
            {
                loss = "\(path)-wal is gone, but had \(frames.count) frames"
            }
        } catch .corrupt(let file, let reason) {
            loss = "\(file): \(reason)"
        }
        guard file.byteCount > 0 || log != nil else {
            throw .refused(
                "\(path) is empty: it may come from a failed backup, or from .dump of a nonexistent database"
            )
        }
        try self.init(file, log: log, through: revision)
        if let loss { corruption.losses.append(loss) }
        // A server that was stopped well leaves none, and neither does somebody who copies one file of two.
        if loss == nil, log == nil, try file.bytes(at: 18, 1) == [2], try sibling("-wal") == nil {
            corruption.notes.append(
                "\(path)-wal is missing: if the server left one, it holds the newest changes")
        }
    }

    /// Checks the whole database: SQLite's files have no checksums, and of a directory a file may be missing that
    /// nothing else tells of.
    ///
    /// - Parameter revision: as of which the keys are wanted; nil for the last.
    init?(_ file: InputFile, log: SQLiteLog?, through revision: Int64?) throws(CommandError) {
        files = [file, log?.file].compactMap { $0.map { ($0, $0.changeStamp) } }
        let layers = try LayeredDatabase(file, log: log)
        let connection = try layers.connection()
        corruption = log?.corruption ?? KineCorruption()
        do throws(StorageError) {
            guard try KineRows.hasTable(connection) else { return nil }
            schema = try connection.integer("PRAGMA user_version") ?? 0
        } catch {
            throw .corrupt(file: file.path, reason: "\(error)")
        }
        if let fault = try Self.fault(of: connection, file) {
            corruption.losses.append("\(file.path): \(fault)")
        }
        rows = try KineRows(layers, through: revision)
        corruption.add(rows.corruption)
    }

    /// What SQLite finds wrong with a database first; nil if all is well.
    private static func fault(
        of connection: Connection, _ file: InputFile
    ) throws(CommandError) -> String? {
        let progress = Progress(
            "checking \(file.path)", total: 1, isQuiet: file.byteCount < 1 << 28)
        progress.update(0)
        defer { progress.finish() }
        let check = connection.statement("PRAGMA integrity_check(1)")
        do throws(StorageError) {
            _ = try check.step()
            let result = check.text(0)
            return result == "ok" ? nil : String(result.map { $0.isNewline ? " " : $0 })
        } catch {
            guard LayeredDatabase.isPageCorruption(error) else {
                throw .corrupt(file: file.path, reason: "\(error)")
            }
            return "\(error)"
        }
    }

    /// Makes sure that no server was started on the files: SQLite's locks keep none out.
    func checkUnchanged() throws(CommandError) {
        for (file, stamp) in files where file.changeStamp != stamp || file.isOpenForWriting {
            throw .refused(
                "\(file.path) was modified while it was being read: stop its server first")
        }
    }
}
