// PeerCommandClient.swift: the client for commands that contact members at their peer URLs.
// Belongs here: targets, credentials and the deadline. Never here: the commands' logic (MembersCommand.swift).

internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import NIOPosix
internal import Offline
internal import Settings
internal import Storage
internal import Transport

/// Sends peer requests for a command; needs no shutdown, because the process exits with the command.
struct PeerCommandClient {
    let configuration: Configuration
    private let peerRequests: PeerRequests
    private let deadline: UInt64

    /// A negative count only queries the desired size, and changes nothing.
    static var sizeQuery: DeclareMembersRequest { .with { $0.count = -1 } }
    /// A member that does not respond to a probe within this time counts as down.
    private let probeNanoseconds: UInt64

    init(_ flags: CommandFlags) throws(CommandError) {
        let isConfigured = !flags.sharedArguments.isEmpty || LocalMember.inEnvironment != nil
        do throws(ConfigurationError) {
            if !isConfigured, let member = LocalMember.find() {
                configuration = try member.load().configuration
                member.enterDirectory()
            } else {
                configuration = try Configuration.load(
                    shared: flags.sharedArguments, environment: ProcessArguments.environment,
                    only: nil
                ).0
            }
        } catch {
            throw .usage("\(error)")
        }
        guard isConfigured || Self.endpointsInclude(configuration) else {
            throw .usage(
                "ETCDCTL_ENDPOINTS names no member on this machine, and this command cannot use it: it needs a "
                    + "member's certificate or join token. Run it on a member's machine, or unset the variable"
            )
        }
        deadline = try flags.deadline(after: "wait")
        probeNanoseconds = UInt64(try flags.timeout() ?? 5000) * 1_000_000
        let logger = Logger(label: "martlet") { _ in SwiftLogNoOpLogHandler() }
        do {
            let tls = try configuration.loadedPeerTLS { _ in }
            let client = BootstrapClient(
                name: configuration.name, group: MultiThreadedEventLoopGroup(numberOfThreads: 1),
                tls: tls, logger: logger)
            peerRequests = PeerRequests(client: client, gate: try configuration.commandJoinGate())
        } catch {
            throw .refused("\(error)")
        }
    }

    /// Whether etcdctl's variable is unset or names this machine's member, rather than another cluster.
    static func endpointsInclude(_ own: Configuration, comparesPorts: Bool = false) -> Bool {
        let words = MemberSeeds.words(of: ProcessArguments.environment["ETCDCTL_ENDPOINTS"] ?? "")
        let urls = words.compactMap { word -> EndpointURL? in
            do throws(ValueError) {
                return try EndpointURL(endpoint: word, defaultScheme: .http)
            } catch {
                return nil
            }
        }
        let hosts = own.advertiseClientURLs.map(\.host) + ["localhost", "127.0.0.1", "::1"]
        let ports = (own.advertiseClientURLs + own.listenClientURLs).map(\.port)
        return urls.isEmpty
            || urls.contains {
                $0.scheme.isUnix
                    || hosts.contains($0.host) && (!comparesPorts || ports.contains($0.port))
            }
    }

    /// Probes one element of `--members`; returns the first responding address and its response, or nil.
    ///
    /// - Parameter fault: set to the first resolution or connection error.
    func probe(
        of seeds: MemberSeeds, named word: String, fault: inout String?
    ) throws(CommandError) -> (place: MemberSeeds.Target, participant: ParticipantResponse)? {
        var faults: [String] = []
        let targets = seeds.resolve(
            defaultingTo: urlTemplate, names: SystemResolver(), failures: &faults)
        let found = targets.compactMap { target in
            peerRequests.probe(at: target) { faults.append($0) }.map { (target, $0) }
        }
        fault = faults.first
        // If one name stood for several members, the first responder would bootstrap a cluster alone and serve at once,
        // and the rest would join it.
        guard Set(found.map(\.1.name)).count <= 1 else {
            throw .refused(
                "\(word) resolves to several members: list each initial member separately")
        }
        return found.first
    }

    /// The default scheme and port of peer URLs; https if peer certificates or a secure peer URL are configured.
    private var urlTemplate: EndpointURL {
        let own = configuration.initialAdvertisePeerURLs.first
        let isSecure = configuration.peerTLS.isComplete || own?.scheme.isSecure == true
        return EndpointURL(
            scheme: isSecure ? .https : .http, host: "localhost", port: own?.port ?? 2380)
    }

