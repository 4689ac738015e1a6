// MemberStart.swift: waits until the member on this host serves, and says what it is waiting for.
// Belongs here: the polling, and its messages. Never here: starting the member (ManagedHost.swift).

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Glibc
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Transport

struct MemberStart {
    let endpoints: EndpointFlags
    private let host: ManagedHost
    private let configuration: Configuration

    /// How long other members may fail to connect before the command gives up; they redial every few seconds.
    private static let unreachableNanoseconds: UInt64 = 20_000_000_000

    init(_ host: ManagedHost) throws(CommandError) {
        let (member, configuration) = try host.member()
        self.host = host
        self.configuration = configuration
        endpoints = EndpointFlags(local: member)
    }

    /// Returns the cluster's state once the member has served a request through the leader.
    func wait(until deadline: UInt64) throws(CommandError) -> Diagnosis {
        var last = ""
        var reachedAt = MonotonicClock.nanoseconds
        while true {
            let survey = Survey(
                attempts: ClusterPoll(endpoints).run(
                    until: MonotonicClock.nanoseconds + 2_000_000_000))
            let own = survey.members.first { $0.name == configuration.name }
            if let own, survey.isFollowing(own), serves {
                return Diagnosis(survey)
            }
            let now = MonotonicClock.nanoseconds
            let obstacle = own.flatMap { inboundFailure(of: $0, survey) }
            if obstacle == nil { reachedAt = now }
            let state = obstacle ?? progress(of: own, survey)
            let advice = "The service keeps trying; run this command again to wait for it"
            guard !host.hasServiceFailed else {
                throw .refused(
                    "the service has failed: see \"journalctl -u martlet -e\", and run this command again"
                )
            }
            guard now - reachedAt < Self.unreachableNanoseconds else {
                throw .refused(
                    "\(state). Check the address, and open that port in the firewalls between the hosts. \(advice)"
                )
            }
            guard now < deadline else { throw .refused("timed out: \(state). \(advice)") }
            if state.filter({ !$0.isNumber }) != last { Console.warn("martlet: waiting: \(state)") }
            last = state.filter { !$0.isNumber }
            usleep(300_000)
        }
    }

    private var serves: Bool {
        let client = ClusterClient(endpoints, timeout: 2000, awaitsRecovery: false)
        // The cluster's record of the CA is empty until a member has seeded it.
        let result = Result { () throws -> CAResponse in try client.call(.ca, CARequest.empty) }
        guard case .success(let response) = result else { return false }
        return !response.record.isEmpty
    }

    /// Why the leader cannot connect to this member, although it listens.
    private func inboundFailure(of own: Survey.Member, _ survey: Survey) -> String? {
        guard let leader = survey.leader, let url = configuration.initialAdvertisePeerURLs.first,
            let link = leader.report?.links.first(where: { $0.member == own.row.id }),
            !link.isConnected,
            let failure = link.failure,
            [.refused, .timedOut, .stalled, .unknownName].contains(failure.fault),
            ClientTarget(host: url.isBindable ? url.host : "localhost", port: url.port)
                .acceptsConnections
        else { return nil }
        return RowText.line(
            "\(leader.name) cannot connect to port \(url.port) of this host: \(failure)")
    }

    private func progress(of own: Survey.Member?, _ survey: Survey) -> String {
        guard let own else { return "the member is starting" }
        guard survey.leader != nil else { return "the cluster has no leader" }
        guard own.report?.has(.receivingSnapshot) == true else {
            return own.report?.has(.lacksSnapshotSpace) == true
                ? "this host's disk has no space for the data" : "the member is catching up"
        }
        return
            "the member is copying the database of \(Units.size(survey.leader?.report?.databaseBytes ?? 0))"
    }
}
