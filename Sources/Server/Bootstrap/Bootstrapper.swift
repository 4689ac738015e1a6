// Bootstrapper.swift: determines the member identity of a data directory, asking running members if it is empty.
// Belongs here: querying members and persisting the identity. Never here: the decision (StartDecision.swift).
// Source: Rules.md K9, K10; Replication.md, "Membership": an id whose data was lost must not be used again.

internal import Calls
internal import Etcd
internal import Glibc
internal import Host
internal import Logging
internal import Member
internal import Offline
internal import Settings
internal import Storage

/// Determines whether this member restarts, bootstraps or joins.
struct Bootstrapper {
    let configuration: Configuration
    let directory: DataDirectory
    /// Sends a request to a member; returns nil if there is no response.
    let sendRequest: (EndpointURL, PeerFrame, [UInt8]) -> [UInt8]?
    let logger: Logger
    /// Creates the lookup for one decision, so that each has its own deadline.
    var makeLookup: () -> HostLookup = { { _ in nil } }

    /// How many rounds of querying all members are made before startup fails.
    private static let roundsMax = 10
    /// How many rounds of asking for a new identity are made before startup fails.
    ///
    /// Members refuse the request just after their own start, and while the old identity is still connected.
    private static let replacementRoundsMax = 100
    private static let pauseMicroseconds: UInt32 = 500_000

    /// Returns the directory's identity; for an empty directory, obtains and persists one.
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

    /// Classifies the directory after any migration has finished, and discards an unused identity if the flags changed.
    ///
    /// Stricter than `DataDirectory.state()`: data without an identity is an error even if the NEW marker exists.
    private func inspectDirectory() throws(StorageError) -> (
        StoreFinding, StoredIdentity?, evidence: String
    ) {
        if let evidence = try directory.supersession() { return (.superseded, nil, evidence) }
        if let stored = try directory.identity() {
            guard try configuration.shouldDiscardIdentity(stored, directory) else {
                return (.member, stored, "")
            }
            try directory.removeIdentity()
        }
        if try directory.hasData() { return (.identityMissing, nil, "") }
        return (try directory.wasBootstrapRefused() ? .refused : .none, nil, "")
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
            let plan = try BootstrapPlan.decide(
                configuration, store: store, running: running, lookup: makeLookup())
            if plan != loggedPlan { logger.info("\(plan)") }
            loggedPlan = plan
            switch plan {
            case .bootstrap(let identity, let members):
                return StoredIdentity(identity, initialMembers: members)
            case .join(let identity, let members): return StoredIdentity(identity, peers: members)
            // Wait indefinitely for a leader, because a joining voter needs the current membership.
            case .retry: usleep(Self.pauseMicroseconds)
            case .rejoin(let old, let clusterID, let members):
                if let (id, rows) = try replace(old) {
                    return StoredIdentity(
                        Identity(clusterID: clusterID, memberID: id),
                        peers: rows.isEmpty ? members : rows)
                }
                // The replacement may have succeeded with its response lost; the next round then joins as the new
                // member.
                round += 1
                guard round < Self.roundsMax else { throw .notReplaced(old.id, .memberNotFound) }
                usleep(Self.pauseMicroseconds)
            }
        }
    }

    /// Returns a running member's view of the cluster; nil if none responds.
    ///
    /// Initial members start at about the same time, so they query each other only once. A joining member cannot start
    /// without a response, so it retries, and prefers the leader's response.
    private func queryMembers() -> BootstrapResponse? {
        let (urls, request) = BootstrapPlan.peersToQuery(configuration)
        let isJoining = configuration.initialClusterState == .existing
        for round in 0..<(isJoining ? Self.roundsMax : 1) {
            if round > 0 { usleep(Self.pauseMicroseconds) }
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

    /// Asks the cluster for a new identity to replace one whose data is lost; nil if `old` is no longer a member.
    private func replace(_ old: MemberRow) throws(BootstrapError) -> (UInt64, [MemberRow])? {
        let request = BootstrapPlan.replacement(of: old, configuration).encoded()
        let (urls, _) = BootstrapPlan.peersToQuery(configuration)
        var refusal = EtcdError.timeout
        for round in 0..<Self.replacementRoundsMax {
            if round > 0 { usleep(Self.pauseMicroseconds) }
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
}

extension Configuration {
    /// The peer URLs that this member presents; an initial member without data spells them as its member list does.
    ///
    /// A member with data resolves nothing, because a clone's own hosts file may map the original's name to the clone.
    /// If its URLs are unlisted, its peers accept them once one has dialed it at the listed URL.
    func listedURLs(_ stored: StoredIdentity, _ pages: PageStore, _ logger: Logger) -> [String] {
        let rows = pages.committedState.pageCount > 0 ? [] : stored.initialMembers
        let own = rows.first { $0.member == stored.identity.member }?.peerURLs ?? []
        return initialAdvertisePeerURLs.spelled(
            as: own.compactMap(EndpointURL.init(valid:)),
            lookup: SystemResolver().hostLookup(retryingWith: logger)
        ).map(\.description)
    }

    /// Whether to discard the identity of an initial member without data.
    ///
    /// It is discarded if the bootstrap was refused, if the flags now say to join, or if they list different initial
    /// members. This is safe: a member without data has never voted or served. A list of only this member does not
    /// count, because it is the default of `--initial-cluster`: the member would serve alone while its peers wait.
    func shouldDiscardIdentity(
        _ stored: StoredIdentity, _ directory: DataDirectory
    ) throws(StorageError) -> Bool {
        guard !stored.initialMembers.isEmpty else { return false }
        let isCorrected = initialCluster.count > 1 && stored.initialMembers != initialMemberRows
        if initialClusterState == .new, !isCorrected, try !directory.wasBootstrapRefused() {
            return false
        }
        return try !directory.hasData()
    }
}
