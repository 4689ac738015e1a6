// AutomaticJoin.swift: runs a member that has --martlet-members and no data until it belongs to a cluster.
// Belongs here: when it sends requests, its connections and its log lines. Never here: what a response means and what
// is persisted (ClusterSearch.swift), who may send a bootstrap request (JoinGate.swift).

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Settings
internal import Storage
internal import Synchronization
internal import Transport

/// Waits for a bootstrap request, and meanwhile asks running members to admit this one.
final class AutomaticJoin: Sendable {
    private let search: Mutex<ClusterSearch>
    private let configuration: Configuration
    private let peerRequests: PeerRequests
    private let logger: Logger
    /// For messages.
    private let path: String
    /// Given once an order was taken: nobody has to be asked any more.
    private let bootstrapAccepted = StopSignal()

    /// The pause after a round: short while members start together, long once somebody has to come first.
    ///
    /// Each question costs both sides a handshake of TLS.
    private static func pauseNanoseconds(after elapsed: UInt64, isClusterFull: Bool) -> UInt64 {
        isClusterFull ? clusterFullPauseNanoseconds : elapsed < fastRetryPeriodNanoseconds ? 500_000_000 : 2_000_000_000
    }
    /// The same where there are as many members as there are to be: each attempt is an entry of their log.
    private static let clusterFullPauseNanoseconds: UInt64 = 10_000_000_000
    private static let fastRetryPeriodNanoseconds: UInt64 = 30_000_000_000
    private static let reportIntervalNanoseconds: UInt64 = 10_000_000_000

    /// Nil for a member that has its cluster, or finds it otherwise.
    init?(
        _ configuration: Configuration, _ directory: DataDirectory, _ client: BootstrapClient,
        _ gate: JoinGate, logger: Logger
    ) throws(NodeError) {
        guard !configuration.martletMembers.isEmpty else { return nil }
        var generator = SystemRandomNumberGenerator()
        let number = UInt64.random(in: 1...UInt64.max, using: &generator)
        let search = try ServerNode.storing(in: directory) { () throws(StorageError) in
            try ClusterSearch(
                name: configuration.name,
                peerURLs: configuration.initialAdvertisePeerURLs.map(\.description),
                processNonce: number, in: directory)
        }
        guard let search else { return nil }
        self.search = Mutex(search)
        var quietClient = client
        // It asks all the time: what it waits for is told now and then.
        quietClient.failureLevel = .debug
        peerRequests = PeerRequests(client: quietClient, gate: gate)
        self.configuration = configuration
        self.logger = logger
        path = directory.path
    }

    // MARK: being asked

    /// Answers a question on a port for members; nil for what only a member of a cluster can answer.
    func respond(_ kind: PeerFrame, _ bytes: [UInt8], _ connection: PeerConnection) -> [UInt8]? {
        let gate = peerRequests.gate
        let now = MonotonicClock.now
        switch kind {
        case .participantRequest:
            let challenge = gate.challenge(now: now)
            return search.withLock { $0.response(challenge: challenge)?.encoded() }
        case .bootstrapProposal:
            guard let request = AuthenticatedRequest(valid: bytes),
                let proposal = BootstrapProposal(valid: request.content.array)
            else { return nil }
            // Clients may have certificates of the same authority.
            let urls = proposal.members.flatMap(\.peerURLs)
            let isUnknownHost = connection.certificate?.isForMember(at: urls) == false
            let refusal =
                gate.refusal(request, kind, now: now)
                ?? (isUnknownHost
                    ? "the certificate is not valid for the host of any initial member"
                    : accept(proposal))
            return BootstrapProposalResponse.with { $0.refusal = refusal ?? "" }.encoded()
        default: return nil
        }
    }

    private func accept(_ proposal: BootstrapProposal) -> String? {
        let (refusal, isInitialMember) = search.withLock { ($0.accept(proposal), $0.isInitialMember) }
        if isInitialMember { bootstrapAccepted.trigger() }
        return refusal
    }

