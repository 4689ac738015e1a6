// ClusterArchiveCommands.swift: the backup commands that talk to a running cluster.
// Belongs here: their requests, waiting and output. Never here: reading the archive (Backup/Restore).
// Source: pgBackRest's commands "check" and "backup", for the guarantees that they give.

internal import Backup
internal import Calls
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

/// `martlet backup check`, `backup now` and `backup off`.
struct ClusterArchiveCommands {
    static let all = [
        command(
            "check [DIR|s3://BUCKET/PREFIX]", "prove that a change made now can be restored",
            """
            Makes a change that touches no key, waits until it is in the archive, and replays the state that a
            restore without flags would return. It exits with status 0 only if that state has the change, and
            encrypted backups have the present CA and settings. Without an operand it reads the place that the
            cluster names. It needs space for one copy of the database in TMPDIR, or in /var/tmp.
            """, wait: "1m"
        ) { (command) throws(CommandError) in try command.check() },
        command(
            "now", "write a new base to the archive, or a scheduled backup",
            """
            Makes the cluster write a new base, and waits until it is complete. If a copy of the cluster has written
            to the archive too, the base starts a new chain, which restores then take for the newest. Without
            continuous backup, it makes a scheduled backup, and waits for its upload.
            """, wait: "1h"
        ) { (command) throws(CommandError) in try command.takeBase() },
        command(
            "off", "tell the cluster that it has no archive any more",
            """
            Ends the alerts of a cluster whose archive is no longer written. It also discards the backup settings
            that a restored cluster has inherited. Continuous backup must be off on all members. The files stay.
            """, wait: nil
        ) { (command) throws(CommandError) in try command.disable() },
    ]

    private static let pollMicroseconds: UInt32 = 500_000

    /// After this time, a command says what it is waiting for.
    private static let noticeMilliseconds: UInt64 = 3000

    /// How long the last attempt may run after `--wait` has expired.
    private static let attemptMilliseconds: UInt64 = 10_000

    private let flags: CommandFlags
    private let client: ClusterClient
    private let output: OutputFormat
    private let deadline: Tick

    private static func command(
        _ usage: String, _ purpose: String, _ summary: String, wait: String?,
        _ run: @escaping @Sendable (ClusterArchiveCommands) throws(CommandError) -> Void
    ) -> Command {
        let waitFlags = wait.map {
            [CommandFlag("wait", default: $0, help: "How long to wait for the archive.")]
        }
        let form = CommandSpec(
            usage: "backup \(usage)", purpose: purpose,
            summary: summary
                + "\nFlags default to etcdctl's environment variables, such as ETCDCTL_ENDPOINTS.",
            fileCount: 0, takesMoreFiles: usage.contains(" "),
            flags: (waitFlags ?? []) + [OutputFormat.flag]
                + (usage.contains(" ") ? BackupSource.flags : []) + EndpointFlags.all)
        return Command(words: ["backup", String(usage.prefix { $0 != " " })], spec: form) {
            (flags) throws(CommandError) in
            let text = wait == nil ? "0s" : flags.text("wait")
            guard let span = GoDuration.parse(text, allowsDays: true), span >= .zero else {
                throw .usage("--wait: \"\(text)\" is not valid: expected a duration such as 90s")
            }
            try run(
                ClusterArchiveCommands(
                    flags: flags, client: ClusterClient(try EndpointFlags(flags)),
                    output: try OutputFormat(flags),
                    deadline: MonotonicClock.now.advanced(milliseconds: UInt64(span.milliseconds))))
        }
    }

    // MARK: the commands

    private func check() throws(CommandError) {
        guard flags.operands.count <= 1 else {
            throw .usage("expected at most one place; see --help")
        }
        let before = try authorizedReports()
        try requireArchive(before.reports)
        try requireFlagsOnAllMembers(before.record, before.reports)
        let location =
            if let named = flags.operands.first { named } else { try clusterArchiveLocation() }
        let source = try BackupSource(flags)
        let record = try sendRequest(.check)
        let began = MonotonicClock.now
        let (catalog, target) = try retrying {
            () throws(CommandError) -> (ArchiveCatalog, ArchiveTarget) in
            let catalog = try source.catalog(location)
            let state = try catalog.choose(nil, on: nil)
            guard case .archive(let target) = state.source else {
                throw BackupSource.lacksArchive(location, scheduled: catalog.scheduled)
            }
            try checkIsArchived(record, in: target, at: location)
            if catalog.isEncrypted {
                try checkIsCurrent(
                    try catalog.records(for: state, isNamed: false).record, before.reports)
            }
            return (catalog, target)
        }
        let milliseconds = MonotonicClock.now.since(began)
        let rebuild = try ArchiveRebuild(from: catalog.store, beside: ScratchFile.systemSiblingPath)
        let restored = try rebuild.run(to: target)
        try rebuild.verifyDatabase()
        let found = try withFileErrors(location) { () throws(StorageError) in
            try ArchiveRecord(storedOn: restored.reader.connection)
        }
        guard found.checks >= record.checks, found.index >= record.index else {
            throw .refused(
                "the state that a restore from \(location) returns lacks the change: "
                    + "a copy of the cluster may write there"
            )
        }
        // After a first start, only the test change may have made the leader record its place.
        let after = try authorizedReports()
        try requireFlagsOnAllMembers(after.record, after.reports)
        output.printLine(
            "the change reached \(location) within \(Units.duration(seconds: Double(milliseconds) / 1000)), and a "
                + "restore returns it with revision \(target.revision)")
        try output.finish([
            ("place", JSON(location)), ("timeline", JSON(record.timeline.idText)),
            ("chain", JSON(target.chain.name.text)), ("revision", JSON(target.revision)),
            ("archived_after_ms", JSON(milliseconds)),
        ])
    }

