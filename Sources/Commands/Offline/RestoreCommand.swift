// RestoreCommand.swift: creates a new cluster's data directory from a snapshot.
// Belongs here: the order of checks, the report. Never here: files (StoreBuilder), etcd's records (Migration/).
// Source: etcdutl/README.md of etcd, SNAPSHOT RESTORE.

internal import Backup
internal import Etcd
internal import Formatting
internal import Member
internal import Offline
internal import Server
internal import Settings
internal import Storage

/// `martlet snapshot restore FILE`, or `--from` an archive.
enum RestoreCommand {
    private static let spec = CommandSpec(
        usage: "snapshot restore [FILE]",
        purpose: "create a new cluster from a snapshot, a backup or an archive",
        summary: """
            Creates the data directory of a new cluster. FILE is the output of "etcdctl snapshot save" (from
            Martlet or etcd 3.4 to 3.7) or "martlet snapshot save", or a scheduled backup, and may be gzipped.
            With --from, it restores any point of a continuous backup instead. Restore one member and let the
            others join it empty; or run the command for each member with the same FILE and --initial-cluster,
            and with that member's --name and --initial-advertise-peer-urls. The source is verified before
            anything is written.
            """,
        fileCount: 0, takesMoreFiles: true,
        flags: [
            CommandFlag(
                "from", default: "", "Directory or s3://BUCKET/PREFIX of a continuous backup."),
            CommandFlag(
                "to", default: "",
                "The point to restore from it: \(HistoryPoint.acceptedFormats). Defaults to the newest."
            ),
            ArchiveCatalog.timelineFlag, skipHashCheck, OutputFormat.flag,
        ] + CommandFlags.bumpFlags(default: RevisionBump.advisedAmount),
        shared: CommandSpec.clusterFlags)

    static let command = Command(words: ["snapshot", "restore"], spec: spec, run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let sources = flags.operands + [flags.text("from")].filter { !$0.isEmpty }
        guard sources.count == 1, let source = sources.first else {
            throw .usage(
                "usage: martlet snapshot restore FILE [flags], or --from DIR|s3://BUCKET/PREFIX; see --help"
            )
        }
        guard ArchiveCatalog.isArchive(source) else {
            return try restore(file: source, flags)
        }
        try restore(flags) { () throws(CommandError) in try ArchiveLocation.open(source) }
    }

    private static func restore(
        _ flags: CommandFlags, from open: () throws(CommandError) -> ArchiveCatalog
    ) throws(CommandError) {
        var plan = try plan(flags)
        let point = try HistoryPoint("to", of: flags)
        var catalog = try open()
        let named = try catalog.timeline(named: flags.text("timeline"))
        let target = try catalog.resolve(point, on: named)
        let pointText =
            point?.explanation(revision: target.revision) ?? "revision \(target.revision)"
        plan.output.printLine(
            "restoring \(pointText) of timeline \(target.chain.name.timeline.idText)")
        for warning in target.warnings { Console.warn("martlet: \(warning)") }
        // An earlier restore may have used the same bump, so skip past the revisions that its clients have seen.
        let distance = catalog.highestRevision(around: target.chain.name.timeline) - target.revision
        if plan.bump.amount > 0, distance > plan.bump.amount / 2 {
            if flags.isGiven("bump-revision") {
                Console.warn(
                    "martlet: clients may have seen revisions up to \(target.revision + distance) and beyond: "
                        + "--bump-revision=\(plan.bump.amount) may use numbers again")
            } else {
                plan.bump.amount += distance
            }
        }
        let rebuild = try ArchiveRebuild(from: catalog.store, beside: plan.directory)
        _ = try rebuild.run(to: target)
        let builder = try plan.adopt(try rebuild.image())
        try plan.finish(
            builder, madeFrom: [rebuild.databaseHash, UInt64(target.revision)],
            point: JSON(target.fields))
    }

    /// Parses the flags, and rejects an occupied data directory before the source is read.
    private static func plan(_ flags: CommandFlags) throws(CommandError) -> StorePlan {
        var plan = try StorePlan(flags)
        plan.output = try OutputFormat(flags)
        try DataLayout(plan.directory).checkUnoccupied()
        return plan
    }

