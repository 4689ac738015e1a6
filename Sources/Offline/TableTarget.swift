// TableTarget.swift: the tables of a store that somebody fills: a new member's, or some for the time of an export.
// Belongs here: transactions. Never here: what is written (…Importer.swift), directories (StoreBuilder.swift).

internal import Glibc
package import Storage

/// Tables under construction; confined to their thread.
package protocol TableTarget: AnyObject {
    /// What people call the place, for messages.
    var path: String { get }
    /// The connection, for statements that outlive one transaction.
    func openConnection() throws(StorageError) -> Connection
    func begin() throws(CommandError)
    func commit() throws(CommandError)
}

extension TableTarget {
    /// Runs one transaction.
    package func write(
        _ body: (Connection) throws(StorageError) -> Void
    ) throws(CommandError) {
        try begin()
        try withStorageErrors(in: path) { () throws(StorageError) in try body(try openConnection())
        }
        try commit()
    }
}

/// Tables in a file without a name, which goes with this.
package final class ScratchTables: TableTarget {
    package let path: String
    private let connection: Connection

    /// - Parameters:
    ///   - source: what is read into them, for messages.
    ///   - siblingPath: beside which they lie, unless TMPDIR says another folder.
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
