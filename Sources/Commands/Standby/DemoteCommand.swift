// DemoteCommand.swift: makes a primary read-only for a planned switch.
// Belongs here: flags and output. Never here: what a demoted cluster refuses (Member/Standby).

internal import Diagnostics
internal import Etcd
internal import Offline

/// `martlet demote`.
enum DemoteCommand {
    static let command = Command(
        words: ["demote"],
        spec: CommandSpec(
            usage: "demote",
            purpose: "make a cluster read-only, to switch to its standby",
            summary: """
                Fences a Martlet cluster: it refuses writes, lease renewals and linearizable reads, and expires no
                lease. "martlet promote" on its standby then needs no waiting. If the demoted cluster names that
                standby in its setting standby-of, it follows the standby once that is promoted.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "cancel", default: "false",
                    help: "Accept writes again. Only if no standby was promoted."),
                CommandFlag.yes,
            ] + EndpointFlags.all),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let client = try StandbyClient(flags)
        let record = try client.send().record
        guard record.phase == .demoted || !record.phase.isReadOnly else { throw record.wrongPhase }
        guard try !flags.boolean("cancel") else {
            guard record.phase == .demoted else {
                throw .refused("this cluster is not demoted: check --endpoints")
            }
            // This makes the cluster follow a standby that has just been promoted, if its members name that.
            let checked = try client.run(.with { $0.action = .resume })
            guard checked.record.phase != .following else { throw checked.record.wrongPhase }
            if checked.isAccepted {
                guard try client.survey().standby?.report.isReplaced != true else {
                    throw .refused(
                        "this cluster's standby was promoted, and accepts writes: demote that one first"
                    )
                }
                Console.warn(
                    "Make sure yourself that no standby was promoted: \(RowText.line(checked.record.task.refusal))."
                )
            }
            try client.confirm(
                "If a standby was promoted, two clusters will accept writes. Cancel the demotion?")
            let result = try client.send(.with { $0.action = .cancelDemotion }).record
            guard !result.phase.isReadOnly else { throw result.wrongPhase }
            return Console.printLine("The cluster accepts writes.")
        }
        // A member of an older release would accept writes as the leader.
        if let member = try client.survey().members.first(where: { $0.report?.standby == nil }) {
            throw .refused(
                "\(RowText.line(member.name)) is down or runs an older release: start, upgrade or remove it"
            )
        }
        try client.confirm("The cluster will refuse all writes. Demote it?")
        let result = try client.send(.with { $0.action = .demote })
        guard result.record.phase == .demoted else { throw result.record.wrongPhase }
        Console.printLine(
            "Demoted at revision \(result.header.revision). Its standby can be promoted, unless it already is."
        )
    }
}
