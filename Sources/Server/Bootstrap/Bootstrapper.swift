// Bootstrapper.swift: whose an empty data directory becomes, after asking the members that run.
// Belongs here: asking, and writing the answer down. Never here: the decision (StartDecision.swift).
// Source: Rules.md K9, K10; Replication.md, "Membership": an id whose data was lost must not be used again.

internal import Calls
internal import Etcd
internal import Glibc
internal import Logging
internal import Member
internal import Offline
internal import Settings
internal import Storage

/// Finds out how this member begins.
struct Bootstrapper {
    let configuration: Configuration
    let directory: DataDirectory
    /// Asks a member; nil if it has no answer.
    let sendRequest: (EndpointURL, PeerFrame, [UInt8]) -> [UInt8]?
    let logger: Logger

    /// How often all members are asked who they are before a start is given up.
    private static let roundsMax = 10
    /// How often they are asked for a fresh identity: for some seconds after their own start, and while the
    /// old one is still connected, they refuse.
    private static let replacementRoundsMax = 100
    /// The pause between two rounds.
    private static let pauseMilliseconds: UInt64 = 500

    /// Whose the directory is; an empty one becomes this member's.
    func claim() throws(NodeError) -> StoredIdentity {
        let (store, stored, evidence) = try ServerNode.storing(in: directory, inspectDirectory)
        let facts = StartFacts(store: store, joins: configuration.joins(with: store))
        switch (StartDecision(facts), stored) {
        case (.restart, let stored?): return stored
        case (.askPeers, _): break
        case (.refuse(.store(.superseded)), _):
            throw .bootstrap(.superseded(evidence, marker: directory.supersededPath))
        case (.refuse(.store(.refused)), _):
            throw .bootstrap(.refusedBefore(file: directory.refusalPath))
        default: throw .bootstrap(.identityMissing(directory: directory.path))
        }
        let newIdentity: StoredIdentity
        do throws(BootstrapError) {
            newIdentity = try resolveIdentity(store)
        } catch {
            switch error {
            case .alreadyBootstrapped, .migrationPending, .removed:
                if store != .superseded { directory.releaseIdentity(after: error, logger: logger) }
            default: break
            }
            throw .bootstrap(error)
        }
        // The old store stays in place until the cluster has accepted this member.
        if store == .superseded { try setSupersededStoreAside() }
        try ServerNode.storing(in: directory) { () throws(StorageError) in
            try directory.setIdentity(newIdentity)
        }
        return newIdentity
    }

    /// What the directory holds now that a migration is over; an identity that was never used gives way to the flags.
    ///
    /// This is stricter than `DataDirectory.state()`: no migration runs any more, so NEW does not excuse data without
    /// an identity.
    private func inspectDirectory() throws(StorageError) -> (StoreFinding, StoredIdentity?, evidence: String) {
        if let evidence = try directory.supersession() { return (.superseded, nil, evidence) }
        if let stored = try directory.identity() {
            guard try configuration.shouldDiscardIdentity(stored, directory) else {
                return (.member, stored, "")
            }
            try directory.removeIdentity()
        }
        if try directory.hasData() { return (.identityMissing, nil, "") }
        return (try directory.wasRefused() ? .refused : .none, nil, "")
    }

    private func setSupersededStoreAside() throws(NodeError) {
        do throws(CommandError) {
            guard let kept = try SupersededStore.setAside(in: directory) else { return }
            logger.warning(
                """
                set aside the database that this member served as a single-node cluster; its writes are not in the \
                cluster
                """,
                metadata: ["file": "\(kept)"])
        } catch {
            throw .offline(error)
        }
    }

