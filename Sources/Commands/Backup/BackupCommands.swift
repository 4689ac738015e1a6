// BackupCommands.swift: lists and verifies what a continuous backup can restore.
// Belongs here: the output and the exit status. Never here: reading the archive (Backup/Restore).

internal import Backup
internal import Etcd
internal import Formatting
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Storage

/// `martlet backup list` and `martlet backup verify`.
struct BackupCommands {
    static let all = [
        command(
            "list", "show what a continuous backup can restore",
            """
            Prints the timelines of a continuous backup, the revisions and times that each can restore, and what a
            restore without flags returns. It goes by the names of the files; "martlet backup verify" reads them.
            A bucket is accessed with the same AWS_* variables as in the server.
            """
        ) { (command) throws(CommandError) in try command.list() },
        command(
            "verify", "prove that the backups in a place can be restored",
            """
            Replays every base and log file of a continuous backup, compares the hashes that the cluster had, and
            checks the newest database. It exits with status 1 if a file is missing or corrupt, and prints what
            can still be restored; also if a restore without --to would refuse, as it does when the place holds
            newer changes. Without an archive, it checks the scheduled backup that a restore would use. To test
            your copy of the recovery key, pass it: no other key is used then.
            It needs space for one copy of the database in TMPDIR, or in /var/tmp.
            """
        ) { (command) throws(CommandError) in try command.verify() },
    ]

    /// The time, beyond the RPO, that the archive gets to catch up with a scheduled backup.
    private static let graceSeconds: Int64 = 5

    private let catalog: ArchiveCatalog
    /// The place's plain archive, which may be `catalog`.
    private let plain: ArchiveCatalog?
    private let output: OutputFormat
    private let source: BackupSource
    /// The value of `--timeline`, and the timeline that it names.
    private let named: (text: String, timeline: UInt64?)

    private static func command(
        _ name: String, _ purpose: String, _ summary: String,
        _ run: @escaping @Sendable (BackupCommands) throws(CommandError) -> Void
    ) -> Command {
        let form = CommandSpec(
            usage: "backup \(name) DIR|s3://BUCKET/PREFIX", purpose: purpose, summary: summary,
            fileCount: 1,
            flags: [
                CommandFlag("timeline", default: "", help: "The only timeline to look at."),
                OutputFormat.flag,
            ] + BackupSource.flags)
        return Command(words: ["backup", name], spec: form) { (flags) throws(CommandError) in
            let output = try OutputFormat(flags)
            let text = flags.text("timeline")
            let source = try BackupSource(flags)
            let contents = try source.contents(of: flags.files[0])
            let place = flags.files[0]
            let plain = contents.plain.flatMap { $0.chains.isEmpty ? nil : $0 }
            guard name != "list" || !contents.chains.isEmpty else {
                throw BackupSource.lacksArchive(place, scheduled: contents.scheduled)
            }
            // Showing a plain archive trusts nothing in it.
            let isOnlyPlain = name == "list" && contents.encrypted?.chains.isEmpty != false
            var catalog =
                if isOnlyPlain, let plain { plain } else {
                    try source.catalog(in: contents, at: place)
                }
            let timeline = try catalog.timeline(named: text)
            try run(
                BackupCommands(
                    catalog: catalog, plain: plain, output: output, source: source,
                    named: (text, timeline)
                ))
        }
    }

    private var timelines: [UInt64] { catalog.timelines.filter { $0 == named.timeline ?? $0 } }

    /// The target of a restore without `--to`.
    private func newest(in catalog: ArchiveCatalog) -> Result<ChosenState, CommandError> {
        Result { () throws(CommandError) in try catalog.choose(nil, on: named.timeline) }
    }

    private static func fields(_ newest: Result<ChosenState, CommandError>) -> [(String, JSON)] {
        switch newest {
        case .success(let target): [("default_restore", JSON(target.fields)), ("refusal", .null)]
        case .failure(let error): [("default_restore", .null), ("refusal", JSON("\(error)"))]
        }
    }

    /// Prints the heading of a timeline, and returns the same information as JSON fields.
    private func printHeading(_ timeline: UInt64) -> [(String, JSON)] {
        let parent = catalog.ancestry.parent(of: timeline)
        let origin = parent.map {
            ", restored from timeline \($0.id.idText) at revision \($0.revision)"
        }
        let successor = catalog.ancestry.successors(of: timeline).first?.idText
        let fate = successor.map { ", replaced by timeline \($0)" }
        output.printLine("timeline \(timeline.idText)\(origin ?? "")\(fate ?? "")")
        return [
            ("timeline", JSON(timeline.idText)), ("parent", JSON(parent?.id.idText)),
            ("parent_revision", JSON(parent?.revision)), ("replaced_by", JSON(successor)),
        ]
    }

