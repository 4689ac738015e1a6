// PromoteCommand.swift: makes a standby the primary.
// Belongs here: flags, waiting for leases, and the output. Never here: the checks (Standby).

internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Glibc
internal import Machine
internal import Member
internal import Offline

/// `martlet promote`.
enum PromoteCommand {
    static let command = Command(
        words: ["promote"],
        spec: CommandSpec(
            usage: "promote",
            purpose: "make a standby the primary",
            summary: """
                Makes the standby at --endpoints accept writes, with the source's last revision, leases and users.
                Run it with --dry-run first. Then move all clients to the standby ("martlet forward on"), or cut them
                off from the source, which must keep running, and run it again. It refuses while a client writes or
                renews leases on the source directly. Martlet cannot fence an etcd: a client that is idle now can
                still write there later. If the source is gone, use --force.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "dry-run", default: "false",
                    help:
                        "Only compare with the source, copy its users, and list what would fail after the promotion."
                ),
                CommandFlag(
                    "quiet-period", default: "15s",
                    help:
                        "How long the source must have no direct writes; at most 10m. Unless given, it is 1m while the "
                        + "standby forwards, and otherwise shortened to fit the source's recent writes."
                ),
                CommandFlag(
                    "renewal-interval", default: "0s",
                    help:
                        "The longest time between a client's renewals of a lease. Defaults to half of each TTL."
                ),
                CommandFlag(
                    "wait", default: "1m",
                    help:
                        "The maximum time to wait until all renewals are overdue. While the standby forwards, it also "
                        + "covers the quiet period, which is then added to its default."
                ),
                CommandFlag(
                    "force", default: "false",
                    help:
                        "Promote without the source. Its latest writes may be lost, and clients must relist."
                ),
                CommandFlag(
                    "bump-revision", default: "\(RevisionBump.advisedAmount)",
                    help:
                        "With --force, how far to raise the revision past the source's last known one."
                ),
                CommandFlag.yes,
            ] + EndpointFlags.all),
        run: run)

    private static let opening =
        "Once it is promoted, the standby also serves the clients that it refuses for its source's sake: see "
        + "\"martlet status\"."

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let isForced = try flags.boolean("force")
        try flags.refuse(
            isForced ? ["quiet-period", "renewal-interval", "wait"] : ["bump-revision"],
            isForced ? "has no effect with --force" : "requires --force")
        let client = try StandbyClient(flags)
        let state = try client.send()
        guard state.record.phase != .promoted else {
            return Console.printLine(
                "This cluster was already promoted, at revision \(state.record.promotedRevision).")
        }
        try isForced ? force(client, state, flags) : promote(client, state.record, flags)
    }

    private static func request(_ flags: CommandFlags) throws(CommandError) -> StandbyRequest {
        var request = StandbyRequest.empty
        request.action = try flags.boolean("dry-run") ? .prepare : .check
        request.quietMilliseconds = try flags.duration("quiet-period").milliseconds
        request.derivesQuietPeriod = !flags.isGiven("quiet-period")
        request.renewalSeconds = (try flags.duration("renewal-interval").milliseconds + 999) / 1000
        guard request.quietMilliseconds <= 600_000 else {
            throw .usage("--quiet-period must be at most 10m")
        }
        return request
    }

    private static func checkClients(in survey: Survey) throws(CommandError) {
        try survey.checkSourceClients()
        if survey.isStandbyClosed { Console.warn("Warning: \(opening)") }
    }

    private static func promote(
        _ client: StandbyClient, _ record: StandbyRecord, _ flags: CommandFlags
    ) throws(CommandError) {
        var request = try Self.request(flags)
        let waitSecondsMax = try flags.duration("wait").components.seconds
        if record.sourceNeedsCertificate { try checkClients(in: try client.survey()) }
        guard !record.relays else {
            let quiet = request.derivesQuietPeriod ? 60 : request.quietMilliseconds / 1000
            return try cutOver(
                client, request,
                waitSecondsMax: flags.isGiven("wait") ? waitSecondsMax : waitSecondsMax + quiet)
        }
        var state = try client.run(request)
        for warning in state.record.task.warnings {
            Console.warn("Warning: \(RowText.line(warning))")
        }
        let seconds = state.record.task.retrySeconds
        let reason = RowText.line(state.record.task.refusal)
        let advice = "If clients renew more often, set --renewal-interval; 1s if they never renew"
        if state.record.phase == .following, request.action == .prepare,
            reason.isEmpty || seconds > 0
        {
            Console.printLine(
                "The standby equals its source at revision \(state.record.comparedRevision), "
                    + "and has its leases and users."
            )
            if state.record.task.quietSeconds > 1 {
                Console.printLine(
                    "A promotion would wait until the source has had no write for \(state.record.task.quietSeconds) s."
                )
            }
            if seconds > 0 {
                Console.printLine("A promotion would now wait \(seconds) s: \(reason). \(advice).")
            }
            return Console.printLine(
                "Cut all clients off from the source, and promote within ten minutes.")
        }
        if state.record.phase == .following, seconds > 0 {
            guard seconds <= waitSecondsMax else {
                throw .refused(
                    "not promoted: \(reason). Ruling that out takes \(seconds) s, which exceeds --wait. \(advice)"
                )
            }
            Console.warn("Waiting \(seconds) s: \(reason).")
            sleep(UInt32(clamping: seconds))
            request.quietRevision = state.record.task.revision
            request.quietMilliseconds = 0
            request.derivesQuietPeriod = false
            state = try client.run(request)
        }
        guard state.record.phase == .following else { throw state.record.wrongPhase }
        guard state.record.task.refusal.isEmpty else {
            throw .refused(
                "not promoted: \(RowText.line(state.record.task.refusal))\(remedy(state.record.task, client))"
            )
        }
        state = try client.send(.with { $0.action = .promote })
        guard state.record.phase == .promoted else {
            throw .refused(
                "not promoted: the source or the standby's leader changed after the check. Run it again"
            )
        }
        Console.printLine(
            "Promoted at revision \(state.record.promotedRevision), with all of the source's keys, leases and users.\n"
                + "Point the clients at this cluster. Unless it was demoted, the source still accepts writes."
        )
    }

    static func remedy(_ task: StandbyTask, _ client: StandbyClient) -> String {
        guard task.retrySeconds == 0 else {
            return
                ". It was renewed or granted during the wait; \"etcdctl lease timetolive --keys\" shows its keys"
        }
        do throws(CommandError) {
            guard try client.survey().standby?.report.failure.isEmpty == false else { return "" }
            return ". If the source is permanently lost, use --force"
        } catch {
            // The refusal matters more than this advice.
            return ""
        }
    }

    private static func force(
        _ client: StandbyClient, _ state: StandbyResponse, _ flags: CommandFlags
    ) throws(CommandError) {
        guard state.record.phase.hasSourceData else {
            throw state.record.wrongPhase
        }
        let bump = try flags.integer("bump-revision", in: 1...RevisionBump.amountMax / 2)
        let survey = try client.survey()
        let report = survey.leader?.report?.standby
        let missing = max(
            0, max(report?.sourceRevision ?? 0, state.record.stopRevision) - state.header.revision)
        let period = report.map {
            "the last \(Units.duration(seconds: Double($0.lagMilliseconds) / 1000))"
        }
        let usersAge = Double(max(2, WallClock.secondsSince1970 - state.record.usersSecond))
        Console.printLine(
            "The standby has revision \(state.header.revision). Writes of \(period ?? "an unknown period") may be lost"
                + (missing > 0
                    ? "; the source was \(Units.count(Int(missing), "revision")) ahead." : ".")
                + "\nIts users and roles are at most \(Units.duration(seconds: usersAge)) old.")
        if state.record.phase == .following, let report, report.failure.isEmpty,
            report.lagMilliseconds < 1000
        {
            Console.printLine("The source still responds: without --force, nothing would be lost.")
        }
        if survey.isStandbyClosed { Console.printLine(opening) }
        guard try !flags.boolean("dry-run") else { return }
        try client.confirm("If clients still use the source, a lock can have two holders. Promote?")
        let result = try client.send(
            .with {
                $0.action = .force
                $0.bump = bump + missing
            })
        guard result.record.phase == .promoted else {
            throw result.record.phase == .copying
                ? result.record.wrongPhase : .refused("not promoted: --bump-revision is too large")
        }
        Console.printLine(
            "Promoted on a new timeline, at revision \(result.header.revision); \(RevisionBump.effect)."
        )
    }
}
