// RollbackCommand.swift: returns a cluster to etcd while its clients keep working.
// Belongs here: flags, waiting, and the output. Never here: the replay and the switch (Standby/Rollback).

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Storage

/// `martlet rollback`.
enum RollbackCommand {
    private static let pollMicroseconds: UInt32 = 200_000
    private static let progressMilliseconds: UInt64 = 5000

    static let command = Command(
        words: ["rollback"],
        spec: CommandSpec(
            usage: "rollback", purpose: "return to etcd while clients keep working",
            summary: """
                Makes the cluster at --endpoints forward its writes to a new etcd, at the URLs in --etcd. The command
                saves a snapshot, and prints how to restore etcd from it. The cluster checks that etcd, sends it all
                later changes, holds writes for a moment, and switches. If the command is interrupted, the cluster
                keeps etcd current: run it again, or cancel it.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "etcd", default: "",
                    help:
                        "Client URLs of the new etcd. Without it, the members' source is used, and you save the "
                        + "snapshot once the command waits for etcd."),
                CommandFlag(
                    "out", formerly: ["output"], default: "back.db",
                    help: "With --etcd, the file for the snapshot."),
                CommandFlag(
                    "dry-run", default: "false",
                    help: "Only check the members, and print how to restore etcd."),
                CommandFlag(
                    "initial-cluster", default: "",
                    help:
                        "etcd's members as NAME=PEER_URL,..., for the printed commands. Defaults to the hosts of "
                        + "its client URLs."
                ),
                CommandFlag(
                    "wait", default: "1h",
                    help: "The maximum time for the rollback, including the restore."),
                CommandFlag(
                    "slow-for", default: "30s",
                    help: "The maximum time to slow writers so that etcd catches up."),
                CommandFlag(
                    "cancel", default: "false", help: "End a rollback that has not switched yet."),
                CommandFlag.yes,
            ] + EndpointFlags.all),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let cancels = try flags.boolean("cancel")
        let isDryRun = try flags.boolean("dry-run")
        if cancels {
            try flags.refuse(
                ["dry-run", "wait", "slow-for", "etcd"], "has no effect with --cancel")
        }
        let etcd = try etcdURLs(flags)
        if etcd == nil {
            try flags.refuse(["out"], "requires --etcd")
            if !isDryRun { try flags.refuse(["initial-cluster"], "requires --dry-run or --etcd") }
        }
        let wait = try flags.duration("wait").milliseconds
        let slowing = try flags.duration("slow-for").milliseconds
        let client = try StandbyClient(flags)
        guard !cancels else { return try cancel(client) }
        var record = try client.send().record
        guard !record.relays else {
            try RelayCommands.awaitMembers(client)
            return Console.printLine(
                "This cluster already forwards writes to \(RowText.line(record.source)).")
        }
        guard !record.phase.isReadOnly else { throw record.wrongPhase }
        let plan = try RestorePlan(by: client, epoch: record.epoch, etcd: etcd)
        let path = flags.text("out")
        let name = String(path.split(separator: "/").last ?? "").shellWord
        let steps =
            try etcd != nil || isDryRun
            ? plan.text(snapshot: name, members: flags.text("initial-cluster")) : ""
        guard !isDryRun else {
            let start =
                etcd == nil
                ? "start \"martlet rollback\", save a snapshot as \(name), and restore it"
                : "run this command without --dry-run, and restore its \(name)"
            return Console.printLine(
                "etcd gets no API v2 keys and no quota rules.\nStop any old etcd, \(start) on each host:\n\(steps)"
            )
        }
        if !record.rollback.isActive {
            // A snapshot from before the start may lack history that the cluster has not kept.
            if etcd != nil { _ = try OutputFile(path, disk: PosixDisk()) }
            try client.confirm(
                "This cluster will become a standby of etcd, without API v2 writes and quota rules. "
                    + (plan.verifiesCertificates ? RelayCommands.certificateQuestion : "Roll back?")
            )
        }
        if let etcd, plan.needsSetting {
            try ConfigClient(client.endpoints).change { change, config in
                change.source = config.source.naming(etcd.joined(separator: ","))
            }
            _ = try RelayCommands.states(in: try client.survey())
        }
        if !record.rollback.isActive || flags.isGiven("wait") {
            record = try client.send(request(.startRollback, milliseconds: wait)).record
            guard record.rollback.isActive else { throw record.wrongPhase }
        }
        if etcd != nil, try findsNoEtcd(client) { try save(path, from: client, printing: steps) }
        record = try finish(record.rollback.number, client, slowingMilliseconds: slowing)
        Console.printLine(
            "Rolled back at revision \(record.rollback.switchedRevision), after holding writes for "
                + "\(record.task.heldMilliseconds) ms.")
        try RelayCommands.awaitMembers(client)
        Console.printLine(
            "The cluster forwards writes to \(RowText.line(record.source)). Clients can move there one at a time."
        )
    }

    /// A repeated command keeps its snapshot, from which etcd may have been restored already.
    private static func save(_ path: String, from client: StandbyClient, printing steps: String)
        throws(CommandError)
    {
        let isSaved = InputFile.isFile(path)
        if !isSaved { _ = try SnapshotSaveCommand.save(path, from: client.endpoints, as: .etcd) }
        let start =
            isSaved
            ? "\(path) exists already. Unless you have restored etcd from it, stop"
            : "The snapshot is in \(path). Stop"
        Console.printLine(
            "\(start) any old etcd, copy the file to each host, and restore it:\n\(steps)")
    }

    /// The cluster may switch to an etcd that is left from an earlier attempt, so nobody must be told to replace that.
    private static func findsNoEtcd(_ client: StandbyClient) throws(CommandError) -> Bool {
        var poll = Poll(seconds: 2)
        var firstAttempt = Poll(seconds: 20)
        while true {
            let rollback = try client.send().record.rollback
            guard rollback.stage == .waiting else { return false }
            guard poll.pause() || rollback.reason.isEmpty && firstAttempt.pause() else {
                return true
            }
        }
    }

    /// Nil without --etcd.
    private static func etcdURLs(_ flags: CommandFlags) throws(CommandError) -> [String]? {
        guard flags.isGiven("etcd") else { return nil }
        let urls = MemberSeeds.words(of: flags.text("etcd")).map {
            EndpointURL(valid: $0)?.description
        }
        guard !urls.isEmpty, !urls.contains(nil) else {
            throw .usage("--etcd needs URLs with a scheme and a port, such as http://10.0.0.1:2379")
        }
        return urls.compactMap { $0 }
    }

    private static func request(_ action: StandbyRequest.Action, milliseconds: Int64)
        -> StandbyRequest
    {
        .with {
            $0.action = action
            $0.limitMilliseconds = UInt64(clamping: milliseconds)
        }
    }

    /// Follows the rollback through any change of the leader, and asks for the switch when it is ready.
    private static func finish(
        _ number: UInt64, _ client: StandbyClient, slowingMilliseconds: Int64
    )
        throws(CommandError) -> StandbyRecord
    {
        var shown = (stage: RollbackRecord.Stage.none, text: "", time: MonotonicClock.now)
        var awaitedTask: UInt64?
        while true {
            let state = try client.send()
            let rollback = state.record.rollback
            let task = state.record.task
            if rollback.switchedRevision > 0 { return state.record }
            guard rollback.isActive, rollback.number == number else {
                let reason =
                    rollback.reason.isEmpty || rollback.isActive
                    ? "it was canceled" : rollback.reason
                throw .refused(
                    "not rolled back, and etcd must not be used: \(RowText.line(reason))")
            }
            if task.number == awaitedTask, task.isFinished, task.retrySeconds == 0 {
                throw .refused(
                    "not rolled back: \(RowText.line(task.refusal)). The cluster still serves, and keeps etcd "
                        + "current: run the command again, or with --cancel")
            }
            let text = progress(state)
            let stage = rollback.isVerified ? .replaying : rollback.stage
            let isDue =
                stage != shown.stage || MonotonicClock.now.since(shown.time) >= progressMilliseconds
            if let text, text != shown.text, isDue {
                Console.warn(text)
                shown = (stage, text, MonotonicClock.now)
            }
            if rollback.stage == .ready, task.isFinished || task.term != state.header.raftTerm {
                let response = try client.send(
                    request(.switchBack, milliseconds: slowingMilliseconds))
                if response.isAccepted { awaitedTask = response.record.task.number }
            }
            usleep(pollMicroseconds)
        }
    }

    private static func progress(_ state: StandbyResponse) -> String? {
        let rollback = state.record.rollback
        switch rollback.stage {
        case .waiting where rollback.reason.isEmpty: return nil
        case .waiting: return "Waiting for etcd (\(RowText.line(rollback.reason)))."
        case .comparing: return "Comparing etcd's keys and users."
        case _ where !state.record.task.isFinished:
            // The switch does not record etcd's revision.
            return rollback.writesPerSecond > 0
                ? "Slowing the writers, so that etcd catches up." : nil
        default:
            return "Replaying: etcd has revision \(rollback.keptAfter) of \(state.header.revision)."
        }
    }

    private static func cancel(_ client: StandbyClient) throws(CommandError) {
        let response = try client.send(.with { $0.action = .cancelRollback })
        guard !response.record.phase.isReadOnly else { throw response.record.wrongPhase }
        Console.printLine(
            response.isAccepted
                ? "The rollback is canceled. Stop etcd, because it gets no further change."
                : "No rollback is in progress.")
    }
}
