// ClusterRestoreCommand.swift: `martlet cluster restore`: a cluster's first member, from its encrypted backups alone.
// Belongs here: its flags, and the order of its steps. Never here: the backups (LostCluster.swift), paths and systemd
// (ManagedHost.swift), the settings (Inheritance.swift).
// The settings are written last, as in CreateCommand.swift. The backup settings stay inactive until the member serves.

internal import Backup
internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Storage
internal import Transport

enum ClusterRestoreCommand {
    static let command = Command(
        words: ["cluster", "restore"],
        spec: CommandSpec(
            usage: "cluster restore",
            purpose: "bring back a cluster after the loss of all its hosts",
            summary: """
                Makes this host the first member of a cluster with the data, settings and CA from encrypted backups,
                and prints the command for the other hosts. With --replace, applications keep their certificates, and
                backups continue in the same place. With --copy, the cluster gets a new CA, and writes nothing there.
                A bucket is accessed with the AWS_* variables. After an interruption, run it again.
                """,
            fileCount: 0, takesMoreFiles: true,
            flags: [
                CommandFlag(
                    "from", default: "",
                    help:
                        "s3://BUCKET/PREFIX or the directory of the backups, or a scheduled backup there."
                ),
                CommandFlag(
                    "replace", default: "false",
                    help: "The old cluster is gone, and this one takes its place."),
                CommandFlag(
                    "copy", default: "false",
                    help: "This is a rehearsal or a copy, and the old cluster may go on."),
                CommandFlag(
                    "to", default: "",
                    help:
                        "The point to restore: \(HistoryPoint.acceptedFormats). Defaults to the newest."
                ),
                ArchiveCatalog.timelineFlag, BackupSource.keyFlag, CommandFlag.yes,
            ] + ManagedHost.flags + CommandFlags.bumpFlags(default: RevisionBump.advisedAmount)),
        run: run)