    private static func restore(file: String, _ flags: CommandFlags) throws(CommandError) {
        let plan = try plan(flags)
        try flags.refuse(
            ["to", "timeline"],
            "needs the directory or bucket of a continuous backup, and \(file) is none")
        let member = try MemberDatabase.lock(file)
        defer { withExtendedLifetime(member) {} }
        let snapshot = try SnapshotFile(path: file)
        if try !flags.boolean("skip-hash-check") { try snapshot.checkIntegrity(isQuiet: false) }
        try plan.make(of: snapshot)
    }

    /// Shared by restore and import.
    static let skipHashCheck = CommandFlag(
        "skip-hash-check", default: "false",
        "Accept a file whose trailing checksum is missing or wrong.")
}

/// The location and cluster of a new store; shared by restore and import.
struct StorePlan {
    let cluster: NewCluster
    let directory: String
    /// A separate log directory; nil to keep the log in `directory`.
    let logFolder: String?
    var bump: RevisionBump
    var output = OutputFormat.text

    init(_ flags: CommandFlags) throws(CommandError) {
        let configuration = try flags.configuration()
        cluster = try NewCluster(configuration, lookup: SystemResolver().hostLookup())
        directory = try DefaultDataDirectory.path(configuration, isForNewStore: true)
        logFolder = configuration.logFolder
        bump = try flags.bump()
    }

    func begin() throws(CommandError) -> StoreBuilder {
        try DataLayout(directory).beginStore(logFolder: logFolder)
    }

    /// Verifies a database and copies it into the new directory.
    func adopt(_ image: MartletImage) throws(CommandError) -> StoreBuilder {
        let progress = Progress("checking the database", total: 1)
        try image.verify()
        progress.finish()
        let builder = try begin()
        try builder.adopt(image)
        return builder
    }

    /// Builds the store from a snapshot file; the caller has already verified the checksum if required.
    func make(of snapshot: SnapshotFile) throws(CommandError) {
        switch snapshot.kind {
        case .martlet:
            let builder = try adopt(try MartletImage(snapshot.file))
            try finish(builder, madeFrom: [try builder.databaseHash()])
        case .etcd:
            if snapshot.checksum == nil {
                try EtcdDirectory.checkStandalone(snapshot.file, disk: PosixDisk())
            }
            try make(of: try EtcdStore(snapshot.file), replay: nil)
        }
    }

    /// Builds the store from an etcd database and the WAL entries after it.
    ///
    /// - Parameter add: writes additional data, such as API v2 keys.
    func make(
        of store: EtcdStore, replay: EtcdReplay?,
        add: (StoreBuilder) throws(CommandError) -> Void = { _ in }
    ) throws(CommandError) {
        let summary = try store.verify(isQuiet: false)
        let builder = try begin()
        try EtcdImporter(store, into: builder, cluster: cluster).run()
        try replay?.run(on: builder, cluster: cluster)
        try add(builder)
        try finish(
            builder, madeFrom: [UInt64(summary.hash)] + (replay.map { [$0.lastIndex] } ?? []))
    }

    /// Writes the new cluster and the member's identity, and prints the result.
    ///
    /// - Parameters:
    ///   - source: numbers that identify the content; they become part of the cluster ID.
    ///   - hasAllRevisions: whether no revision was lost, so that clients can resume from cached ones.
    ///   - point: the restored point of an archive, for the JSON output.
    func finish(
        _ builder: StoreBuilder, madeFrom source: [UInt64], hasAllRevisions: Bool = false,
        point: JSON = .null
    ) throws(CommandError) {
        let seededCluster = cluster.seeded(
            with: source + [UInt64(bump.amount), bump.marksCompacted ? 1 : 0])
        var revision: Int64 = 0
        try builder.write { (connection) throws(StorageError) in
            try seededCluster.write(on: connection)
            try FormatTable(connection: connection).beginCluster()
            try bump.write(on: connection)
            revision = try KeyReader(connection: connection).currentRevision()
        }
        try builder.finish(seededCluster.stored, seed: .random(in: 0 ... .max))
        let identity = seededCluster.identity
        output.printLine(
            "made \(directory): member \(identity.member.idText) of cluster "
                + "\(identity.clusterID.idText) with \(Units.count(cluster.members.count, "member")), "
                + "revision \(revision)"
        )
        if bump.amount > 0 {
            output.printLine(RevisionBump.effect)
        } else if !hasAllRevisions {
            output.printLine(RevisionBump.advice)
        }
        try output.finish([
            ("data_dir", JSON(directory)), ("cluster_id", JSON(identity.clusterID.idText)),
            ("member_id", JSON(identity.member.idText)), ("revision", JSON(revision)),
            ("point", point),
        ])
    }
}