    /// Throws unless this cluster has written the change of `record` to the chain that a restore would use.
    private func checkIsArchived(
        _ record: ArchiveRecord, in target: ArchiveTarget, at location: String
    ) throws(CommandError) {
        guard target.chain.name.timeline == record.timeline else {
            throw .refused(
                "a restore from \(location) would return timeline \(target.chain.name.timeline.idText), and this "
                    + "cluster has \(record.timeline.idText)")
        }
        guard target.chain.end?.index ?? 0 >= record.index else {
            throw .refused(
                "the change has not reached \(location), which ends at revision \(target.revision)"
            )
        }
        // Check the chain too: a copy of the cluster has the same timeline, and may have a longer log.
        let writers = try writers()
        guard writers.contains(where: { $0.chain == target.chain.name.text }) else {
            throw .refused(
                "a restore from \(location) would return "
                    + "the chain \(target.chain.name.text), which this cluster does "
                    + "not write. Run \"martlet backup now\", and check again")
        }
        guard writers.contains(where: { $0.index >= record.index }) else {
            throw .refused("no member has archived the change")
        }
    }

    /// Throws if a restore with a recovery record would undo a change of the CA or of the settings.
    private func checkIsCurrent(_ record: RecoveryRecord, _ reports: [MemberReport])
        throws(CommandError)
    {
        guard
            reports.contains(where: {
                $0.ca?.generation ?? 0 > record.ca.generation
                    || $0.config?.generation ?? 0 > record.config.generation
            })
        else { return }
        throw .refused("the recovery record lacks the last change of the CA or of the settings")
    }

    private func takeScheduledBackup() throws(CommandError) {
        let record = try sendRequest(.requestBase)
        guard record.requestSecond != 0 else { throw .refused(Self.unsupportedMessage) }
        let writer = try retrying { () throws(CommandError) -> MemberReport in
            guard
                let writer = try reports().first(where: { $0.backupRequests >= record.baseRequests }
                )
            else {
                throw .refused("the backup is not complete: see \"martlet status\"")
            }
            return writer
        }
        output.printLine("\(name(of: writer.id, in: [writer])) has made a scheduled backup")
        try output.finish([("chain", .null), ("revision", .null)])
    }

    private func takeBase() throws(CommandError) {
        let (archive, before) = try authorizedReports()
        if let successor = before.compactMap(\.config?.successor).first(where: { $0 != 0 }) {
            Console.warn(
                "martlet: the cluster with the timeline \(successor.idText) has replaced this one, and restores still "
                    + "choose it: see \"The lost cluster has come back\" in Troubleshooting.md")
        }
        // Settings that should be in force, and are not, must not look as if they worked.
        let isInactive = before.contains {
            $0.config?.hasInheritedSettings == true || $0.config?.failure.isEmpty == false
        }
        if !before.contains(where: { $0.has(.archives) }), !archive.expectsArchive, !isInactive,
            before.contains(where: { $0.backupIntervalSeconds > 0 })
        {
            return try takeScheduledBackup()
        }
        try requireArchive(before)
        if before.contains(where: { $0.archive?.hasConflict == true }) {
            Console.warn(
                "martlet: the archive also has another cluster's data. Restores will return this cluster's from now "
                    + "on, and the other's only with --timeline")
        }
        let record = try sendRequest(.requestBase)
        let progress = try retrying { () throws(CommandError) -> ArchiveProgress in
            let writers = try writers()
            guard let first = writers.first else {
                throw .refused("no member writes the archive: \"martlet status\" says why")
            }
            guard writers.allSatisfy({ $0.baseRequests >= record.baseRequests }) else {
                throw .refused(
                    "the base is not complete; the writer goes on with it, and logs any failure")
            }
            return first
        }
        guard !progress.hasConflict else {
            throw .refused(
                "the base is complete, but another cluster still writes to the archive: stop it first"
            )
        }
        output.printLine(
            "the chain \(progress.chain) has a new base, and ends at revision \(progress.revision)")
        try output.finish([("chain", JSON(progress.chain)), ("revision", JSON(progress.revision))])
    }

