// V2Export.swift: the keys of API v2 as JSON, for whoever wants to put them elsewhere.
// Belongs here: where they are read and written. Never here: their form (Member/V2, V2Dump.swift).

internal import Bolt
internal import Member
package import Storage

/// Where `martlet export --v2` writes to.
package enum V2Export {
    case standardOutput
    case file(OutputFile)

    /// - Parameter path: empty for standard output.
    package init(_ path: String) throws(CommandError) {
        self = path.isEmpty ? .standardOutput : .file(try OutputFile(path, disk: PosixDisk()))
    }

    /// Writes what a store has.
    ///
    /// - Parameter source: the store, for messages.
    package func write(_ connection: Connection, from source: String) throws(CommandError) {
        var dump = try withStorageErrors(in: source) { () throws(StorageError) in
            try V2Dump(KeyReader(connection: connection).tree)
        }
        var size: UInt64 = 0
        while let chunk = try withStorageErrors(
            in: source, { () throws(StorageError) in try dump.next() })
        {
            switch self {
            case .standardOutput:
                guard Console.write(chunk) else { throw .refused("standard output was closed") }
            case .file(let file):
                try withFileErrors(file.path) { () throws(BoltError) in
                    try file.write(chunk, at: size)
                }
            }
            size += UInt64(chunk.count)
        }
        guard case .file(let file) = self else { return }
        try file.finish(byteCount: size, hasChecksum: false)
        Console.printLine("wrote \(file.path): \(dump.keyCount) API v2 keys, \(size) bytes")
    }

    /// Writes what the data directory of an etcd has, by way of the tables that an import makes.
    ///
    /// - Parameter logFolder: where that has its log, if not beside its database.
    package func write(ofEtcd directory: String, logFolder: String) throws(CommandError) {
        let disk = PosixDisk()
        let layout = try EtcdDirectory(directory, logFolder: logFolder, disk: disk)
        let tables = try ScratchTables(for: directory, beside: directory)
        let content = EtcdV2Content(
            beside: try layout.openStore(), logFolder: layout.logFolder, disk: disk)
        if case .unreadable(let reason) = try content.copy(into: tables) { throw .refused(reason) }
        try write(tables.openConnection(), from: directory)
    }

    /// What an export for etcd says of keys that its format has no place for; nil if there are none.
    package static func note(onSkippedKeysIn connection: Connection) throws(StorageError) -> String?
    {
        let tables = KeyReader(connection: connection).tree
        guard try tables.exist() else { return nil }
        let count = try tables.countKeys(below: V2Path.Root.keys.rawValue)
        guard count > 0 else { return nil }
        return
            "skipped \(count) API v2 key\(count == 1 ? "" : "s"), which etcd "
            + "snapshots cannot hold: use \"martlet export --v2\""
    }
}
