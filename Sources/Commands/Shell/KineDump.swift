// KineDump.swift: .dump of the shell: the store of a running member as table kine in a file of SQLite.
// Belongs here: the file. Never here: what the table says (Query/Views.swift), reading such files (Offline/Kine).
// Source: the tables of k8s-dqlite 1.8: what reads its dumps reads this, and a server of its kind can start on it.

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

    /// Writes the file, and beside it the empty one that stands for its log.
    static func write(_ name: String, from endpoints: EndpointFlags) throws(CommandError) {
        let (store, dump) = (name + ".store", name + OutputFile.unfinishedSuffix)
        func clean() { for path in [store, dump] { unlink(path) } }
        clean()
        defer { clean() }
        _ = try SnapshotSaveCommand.save(store, from: endpoints)
        // It has all secrets of the store; SQLite would let others read it.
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
            // Revisions are its primary key.
            guard "\(error)".contains("UNIQUE") else { throw .store(error, directory: name) }
            throw .refused(
                "a revision changed several keys, which the kine table cannot represent: use \"martlet snapshot save\""
            )
        }
        // An older log would be taken for that of this file.
        unlink(name + "-wal")
        guard rename(dump, name) == 0, close(creat(name + "-wal", 0o600)) == 0 else {
            throw .refused("\(name): \(String(cString: strerror(errno)))")
        }
    }
}