    /// In the CA folder, from the moment that the store is complete until the command has ended.
    private static let markerName = "restoring"

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let replaces = try flags.boolean("replace")
        guard !flags.text("from").isEmpty, flags.operands.isEmpty,
            try replaces != flags.boolean("copy")
        else {
            throw .usage(
                "usage: martlet cluster restore --from s3://BUCKET/PREFIX, with --replace if the old cluster is gone, "
                    + "or --copy for a rehearsal; see --help")
        }
        let host = try ManagedHost(flags)
        let deadline = try flags.deadline(after: "wait")
        let marker = "\(host.folder.path)/\(markerName)"
        let request =
            "\(replaces) \(flags.text("from")) \(flags.text("to")) \(flags.text("timeline"))"
        let isRepeated = InputFile.isFile(marker) && KernelFile.text(of: marker) == request
        let isManaged = try host.isManaged()
        let hasRecord = try !host.folder.record().isEmpty
        guard isRepeated || !isManaged && !hasRecord else {
            throw .refused(
                "this host has the files of a member. Use a fresh host, or stop the member and move "
                    + "\(host.settingsFile), \(host.folder.path) and its data directory away")
        }
        if isManaged {
            try host.checkUnchanged(flags)
            Console.printLine("This host has the restored data already.")
        } else {
            try restore(on: host, replaces: replaces, flags) { () throws(CommandError) in
                try host.folder.write(markerName, request)
            }
        }
        guard try host.start() else {
            unlink(marker)
            let resumes = try !host.folder.backupConfig().values.isEmpty
            let first = resumes ? "\"martlet backup resume\" continues the backups, and " : ""
            return Console.printLine(
                "Then \(first)\"martlet token create\" prints the command for another host.")
        }
        let start = try MemberStart(host)
        let survey = try start.wait(until: deadline).survey
        let urls = start.endpoints.urls.map(\.description).joined(separator: ",")
        Console.printLine("This host serves clients at \(urls).")
        let client = ConfigClient(start.endpoints)
        // The other hosts can join even if the bucket cannot be written.
        let resumption = Result { () throws(CommandError) in
            let values = try client.read().record.inherited.values
            guard values[.bucket] == nil || flags.text("from").hasPrefix("s3://") else {
                throw .refused("its bucket has not been checked for newer backups or for a writer")
            }
            if !values.isEmpty { try EncryptionCommands.resume(by: client) }
        }
        try TokenCommands.invite(
            Int64(max(1, 3 - survey.members.count)), seconds: TokenCommands.defaultSeconds,
            by: CAClient(start.endpoints))
        unlink(marker)
        guard case .failure(let error) = resumption else { return }
        throw .refused(
            "the cluster is restored, but its backups need \"martlet backup resume\": \(error)")
    }

    private static func restore(
        on host: ManagedHost, replaces: Bool, _ flags: CommandFlags,
        mark: () throws(CommandError) -> Void
    ) throws(CommandError) {
        let source = try BackupSource(flags, allowsPlain: false)
        guard !source.keys.isEmpty else {
            throw .usage(
                "name the recovery key with --recovery-key-file, or in MARTLET_RECOVERY_KEY")
        }
        let (node, configuration) = try host.member()
        try JoinCommand.checkNoData(on: host, node, configuration, mayBeUnfinished: true)
        let shared = try InitCommand.hosts(flags)
        let lost = try LostCluster(flags: flags, source: source)
        guard !lost.record.ca.isEmpty else {
            throw .refused(
                "the cluster did not manage its CA, so use \"martlet snapshot restore\": see Backup.md"
            )
        }
        let ports = lost.record.peerURLs.compactMap { EndpointURL(valid: $0)?.port }
        let plan = try host.plan(
            flags, name: configuration.name, detected: HostAddresses.reachable,
            port: MemberPlan.clientPort(besidePeers: ports))
        try host.checkPorts(of: plan, besides: configuration)
        let settings = try host.settings(
            of: plan, changes: JoinCommand.inherited(lost.record.flags))
        let member = try host.member(with: settings)
        let flagged = try refusingOnError { try member.load().configuration }
        var store = StorePlan(
            cluster: try NewCluster(flagged, lookup: SystemResolver().hostLookup()),
            directory: host.dataDirectory, logFolder: nil, bump: try flags.bump())
        let inheritance = try Inheritance(from: lost, replaces: replaces)
        let losses = lost.losses(for: flagged, hosts: plan.hosts + shared, replaces: replaces)
        lost.describeState()
        store.acceptsLostArchive = true
        Console.printLine("These do not come back:")
        for loss in losses + inheritance.losses { Console.printLine(RowText.line("  - \(loss)")) }
        if replaces { try confirmReplacement(of: lost, source, flags) }
        // No other restore, even of the same state at the same address, may get this cluster's ID.
        store.salt = [.random(in: 0 ... .max)]
        store.amend = inheritance.config.write
        try host.whileStopped { () throws(CommandError) in
            try JoinCommand.checkNoData(on: host, node, configuration, mayBeUnfinished: true)
            // A backup that cannot be read must leave the host ready for another attempt.
            try store.make(
                of: lost.state, in: lost.catalog, mayRaiseBump: !flags.isGiven("bump-revision"))
            try mark()
            try host.folder.add(inheritance.secrets)
            try host.folder.store(inheritance.config.copy)
            if replaces {
                try keepCA(of: lost, for: plan, sharing: shared, in: host.folder)
            } else {
                _ = try CreateCommand.createCA(for: plan, sharing: shared, in: host.folder)
            }
            try host.folder.renew(name: plan.name, hosts: plan.hosts)
            try host.write(settings: settings)
        }
        Console.printLine(
            replaces
                ? "Applications keep their certificates. Once they have connected, run \"martlet ca confirm\". If a "
                    + "lost host's disk may be in other hands, see \"Rotate the CA\" in ManagedCA.md."
                : "This copy has a CA of its own, and does not write to \(RowText.line(lost.place)). It makes no "
                    + "backups until you run \"martlet backup encrypt\" with --rotate or --off."
        )
    }

    private static func confirmReplacement(
        of lost: LostCluster, _ source: BackupSource, _ flags: CommandFlags
    ) throws(CommandError) {
        try lost.checkDoesNotRespond()
        if lost.record.ca.authorities.map(\.pin) != lost.heir.ca.authorities.map(\.pin) {
            Console.warn(
                "This brings back the CA of that timeline. The later timeline \(lost.heir.timeline.idText) has "
                    + "another: unless that was a copy, run \"martlet ca rotate\", and issue certificates again."
            )
        }
        try ConfigClient.confirm(
            [
                "The old cluster's members do not respond, but they may only be cut off. If they come back, two "
                    + "clusters will accept your applications' writes. "
                    + "Confirm that the old cluster is gone permanently."
            ], flags)
        try source.checkNobodyWrites(
            after: lost.contents, to: lost.place, by: lost.record.config.backup)
    }

    private static func keepCA(
        of lost: LostCluster, for plan: MemberPlan, sharing hosts: [String], in folder: CAFolder
    ) throws(CommandError) {
        var record = lost.record.ca
        try folder.add(keys: lost.record.caKeys, among: record.authorities.map(\.pin))
        record.generation += 1
        record.keep(from: lost.heir.ca, now: WallClock.secondsSince1970)
        try folder.found(record, as: plan.name, sharing: hosts)
    }
}
