// EtcdDirectory.swift: locates the database and the WAL in etcd's data directory.
// Belongs here: paths, locking out etcd, selecting the WAL files to replay. Never here: file formats.
// Source: etcd's data directory: member/snap/db, member/snap/*.snap.db, member/wal/*.wal.

internal import Bolt
internal import Member
package import Storage

/// The data directory of a stopped etcd member.
package struct EtcdDirectory {
    let database: String
    package let logFolder: String

    init(database: String, logFolder: String) {
        self.database = database
        self.logFolder = logFolder
    }

    /// - Parameter given: the WAL directory; empty for the default location next to `snap`.
    package init(_ path: String, logFolder given: String, disk: any Disk) throws(CommandError) {
        let candidates = ["\(path)/snap", "\(path)/member/snap", path]
        // The last candidate is a `snap` folder that a migration renamed; its WAL is still next to it.
        let isKept = path.split(separator: "/").last?.hasPrefix("snap.etcd") == true
        guard
            let snap = candidates.prefix(isKept ? 3 : 2).first(where: {
                InputFile.isFile("\($0)/db")
            })
        else {
            throw .refused(
                try DataLayout(path).hasStore
                    ? "\(path) is a Martlet data directory, not etcd's: \"martlet export\" writes a snapshot of it"
                    : "\(path) is not an etcd data directory: it has no member/snap/db")
        }
        database = "\(snap)/db"
        logFolder =
            given.isEmpty ? "\(DataDirectory.parent(of: DataDirectory.trimmed(snap)))/wal" : given
        guard try InputFile.exists(logFolder, disk) else {
            throw .refused(
                "\(logFolder) does not exist: set --source-wal-dir, or import the file "
                    + "\(database) alone, without the writes that are only in the WAL")
        }
    }

    /// Whether etcd was stopped during its first start, before it persisted any data.
    func isUnused(disk: any Disk) throws(CommandError) -> Bool {
        let database = try openDatabase()
        let hasContent = try withFileErrors(database.path) { () throws(BoltError) in
            let bolt = try BoltDatabase(database)
            for name in ["key", "members"] {
                if let bucket = try bolt.bucket(name), try bucket.next() { return true }
            }
            return false
        }
        guard !hasContent else { return false }
        let names = try withDiskErrors(of: logFolder) { () throws(DiskError) in
            try Paths.names(in: logFolder)
        }
        let sequences = names.compactMap { EtcdLogFile.numbers(ofName: $0)?.sequence }
        guard sequences == [0] else { return sequences.isEmpty }
        let log = try EtcdLog(files(from: 1, andOneBefore: false, disk: disk), after: 0)
        return log.entries.isEmpty && log.outline.committed == 0
    }

    /// Rejects a database file that is in use, or that has a WAL next to it, which may hold newer writes.
    ///
    /// Also locks the file, so etcd cannot open it until `database` is closed.
    package static func checkStandalone(_ database: InputFile, disk: any Disk) throws(CommandError)
    {
        try lockAgainstEtcd(of: database)
        let folder = DataDirectory.parent(of: database.path)
        let member = folder.hasSuffix("/snap") ? DataDirectory.parent(of: folder) : "\(folder)/.."
        guard InputFile.isFile("\(member)/snap/db"),
            try InputFile.exists("\(member)/wal", disk)
        else { return }
        throw .refused(
            "the WAL beside \(database.path) may have newer writes: \"martlet import \(member)\" reads both. "
                + "To ignore the WAL, copy only the file elsewhere and pass the copy")
    }

    /// Opens and locks the database; an etcd that starts meanwhile blocks until the result is released.
    package func openStore() throws(CommandError) -> EtcdStore {
        try EtcdStore(try openDatabase())
    }

    /// Opens the database file, or an empty database if it is missing or has no bytes: the WAL may rebuild it.
    private func openDatabase() throws(CommandError) -> InputFile {
        guard Paths.status(ofFile: database)?.byteCount ?? 0 == 0 else {
            let file = try InputFile(database)
            try Self.lockAgainstEtcd(of: file)
            return file
        }
        let writer = BoltWriter()
        for _ in 0..<2 {
            writer.bucket("key").finish()
            _ = writer.finishPass()
        }
        let scratch = try ScratchFile(for: database, beside: logFolder)
        try writer.output.withUnsafeBufferPointer { (bytes) throws(CommandError) in
            try scratch.write(UnsafeRawBufferPointer(bytes), at: 0)
        }
        return try scratch.intoInputFile()
    }

    /// Locks a database before it is read, because a running etcd could overwrite pages that are not read yet.
    private static func lockAgainstEtcd(of database: InputFile) throws(CommandError) {
        guard database.lockShared() else {
            throw .refused(
                "\(database.path) is in use: stop etcd first, or import a snapshot from "
                    + "\"etcdctl snapshot save\"")
        }
    }

    /// Reads the WAL entries that follow the database's last applied entry.
    package func replay(after store: EtcdStore, disk: any Disk) throws(CommandError) -> EtcdReplay {
        try replay(log(after: store, disk: disk), on: store)
    }

    /// Reads the WAL, keeping the payloads of entries that follow the database's last applied entry.
    ///
    /// - Parameter isCompared: true to also read one earlier file, for comparison with other members' logs.
    func log(
        after store: EtcdStore, isCompared: Bool = false, disk: any Disk
    ) throws(CommandError) -> EtcdLog {
        let index = store.consistentIndex
        return try EtcdLog(
            try files(from: index + 1, andOneBefore: isCompared, disk: disk), after: index)
    }

    /// Decodes the logged requests that are not yet in the database.
    func replay(_ log: EtcdLog, on store: EtcdStore) throws(CommandError) -> EtcdReplay {
        let index = store.consistentIndex
        // Keys from a restore or from a leader's snapshot are only in the database, never in the WAL.
        guard index > 0 || log.snapshotIndex == 0 || store.hasKeys else {
            throw .refused(
                "\(database) is missing or empty, and the WAL in \(logFolder) cannot rebuild it, because it follows a "
                    + "snapshot at entry \(log.snapshotIndex). Put the database back, or restore a backup"
            )
        }
        let alarms = try withFileErrors(database) { () throws(BoltError) in
            try EtcdAlarms.read(store.bolt)
        }
        return try EtcdReplay(log, after: index, path: logFolder, alarms: alarms)
    }

    /// Loads the WAL files from the one that contains entry `index`; `andOneBefore` adds the file before that one.
    private func files(
        from index: UInt64, andOneBefore: Bool, disk: any Disk
    ) throws(CommandError) -> [EtcdLogFile] {
        let names = try refusingOnError { try disk.list(logFolder) }
        let found = names.compactMap { name in
            EtcdLogFile.numbers(ofName: name).map { (name: name, numbers: $0) }
        }
        guard var start = found.lastIndex(where: { $0.numbers.index <= index }) else {
            throw .refused(
                "\(logFolder) has no file with entry \(index), the next entry that the database needs"
            )
        }
        let isConsecutive =
            start > 0 && found[start - 1].numbers.sequence + 1 == found[start].numbers.sequence
        if andOneBefore, isConsecutive { start -= 1 }
        var files: [EtcdLogFile] = []
        for (name, numbers) in found[start...] {
            if let last = files.last, numbers.sequence != last.sequence + 1 {
                throw .corrupt(
                    file: "\(logFolder)/\(name)", reason: "the file before it is missing")
            }
            let file = try InputFile("\(logFolder)/\(name)")
            var bytes: [UInt8] = []
            try file.forEachChunk(upTo: file.byteCount) { chunk, _ in
                bytes.append(contentsOf: chunk)
            }
            files.append(
                EtcdLogFile(
                    path: file.path, sequence: numbers.sequence, firstIndex: numbers.index,
                    bytes: bytes))
        }
        return files
    }
}
