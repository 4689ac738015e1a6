// ScaleClient.swift: the two ways in which `martlet scale` reaches a cluster: as a member, or as its administrator.
// Belongs here: the requests and their retries. Never here: which members leave (ScalePlan.swift).

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Machine
internal import Member
internal import Offline
internal import Storage
internal import Transport

protocol ScaleClient {
    func unavailableMembers(among members: [MemberRow]) throws(CommandError) -> [UInt64]
    /// Tries once to remove a member, and returns what to report if it is still there afterward.
    func remove(_ member: MemberRow, among members: [MemberRow]) -> String
    func declareDesiredSize(_ request: DeclareMembersRequest) throws(CommandError)
        -> DeclareMembersResponse
    /// Waits before the next attempt; throws `reason` once the deadline has passed.
    func pause(because reason: String) throws(CommandError)
}

extension ScaleClient {
    func members() throws(CommandError) -> [MemberRow] {
        try declareDesiredSize(PeerCommandClient.sizeQuery).members.map(MemberRow.init)
    }
}

extension PeerCommandClient: ScaleClient {
    func remove(_ member: MemberRow, among members: [MemberRow]) -> String {
        let request = DeclareMembersRequest.with {
            $0.count = -1
            $0.removedID = member.id
        }
        // With authentication on, only the leader accepts this request, so try every remaining member.
        let urls = members.filter { $0.id != member.id }.flatMap(\.peerURLs).compactMap(
            EndpointURL.init(valid:))
        return propose(.declareRequest, request, at: urls).refusal
            ?? "a member runs an older release; use \"etcdctl member remove\""
    }

    func pause(because reason: String) throws(CommandError) { try pause(.wait(reason)) }
}

/// Uses the client URLs, with etcdctl's flags and variables.
final class AdministratorScaleClient: ScaleClient {
    private let client: ClusterClient
    private let deadline: UInt64

    /// A member that does not respond within this time counts as down.
    private static let pollNanoseconds: UInt64 = 5_000_000_000

    init(_ flags: CommandFlags) throws(CommandError) {
        client = ClusterClient(try EndpointFlags(flags), awaitsRecovery: false)
        deadline = try flags.deadline(after: "wait")
    }

    func unavailableMembers(among members: [MemberRow]) throws(CommandError) -> [UInt64] {
        while true {
            let survey = Survey(
                attempts: ClusterPoll(client.endpoints).run(
                    until: client.endpoints.deadline(unlessGiven: Self.pollNanoseconds)))
            guard survey.foreign.isEmpty else {
                throw .refused("the endpoints belong to different clusters: see \"martlet status\"")
            }
            // Only the leader's report shows that a member is down, rather than cut off from the one that was asked.
            if survey.tolerance >= 0, let leader = survey.leader?.report {
                guard !leader.has(.hasManualMembership) else {
                    throw .refused(
                        "the leader lacks --martlet-members, and would ignore a desired size")
                }
                let connected = leader.links.filter(\.isWorking).map(\.member)
                return survey.members.filter {
                    !survey.isFollowing($0) && !connected.contains($0.row.id)
                }.map(\.row.id)
            }
            try pause(because: "the leader cannot be asked")
        }
    }

    func remove(_ member: MemberRow, among members: [MemberRow]) -> String {
        do throws(CommandError) {
            let _: BootstrapResponse = try client.call(
                .memberRemove, MemberRemoveRequest.with { $0.id = member.id })
            return "it is still listed"
        } catch {
            client.skipMember()
            return "\(error)"
        }
    }

    func declareDesiredSize(_ request: DeclareMembersRequest) throws(CommandError)
        -> DeclareMembersResponse
    {
        while true {
            do throws(ClientError) {
                guard
                    let response: DeclareMembersResponse = try client.attemptIfImplemented(
                        .scale, request.encoded())
                else { break }
                return response
            } catch {
                let failure = EndpointFlags.commandError(error)
                if Self.isFinal(error) { throw failure }
                client.skipMember()
                try pause(because: "\(failure)")
            }
        }
        throw .refused("a member runs an older release: upgrade it, or run this on a member's host")
    }

    func pause(because reason: String) throws(CommandError) {
        guard MonotonicClock.nanoseconds < deadline else { throw .refused("timed out: \(reason)") }
        usleep(500_000)
    }

    /// Whether no retry can succeed.
    private static func isFinal(_ failure: ClientError) -> Bool {
        guard case .refused(let status) = failure else { return false }
        // Martlet's own preconditions, such as --martlet-members on all members, need an operator.
        guard let error = EtcdError(rawValue: status.message) else {
            return status.code == .failedPrecondition
        }
        return [.permissionDenied, .userNameEmpty, .userNotFound, .authenticationFailed].contains(
            error)
    }
}
