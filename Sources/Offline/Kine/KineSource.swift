// KineSource.swift: opens k8s-dqlite or kine data in any supported format.
// Belongs here: detecting the format by content, choosing among nodes. Never here: parsing the formats.

internal import CZlib
internal import Machine
package import Storage

/// An open source, which is never modified.
package final class KineSource {
    package static let revisionMax = KineRows.revisionMax

    /// The path shown in messages.
    package let path: String
    package let summary: KineSummary
    package let content: any KineContent
    // Keeps the directory's lock file, if any, locked.
    private let directory: DqliteDirectory?
    /// Set if the source is a database file that is read in place.
    private let database: KineDatabase?

    private init(
        path: String, summary: KineSummary, content: any KineContent,
        directory: DqliteDirectory? = nil,
        database: KineDatabase? = nil
    ) {
        self.path = path
        self.summary = summary
        self.content = content
        self.directory = directory
        self.database = database
    }

    /// Throws if the source was modified while it was being read.
    package func checkUnchanged() throws(CommandError) {
        try database?.checkUnchanged()
    }

    /// Whether a path is a k8s-dqlite directory, or a directory that contains a kine database.
    package static func isDirectory(_ path: String, disk: any Disk) throws(CommandError) -> Bool {
        guard InputFile.isDirectory(path) else { return false }
        let isNode = try DqliteDirectory(path, disk: disk) != nil
        return isNode || databasePath(path) != path
    }

    /// Opens a source; nil if it is not k8s-dqlite or kine data.
    ///
    /// - Parameters:
    ///   - paths: one source, or the directories of several nodes of one cluster.
    ///   - revision: the revision at which to read the keys; nil for the latest.
    ///   - siblingPath: any scratch database is created next to this path.
    package static func open(
        _ paths: [String], through revision: Int64? = nil, beside siblingPath: String,
        disk: any Disk
    ) throws(CommandError) -> KineSource? {
        let startTime = MonotonicClock.nanoseconds
        var nodes: [DqliteDirectory] = []
        for path in paths where InputFile.isDirectory(path) {
            if let node = try DqliteDirectory(path, disk: disk) { nodes.append(node) }
        }
        if nodes.count == paths.count, !nodes.isEmpty {
            return try open(nodes, through: revision, beside: siblingPath, since: startTime)
        }
        guard paths.count == 1 else {
            guard nodes.isEmpty else {
                throw .refused(
                    "multiple sources must be k8s-dqlite directories, one per node")
            }
            return nil
        }
        try checkMainFileGiven(of: paths[0])
        let file = databasePath(paths[0])
        try K3sEmbeddedEtcd.checkNotSuperseded(file, disk: disk)
        guard InputFile.isFile(file) else { return nil }
        if MicroK8sBackup.recognizes(try firstBlock(file)) {
            let decompressed = try InputFile.decompressed(file)
            decompressed.unlinkTemporaryName()
            let backup = try MicroK8sBackup(decompressed)
            return KineSource(
                path: file,
                summary: KineSummary(
                    product: "MicroK8s, dbctl backup", content: backup,
                    corruption: backup.corruption, since: startTime),
                content: backup)
        }
        guard try LayeredDatabase.recognizes(InputFile(file)),
            let database = try KineDatabase(file, through: revision, disk: disk)
        else { return nil }
        var summary = KineSummary(
            product: database.schema == 0 ? "kine" : "k8s-dqlite, a copy of its database",
            content: database.rows,
            corruption: database.corruption,
            since: startTime)
        summary.schema = database.schema
        summary.hasChecksums = false
        return KineSource(path: file, summary: summary, content: database.rows, database: database)
    }

    /// Returns the database file in a directory written by k3s or the dqlite shell; otherwise the path itself.
    private static func databasePath(_ path: String) -> String {
        guard InputFile.isDirectory(path) else { return path }
        return databaseNames.map { "\(path)/\($0)" }.first { InputFile.isFile($0) } ?? path
    }

    private static let databaseNames = ["state.db", "k8s"]

    /// Throws if the path names a -wal or -shm file, or a directory with a -wal file but no database.
    private static func checkMainFileGiven(of path: String) throws(CommandError) {
        for suffix in ["-wal", "-shm"] where path.hasSuffix(suffix) {
            let file = String(path.dropLast(suffix.count))
            guard InputFile.isFile(file) else { continue }
            throw .refused("\(path) belongs to \(file): pass that file, and both are read")
        }
        for file in databaseNames.map({ "\(path)/\($0)" })
        where InputFile.isFile("\(file)-wal") && !InputFile.isFile(file) {
            throw .refused("\(file) is missing: \(file)-wal has only the newest changes")
        }
    }

    /// Returns the first 512 bytes of a file, decompressed if it is gzipped.
    private static func firstBlock(_ path: String) throws(CommandError) -> [UInt8] {
        guard let file = gzopen(path, "rb") else { return [] }
        defer { gzclose_r(file) }
        var block = [UInt8](repeating: 0, count: 512)
        let count = gzread(file, &block, 512)
        return Array(block.prefix(Int(max(0, count))))
    }

    private static func open(
        _ directories: [DqliteDirectory], through revision: Int64?, beside siblingPath: String,
        since startTime: UInt64
    ) throws(CommandError) -> KineSource {
        let nodes = try DqliteNodes(directories)
        let newest = nodes.newest
        let state = try newest.reconstruct(beside: siblingPath, through: revision)
        guard state.file.byteCount > 0 else {
            let losses = state.end.corruption.losses
            throw .refused(
                losses.isEmpty
                    ? "\(newest.path) has no database yet" : losses.joined(separator: ". "))
        }
        guard let database = try KineDatabase(state.file, log: nil, through: revision) else {
            throw .refused("\(newest.path) has no keys: it is not a Kubernetes datastore")
        }
        var corruption = KineCorruption(notes: nodes.notes)
        corruption.add(state.end.corruption)
        corruption.add(database.corruption)
        var summary = KineSummary(
            product: "k8s-dqlite", content: database.rows, corruption: corruption, since: startTime)
        summary.schema = database.schema
        summary.lastEntry = state.end.index
        summary.members = state.members
        return KineSource(
            path: newest.path, summary: summary, content: database.rows, directory: newest)
    }
}