    private func disable() throws(CommandError) {
        let reports = try authorizedReports().reports
        let configured = reports.filter { $0.has(.archives) }.map { name(of: $0.id, in: reports) }
        guard configured.isEmpty else {
            throw .refused(
                "a leader would turn the archive on again: run \"martlet config set backup-continuous=false\", or "
                    + "restart \(configured.joined(separator: ", ")) without --martlet-backup-continuous first"
            )
        }
        for member in reports.first?.members ?? []
        where !reports.contains(where: { $0.id == member.id }) {
            Console.warn(
                "martlet: \(name(of: member.id, in: reports)) does not respond. If it has --martlet-backup-continuous, "
                    + "it reports a lag, and turns the archive on again when it leads")
        }
        _ = try sendRequest(.disable)
        output.printLine("the cluster no longer expects an archive")
        try output.finish([("enabled", JSON(false))])
    }

    // MARK: the cluster

    private func sendRequest(_ action: ArchiveRequest.Action) throws(CommandError) -> ArchiveRecord
    {
        var request = ArchiveRequest(action)
        request.second = WallClock.secondsSince1970
        return try client.call(.archive, request, unsupported: Self.unsupportedMessage)
    }

    private static let unsupportedMessage =
        "the leader or this endpoint runs an older release, or is not Martlet"

    /// The reports of the members that respond.
    private func reports() throws(CommandError) -> [MemberReport] {
        (try client.call(.report, ClusterReport.empty) as ClusterReport).reports
    }

    /// The archive record and the members' reports; reading the record confirms that the caller is authorized.
    private func authorizedReports() throws(CommandError) -> (
        record: ArchiveRecord, reports: [MemberReport]
    ) {
        (try sendRequest(.read), try reports())
    }

    /// The archive progress reported by each member that currently writes the archive.
    private func writers() throws(CommandError) -> [ArchiveProgress] {
        try reports().filter { $0.archive?.writer == $0.id }.compactMap(\.archive)
    }

    private func requireArchive(_ reports: [MemberReport]) throws(CommandError) {
        guard !reports.contains(where: { $0.has(.archives) }) else { return }
        throw .refused(
            "no member that responds has continuous backup in force. If it is configured, \"martlet status\" says "
                + "why. Scheduled backups are checked with \"martlet backup verify\""
        )
    }

    private func clusterArchiveLocation() throws(CommandError) -> String {
        let response: ChangesResponse = try client.call(
            .changes, ChangesRequest.with { $0.key = [0] })
        guard response.archive.isEmpty else { return response.archive }
        throw .usage("this member does not know where the archive is: name the directory or bucket")
    }

    /// Throws if leaders write the archive and any member that could lead is not known to have the backup flags.
    private func requireFlagsOnAllMembers(_ record: ArchiveRecord, _ reports: [MemberReport])
        throws(CommandError)
    {
        guard !record.location.isEmpty else { return }
        let problems = (reports.first?.members ?? []).compactMap { member -> String? in
            let name = name(of: member.id, in: reports)
            guard let report = reports.first(where: { $0.id == member.id }) else {
                return "\(name) does not respond, so it may lack --martlet-backup-continuous"
            }
            guard !report.has(.archives) else { return nil }
            return "\(name) lacks --martlet-backup-continuous, or runs an older release"
        }
        guard !problems.isEmpty else { return }
        throw .refused(
            "\(problems.joined(separator: "; ")). Archiving stops if a member without that flag leads"
        )
    }

    private func name(of member: UInt64, in reports: [MemberReport]) -> String {
        RowText.line(reports.first?.members.first { $0.id == member }?.name ?? member.idText)
    }

    /// Repeats `attempt` until it succeeds; throws the last error once `--wait` has expired.
    private func retrying<Result>(_ attempt: () throws(CommandError) -> Result) throws(CommandError)
        -> Result
    {
        // A watchdog exits the process, because an attempt can block far past the deadline on a hung bucket or disk.
        let ended = StopSignal()
        let wait = flags.text("wait")
        let limit = (deadline.milliseconds + Self.attemptMilliseconds) * 1_000_000
        let watchdog = SystemThread("watchdog") {
            guard ended.pause(until: limit) else { return }
            Console.warn(
                "martlet: \(wait) and a grace period have passed: the archive or the cluster does not respond"
            )
            _exit(1)
        }
        defer {
            ended.trigger()
            watchdog.join()
        }
        var pause = Self.pollMicroseconds / 4
        var notice: Tick? = MonotonicClock.now.advanced(milliseconds: Self.noticeMilliseconds)
        while true {
            do throws(CommandError) {
                return try attempt()
            } catch .refused(let reason) {
                guard MonotonicClock.now < deadline else {
                    throw .refused("after \(flags.text("wait")): \(reason)")
                }
                if let due = notice, MonotonicClock.now >= due {
                    Console.warn("martlet: waiting for up to \(wait): \(reason)")
                    notice = nil
                }
                usleep(pause)
                pause = min(2 * pause, Self.pollMicroseconds)
            }
        }
    }
}
