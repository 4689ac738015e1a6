// RecoverCommand.swift: turns a surviving member into a single-node cluster after permanent quorum loss.
// Belongs here: the report, the confirmation, the order of steps. Never here: installing pages (Storage/Snapshot).
// Source: Troubleshooting.md, "Quorum loss".
// The new state is staged and installed like a snapshot from another member, so a crash during the recovery leaves
// either the old state or the new one. The file `identity` is written last.

internal import Etcd
internal import Offline
internal import Settings

/// `martlet recover --data-dir DIR`.
enum RecoverCommand {
    static let command = Command(
        words: ["recover"],
        spec: CommandSpec(
            usage: "recover",
            purpose: "recover from the permanent loss of a quorum",
            summary: """
                Recovers from permanent quorum loss: turns the data directory of a surviving member into a new
                single-node cluster with all of that member's data. Members of the old cluster can no longer
                connect to it. Stop the member first. The command prints its plan and asks for confirmation.
                An etcd member's directory is migrated in place first.
                """,
            fileCount: 0,
            flags: [
                CommandFlag.yes,
                CommandFlag(
                    "dry-run", default: "false",
                    help: "Only report what the directory holds. Run this on each surviving member."
                ),
            ] + CommandFlags.bumpFlags(default: RevisionBump.advisedAmount),
            shared: ["data-dir", "wal-dir", "name", "initial-advertise-peer-urls"]),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let (configuration, given) = try flags.settings()
        let bump = try flags.bump()
        let isDryRun = try flags.boolean("dry-run")
        var isConfirmed = try flags.boolean("yes")
        let path = try DefaultDataDirectory.path(configuration)
        if let survivor = try EtcdSurvivor(path: path, configuration: configuration) {
            Console.printLine(survivor.report)
            guard !isDryRun else { return }
            isConfirmed =
                isConfirmed
                || Console.confirm("Migrate its data and make this the only member?")
            guard isConfirmed else { throw .refused("nothing was changed") }
            for line in try survivor.migrate() { Console.printLine(line) }
        }
        let recovery = try Recovery(
            StoppedStore(path, writes: !isDryRun, logFolder: configuration.logFolder),
            name: given.contains("name") ? configuration.name : nil,
            peerURLs: given.contains("initial-advertise-peer-urls")
                ? configuration.initialAdvertisePeerURLs.map(\.description) : nil)
        if recovery.isInterrupted, !isDryRun {
            Console.printLine("an earlier recovery was interrupted: finishing it")
            Console.printLine(recovery.advice(try recovery.finish()))
            return try checkNothingIgnored(flags)
        }
        try recovery.inspect()
        Console.printLine(recovery.report)
        guard !isDryRun else { return }
        Console.printLine(recovery.plan(bump))
        guard isConfirmed || Console.confirm("Make this the only member?") else {
            throw .refused("nothing was changed")
        }
        try recovery.run(bump)
        Console.printLine(recovery.advice(try recovery.finish()))
    }

    /// Fails if any given flag had no effect because the interrupted recovery had already chosen its value.
    private static func checkNothingIgnored(_ flags: CommandFlags) throws(CommandError) {
        let fixedFlags = ["name", "initial-advertise-peer-urls", "bump-revision", "mark-compacted"]
        let ignored = fixedFlags.filter { flags.isGiven($0) }
        guard !ignored.isEmpty else { return }
        throw .refused(
            ignored.map { "--\($0)" }.joined(separator: ", ")
                + " not applied: the earlier recovery was finished with its original flags. Unless "
                + "they included these, run the same command again before starting the member"
        )
    }
}
