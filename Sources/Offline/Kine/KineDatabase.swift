// KineDatabase.swift: an SQLite database file with kine's table, such as state.db or a dqlite dump.
// Belongs here: opening its files, detecting writers, the integrity check. Never here: rows (KineRows.swift).
// Source: sqlite.org/fileformat2.html: the newest pages exist only in the -wal file.

internal import Storage

/// An open kine database; confined to its thread.
final class KineDatabase {
    let rows: KineRows
    /// The schema version (`user_version`); 0 for kine, and for k8s-dqlite before 1.1.
    let schema: Int64
    private(set) var corruption: KineCorruption
    /// The database's files, with their change stamps from before reading began.
    private let files: [(file: InputFile, stamp: [Int])]

    /// Opens the files of a stopped server; nil if the database has no `kine` table.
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
        // A missing -wal file is normal after a clean shutdown, but may also mean that only the main file was copied.
        if loss == nil, log == nil, try file.bytes(at: 18, 1) == [2], try sibling("-wal") == nil {
            corruption.notes.append(
                "\(path)-wal is missing: if the server left one, it holds the newest changes")
        }
    }

    /// Opens the database and runs a full integrity check.
    ///
    /// The check is needed because SQLite files have no checksums, and because it may be the only way to notice that a
    /// file is missing from a dqlite directory.
    /// - Parameter revision: the revision at which to read the keys; nil for the latest.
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

    /// Returns the first problem that SQLite's integrity check finds; nil if there is none.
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

    /// Throws if a server has opened or changed the files since they were opened, which no lock prevents.
    func checkUnchanged() throws(CommandError) {
        for (file, stamp) in files where file.changeStamp != stamp || file.isOpenForWriting {
            throw .refused(
                "\(file.path) was modified while it was being read: stop its server first")
        }
    }
}
