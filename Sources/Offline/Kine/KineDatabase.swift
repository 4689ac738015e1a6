// KineDatabase.swift: an SQLite database with kine's table, as it lies on the disk: state.db, a dump of dqlite's.
// Belongs here: its files, that nobody writes them, that SQLite finds it whole. Never here: rows (KineRows.swift).
// Source: sqlite.org/fileformat2.html: the newest pages are in the file -wal alone.

internal import Storage

/// An open database of kine; confined to its thread.
final class KineDatabase {
    let rows: KineRows
    /// The number by which the server knows the age of its tables: 0 is kine's, or of k8s-dqlite before 1.1.
    let schema: Int64
    private(set) var damage: KineCorruption
    /// Its files, with their marks before anything was read.
    private let files: [(file: InputFile, mark: [Int])]

    /// Opens the files of a stopped server; nil if the database has no such table.
    convenience init?(
        _ path: String, through revision: Int64?, disk: any Disk
    ) throws(OfflineError) {
        func neighbour(_ suffix: String) throws(OfflineError) -> InputFile? {
            guard try InputFile.exists(path + suffix, disk) else { return nil }
            return try InputFile(path + suffix)
        }
        let file = try InputFile(path)
        guard !file.isOpenForWriting else {
            throw .refused("\(path) is in use: stop its server first")
        }
        if let journal = try neighbour("-journal"), journal.byteCount > 0 {
            throw .refused(
                "\(journal.path) has an unfinished transaction: start its server once and stop it"
            )
        }
        let index = try neighbour("-shm")
        var log: SQLiteLog?
        var loss: String?
        do throws(OfflineError) {
            log = try neighbour("-wal").flatMap { (file) throws(OfflineError) in
                try SQLiteLog(file, index: index)
            }
            if log == nil, let frames = try index.flatMap(SQLiteLog.frames(indexedBy:)),
                frames.count > 0
            {
                loss = "\(path)-wal is gone, but had \(frames.count) frames"
            }
        } catch .damaged(let file, let reason) {
            loss = "\(file): \(reason)"
        }
        guard file.byteCount > 0 || log != nil else {
            throw .refused(
                "\(path) is empty: it may come from a failed backup, or from .dump of a nonexistent database"
            )
        }
        try self.init(file, log: log, through: revision)
        if let loss { damage.losses.append(loss) }
        // A server that was stopped well leaves none, and neither does somebody who copies one file of two.
        if loss == nil, log == nil, try file.bytes(at: 18, 1) == [2], try neighbour("-wal") == nil {
            damage.remarks.append(
                "\(path)-wal is missing: if the server left one, it holds the newest changes")
        }
    }

    /// Checks the whole database: SQLite's files have no checksums, and of a directory a file may be missing that
    /// nothing else tells of.
    ///
    /// - Parameter revision: as of which the keys are wanted; nil for the last.
    init?(_ file: InputFile, log: SQLiteLog?, through revision: Int64?) throws(OfflineError) {
        files = [file, log?.file].compactMap { $0.map { ($0, $0.changeMark) } }
        let layers = try LayeredDatabase(file, log: log)
        let connection = try layers.connection()
        damage = log?.damage ?? KineCorruption()
        do throws(StorageError) {
            guard try KineRows.areIn(connection) else { return nil }
            schema = try connection.integer("PRAGMA user_version") ?? 0
        } catch {
            throw .damaged(file: file.path, reason: "\(error)")
        }
        if let fault = try Self.fault(of: connection, file) {
            damage.losses.append("\(file.path): \(fault)")
        }
        rows = try KineRows(layers, through: revision)
        damage.add(rows.damage)
    }

    /// What SQLite finds wrong with a database first; nil if all is well.
    private static func fault(
        of connection: Connection, _ file: InputFile
    ) throws(OfflineError) -> String? {
        let progress = Progress(
            "checking \(file.path)", total: 1, isQuiet: file.byteCount < 1 << 28)
        progress.update(0)
        defer { progress.finish() }
        let check = connection.statement("PRAGMA integrity_check(1)")
        do throws(StorageError) {
            _ = try check.step()
            let answer = check.text(0)
            return answer == "ok" ? nil : String(answer.map { $0.isNewline ? " " : $0 })
        } catch {
            guard LayeredDatabase.isOfPages(error) else {
                throw .damaged(file: file.path, reason: "\(error)")
            }
            return "\(error)"
        }
    }

    /// Makes sure that no server was started on the files: SQLite's locks keep none out.
    func checkUnchanged() throws(OfflineError) {
        for (file, mark) in files where file.changeMark != mark || file.isOpenForWriting {
            throw .refused(
                "\(file.path) was modified while it was being read: stop its server first")
        }
    }
}
