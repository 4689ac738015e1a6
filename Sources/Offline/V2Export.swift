// V2Export.swift: exports API v2 keys as JSON, for import into other systems.
// Belongs here: the source and the destination. Never here: the JSON format (V2Store, V2Dump.swift).

internal import Member
package import Storage
internal import V2Store

/// The destination of `martlet export --v2`.
package enum V2Export {
    case standardOutput
    case file(OutputFile)

    /// - Parameter path: empty for standard output.
    package init(_ path: String) throws(CommandError) {
        self = path.isEmpty ? .standardOutput : .file(try OutputFile(path, disk: PosixDisk()))
    }

    /// Exports the v2 keys of a Martlet store; `source` names the store in error messages.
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
                try file.write(chunk, at: size)
            }
            size += UInt64(chunk.count)
        }
        guard case .file(let file) = self else { return }
        try file.finish(byteCount: size, hasChecksum: false)
        Console.printLine("wrote \(file.path): \(dump.keyCount) API v2 keys, \(size) bytes")
    }

    /// Exports the v2 keys of an etcd data directory, by importing them into temporary tables first.
    ///
    /// - Parameter logFolder: etcd's WAL directory; empty for the default location.
    package func write(ofEtcd directory: String, logFolder: String) throws(CommandError) {
        let disk = PosixDisk()
        let layout = try EtcdDirectory(directory, logFolder: logFolder, disk: disk)
        let tables = try ScratchTables(for: directory, beside: directory)
        let content = EtcdV2Content(
            beside: try layout.openStore(), logFolder: layout.logFolder, disk: disk)
        if case .unreadable(let reason) = try content.copy(into: tables) { throw .refused(reason) }
        try write(tables.openConnection(), from: directory)
    }

    /// A warning that an export in etcd's snapshot format omits the v2 keys; nil if there are no v2 keys.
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
