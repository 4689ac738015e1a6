// ExportCommand.swift: writes a snapshot file that etcdutl can restore, for a rollback to etcd.
// Belongs here: finding the store. Never here: etcd's records (EtcdExporter.swift).

internal import Backup
internal import Etcd
internal import Host
internal import Member
internal import Offline
internal import Storage

/// `martlet export SOURCE`.
enum ExportCommand {
    static let command = Command(
        words: ["export"],
        spec: CommandSpec(
            usage: "export SOURCE... --out FILE",
            purpose: "write a snapshot for etcd",
            summary: """
                Writes an etcd snapshot, which "etcdutl snapshot restore FILE" turns into a data directory.
                SOURCE is the data directory of a stopped member, or a scheduled backup. For a running member,
                use "etcdctl snapshot save" instead. All revisions, leases, users, roles and alarms are kept,
                except a NOSPACE alarm that would clear automatically.
                SOURCE can be a backup directory or s3://BUCKET/PREFIX, with --to.
                SOURCE can also be k8s-dqlite or kine data, in any form that "martlet import" reads.
                etcd's snapshot format cannot hold API v2 keys. --v2 writes them as JSON, in the format of
                "GET /v2/keys?recursive=true", including hidden keys. With --v2, SOURCE can also be an etcd data
                directory, and the keys go to standard output unless --out is set.
                """,
            fileCount: 1, takesMoreFiles: true,
            flags: [
                CommandFlag(
                    "out", formerly: ["output"], default: "",
                    help: "Output file. It must not exist yet."),
                CommandFlag("v2", default: "false", help: "Export only the API v2 keys, as JSON."),
                CommandFlag(
                    "to", default: "",
                    help:
                        "The point in the backups: \(HistoryPoint.acceptedFormats), or \"now\"."
                ),
                ArchiveCatalog.timelineFlag, ImportCommand.logFolder,
            ] + BackupSource.flags + KineOptions.flags),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let target = flags.text("out")
        let source = flags.files[0]
        let options = try KineOptions(flags)
        let isV2 = try flags.boolean("v2")
        guard !target.isEmpty || options.isDryRun || isV2 else {
            throw .usage("--out is required")
        }
        if let point = try HistoryPoint("to", of: flags) {
            try options.rejectIfSet()
            try flags.refuse(["v2", "source-wal-dir"], "cannot be used with --to")
            return try export(
                archive: source, at: point, flags, to: target)
        }
        try flags.refuse(["timeline"], "requires --to")
        guard !source.hasPrefix("s3://"),
            ![ArchiveLocation.folder, ArchiveLocation.encryptedFolder].contains(where: {
                InputFile.isDirectory("\(source)/\($0)")
            })
        else {
            throw .usage(
                "\(source) is a place for backups: name a point with --to, such as --to=now")
        }
        let isDirectory = InputFile.isDirectory(source)
        let member = isDirectory ? nil : try MemberDatabase.lock(source)
        defer { withExtendedLifetime(member) {} }
        guard !isV2 else {
            try options.rejectIfSet()
            return try exportV2(source, flags, to: target)
        }
        try flags.refuse(["source-wal-dir"], "requires --v2")
        let hasStore = isDirectory ? try StoppedStore.exists(in: source) : false
        if member == nil, !hasStore, let kineSource = try options.open(beside: target) {
            return try export(kineSource, options, to: target)
        }
        try options.rejectIfSet()
        guard isDirectory else {
            return try export(
                try BackupSource(flags).snapshot(source, beside: target), from: source, to: target)
        }
        try withMember(in: source) { (connection) throws(CommandError) in
            try export(connection, from: source, to: OutputFile(target, disk: PosixDisk()))
        }
    }

