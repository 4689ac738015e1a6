// RecoverCommand.swift: a cluster of one out of a member whose cluster has lost its quorum for good.
// Belongs here: what is said and asked before, and the steps. Never here: installing pages (Storage/Snapshot).
// Source: Operations.md, "A majority is lost for good".
// The new state is staged and installed as a snapshot from another member would be, so a
// crash in between leaves the old state or the new one; the file `identity` is written last.

internal import Etcd
internal import Settings

/// `martlet recover --data-dir DIR`.
package enum RecoverCommand {
    package static let command = Command(
        words: ["recover"],
        form: CommandForm(
            usage: "recover",
            summary: """
                For a cluster that has lost the disks of a majority: makes the data directory of a \
                member that
                is left the only member of a new cluster, with all of its data. Nothing of the old \
                cluster can
                connect to it any more. Stop the member first. It says what it will do, and asks.
                An etcd member's directory is taken over first.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "yes", default: "false", "Does not ask."),
                CommandFlag(
                    "dry-run", default: "false",
                    "Only says what the directory holds: run it on each member that is left."),
            ] + CommandFlags.bumpFlags(default: RevisionBump.advisedAmount),
            shared: ["data-dir", "wal-dir", "name", "initial-advertise-peer-urls"]),
        run: run)

    private static func run(_ flags: CommandFlags) throws(OfflineError) {
        let configuration = try flags.configuration()
        let bump = try flags.bump()
        let isDry = try flags.boolean("dry-run")
        var isConfirmed = try flags.boolean("yes")
        let path = try DefaultDataDirectory.path(configuration)
        if let survivor = try EtcdSurvivor(path, configuration) {
            Console.say(survivor.report)
            guard !isDry else { return }
            isConfirmed =
                isConfirmed
                || Console.confirms("Take its data over, and make this the only member?")
            guard isConfirmed else { throw .refused("nothing was changed") }
            for word in try survivor.takeOver() { Console.say(word) }
        }
        let recovery = try Recovery(
            StoppedStore(path, writes: !isDry, logFolder: configuration.logFolder),
            name: flags.isGiven("name") ? configuration.name : nil,
            peerURLs: flags.isGiven("initial-advertise-peer-urls")
                ? configuration.initialAdvertisePeerURLs.map(\.description) : nil)
        if recovery.isInterrupted, !isDry {
            Console.say("an earlier recovery was interrupted: finishing it")
            Console.say(recovery.advice(try recovery.finish()))
            return try checkNothingIgnored(flags)
        }
        try recovery.inspect()
        Console.say(recovery.report)
        guard !isDry else { return }
        Console.say(recovery.plan(bump))
        guard isConfirmed || Console.confirms("Make this the only member?") else {
            throw .refused("nothing was changed")
        }
        try recovery.run(bump)
        Console.say(recovery.advice(try recovery.finish()))
    }

    /// Fails if flags ask for what an interrupted recovery settled before its end.
    private static func checkNothingIgnored(_ flags: CommandFlags) throws(OfflineError) {
        let settled = ["name", "initial-advertise-peer-urls", "bump-revision", "mark-compacted"]
        let ignored = settled.filter { flags.isGiven($0) }
        guard !ignored.isEmpty else { return }
        throw .refused(
            ignored.map { "--\($0)" }.joined(separator: ", ")
                + " not applied: the earlier recovery was finished with the flags that it had. Unless "
                + "these were among them, run the same command once more before the member is started"
        )
    }
}
