// KineOptions.swift: the options of "martlet import" and "martlet export" for k8s-dqlite and kine sources.
// Belongs here: flags, rejecting a corrupt source. Never here: reading (KineSource.swift), tables (KineImporter.swift),
// instructions (KineNextSteps.swift).

internal import Backup
internal import Offline
internal import Settings
internal import Storage

struct KineOptions {
    private let flags: CommandFlags
    let isDryRun: Bool
    private let keepsHistory: Bool
    private let acceptsLoss: Bool
    /// The revision at which to import the keys; nil for the latest.
    private let revision: Int64?

    static let flags = [
        CommandFlag(
            "dry-run", default: "false",
            help:
                "k8s-dqlite and kine: only report the contents, any corruption and the estimated import time."
        ),
        CommandFlag(
            "history", default: "false",
            help: "k8s-dqlite and kine: import all remaining history, not only the current keys."
        ),
        CommandFlag(
            "accept-loss", default: "false",
            help:
                "k8s-dqlite and kine: if the source is corrupt, import what is readable and accept the data loss."
        ),
        CommandFlag(
            "at-revision", default: "",
            help:
                "k8s-dqlite and kine: import the keys as of this revision, if the source still has it."
        ),
    ]

    init(_ flags: CommandFlags) throws(CommandError) {
        self.flags = flags
        isDryRun = try flags.boolean("dry-run")
        keepsHistory = try flags.boolean("history")
        acceptsLoss = try flags.boolean("accept-loss")
        revision =
            flags.text("at-revision").isEmpty
            ? nil : try flags.integer("at-revision", in: 1...KineSource.revisionMax)
    }

    /// Opens the source named on the command line; nil if it is not k8s-dqlite or kine data.
    ///
    /// - Parameter siblingPath: any scratch database is created next to this path.
    func open(beside siblingPath: String) throws(CommandError) -> KineSource? {
        let disk = PosixDisk()
        for path in flags.files where InputFile.isFile("\(path)/\(K8sDqliteSettings.migratedName)")
        {
            throw .refused(
                """
                \(path) was migrated to Martlet in place, so dqlite's files there lack all later writes. For the \
                current data, use "etcdctl snapshot save", or stop the node and run "martlet export \(path)/martlet". \
                For the old data, use a copy of the directory without the file \(K8sDqliteSettings.migratedName)
                """)
        }
        // A directory is recognized from its file names, so this flag can be rejected before the slow read.
        if try KineSource.isDirectory(flags.files[0], disk: disk) {
            try flags.refuse(
                ["source-wal-dir"],
                "applies only to an etcd member's WAL: k8s-dqlite and kine keep their log with their data, and it is "
                    + "read automatically")
        }
        guard
            let source = try KineSource.open(
                flags.files, through: revision, beside: siblingPath, disk: disk)
        else { return nil }
        flags.warnIneffective(
            ["skip-hash-check"], "for a corrupt k8s-dqlite or kine source, use --accept-loss"
        )
        if source.content is MicroK8sBackup {
            try flags.refuse(
                ["at-revision"], "cannot be used with a dbctl archive, which has no revisions")
            flags.warnIneffective(["history"], "a dbctl archive has no history")
        }
        return source
    }

    /// Throws if these options, or several sources, were given for data that is not from k8s-dqlite or kine.
    func rejectIfSet() throws(CommandError) {
        // Report a mistyped path as missing, not as a source of another kind.
        for path in flags.files where !ArchiveCatalog.isArchive(path) { _ = try InputFile(path) }
        let source = flags.files[0]
        guard flags.files.count == 1 else {
            throw .usage(
                "multiple sources must be node directories of one k8s-dqlite cluster, and \(source) is not one"
            )
        }
        try flags.refuse(
            Self.flags.map(\.name), "applies only to k8s-dqlite and kine data, not to \(source)")
    }

    struct Copy<Tables: TableTarget> {
        let tables: Tables
        /// Values that identify the tables' content.
        let fingerprint: [UInt64]
        /// The revision bump needed if clients may have seen revisions that the copy lacks; otherwise nil.
        let bump: RevisionBump?
    }

    /// Copies a source's keys; in a dry run, prints a summary instead and returns nil.
    ///
    /// - Parameter begin: creates the tables; called only after the source has passed its checks.
    func copy<Tables: TableTarget>(
        _ source: KineSource, into begin: () throws(CommandError) -> Tables
    ) throws(CommandError) -> Copy<Tables>? {
        let summary = source.summary
        guard !isDryRun else {
            summary.lines.forEach { Console.printLine($0) }
            return nil
        }
        for note in summary.notes + summary.corruption.losses {
            Console.warn("martlet: \(note)")
        }
        guard summary.corruption.losses.isEmpty || acceptsLoss else {
            throw .refused(
                "the source is corrupt: it can be read up to revision \(summary.revision), with \(summary.keyCount) "
                    + "keys. Use --accept-loss to continue with these. Nothing was created")
        }
        let knownLossCount = source.content.corruption.losses.count
        let tables = try begin()
        let importer = KineImporter(source.content, into: tables, keepsHistory: keepsHistory)
        let content = try importer.run()
        try source.checkUnchanged()
        let found = source.content.corruption.losses.dropFirst(knownLossCount)
        for loss in found { Console.warn("martlet: \(loss)") }
        guard found.isEmpty || acceptsLoss else {
            throw .refused(
                "the source is corrupt: use --accept-loss to continue without these keys")
        }
        let isComplete =
            revision == nil && summary.revision > 0 && summary.corruption.losses.isEmpty
            && found.isEmpty
        return Copy(
            tables: tables, fingerprint: [content, UInt64(summary.revision), keepsHistory ? 1 : 0],
            bump: isComplete
                ? nil : RevisionBump(amount: RevisionBump.advisedAmount, marksCompacted: true))
    }
}
