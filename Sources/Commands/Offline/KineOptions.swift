// KineOptions.swift: what "martlet import" and "martlet export" are asked for with data of k8s-dqlite and kine.
// Belongs here: flags, when a damaged source is refused. Never here: reading (KineSource.swift), tables
// (KineImporter.swift), advice (KineNextSteps.swift).

internal import Offline
internal import Settings
internal import Storage

/// The choices that only these sources know.
struct KineOptions {
    private let flags: CommandFlags
    let isDryRun: Bool
    private let keepsHistory: Bool
    private let acceptsLoss: Bool
    /// As of which revision the keys are taken; nil for the last.
    private let revision: Int64?

    static let flags = [
        CommandFlag(
            "dry-run", default: "false",
            "k8s-dqlite and kine: only report the contents, any corruption and the estimated import time."
        ),
        CommandFlag(
            "history", default: "false",
            "k8s-dqlite and kine: import all remaining history, not only the current keys."
        ),
        CommandFlag(
            "accept-loss", default: "false",
            "k8s-dqlite and kine: if the source is corrupt, import what is readable and accept the data loss."
        ),
        CommandFlag(
            "at-revision", default: "",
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

    /// Opens what the command line names; nil if that is neither of k8s-dqlite nor of kine.
    ///
    /// - Parameter siblingPath: beside which a database lies while it is read, if it has to be unpacked.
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
        // A directory is told at once, a database only by reading it.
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

    /// Ends the command if it was asked for something that other sources don't have.
    func rejectIfSet() throws(CommandError) {
        // A name that was mistyped is no source of another kind.
        for path in flags.files where !InputFile.isDirectory(path) { _ = try InputFile(path) }
        let source = flags.files[0]
        guard flags.files.count == 1 else {
            throw .usage(
                "multiple sources must be node directories of one k8s-dqlite cluster, and \(source) is not one"
            )
        }
        try flags.refuse(
            Self.flags.map(\.name), "applies only to k8s-dqlite and kine data, not to \(source)")
    }

    /// Tables with all that was asked for.
    struct Copy<Tables: TableTarget> {
        let tables: Tables
        /// Numbers that tell what is in them.
        let fingerprint: [UInt64]
        /// What has to be added to the revision: clients have seen some that are lost, or that an archive never had.
        let bump: RevisionBump?
    }

    /// Copies the keys of a source, or only says what there is: then the result is nil.
    ///
    /// - Parameter begin: makes the tables, once it is clear that they are wanted.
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
