// AutomaticJoin.swift: runs a member that has --martlet-members and no data until it belongs to a cluster.
// Belongs here: when it sends requests, its connections and its log lines. Never here: what a response means and what
// is persisted (ClusterSearch.swift), who may send a bootstrap request (JoinGate.swift).

internal import Etcd
internal import Host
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
    /// The data directory, for error messages.
    private let path: String
    /// Triggered when a bootstrap request is accepted, which ends the polling.
    private let bootstrapAccepted = StopSignal()

    /// The pause between polls, each of which costs TLS handshakes: short at first, when members start together.
    private static func pauseNanoseconds(after elapsed: UInt64, isClusterFull: Bool) -> UInt64 {
        isClusterFull
            ? clusterFullPauseNanoseconds
            : elapsed < fastRetryPeriodNanoseconds ? 500_000_000 : 2_000_000_000
    }
    /// The pause while the cluster is at its desired size, because each join attempt costs a Raft log entry.
    private static let clusterFullPauseNanoseconds: UInt64 = 10_000_000_000
    private static let fastRetryPeriodNanoseconds: UInt64 = 30_000_000_000
    private static let reportIntervalNanoseconds: UInt64 = 10_000_000_000

    /// Nil if the member already belongs to a cluster, or does not use `--martlet-members`.
    init?(
        configuration: Configuration, directory: DataDirectory, client: BootstrapClient,
        gate: JoinGate, logger: Logger
    ) throws(NodeError) {
        guard !configuration.martletMembers.isEmpty else { return nil }
        let number = UInt64.random(in: 1...UInt64.max)
        let search = try ServerNode.storing(in: directory) { () throws(StorageError) in
            try ClusterSearch(
                name: configuration.name,
                peerURLs: configuration.initialAdvertisePeerURLs.map(\.description),
                processNonce: number, in: directory)
        }
        guard let search else { return nil }
        self.search = Mutex(search)
        var quietClient = client
        // Failures are expected while polling; a periodic warning summarizes them.
        quietClient.failureLevel = .debug
        peerRequests = PeerRequests(client: quietClient, gate: gate)
        self.configuration = configuration
        self.logger = logger
        path = directory.path
    }

    // MARK: incoming requests

    /// Responds to a request on the peer port; nil for requests that only a cluster member can serve.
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
            // Check the host too, because clients may have certificates from the same CA.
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
        let (refusal, isInitialMember) = search.withLock {
            ($0.accept(proposal), $0.isInitialMember)
        }
        if isInitialMember { bootstrapAccepted.trigger() }
        return refusal
    }

    // MARK: outgoing requests

    /// Blocks until this member has joined a cluster or accepted a bootstrap request.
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
            if let stored = tryToJoin(&reasons, &isClusterFull) {
                return try initializeDirectory(stored)
            }
            if MonotonicClock.nanoseconds >= nextReport {
                nextReport = MonotonicClock.nanoseconds + Self.reportIntervalNanoseconds
                // The wait may last until an operator acts, so keep the service manager from treating it as a hang.
                ServiceManager.notify(.restarting)
                if reasons.isEmpty { reasons = ["it knows of no other member"] }
                logger.warning(
                    "waiting for a cluster to join",
                    metadata: ["reason": "\(reasons.joined(separator: "; "))"])
            }
            let now = MonotonicClock.nanoseconds
            _ = bootstrapAccepted.pause(
                until: now + Self.pauseNanoseconds(after: now - began, isClusterFull: isClusterFull)
            )
        }
    }

    /// Asks the running members to admit this one; returns the new identity, or nil after adding to `reasons`.
    ///
    /// - Parameter isClusterFull: set to true if the cluster's desired size leaves no slot for this member.
    private func tryToJoin(_ reasons: inout [String], _ isClusterFull: inout Bool)
        -> StoredIdentity?
    {
        // With a managed CA nobody updates the flag, but the member has kept the last list that it saw.
        // At another address this host may be a clone, which must not look for the original's cluster.
        let last = CAFolder(of: configuration)?.members.map(\.peer) ?? []
        let known =
            last.contains(where: configuration.initialAdvertisePeerURLs.contains) ? last : []
        var targets: [MemberSeeds.Target] = []
        for seeds in [configuration.martletMembers, MemberSeeds(at: known)] {
            targets += seeds.resolve(
                defaultingTo: configuration.initialAdvertisePeerURLs.first, names: SystemResolver(),
                failures: &reasons
            ).filter { [targets] in !targets.contains($0) }
        }
        var faults: [String: String] = [:]
        let responses = targets.map { target in
            (
                address: "\(target)",
                response: peerRequests.probe(at: target) { faults["\(target)"] = $0 }
            )
        }
        let (observation, request) = search.withLock {
            ($0.evaluate(at: responses, errors: faults), $0.request)
        }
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

    /// Sends the StatefulSet's replica count to the cluster, whose leader may not have polled it yet.
    ///
    /// - Returns: whether this pod is a desired replica; false without a count, but true if reading the count fails.
    private func declareDesiredSize(
        at target: MemberSeeds.Target, _ participant: ParticipantResponse
    ) -> Bool {
        do throws(KubernetesError) {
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
        // Peer requests need the lock, so do this outside it: clearing a removed member's old data may be slow.
        try ServerNode.storing(in: directory) { () throws(StorageError) in
            try directory.initialize(as: stored)
        }
        logger.info(
            "joined the cluster as a learner; it will be promoted once it has caught up and a voter is needed",
            metadata: [
                "cluster": "\(stored.identity.clusterID.idText)",
                "member": "\(stored.identity.member.idText)",
            ])
        // Equal addresses do not replace a member: if resolvers disagree, two live processes would evict each other.
        for row in stored.peers
        where row.name == configuration.name && row.member != stored.identity.member {
            logger.warning(
                "a member at another peer URL has this name. If it is gone, run: etcdctl member remove \(row.id.idText)"
            )
        }
    }
}
