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
    private let questions: PeerRequests
    private let logger: Logger
    /// For messages.
    private let path: String
    /// Given once an order was taken: nobody has to be asked any more.
    private let isOrdered = StopSignal()

    /// The pause after a round: short while members start together, long once somebody has to come first.
    ///
    /// Each question costs both sides a handshake of TLS.
    private static func pauseNanoseconds(after elapsed: UInt64, isSpare: Bool) -> UInt64 {
        isSpare ? spareNanoseconds : elapsed < quickNanoseconds ? 500_000_000 : 2_000_000_000
    }
    /// The same where there are as many members as there are to be: each attempt is an entry of their log.
    private static let spareNanoseconds: UInt64 = 10_000_000_000
    private static let quickNanoseconds: UInt64 = 30_000_000_000
    private static let reportNanoseconds: UInt64 = 10_000_000_000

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
                number: number, in: directory)
        }
        guard let search else { return nil }
        self.search = Mutex(search)
        var quiet = client
        // It asks all the time: what it waits for is told now and then.
        quiet.failureLevel = .debug
        questions = PeerRequests(client: quiet, gate: gate)
        self.configuration = configuration
        self.logger = logger
        path = directory.path
    }

    // MARK: being asked

    /// Answers a question on a port for members; nil for what only a member of a cluster can answer.
    func answer(_ kind: PeerFrame, _ bytes: [UInt8], _ connection: PeerConnection) -> [UInt8]? {
        let gate = questions.gate
        let now = MonotonicClock.now
        switch kind {
        case .seatQuestion:
            let challenge = gate.challenge(now: now)
            return search.withLock { $0.answer(challenge: challenge)?.encoded() }
        case .foundOrder:
            guard let question = AuthenticatedRequest(valid: bytes),
                let order = BootstrapProposal(valid: question.content.array)
            else { return nil }
            // Clients may have certificates of the same authority.
            let urls = order.members.flatMap(\.peerURLs)
            let isStranger = connection.certificate?.isForMember(at: urls) == false
            let refusal =
                gate.refusal(question, kind, now: now)
                ?? (isStranger
                    ? "the certificate is not valid for the host of any initial member"
                    : take(order))
            return BootstrapProposalResponse.with { $0.refusal = refusal ?? "" }.encoded()
        default: return nil
        }
    }

    private func take(_ order: BootstrapProposal) -> String? {
        let (refusal, isFounder) = search.withLock { ($0.take(order), $0.isFounder) }
        if isFounder { isOrdered.give() }
        return refusal
    }

    // MARK: asking

    /// Blocks until the directory is that of a member.
    func run() throws(NodeError) {
        logger.info(
            "this member has no data; it will join an existing cluster or wait for \"martlet bootstrap\"",
            metadata: ["name": "\(configuration.name)"])
        let began = MonotonicClock.nanoseconds
        var nextReport = began + Self.reportNanoseconds
        while true {
            let (isFounder, failure) = search.withLock { ($0.isFounder, $0.failure) }
            if let failure { throw .storage(failure, directory: path) }
            if isFounder { return }
            var reasons: [String] = []
            var isSpare = false
            if let stored = look(&reasons, &isSpare) { return try begin(stored) }
            if MonotonicClock.nanoseconds >= nextReport {
                nextReport = MonotonicClock.nanoseconds + Self.reportNanoseconds
                // It may have to wait for an operator, and must not be taken for one that hangs.
                ServiceManager.tell(.startingAnew)
                logger.warning(
                    "waiting for a cluster to join",
                    metadata: ["reason": "\(reasons.joined(separator: "; "))"])
            }
            let now = MonotonicClock.nanoseconds
            _ = isOrdered.pause(
                until: now + Self.pauseNanoseconds(after: now - began, isSpare: isSpare))
        }
    }

    /// Asks everybody there is; who this member has become, or nil with reasons.
    ///
    /// - Parameter isSpare: becomes true if there are to be no more members.
    private func look(_ reasons: inout [String], _ isSpare: inout Bool) -> StoredIdentity? {
        let places = configuration.martletMembers.places(
            like: configuration.initialAdvertisePeerURLs.first, names: SystemNames(),
            faults: &reasons)
        var faults: [String: String] = [:]
        let found = places.map { place in
            (place: "\(place)", seat: questions.seat(at: place) { faults["\(place)"] = $0 })
        }
        let (sight, request) = search.withLock { ($0.look(at: found, faults: faults), $0.request) }
        reasons += sight.reasons
        for index in sight.running {
            guard let member = found[index].seat else { continue }
            let place = places[index]
            switch ClusterSearch.Reply(
                questions.change(.joinQuestion, request, at: place, member), of: member)
            {
            case .joined(let stored): return stored
            case .refused(let reason): reasons.append(reason)
            case .full:
                reasons.append(
                    "the cluster already has its desired size: see \"martlet scale\"")
                isSpare = !declare(at: place, member)
                return nil
            }
        }
        return nil
    }

    /// Tells the cluster that there are to be more members, if Kubernetes says so: its leader may not have looked yet.
    ///
    /// - Returns: whether this member is one of them.
    private func declare(at place: MemberSeeds.Place, _ found: ParticipantResponse) -> Bool {
        do throws(StatefulSet.Fault) {
            guard let wish = try StatefulSet.ofThisPod?.wish() else { return false }
            _ = questions.change(.declareQuestion, wish.request, at: place, found)
            return wish.keepsThisPod
        } catch {
            logger.warning(
                "cannot read the StatefulSet's replica count",
                metadata: ["reason": "\(error.reason)"])
            return true
        }
    }

    private func begin(_ stored: StoredIdentity) throws(NodeError) {
        let directory = search.withLock { $0.end() }
        // Without the lock, for which the peer ports wait: what a removed member had goes first.
        try ServerNode.storing(in: directory) { () throws(StorageError) in
            try directory.begin(anew: stored)
        }
        logger.info(
            "joined the cluster as a learner; it will be promoted once it has caught up and a voter is needed",
            metadata: [
                "cluster": "\(stored.identity.clusterID.idText)",
                "member": "\(stored.identity.memberID.idText)",
            ])
    }
}
