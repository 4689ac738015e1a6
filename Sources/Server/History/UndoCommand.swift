// UndoCommand.swift: puts the keys of a prefix back as they were, on a running cluster.
// Belongs here: flags, the question, and the report. Never here: which keys (UndoPlanner.swift), the writes
// (UndoExecution.swift).

internal import Etcd
internal import Member
internal import Offline

/// `martlet undo PREFIX --to T`.
enum UndoCommand {
    static let command = Command(
        words: ["undo"],
        form: CommandForm(
            usage: "undo PREFIX --to T",
            purpose: "put keys back as they were, on a running cluster",
            summary: """
                Puts the keys under PREFIX back as they were at a point in time. It prints the plan and asks, then
                writes new revisions, so watches and caches follow. A key that changes after the plan was made is
                left alone, and the exit status is then 1. With a file as the source it works against etcd too.
                Flags default to etcdctl's environment variables, such as ETCDCTL_ENDPOINTS.
                """,
            fileCount: 0, takesMoreFiles: true,
            flags: [
                CommandFlag(
                    "to", default: "",
                    "The point to return to: \(HistoryPoint.forms). Optional for a file."),
                CommandFlag("from", default: "", HistorySession.sourceHelp),
                CommandFlag(
                    "deleted-only", default: "false", "Only recreate keys that do not exist now."),
                HistorySession.namespaceFlag,
                CommandFlag(
                    "expired-leases", default: "skip",
                    "For keys whose lease is gone: \"skip\" them, or \"detach\" to restore them without a lease."
                ),
                CommandFlag(
                    "dry-run", default: "false", "Print the whole plan, and change nothing."),
                CommandFlag("yes", short: "y", default: "false", "Do not ask."),
                CommandFlag(
                    "resume", default: "", "Continue an interrupted undo from its plan file."),
                ArchiveCatalog.timelineFlag,
            ] + EndpointFlags.all, shared: []),
        run: run)

    private static func run(_ flags: CommandFlags) throws(OfflineError) {
        guard !flags.isGiven("resume") else { return try resume(flags) }
        let point = try HistoryPoint("to", of: flags)
        let (isDryRun, isConfirmed) = (try flags.boolean("dry-run"), try flags.boolean("yes"))
        let session = try HistorySession(flags, sourceFlag: "from")
        guard point != nil || session.hasSource && !ArchiveCatalog.isArchive(flags.text("from"))
        else {
            throw .usage("--to is missing: expected \(HistoryPoint.forms)")
        }
        let planner = try UndoPlanner(flags, client: session.client, listsAll: isDryRun)
        // A cluster that cannot be used is reported before a long replay.
        _ = try session.header()
        let past = try session.state(at: point)
        let now = try session.header()
        Console.say(
            "Undoing \(RowText.line(session.prefix.shellWordOrEmpty)) from revision \(now.revision) "
                + "to \(past.description)."
        )
        let plan = try planner.plan(from: session.liveKeys(at: now.revision), to: past.keys)
        guard plan.header.stepCount > 0, !isDryRun else { return }
        guard isConfirmed || Console.confirms("Write these changes?") else {
            throw .refused("nothing was changed: answer \"yes\", or pass --yes")
        }
        plan.header.clusterID = now.clusterID
        plan.header.label = "\(session.prefix) to revision \(past.revision)"
        plan.header.reversal =
            "martlet undo \(session.prefix.shellWordOrEmpty) --to \(now.revision)"
            + flags.repeated(["namespace"] + EndpointFlags.repeatable)
        try plan.save()
        try execute(plan, session.client, flags)
    }

    private static func resume(_ flags: CommandFlags) throws(OfflineError) {
        let planned = [
            "to", "from", "deleted-only", "namespace", "expired-leases", "dry-run", "timeline",
        ]
        guard flags.files.isEmpty, !planned.contains(where: flags.isGiven) else {
            throw .usage(
                "--resume continues its plan as it is: give it only the flags for connecting")
        }
        let plan = try UndoPlan(resuming: flags.text("resume"))
        let client = ClusterClient(try EndpointFlags(flags))
        let cluster = (try client.call(.memberList, MemberListRequest.empty) as HeaderAnswer).header
            .clusterID
        guard cluster == plan.header.clusterID else {
            throw .refused(
                "\(plan.path) is for cluster \(plan.header.clusterID.idText), and this is \(cluster.idText)"
            )
        }
        Console.say("Resuming the undo of \(RowText.line(plan.header.label)).")
        try execute(plan, client, flags)
    }

    private static func execute(_ plan: UndoPlan, _ client: ClusterClient, _ flags: CommandFlags)
        throws(OfflineError)
    {
        let resumption =
            "martlet undo --resume \(plan.path.shellWord)"
            + flags.repeated(EndpointFlags.repeatable)
        Console.say("If this is interrupted, continue with: \(resumption)")
        Console.say("To undo this undo: \(RowText.line(plan.header.reversal))")
        let earlier = plan.header.doneCount - plan.header.skippedCount
        do throws(OfflineError) {
            try UndoExecution(plan, client: client).run()
        } catch {
            guard !plan.isCorrupt else { throw .refused("the undo is incomplete: \(error)") }
            throw .refused(
                "\(error)\nThe undo is incomplete. Continue with: \(resumption)\n"
                    + "Otherwise remove that file, which holds values"
            )
        }
        plan.remove()
        let skipped = Int(plan.header.skippedCount)
        Console.say(
            "Put \(Units.count(Int(plan.header.stepCount - earlier) - skipped, "key")) back.")
        guard skipped == 0 else {
            throw .refused(
                "left \(Units.count(skipped, "key")) alone: run the command again to see a new plan"
            )
        }
    }
}

extension CommandFlags {
    /// Those of some flags that were given, for a command that is offered for pasting.
    func repeated(_ names: [String]) -> String {
        names.filter(isGiven).map { name in
            // Never the password.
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
    /// As `shellWord`, and visible if it is empty.
    var shellWordOrEmpty: String { isEmpty ? "''" : shellWord }
}