    private static func export(
        archive source: String, at point: HistoryPoint, _ flags: CommandFlags, to path: String
    ) throws(CommandError) {
        var catalog = try BackupSource(flags).catalog(source)
        let named = try catalog.timeline(named: flags.text("timeline"))
        let state = try catalog.choose(point, on: named)
        Console.printLine("exporting \(point.explanation(revision: state.revision))")
        state.printWarnings()
        switch state.source {
        case .archive(let target): try export(target, in: catalog, from: source, to: path)
        case .scheduled(let backup):
            let snapshot = try catalog.snapshot(of: backup, asNewest: state.isNewest, beside: path)
            try export(snapshot, from: backup.path, to: path)
        }
        Console.printLine("for \"etcdutl snapshot restore\", \(RevisionBump.advice)")
    }

    private static func export(_ snapshot: SnapshotFile, from source: String, to target: String)
        throws(CommandError)
    {
        if snapshot.checksum != nil { try snapshot.checkIntegrity(isQuiet: false) }
        guard snapshot.kind == .martlet else { return try copy(snapshot, to: target) }
        let image = try MartletImage(snapshot.file)
        try image.verify()
        try export(image.connection, from: source, to: OutputFile(target, disk: PosixDisk()))
    }

    private static func export(
        _ target: ArchiveTarget, in catalog: ArchiveCatalog, from source: String, to path: String
    ) throws(CommandError) {
        let output = try OutputFile(path, disk: PosixDisk())
        let rebuild = try ArchiveRebuild(from: catalog.store, beside: path)
        _ = try rebuild.run(to: target)
        let image = try rebuild.image()
        try image.verify()
        try export(image.connection, from: source, to: output)
    }

    private static func exportV2(
        _ source: String, _ flags: CommandFlags, to target: String
    ) throws(CommandError) {
        let isDirectory = InputFile.isDirectory(source)
        let isEtcd = isDirectory ? try !StoppedStore.exists(in: source) : false
        if !isEtcd {
            try flags.refuse(
                ["source-wal-dir"], "requires an etcd data directory, and \(source) is not one")
        }
        let output = try V2Export(target)
        guard !isEtcd else {
            return try output.write(ofEtcd: source, logFolder: flags.text("source-wal-dir"))
        }
        guard !isDirectory else {
            return try withMember(in: source) { (connection) throws(CommandError) in
                try output.write(connection, from: source)
            }
        }
        let snapshot = try BackupSource(flags).snapshot(source, beside: target)
        guard snapshot.kind == .martlet else {
            throw .refused(
                "\(source) is an etcd snapshot, which has no API v2 keys: use the data directory instead"
            )
        }
        if snapshot.checksum != nil { try snapshot.checkIntegrity(isQuiet: true) }
        let image = try MartletImage(snapshot.file)
        try image.verify()
        try output.write(image.connection, from: source)
    }

    /// Calls `body` with a stopped member's database, including its uncommitted entries.
    private static func withMember(
        in source: String, _ body: (Connection) throws(CommandError) -> Void
    ) throws(CommandError) {
        let store = try StoppedStore(source, writes: false)
        _ = try store.applyUncommitted()
        try store.checkPages()
        let reader = try withStorageErrors(in: source) { () throws(StorageError) in
            try store.opened.pages.openReader()
        }
        try body(reader.connection)
        try warnIfMultiMember(store, at: source)
    }

    /// Exports k8s-dqlite or kine data by importing it into scratch tables first.
    private static func export(
        _ source: KineSource, _ options: KineOptions, to target: String
    ) throws(CommandError) {
        // Open the output first, so that an existing file is reported before the slow import.
        let output = options.isDryRun ? nil : try OutputFile(target, disk: PosixDisk())
        let copied = try options.copy(source) { () throws(CommandError) in
            try ScratchTables(for: source.path, beside: target)
        }
        guard let copied, let output else { return }
        if let bump = copied.bump {
            try copied.tables.write { (connection) throws(StorageError) in
                try bump.write(on: connection)
            }
        }
        try export(copied.tables.openConnection(), from: source.path, to: output)
        if copied.bump != nil { Console.printLine(RevisionBump.effect) }
        Console.printLine(KineNextSteps(server: .etcd(target), source: source).text)
    }

