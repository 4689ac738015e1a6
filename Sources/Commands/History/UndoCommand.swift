// UndoCommand.swift: restores the keys under a prefix to an earlier state, on a running cluster.
// Belongs here: flags, the confirmation prompt, and the exit status. Never here: choosing keys (UndoPlanner.swift), the
// writes (UndoExecution.swift).

internal import Backup
internal import Etcd
internal import Formatting
internal import Member
internal import Offline

/// `martlet undo PREFIX --to T`.
struct UndoCommand {
    static let command = Command(
        words: ["undo"],
        spec: CommandSpec(
            usage: "undo PREFIX --to T",
            purpose: "put keys back as they were, on a running cluster",
            summary: """
                Puts the keys under PREFIX back as they were at a point in time. It prints the plan and asks, then
                writes one revision for each key, so watches and caches follow. It leaves alone existing keys that have
                a live lease, Kubernetes objects whose finalizers it would bypass or cannot read, and keys that change
                after the plan was made; the exit status is then 1. With --from it works against etcd too.
                Flags default to etcdctl's environment variables, such as ETCDCTL_ENDPOINTS.
                """,
            fileCount: 0, takesMoreFiles: true,
            flags: [
                CommandFlag(
                    "to", default: "",
                    help:
                        "The point to return to: \(HistoryPoint.acceptedFormats). Optional for a file."
                ),
                HistorySession.sourceFlag,
                CommandFlag(
                    "deleted-only", default: "false",
                    help: "Only recreate keys that do not exist now."),
                HistorySession.namespaceFlag,
                CommandFlag(
                    "expired-leases", default: "skip",
                    help:
                        "For keys whose lease is gone: \"skip\" them, or \"detach\" to restore them without a lease."
                ),
                CommandFlag(
                    "force", default: "false",
                    help:
                        "Also delete and overwrite keys that have a live lease, finalizers or unreadable metadata."
                ),
                CommandFlag(
                    "dry-run", default: "false", help: "Print the whole plan, and change nothing."),
                CommandFlag.yes,
                CommandFlag(
                    "resume", default: "", help: "Continue an interrupted undo from its plan file."),
                CommandFlag(
                    "reverse", default: "",
                    help: "Undo an earlier undo from its plan file, also after a compaction."),
                ArchiveCatalog.timelineFlag, OutputFormat.flag,
            ] + BackupSource.flags + EndpointFlags.all),
        run: run)

    /// The flags that select the keys and the point in time.
    private static let scopeFlags = ["to", "from", "namespace", "timeline"]

