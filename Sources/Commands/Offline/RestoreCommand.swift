// RestoreCommand.swift: creates a new cluster's data directory from a snapshot.
// Belongs here: the order of checks, the report. Never here: files (StoreBuilder), etcd's records (Migration/).
// Source: etcdutl/README.md of etcd, SNAPSHOT RESTORE.

internal import Backup
internal import Etcd
internal import Formatting
internal import Member
internal import Offline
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
            With --from, it restores any point of a continuous backup instead, or without one a scheduled backup.
            Restore one member and let the others join it empty; or run the command for each member with the same
            FILE and --initial-cluster, and with that member's --name and --initial-advertise-peer-urls. The
            source is verified before anything is written.
            """,
        fileCount: 0, takesMoreFiles: true,
        flags: [
            CommandFlag(
                "from", default: "", help: "Directory or s3://BUCKET/PREFIX with the backups."
            ),
            CommandFlag(
                "to", default: "",
                help:
                    "The point to restore from it: \(HistoryPoint.acceptedFormats). Defaults to the newest."
            ),
            ArchiveCatalog.timelineFlag, skipHashCheck, OutputFormat.flag,
        ] + BackupSource.flags + CommandFlags.bumpFlags(default: RevisionBump.advisedAmount),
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
        try restore(place: source, flags)
    }

    private static func restore(place: String, _ flags: CommandFlags) throws(CommandError) {
        var plan = try plan(flags)
        let point = try HistoryPoint("to", of: flags)
        var catalog = try BackupSource(flags).catalog(place)
        let named = try catalog.timeline(named: flags.text("timeline"))
        let state = try catalog.choose(point, on: named)
        let pointText = point?.explanation(revision: state.revision) ?? "revision \(state.revision)"
        plan.output.printLine("restoring \(pointText) of timeline \(state.timeline.idText)")
        if case .scheduled(let backup) = state.source {
            plan.output.printLine(
                RowText.line(
                    "from the scheduled backup \(backup.path) of \(CivilTime.text(backup.second))"))
        }
        state.printWarnings()
        // The data does not depend on the record, which backups from flags or from older releases may lack.
        if case .success(let settings) = Result(catching: {
            try catalog.records(for: state, isNamed: named != nil).record.settings
        }), !settings.values.isEmpty {
            plan.salt = [settings.timeline, settings.generation]
            plan.amend = { (connection) throws(StorageError) in
                try ConfigRecord(storedOn: connection).inheriting(settings).write(on: connection)
            }
            plan.output.printLine("the backup settings stay paused until \"martlet backup resume\"")
        }
        try plan.make(of: state, in: catalog, mayRaiseBump: !flags.isGiven("bump-revision"))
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
            "needs a backup directory or bucket, and \(file) is none")
        let member = try MemberDatabase.lock(file)
        defer { withExtendedLifetime(member) {} }
        let snapshot = try BackupSource(flags).snapshot(file, beside: plan.directory)
        if try !flags.boolean("skip-hash-check") { try snapshot.checkIntegrity(isQuiet: false) }
        try plan.make(of: snapshot)
    }

    /// Shared by restore and import.
    static let skipHashCheck = CommandFlag(
        "skip-hash-check", default: "false",
        help: "Accept a file whose trailing checksum is missing or wrong.")
}