    /// Verifies a snapshot that is already in etcd's format and copies it unchanged.
    private static func copy(_ snapshot: SnapshotFile, to target: String) throws(CommandError) {
        _ = try EtcdStore(snapshot.file).verify(isQuiet: false)
        let output = try OutputFile(target, disk: PosixDisk())
        let size = snapshot.file.byteCount
        try snapshot.file.forEachChunk(upTo: size) { (chunk, offset) throws(CommandError) in
            try output.write(Array(chunk), at: offset)
        }
        try output.finish(byteCount: size)
        Console.printLine(
            "wrote \(target): \(snapshot.path) is already in etcd's format and was copied")
    }

    /// Warns that the other members of the cluster may have acknowledged later writes.
    ///
    /// Keep the words "is one of N members": installed versions of martlet-etcd look for them before a removal.
    private static func warnIfMultiMember(
        _ store: StoppedStore, at path: String
    ) throws(CommandError) {
        let count = try store.read { (connection) throws(StorageError) in
            try MemberTable(connection: connection).all().count
        }
        guard count > 1 else { return }
        if let warning = store.divergenceWarning {
            return Console.warn("martlet: \(path) is one of \(count) members. \(warning)")
        }
        let state = store.opened.pages.committedState
        Console.warn(
            """
            martlet: \(path) is one of \(count) members, and its last entry is of term \(state.term), \
            index \(state.index).
            Writes that the other members acknowledged after that entry are not in the file. Run
            "martlet recover --dry-run" on each member's directory and export the one with the highest term.
            If the terms are equal, export the one with the highest index.
            """)
    }

    private static func export(
        _ connection: Connection, from source: String, to output: OutputFile
    ) throws(CommandError) {
        let target = output.path
        let exporter = EtcdExporter(connection)
        let total = try withStorageErrors(in: source) { () throws(StorageError) in
            // The exporter runs statements for each row, which must not each begin a transaction.
            try connection.execute("SAVEPOINT export")
            try StandbyRecord.checkComplete(on: connection)
            return try StoreCheck(connection: connection).changeCount()
        }
        // Every change is read twice.
        let progress = Progress("exporting", total: UInt64(2 * total))
        var size: UInt64 = 0
        var chunk: [UInt8] = []
        var hasMore = true
        while hasMore {
            hasMore = try withStorageErrors(in: source) { () throws(StorageError) in
                try exporter.step()
            }
            chunk.removeAll(keepingCapacity: true)
            exporter.takeOutput(into: &chunk)
            try output.write(chunk, at: size)
            size += UInt64(chunk.count)
            let done = exporter.changeCount + (size > 0 ? Int(total) : 0)
            progress.update(UInt64(done), "\(exporter.changeCount) revisions")
        }
        try withStorageErrors(in: source) { () throws(StorageError) in
            try connection.execute("RELEASE export")
        }
        precondition(size == exporter.byteCount, "\(size) bytes of \(exporter.byteCount ?? 0)")
        progress.finish("\(exporter.changeCount) revisions")
        try output.finish(byteCount: size)
        Console.printLine(
            "wrote \(target): \(exporter.changeCount) revisions, \(size) bytes and their checksum")
        if let warning = quotaWarning(byteCount: size) { Console.warn("martlet: \(warning)") }
        let note = try withStorageErrors(in: source) { () throws(StorageError) in
            try V2Export.note(onSkippedKeysIn: connection)
        }
        if let note { Console.warn("martlet: \(note)") }
    }

    /// Returns a warning if the database exceeds etcd's default quota; otherwise nil.
    static func quotaWarning(byteCount: UInt64) -> String? {
        guard byteCount >= etcdQuotaBytes else { return nil }
        return "etcd refuses writes to a database of 2 GiB or more: start its members with "
            + "--quota-backend-bytes well above \(byteCount)"
    }

    /// The default of etcd's --quota-backend-bytes, which counts the whole file; Martlet's is 8 GiB.
    private static let etcdQuotaBytes: UInt64 = 2 << 30
}