    private let flags: CommandFlags
    private let options: UndoPlanner.Options
    private let report: UndoReport
    private let isConfirmed: Bool

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let command = UndoCommand(
            flags: flags, options: try UndoPlanner.Options(flags), report: try UndoReport(flags),
            isConfirmed: try flags.boolean("yes") || flags.isGiven("resume"))
        if flags.isGiven("resume") { return try command.resume() }
        if flags.isGiven("reverse") { return try command.reverse() }
        try command.undo()
    }

    private func undo() throws(CommandError) {
        let point = try HistoryPoint("to", of: flags)
        let session = try HistorySession(flags)
        guard point != nil || session.hasSource && !ArchiveCatalog.isArchive(flags.text("from"))
        else {
            throw .usage("--to is missing: expected \(HistoryPoint.acceptedFormats)")
        }
        let namespace = flags.text("namespace")
        // An unset shell variable must not widen the undo to all namespaces.
        guard !namespace.isEmpty || !flags.isGiven("namespace") else {
            throw .usage("--namespace is empty")
        }
        let planner = try UndoPlanner(options, leases: LeaseCheck(session.client), report: report)
        // Fail early if the cluster is unreachable, before a long replay of the archive.
        _ = try session.header()
        guard try report.isDryRun ? true : session.changes()?.sourceClusterID ?? 0 == 0 else {
            throw .refused(
                "this cluster is a standby: name its source in --endpoints, and its own URL in --from"
            )
        }
        let past = try session.state(at: point)
        let now = try session.header()
        report.scope = (session.prefix, now.revision, past.revision)
        report.say(
            "Undoing \(RowText.line(session.prefix.shellWordOrEmpty)) from revision \(now.revision) "
                + "to \(past.description)."
        )
        try KeyDifference.forEach(
            from: past.keys, to: session.liveKeys(at: now.revision), namespace: namespace,
            planner: planner
        ) {
            (difference) throws(CommandError) in try planner.add(difference)
        }
        let plan = try planner.finish()
        plan.header.clusterID = now.clusterID
        plan.header.label = "\(session.prefix) to revision \(past.revision)"
        try conclude(plan) { () throws(CommandError) in
            if try confirmAndSave(plan, session.client) { try execute(plan, session.client) }
        }
    }

    private func reverse() throws(CommandError) {
        guard flags.files.isEmpty, !Self.scopeFlags.contains(where: flags.isGiven) else {
            throw .usage(
                "--reverse takes its keys from the plan file: give it no prefix, point or source")
        }
        let (source, client) = try openPlan(flags.text("reverse"))
        let earlier = RowText.line(source.header.earlierReversal)
        guard source.header.isChecked else {
            throw .refused(
                "\(source.path) is from an earlier release, and lacks the previous values: use the command that "
                    + "its undo printed: \(earlier)")
        }
        report.say("Reversing the undo of \(RowText.line(source.header.label)).")
        let planner = try UndoPlanner(options, leases: LeaseCheck(client), report: report)
        try planner.addReversal(of: source, client: client)
        let plan = try planner.finish()
        plan.header.clusterID = source.header.clusterID
        plan.header.label = "\(source.header.label), reversed"
        try conclude(plan) { () throws(CommandError) in
            if try confirmAndSave(plan, client) {
                try source.markClosed()
                try execute(plan, client)
            }
            guard earlier.isEmpty || report.isDryRun else {
                throw .refused(
                    "the reversal is partial: it lacks the keys that an earlier release wrote. To reverse those "
                        + "too: \(earlier)")
            }
        }
    }

    private func resume() throws(CommandError) {
        let planned = Self.scopeFlags + ["deleted-only", "expired-leases", "dry-run", "reverse"]
        let misuse = CommandError.usage(
            "--resume continues its plan as it is: give it only the flags for connecting")
        guard flags.files.isEmpty, !planned.contains(where: flags.isGiven) else { throw misuse }
        let (plan, client) = try openPlan(flags.text("resume"))
        guard !plan.header.isClosed else {
            throw .refused(
                "the undo of \(plan.path) has finished or was reversed, so there is nothing to resume"
            )
        }
        guard !options.isForced || !plan.header.isChecked else { throw misuse }
        report.say("Resuming the undo of \(RowText.line(plan.header.label)).")
        guard plan.header.isChecked else { return try resumeUnchecked(plan, client) }
        try plan.forEachLeftAlone { report.addProtected($0, $0.object, $1, isEvent: false) }
        try conclude(plan) { () throws(CommandError) in try execute(plan, client) }
    }

    /// Resumes an earlier release's plan by converting it to a new plan, which protects keys and can be reversed.
    private func resumeUnchecked(_ source: UndoPlan, _ client: ClusterClient) throws(CommandError) {
        var options = options
        options.detachesLeases = source.header.detachesLeases
        let planner = try UndoPlanner(options, leases: nil, report: report)
        try planner.addRemainder(of: source, client: client)
        let plan = try planner.finish()
        plan.header.clusterID = source.header.clusterID
        plan.header.label = source.header.label
        plan.header.skippedCount = source.header.skippedCount
        plan.header.earlierReversal = source.header.earlierReversal
        try conclude(plan) { () throws(CommandError) in
            if try confirmAndSave(plan, client) {
                try execute(plan, client)
            } else {
                offerEarlierReversal(of: plan)
            }
            // If keys were protected, keep the old plan for a rerun with --force.
            if plan.header.protectedCount == 0 { source.remove() }
        }
    }

    /// Opens a plan file, and connects to its cluster.
    private func openPlan(_ path: String) throws(CommandError) -> (UndoPlan, ClusterClient) {
        let plan = try UndoPlan(resuming: path)
        let client = ClusterClient(try EndpointFlags(flags))
        let cluster =
            (try client.call(.memberList, MemberListRequest.empty) as ReceivedHeaderResponse).header
            .clusterID
        guard cluster == plan.header.clusterID else {
            throw .refused(
                "\(plan.path) is for cluster \(plan.header.clusterID.idText), and this is \(cluster.idText)"
            )
        }
        return (plan, client)
    }

    /// Asks for confirmation and saves the plan; returns false in a dry run, or if there is nothing to write.
    private func confirmAndSave(_ plan: UndoPlan, _ client: ClusterClient) throws(CommandError)
        -> Bool
    {
        guard plan.header.stepCount > 0 else { return false }
        if let obstacle = try UndoQuota.obstacle(to: plan, client) {
            throw .refused("nothing was changed: \(obstacle)")
        }
        guard !report.isDryRun else { return false }
        guard isConfirmed || Console.confirm("Write these changes?") else {
            throw .refused("nothing was changed: answer \"yes\", or pass --yes")
        }
        try plan.save()
        return true
    }

    private func execute(_ plan: UndoPlan, _ client: ClusterClient) throws(CommandError) {
        let arguments = plan.path.shellWord + flags.repeated(EndpointFlags.repeatable)
        let resumption = "martlet undo --resume \(arguments)"
        let reversal = "martlet undo --reverse \(arguments)"
        report.file = (plan.path, resumption, reversal)
        report.say("If this is interrupted, continue with: \(resumption)")
        let isPartial = !plan.header.earlierReversal.isEmpty
        report.say("To undo \(isPartial ? "only the resumed part" : "this undo"): \(reversal)")
        if isPartial { offerEarlierReversal(of: plan) }
        do throws(CommandError) {
            try UndoExecution(plan, client: client, report: report).run()
            try plan.markClosed()
        } catch {
            guard !plan.isCorrupt else { throw .refused("the undo is incomplete: \(error)") }
            throw .refused(
                "\(error)\nThe undo is incomplete. Continue with: \(resumption)\n"
                    + "Otherwise remove that file, which holds values"
            )
        }
        let written = plan.header.written
        report.say(
            "Written: \(written.recreated) recreated, \(written.reverted) reverted, \(written.deleted) deleted."
        )
        report.say(
            "\(plan.path) holds the old and new values. Remove it when you no longer need to reverse this undo."
        )
        // Scripts read this last line.
        report.say("Put \(Units.count(Int(written.recreated + written.reverted), "key")) back.")
    }

    private func offerEarlierReversal(of plan: UndoPlan) {
        let command = RowText.line(plan.header.earlierReversal)
        report.say("To undo all of this undo, which an earlier release began: \(command)")
    }

    /// Advises the operator how to write the keys that were left alone.
    private func advice(for header: UndoHeader) -> String {
        let command = flags.isGiven("resume") ? "the command that made this plan" : "the command"
        guard header.protectedCount > 0 else { return "run \(command) again to see a new plan" }
        let remedies = report.remedies(isForced: options.isForced).joined(separator: " ")
        let reasons = "the lines with \"keep\" give the reasons"
        return remedies.isEmpty
            ? reasons : "\(reasons). To write them anyway, repeat \(command) with \(remedies)"
    }

    /// Runs `write` and finishes the report; throws if any key was left alone, except in a dry run.
    private func conclude(_ plan: UndoPlan, _ write: () throws(CommandError) -> Void)
        throws(CommandError)
    {
        do throws(CommandError) {
            try write()
            let count = Int(plan.header.skippedCount + plan.header.protectedCount)
            guard count == 0 || report.isDryRun else {
                throw CommandError.refused(
                    "left \(Units.count(count, "key")) alone: \(advice(for: plan.header))")
            }
        } catch {
            try report.finish(plan.header, error: error)
            throw error
        }
        try report.finish(plan.header, error: nil)
    }
}

extension CommandFlags {
    /// Formats the given flags among `names` for a suggested shell command.
    func repeated(_ names: [String]) -> String {
        names.filter(isGiven).map { name in
            // Omit the password.
            let value = name == "user" ? text(name).splitOnce(at: ":").0 : text(name)
            return " --\(name)=\(value.shellWord)"
        }.joined()
    }
}

extension EndpointFlags {
    /// The flags that a suggested command repeats.
    static let repeatable = [
        "endpoints", "cacert", "cert", "key", "insecure-skip-tls-verify", "user",
    ]
}

extension String {
    /// Like `shellWord`, but quotes the empty string.
    var shellWordOrEmpty: String { isEmpty ? "''" : shellWord }
}