    // MARK: list

    private func list() throws(CommandError) {
        let listed = timelines.map { timeline in
            let chains = Array(catalog.ownChains(of: timeline).reversed())
            let fields = printHeading(timeline)
            describe(chains)
            return JSON(fields + [("chains", JSON(chains.map(json)))])
        }
        // Within a timeline, revisions order backups more reliably than timestamps.
        let latest = catalog.scheduled.filter { $0.timeline == catalog.scheduled.last?.timeline }
        if let last = latest.max(by: ScheduledBackup.hasLess) {
            output.printLine(
                "\(Units.count(catalog.scheduled.count, "scheduled backup")); the newest is \(last.path)"
            )
        }
        let encryption = describeEncryption()
        let newest = newest(in: catalog)
        switch newest {
        case .success(let state): output.printLine("a restore returns \(state)")
        case .failure(let error): output.printLine("a restore refuses: \(RowText.line("\(error)"))")
        }
        let scheduled = catalog.scheduled.map { backup in
            JSON([
                ("path", JSON(backup.path)),
                ("timeline", JSON(backup.timeline == 0 ? nil : backup.timeline.idText)),
                ("revision", JSON(backup.revision)), ("encrypted", JSON(backup.isEncrypted)),
                ("time", JSON(CivilTime.timestamp(backup.second))),
            ])
        }
        try output.finish(
            [("timelines", JSON(listed)), ("scheduled_backups", JSON(scheduled))] + encryption
                + Self.fields(newest))
    }

    /// Prints what the place has in plain besides an encrypted archive, and returns that as JSON fields.
    private func describeEncryption() -> [(String, JSON)] {
        let isEncrypted = catalog.isEncrypted
        if isEncrypted {
            output.printLine("the archive is encrypted")
            if let plain, let revision = plain.chains.first?.end?.revision {
                output.printLine(
                    "not encrypted: an earlier archive up to revision \(revision), in \(plain.store.location); "
                        + "--allow-plain reads it")
            }
        }
        let files = catalog.scheduled.filter { !$0.isEncrypted }
        if isEncrypted || files.count < catalog.scheduled.count, let last = files.last {
            output.printLine(
                "not encrypted: \(Units.count(files.count, "scheduled backup")), up to \(last.path)"
            )
        }
        return [("encrypted", JSON(isEncrypted)), ("plain_archive", JSON(plain?.store.location))]
    }

    /// - Parameter chains: the chains of one timeline, oldest first.
    private func describe(_ chains: [ArchiveChain]) {
        var previous: (chain: ArchiveChain, revision: Int64)?
        for chain in chains {
            for window in chain.windows {
                if let previous,
                    previous.chain.name == chain.name || chain.supersedes(previous.chain)
                {
                    let isRollback = window.base.end.revision < previous.revision
                    output.printLine(
                        isRollback ? "  rollback: revision numbers are used again" : "  gap")
                }
                output.printLine(
                    "  \(window.text)\(chains.count > 1 ? " in chain \(chain.name.text)" : "")")
                previous = (chain, window.end.revision)
            }
            for jump in chain.clockJumps {
                output.printLine(
                    "  the clock jumped from \(CivilTime.text(jump.from)) to \(CivilTime.text(jump.to)) at revision "
                        + "\(jump.revision)")
            }
        }
        if previous == nil { output.printLine("  nothing can be restored") }
        if chains.contains(where: { $0.windows.last?.end.revision != $0.end?.revision }) {
            output.printLine(
                "  a file is missing, so later revisions cannot be restored: run \"martlet backup verify\""
            )
        }
        let logBytes = chains.reduce(0) { $0 &+ Self.logBytes(of: $1) }
        output.printLine(
            "  \(Units.count(chains.flatMap(\.bases).count, "base")), \(Units.size(logBytes)) of log"
        )
    }

    private static func logBytes(of chain: ArchiveChain) -> UInt64 {
        chain.segments.reduce(0) { $0 &+ UInt64($1.byteCount) }
    }