    /// Returns the reason if the member did not accept the request, or nil if it did.
    func sendBootstrapRequest(
        _ proposal: BootstrapProposal, at target: MemberSeeds.Target,
        _ participant: ParticipantResponse
    )
        -> String?
    {
        guard
            let bytes = peerRequests.sendRequest(
                .bootstrapProposal, proposal.encoded(), at: target, participant),
            let response = BootstrapProposalResponse(valid: bytes)
        else { return "\(participant.name) has not responded to the bootstrap request" }
        return response.refusal.isEmpty ? nil : response.refusal
    }

    /// Sends a request that goes through the Raft log to each running member, until one accepts it.
    ///
    /// - Parameter urls: the peer URLs to try; nil for the configured members.
    func propose(_ kind: PeerFrame, _ request: some WireMessage, at urls: [EndpointURL]? = nil)
        -> RequestOutcome
    {
        var reasons: [String] = []
        let own =
            configuration.martletMembers.isEmpty
            ? MemberSeeds(at: configuration.initialAdvertisePeerURLs) : configuration.martletMembers
        let seeds = urls.map(MemberSeeds.init(at:)) ?? own
        for target in seeds.resolve(
            defaultingTo: urlTemplate, names: SystemResolver(), failures: &reasons)
        {
            guard let participant = peerRequests.probe(at: target, failed: { reasons.append($0) })
            else {
                continue
            }
            guard participant.state == .running else {
                reasons.append("\(participant.name) has no data, and is waiting for a cluster")
                continue
            }
            let outcome = peerRequests.propose(kind, request, at: target, participant)
            guard let reason = outcome.refusal else { return outcome }
            reasons.append(participant.refusal(reason))
        }
        return .refused(reasons.joined(separator: "; "))
    }

    /// Sends the desired cluster size, retrying until the deadline.
    func declareDesiredSize(_ request: DeclareMembersRequest) throws(CommandError)
        -> DeclareMembersResponse
    {
        while true {
            let outcome = propose(.declareRequest, request)
            guard case .message(let bytes) = outcome else {
                try pause(.wait(outcome.refusal ?? ""))
                continue
            }
            guard let response = DeclareMembersResponse(valid: bytes) else {
                throw .refused("cannot decode a member's response")
            }
            return response
        }
    }

    /// Asks once whether this member is outside the desired size; false if no member responds.
    func isReportedSurplus() -> Bool {
        guard case .message(let bytes) = propose(.declareRequest, Self.sizeQuery) else {
            return false
        }
        return DeclareMembersResponse(valid: bytes)?.surplus.contains(configuration.name) == true
    }

    /// The members that do not respond, have lost their data, or are cut off from the leader.
    func unavailableMembers(among members: [MemberRow]) -> [UInt64] {
        let deadline = MonotonicClock.nanoseconds + probeNanoseconds
        let results = Parallel.map(members, until: deadline) {
            [peerRequests, urlTemplate] member -> Bool in
            var faults: [String] = []
            let seeds = MemberSeeds(at: member.peerURLs.compactMap(EndpointURL.init(valid:)))
            return seeds.isEmpty
                || seeds.resolve(
                    defaultingTo: urlTemplate, names: SystemResolver(), failures: &faults
                ).contains {
                    target in
                    peerRequests.probe(at: target).map {
                        $0.state == .running && !$0.hasNoLeader
                    } ?? false
                }
        }
        return zip(members, results).filter { $1 != true }.map(\.0.id)
    }

    /// Waits before the next attempt; throws once the deadline has passed.
    func pause(_ step: BootstrapStep, milliseconds: UInt64 = 500) throws(CommandError) {
        let now = MonotonicClock.nanoseconds
        guard now < deadline else {
            if case .wait(let reason) = step { throw .refused("timed out: \(reason)") }
            if case .noQuorum(let reason) = step { throw .refused(reason) }
            throw .refused("timed out: the members did not accept the bootstrap request")
        }
        _ = StopSignal().pause(until: now + milliseconds * 1_000_000)
    }
}
