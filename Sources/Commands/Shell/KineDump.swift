// KineDump.swift: the shell's .dump, which writes a running member's store to an SQLite file as a kine table.
// Belongs here: writing the file. Never here: the table's rows (Query/Views.swift), reading such files (Offline/Kine).
// Source: the schema of k8s-dqlite 1.8, so that tools for its dumps can read the file and kine servers can start on it.

internal import Glibc
internal import Offline
internal import Query
internal import Storage

enum KineDump {
    private static let statements = [
        "PRAGMA journal_mode = OFF", "PRAGMA user_version = 65536",
        """
        CREATE TABLE kine(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL, created INTEGER, \
        deleted INTEGER, create_revision INTEGER, prev_revision INTEGER, lease INTEGER, value BLOB, \
        old_value BLOB)
        """,
        "INSERT INTO kine \(Query.kineRows)",
        "CREATE UNIQUE INDEX kine_name_index ON kine(name, id DESC, deleted)",
    ]

    /// SQLITE_CONSTRAINT_PRIMARYKEY, a macro that Swift does not import.
    private static let primaryKeyViolation: Int32 = 19 | 6 << 8

    /// Whether the path is unused, or a regular file that is empty or whose first bytes satisfy `isExpendable`.
    private static func mayReplace(_ path: String, if isExpendable: ([UInt8]) -> Bool) -> Bool {
        var status = stat()
        guard lstat(path, &status) == 0 else { return true }
        guard status.st_mode & S_IFMT == S_IFREG else { return false }
        guard status.st_size > 0 else { return true }
        var header = [UInt8](repeating: 0, count: 64)
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        defer { close(descriptor) }
        return read(descriptor, &header, 64) == 64 && isExpendable(header)
    }

    /// Whether an SQLite header has a dump's `user_version`, and no server has switched the file to WAL mode.
    private static func isDump(header: [UInt8]) -> Bool {
        header.starts(with: SnapshotFile.sqliteMagic) && header[18] == 1
            && header[60..<64] == [0, 1, 0, 0]
    }

    /// Whether a database has no tables or views besides the dump's; false if it cannot be read.
    private static func hasOnlyKineTable(_ path: String) -> Bool {
        let others = "sqlite_master WHERE tbl_name != 'kine' AND tbl_name NOT GLOB 'sqlite_*'"
        do throws(StorageError) {
            return try Connection(path: path, readOnly: true)
                .integer("SELECT count(*) FROM \(others)") == 0
        } catch {
            return false
        }
    }

    private static func checkMayReplace(_ name: String) throws(CommandError) {
        guard mayReplace(name + "-wal", if: { _ in false }),
            mayReplace(name, if: { isDump(header: $0) && hasOnlyKineTable(name) })
        else {
            throw .refused(
                "\(name) or its -wal file exists, and is not a dump or has added tables: choose another name"
            )
        }
    }

    /// Writes the dump, and an empty "-wal" file beside it.
    static func write(_ name: String, from endpoints: EndpointFlags) throws(CommandError) {
        // A member's files can be empty, and `mayReplace` accepts empty files for the sake of mktemp(1).
        if let folder = DataLayout.memberFolder(containing: name) {
            throw .refused(
                "\(name) is inside a member's data or WAL directory, \(folder): choose a path outside it"
            )
        }
        try checkMayReplace(name)
        // A new directory holds the temporary files, so that none of them replaces a file of the user.
        var template = Array("\(name).XXXXXX".utf8CString)
        guard
            let folder = template.withUnsafeMutableBufferPointer({
                $0.baseAddress.flatMap { mkdtemp($0) }.map { String(cString: $0) }
            })
        else { throw .refused("\(name): \(String(cString: strerror(errno)))") }
        let store = folder + "/store"
        let dump = folder + "/dump"
        for path in [folder, store, dump] { SignalCleanup.register(path) }
        defer {
            for path in [store, dump] { unlink(path) }
            rmdir(folder)
        }
        _ = try SnapshotSaveCommand.save(store, from: endpoints)
        // The dump contains all secrets of the store, and SQLite would create the file world-readable.
        guard close(creat(dump, 0o600)) == 0 else {
            throw .refused("\(dump): \(String(cString: strerror(errno)))")
        }
        do throws(StorageError) {
            let connection = try Connection(path: dump)
            let values = StoredValueSQL(connection: connection)
            defer { withExtendedLifetime(values) {} }
            try connection.execute("ATTACH '\(store.replacing("'", with: "''"))' AS store")
            for statement in statements { try connection.execute(statement) }
        } catch {
            // The revision is the kine table's primary key.
            guard case .sqlite(let code, _) = error, code == primaryKeyViolation else {
                throw .store(error, directory: name)
            }
            throw .refused(
                "a revision changed several keys, which the kine table cannot represent: use \"martlet snapshot save\""
            )
        }
        try checkMayReplace(name)
        // SQLite would apply a leftover WAL to the new file.
        unlink(name + "-wal")
        guard rename(dump, name) == 0, close(creat(name + "-wal", 0o600)) == 0 else {
            throw .refused("\(name): \(String(cString: strerror(errno)))")
        }
        try refusingOnError { try PosixDisk().syncDirectory(folder + "/..") }
    }
}
