// EventsCommand.swift: `martlet events`: what has happened to the members, and for how long.
// Belongs here: the flags and the table. Never here: merging (Survey+Events.swift), polling (ClusterPoll.swift).

internal import Backup
internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Machine
internal import Offline

enum EventsCommand {
    static let command = Command(
        words: ["events"],
        spec: CommandSpec(
            usage: "events", purpose: "show what has happened to the cluster",
            summary: """
                Shows when members stopped, crashed or were unreachable, when their state, the leader and the alarms
                changed, and what the cluster did automatically. It merges the records of all members that respond,
                and needs no quorum. Flags default to etcdctl's environment variables, or to the member on this machine.
                """,
            fileCount: 0, takesMoreFiles: true,
            flags: [
                CommandFlag(
                    "since", default: "24h",
                    help: "Where the list starts: an age such as 12h or 7d, or a time."),
                OutputFormat.flag,
                CommandFlag("timeout", default: "3s", help: "How long to wait for the members."),
            ] + EndpointFlags.ofEtcdctl),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        guard flags.operands.isEmpty else {
            throw .usage("usage: martlet events [--since AGE]; a time with spaces needs quotes")
        }
        guard
            case .success(.time(let second)) = Result(catching: {
                try HistoryPoint("since", of: flags)?.kind
            })
        else {
            throw .usage(
                "--since: expected an age such as 12h, or a time such as \"2027-01-02 14:03:00\"")
        }
        let format = try OutputFormat(flags)
        let poll = ClusterPoll(try EndpointFlags(flags), request: .with { $0.hasAllEvents = true })
        let attempts = poll.run(until: try flags.deadline(after: "timeout"))
        let survey = Survey(attempts: attempts)
        guard survey.reporting.contains(where: { $0.report.events != nil }) else {
            let finding = survey.members.isEmpty ? Diagnosis(survey).findings.first : nil
            throw .refused(
                RowText.line(
                    finding.map { ([$0.summary] + $0.evidence).joined(separator: " ") }
                        ?? "no member records events: they run etcd, or an older release"))
        }
        let events = survey.events.filter { $0.event.isOngoing || $0.event.end >= second * 1000 }
        let gaps = survey.members.compactMap { member -> String? in
            guard let log = member.report?.events else {
                return
                    "\(member.name) does not respond, or runs an older release, so its own events are missing"
            }
            guard log.omittedThrough >= second * 1000 else { return nil }
            let time = Units.time(seconds: log.omittedThrough / 1000 + 1)
            return "the events of \(member.name) before \(time) are incomplete"
        }
        guard !format.isJSON else {
            return try format.finish([
                ("events", JSON(events.map(\.json))), ("gaps", JSON(strings: gaps)),
            ])
        }
        let rows = events.map { entry in
            let event = entry.event
            return [
                Units.time(seconds: event.start / 1000), event.member.isEmpty ? "-" : event.member,
                event.isOngoing ? "ongoing" : length(event.end - event.start), entry.text,
            ]
        }
        Console.printLine(
            rows.isEmpty
                ? "There are no events since \(Units.time(seconds: second))."
                : TextTable.lines([["TIME", "MEMBER", "LENGTH", "EVENT"]] + rows).joined(
                    separator: "\n"))
        for gap in gaps { Console.warn(RowText.line("martlet: \(gap)")) }
    }

    /// Members sample once a second, so fractions would claim too much.
    private static func length(_ milliseconds: Int64) -> String {
        let seconds = max(1, (milliseconds + 500) / 1000)
        return milliseconds <= 0
            ? "-" : seconds < 120 ? "\(seconds) s" : Units.duration(seconds: Double(seconds))
    }
}