    private func json(_ chain: ArchiveChain) -> JSON {
        let windows = chain.windows.map { window in
            JSON([
                ("first_revision", JSON(window.base.end.revision)),
                ("last_revision", JSON(window.end.revision)),
                ("first_time", JSON(CivilTime.timestamp(window.base.since))),
                ("last_time", JSON(CivilTime.timestamp(max(window.end.second, window.base.since)))),
            ])
        }
        let jumps = chain.clockJumps.map { jump in
            JSON([
                ("revision", JSON(jump.revision)), ("from", JSON(CivilTime.timestamp(jump.from))),
                ("to", JSON(CivilTime.timestamp(jump.to))),
            ])
        }
        return JSON([
            ("chain", JSON(chain.name.text)), ("windows", JSON(windows)),
            ("bases", JSON(chain.bases.count)),
            ("log_bytes", JSON(Self.logBytes(of: chain))), ("clock_jumps", JSON(jumps)),
        ])
    }

    // MARK: verify

    private func verify() throws(CommandError) {
        var verified: [JSON] = []
        var faults: [String] = []
        for timeline in timelines {
            let fields = printHeading(timeline)
            var ranges: [JSON] = []
            for chain in catalog.ownChains(of: timeline).reversed() {
                for (position, base) in chain.bases.enumerated() {
                    let next = chain.bases.dropFirst(position + 1).first
                    let rebuild = try ArchiveRebuild(
                        from: catalog.store, beside: ScratchFile.systemSiblingPath)
                    let result = try rebuild.verify(base, of: chain, until: next)
                    if let last = result.lastRevision {
                        output.printLine(
                            "  revisions \(base.end.revision) to \(last) can be restored")
                        ranges.append(
                            JSON([
                                ("chain", JSON(chain.name.text)),
                                ("first_revision", JSON(base.end.revision)),
                                ("last_revision", JSON(last)),
                            ]))
                    }
                    guard let fault = result.fault else { continue }
                    output.printLine("  \(RowText.line(fault))")
                    faults.append(fault)
                }
            }
            verified.append(JSON(fields + [("restorable", JSON(ranges))]))
        }
        let newest = try newestOnceCaughtUp()
        if case .success(let state) = newest,
            case .failure(let error) = Result(catching: { try checkRest(of: state) })
        {
            output.printLine(RowText.line("\(error)"))
            faults.append("\(error)")
        }
        let isIntact = if case .success = newest { faults.isEmpty } else { false }
        try output.finish(
            [
                ("ok", JSON(isIntact)), ("timelines", JSON(verified)),
                ("faults", JSON(strings: faults)),
            ]
                + Self.fields(newest))
        let state = try newest.get()
        state.printWarnings()
        guard faults.isEmpty else {
            let other =
                catalog.isEncrypted ? ", or ones that this key does not open" : ""
            throw .refused("the backups have missing or corrupt files\(other)")
        }
        if catalog.isEncrypted, !source.isKeyGiven {
            Console.warn(
                "martlet: this used the member's keys; to test your copy, pass --\(BackupSource.keyFlag.name)"
            )
        }
        switch state.source {
        case .archive: output.printLine("all files are intact")
        case .scheduled: output.printLine("a restore returns \(state), which is intact")
        }
    }

    /// Opens what a restore of a state needs besides the archive's chains.
    private func checkRest(of state: ChosenState) throws(CommandError) {
        if catalog.isEncrypted {
            _ = try catalog.records(for: state, isNamed: named.timeline != nil)
        }
        guard case .scheduled(let backup) = state.source else { return }
        let snapshot = try catalog.snapshot(
            of: backup, asNewest: true, beside: ScratchFile.systemSiblingPath)
        switch snapshot.kind {
        case .martlet: try MartletImage(snapshot.file).verify()
        case .etcd: _ = try EtcdStore(snapshot.file).verify(isQuiet: false)
        }
    }

    /// Like `newest(in:)`, but gives the archive the RPO plus `graceSeconds` to catch up with a newer scheduled backup.
    private func newestOnceCaughtUp() throws(CommandError) -> Result<ChosenState, CommandError> {
        var catalog = catalog
        while case .failure = newest(in: catalog), let chain = catalog.chains.first,
            let base = chain.bases.last,
            let backup = catalog.scheduledBackup(newerThan: chain, isAnyTimeline: false)
        {
            let manifest = try withArchiveErrors { [catalog] () throws(ArchiveError) in
                try chain.intactManifest(of: base, in: catalog.store)
            }
            // Older releases do not record the RPO.
            let rpo =
                manifest.flatMap {
                    $0.rpoMilliseconds == 0 ? nil : Int64($0.rpoMilliseconds / 1000)
                } ?? 10
            let age = WallClock.secondsSince1970 - backup.second
            guard (-Self.graceSeconds...rpo + Self.graceSeconds).contains(age) else { break }
            sleep(1)
            catalog = try catalog.refreshed()
            _ = try catalog.timeline(named: named.text)
        }
        return newest(in: catalog)
    }
}