    // MARK: asking

    /// Blocks until the directory is that of a member.
    func run() throws(NodeError) {
        logger.info(
            "this member has no data; it will join an existing cluster or wait for \"martlet bootstrap\"",
            metadata: ["name": "\(configuration.name)"])
        let began = MonotonicClock.nanoseconds
        var nextReport = began + Self.reportIntervalNanoseconds
        while true {
            let (isInitialMember, failure) = search.withLock { ($0.isInitialMember, $0.failure) }
            if let failure { throw .storage(failure, directory: path) }
            if isInitialMember { return }
            var reasons: [String] = []
            var isClusterFull = false
            if let stored = tryToJoin(&reasons, &isClusterFull) { return try initializeDirectory(stored) }
            if MonotonicClock.nanoseconds >= nextReport {
                nextReport = MonotonicClock.nanoseconds + Self.reportIntervalNanoseconds
                // It may have to wait for an operator, and must not be taken for one that hangs.
                ServiceManager.notify(.startingAnew)
                logger.warning(
                    "waiting for a cluster to join",
                    metadata: ["reason": "\(reasons.joined(separator: "; "))"])
            }
            let now = MonotonicClock.nanoseconds
            _ = bootstrapAccepted.pause(
                until: now + Self.pauseNanoseconds(after: now - began, isClusterFull: isClusterFull))
        }
    }

    /// Asks everybody there is; who this member has become, or nil with reasons.
    ///
    /// - Parameter isClusterFull: becomes true if there are to be no more members.
    private func tryToJoin(_ reasons: inout [String], _ isClusterFull: inout Bool) -> StoredIdentity? {
        let targets = configuration.martletMembers.resolve(
            defaultingTo: configuration.initialAdvertisePeerURLs.first, names: SystemResolver(),
            failures: &reasons)
        var faults: [String: String] = [:]
        let responses = targets.map { target in
            (address: "\(target)", response: peerRequests.probe(at: target) { faults["\(target)"] = $0 })
        }
        let (observation, request) = search.withLock { ($0.evaluate(at: responses, errors: faults), $0.request) }
        reasons += observation.reasons
        for index in observation.running {
            guard let member = responses[index].response else { continue }
            let target = targets[index]
            switch ClusterSearch.JoinOutcome(
                peerRequests.propose(.joinRequest, request, at: target, member), of: member)
            {
            case .joined(let stored): return stored
            case .refused(let reason): reasons.append(reason)
            case .full:
                reasons.append(
                    "the cluster already has its desired size: see \"martlet scale\"")
                isClusterFull = !declareDesiredSize(at: target, member)
                return nil
            }
        }
        return nil
    }

    /// Tells the cluster that there are to be more members, if Kubernetes says so: its leader may not have looked yet.
    ///
    /// - Returns: whether this member is one of them.
    private func declareDesiredSize(at target: MemberSeeds.Target, _ participant: ParticipantResponse) -> Bool {
        do throws(StatefulSet.RequestError) {
            guard let desired = try StatefulSet.current?.desiredState() else { return false }
            _ = peerRequests.propose(.declareRequest, desired.request, at: target, participant)
            return desired.keepsThisPod
        } catch {
            logger.warning(
                "cannot read the StatefulSet's replica count",
                metadata: ["reason": "\(error.reason)"])
            return true
        }
    }

    private func initializeDirectory(_ stored: StoredIdentity) throws(NodeError) {
        let directory = search.withLock { $0.end() }
        // Without the lock, for which the peer ports wait: what a removed member had goes first.
        try ServerNode.storing(in: directory) { () throws(StorageError) in
            try directory.initialize(as: stored)
        }
        logger.info(
            "joined the cluster as a learner; it will be promoted once it has caught up and a voter is needed",
            metadata: [
                "cluster": "\(stored.identity.clusterID.idText)",
                "member": "\(stored.identity.memberID.idText)",
            ])
    }
}
