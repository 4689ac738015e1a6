// StandbyClient.swift: the calls of the commands that change a standby's phase.
// Belongs here: requests, and waiting for the leader's result. Never here: flags and output of a command.

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Offline
internal import Transport

/// Confined to one thread.
struct StandbyClient {
    private static let pollMicroseconds: UInt32 = 25_000
    /// Longer than a member waits before it asks for missing credentials again.
    private static let settleSeconds: UInt64 = 10

    private let client: ClusterClient
    private let isConfirmed: Bool

    init(_ flags: CommandFlags) throws(CommandError) {
        client = ClusterClient(try EndpointFlags(flags))
        isConfirmed = try flags.boolean("yes")
    }

    var endpoints: EndpointFlags { client.endpoints }

    /// Sends a request, which may be repeated after a failure; so check the phase, not `isAccepted`, for success.
    func send(_ request: StandbyRequest = .empty) throws(CommandError) -> StandbyResponse {
        try client.call(
            .standby, request,
            unsupported:
                "this cluster is etcd, or runs an older release of Martlet: check --endpoints")
    }

    /// Has the leader execute a task, and returns the state in which the task is finished.
    func run(_ request: StandbyRequest) throws(CommandError) -> StandbyResponse {
        var response = try send(request)
        let task = response.record.task
        // If `send` has repeated the request, the task may already be running.
        guard response.isAccepted || task.request == request else { return response }
        while !response.record.task.isFinished {
            guard response.header.raftTerm == task.term else {
                throw .refused("the cluster's leader has changed: run the command again")
            }
            usleep(Self.pollMicroseconds)
            response = try send()
            guard response.record.task.number == task.number else {
                throw .refused("another command has replaced this one: see \"martlet status\"")
            }
        }
        return response
    }

    func survey() throws(CommandError) -> Survey {
        Survey(reports: (try client.call(.report, ClusterReport.empty) as ClusterReport).reports)
    }

    /// Gives the members a moment to fetch the source's credentials, as after a join, and to check its login.
    func settledSurvey() throws(CommandError) -> Survey {
        var poll = Poll(seconds: Self.settleSeconds)
        while true {
            let survey = try survey()
            let reports = survey.members.compactMap { $0.report?.standby }
            let isUnsettled =
                Set(reports.map(\.isConfigured)).count > 1
                || reports.contains { $0.relay?.target?.isLoginUnchecked == true }
            guard isUnsettled, poll.pause() else { return survey }
        }
    }

    func confirm(_ prompt: String) throws(CommandError) {
        guard isConfirmed || Console.confirm(prompt) else {
            throw .refused("nothing was changed: answer \"yes\", or pass --yes")
        }
    }
}

extension StandbyRecord {
    /// The error of a command that this phase does not allow.
    var wrongPhase: CommandError {
        let reason =
            switch phase {
            case .copying:
                "this standby has not finished copying its source: see \"martlet status\""
            case .following: "this cluster is a standby of \(source)"
            case .stopped:
                "this standby has stopped following (\(stopReason)). If the source is right, run \"martlet resync\"; "
                    + "to serve the standby's data, run \"martlet promote --force\""
            case .demoted:
                "this cluster is demoted, and follows no source: see \"martlet demote --help\""
            case .promoted: "this cluster is already promoted"
            default: "this cluster is not a standby: check --endpoints"
            }
        return .refused(RowText.line(reason))
    }
}

extension Survey {
    /// Refuses to let clients move to a new standby that does not know which certificates its source refuses.
    func checkSourceClients() throws(CommandError) {
        guard standby?.report.record.sourceClients != .kept, let finding = sourceClients else {
            return
        }
        let sentences =
            ["nothing was changed.", finding.summary] + finding.evidence + [finding.fix]
        throw .refused(RowText.line(sentences.joined(separator: " ")))
    }
}
