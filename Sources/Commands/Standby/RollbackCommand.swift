// RollbackCommand.swift: returns a cluster to etcd while its clients keep working.
// Belongs here: flags, waiting, and the output. Never here: the replay and the switch (Standby/Rollback).

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Offline

/// `martlet rollback`.
enum RollbackCommand {
    private static let pollMicroseconds: UInt32 = 200_000
    private static let progressMilliseconds: UInt64 = 5000

    static let command = Command(
        words: ["rollback"],
        spec: CommandSpec(
            usage: "rollback", purpose: "return to etcd while clients keep working",
            summary: """
                Makes the cluster at --endpoints forward its writes to a new etcd, at the URLs in its members'
                --martlet-standby-of. Start this command, save a snapshot, and restore etcd from it as --dry-run
                prints. The cluster checks that etcd, sends it all later changes, holds writes for a moment, and
                switches. If the command is interrupted, the cluster keeps etcd current: run it again, or cancel it.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "dry-run", default: "false",
                    help: "Only check the members, and print how to restore etcd."),
                CommandFlag(
                    "initial-cluster", default: "",
                    help:
                        "With --dry-run, etcd's members as NAME=PEER_URL,... Defaults to the hosts of its client URLs."
                ),
                CommandFlag(
                    "wait", default: "1h",
                    help: "The maximum time for the rollback, including the restore."),
                CommandFlag(
                    "slow-for", default: "30s",
                    help: "The maximum time to slow writers so that etcd catches up."),
                CommandFlag(
                    "cancel", default: "false", help: "End a rollback that has not switched yet."),
                StandbyClient.yesFlag,
            ] + EndpointFlags.all),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let cancels = try flags.boolean("cancel")
        let isDryRun = try flags.boolean("dry-run")
        if cancels {
            try flags.refuse(["dry-run", "wait", "slow-for"], "has no effect with --cancel")
        }
        if !isDryRun { try flags.refuse(["initial-cluster"], "requires --dry-run") }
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
        let survey = try client.survey()
        let plan = try RestorePlan(survey, epoch: record.epoch)
        guard !isDryRun else {
            return Console.printLine(try plan.text(members: flags.text("initial-cluster")))
        }
        if !record.rollback.isActive {
            let verifies = try RelayCommands.states(in: survey).contains(
                where: \.verifiesCertificates)
            try client.confirm(
                "This cluster will become a standby of etcd, without API v2 writes and quota rules. "
                    + (verifies ? RelayCommands.certificateQuestion : "Roll back?"))
        }
        if !record.rollback.isActive || flags.isGiven("wait") {
            record = try client.send(request(.startRollback, milliseconds: wait)).record
            guard record.rollback.isActive else { throw record.wrongPhase }
        }
        record = try finish(record.rollback.number, client, slowingMilliseconds: slowing)
        Console.printLine(
            "Rolled back at revision \(record.rollback.switchedRevision), after holding writes for "
                + "\(record.task.heldMilliseconds) ms.")
        try RelayCommands.awaitMembers(client)
        Console.printLine(
            "The cluster forwards writes to \(RowText.line(record.source)). Clients can move there one at a time."
        )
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
        case _ where rollback.writesPerSecond > 0 && !state.record.task.isFinished:
            return "Slowing the writers, so that etcd catches up."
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
