// TableTarget.swift: the destination of an import: a new member's tables, or temporary tables for an export.
// Belongs here: transactions. Never here: what is written (…Importer.swift), directories (StoreBuilder.swift).

internal import Glibc
package import Storage

/// Tables under construction; confined to one thread.
package protocol TableTarget: AnyObject {
    /// The location to show in error messages.
    var path: String { get }
    /// The connection, for statements that outlive one transaction.
    func openConnection() throws(StorageError) -> Connection
    func begin() throws(CommandError)
    func commit() throws(CommandError)
}

extension TableTarget {
    /// Runs `body` in one transaction.
    package func write(
        _ body: (Connection) throws(StorageError) -> Void
    ) throws(CommandError) {
        try begin()
        try withStorageErrors(in: path) { () throws(StorageError) in try body(try openConnection())
        }
        try commit()
    }
}

/// Tables in an unlinked temporary file, which disappears with this object.
package final class ScratchTables: TableTarget {
    package let path: String
    private let connection: Connection

    /// Creates the file next to `siblingPath`, unless TMPDIR is set; `source` names the input in error messages.
    package init(for source: String, beside siblingPath: String) throws(CommandError) {
        let (descriptor, name) = try ScratchFile.create(for: source, beside: siblingPath)
        close(descriptor)
        defer { unlink(name) }
        path = siblingPath
        connection = try withStorageErrors(in: siblingPath) { () throws(StorageError) in
            let connection = try Connection(path: name)
            try connection.execute(
                """
                PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA locking_mode = EXCLUSIVE; \
                PRAGMA cache_size = -32768; PRAGMA temp_store = MEMORY
                """)
            return connection
        }
    }

    package func openConnection() -> Connection { connection }

    package func begin() throws(CommandError) { try execute("BEGIN IMMEDIATE") }

    package func commit() throws(CommandError) { try execute("COMMIT") }

    private func execute(_ sql: String) throws(CommandError) {
        try withStorageErrors(in: path) { () throws(StorageError) in try connection.execute(sql) }
    }
}
