// ResyncCommand.swift: makes a stopped standby follow its source again.
// Belongs here: flags and output. Never here: the proof and the copy (Standby).

internal import Etcd
internal import Offline

/// `martlet resync`.
enum ResyncCommand {
    static let command = Command(
        words: ["resync"],
        spec: CommandSpec(
            usage: "resync",
            purpose: "make a stopped standby follow its source again",
            summary: """
                Follows the source again if it continues the standby's history, or resynchronizes if the source has only
                compacted it and the standby makes backups. Otherwise it refuses, or with --replace discards the
                standby's keys, leases and users, copies the source, and starts a new timeline. The standby serves no
                keys during a copy, which continues if this command is interrupted.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "replace", default: "false",
                    help: "Discard the standby's data if the source does not continue it."),
                CommandFlag.yes,
            ] + EndpointFlags.all),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let client = try StandbyClient(flags)
        let replaces = try flags.boolean("replace")
        if replaces {
            try client.confirm(
                "If the source has lost data, the standby may have the only copy. Discard the standby's data?"
            )
        }
        let state = try client.run(.with { $0.action = replaces ? .replace : .resume })
        let record = state.record
        guard state.isAccepted else { throw record.wrongPhase }
        guard record.task.refusal.isEmpty else {
            let note =
                record.phase == .copying
                ? ". The old data is discarded, and the copy is retried" : ""
            throw .refused(RowText.line(record.task.refusal) + note)
        }
        guard record.phase == .following else { throw record.wrongPhase }
        Console.printLine(
            "Following \(RowText.line(record.source)) at revision \(state.header.revision)."
        )
    }
}