    private func resolveIdentity(_ store: StoreFinding) throws(BootstrapError) -> StoredIdentity {
        var round = 0
        var loggedPlan: BootstrapPlan?
        while true {
            let running = queryMembers()
            let plan = try BootstrapPlan.decide(configuration, store: store, running: running)
            if plan != loggedPlan { logger.info("\(plan)") }
            loggedPlan = plan
            switch plan {
            case .bootstrap(let identity, let members):
                return StoredIdentity(identity, initialMembers: members)
            case .join(let identity, let members): return StoredIdentity(identity, peers: members)
            // However long it takes until somebody leads: a voter that joins must have the newest members.
            case .retry: pause()
            case .rejoin(let old, let clusterID, let members):
                if let (id, rows) = try replace(old) {
                    return StoredIdentity(
                        Identity(clusterID: clusterID, memberID: id),
                        peers: rows.isEmpty ? members : rows)
                }
                // Replaced it may be, and the answer lost: then its place is one to join.
                round += 1
                guard round < Self.roundsMax else { throw .notReplaced(old.id, .memberNotFound) }
                pause()
            }
        }
    }

    /// What a running member says of the cluster; nil if none answers.
    ///
    /// Founders start at about the same time, so a founder asks each other member once; whoever joins
    /// cannot begin without an answer, and looks for that of the leader.
    private func queryMembers() -> BootstrapResponse? {
        let (urls, request) = BootstrapPlan.peersToQuery(configuration)
        let isJoining = configuration.initialClusterState == .existing
        for round in 0..<(isJoining ? Self.roundsMax : 1) {
            if round > 0 { pause() }
            var other: BootstrapResponse?
            for url in urls {
                guard let bytes = sendRequest(url, .bootstrapRequest, request.encoded()),
                    let response = BootstrapResponse(valid: bytes), !response.isBootstrapping,
                    !(isJoining && response.isMigrating)
                else { continue }
                guard isJoining, response.mayBeStale else { return response }
                other = other ?? response
            }
            if let other { return other }
        }
        return nil
    }

    /// Asks the cluster for a new identity in place of one whose data is gone; nil if it knows no such member any more.
    private func replace(_ old: MemberRow) throws(BootstrapError) -> (UInt64, [MemberRow])? {
        let request = BootstrapPlan.replacement(of: old, configuration).encoded()
        let (urls, _) = BootstrapPlan.peersToQuery(configuration)
        var refusal = EtcdError.timeout
        for round in 0..<Self.replacementRoundsMax {
            if round > 0 { pause() }
            for url in urls {
                guard let bytes = sendRequest(url, .replaceRequest, request),
                    let forwarded = ForwardedResponseFields(valid: bytes)?.response
                else { continue }
                switch forwarded.content {
                case .notTaken: continue
                case .failure(let status):
                    refusal = EtcdError(rawValue: status.message) ?? .timeout
                    if refusal == .memberNotFound { return nil }
                case .message(let message):
                    guard let response = MemberAddResponse(valid: message) else { continue }
                    return (response.added.id, response.members.map(MemberRow.init))
                }
            }
        }
        throw .notReplaced(old.id, refusal)
    }

    private func pause() {
        var time = timespec(tv_sec: 0, tv_nsec: Int(Self.pauseMilliseconds) * 1_000_000)
        nanosleep(&time, nil)
    }
}

extension Configuration {
    /// Whether the flags ask to join a running cluster; a superseded member's old flags name nobody to ask.
    func joins(with store: StoreFinding) -> Bool {
        initialClusterState == .existing && (store != .superseded || initialCluster.count > 1)
    }

    /// Whether this is a founder that nobody has founded with, and that is told something else now: that the cluster
    /// runs, or who else founds it.
    ///
    /// It has never voted or served: before it does, it has data. Settings that name this member alone change nothing:
    /// so do those without `--initial-cluster`, and a cluster of one would serve while the others wait for it.
    func shouldDiscardIdentity(
        _ stored: StoredIdentity, _ directory: DataDirectory
    ) throws(StorageError) -> Bool {
        guard !stored.initialMembers.isEmpty else { return false }
        let isCorrected = initialCluster.count > 1 && stored.initialMembers != initialMemberRows
        if initialClusterState == .new, !isCorrected, try !directory.wasRefused() { return false }
        return try !directory.hasData()
    }
}
