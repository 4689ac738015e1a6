// BootstrapPlan.swift: the IDs and member list with which a member without data starts.
// Belongs here: what a peer's response means for these settings. Never here: the decision (StartDecision.swift),
// sending requests (the bootstrap channel), error messages (BootstrapError.swift).
// Source: Rules.md G17, K9, K10; etcd's checks before bootstrap, observed on 3.5.16.

package import Etcd
package import Member
package import Storage

/// The startup action of a member without data.
package enum BootstrapPlan: Equatable, Sendable {
    /// Bootstrap a cluster with these members; all initial members compute the same list.
    case bootstrap(Identity, members: [MemberRow])
    /// Join as a member that was added but has never started.
    case join(Identity, members: [MemberRow])
    /// Query again: this member appears never to have started, but the responding peer is not an established leader.
    ///
    /// A stale member list can show a member as unstarted although it has since voted and lost its disk.
    case retry
    /// Ask the cluster to replace the member that lost its data with a new member ID, then join with that ID.
    ///
    /// The old ID must not be reused: votes and acknowledgements that other members rely on were lost with the disk.
    /// The request is `MemberReplaceRequest`; the response, a MemberAddResponse, carries the new ID.
    case rejoin(old: MemberRow, clusterID: UInt64, members: [MemberRow])

    /// Applies `StartDecision` to a peer's response, with no I/O other than `lookup`.
    ///
    /// - Parameters:
    ///   - store: the state of the data directory, which must be one that requires asking the peers.
    ///   - running: the response of a peer from ``peersToQuery(_:)``; nil if none responded.
    package static func decide(
        _ given: Configuration, store: StoreFinding = .none, running: BootstrapResponse?,
        lookup: HostLookup = { _ in nil }
    ) throws(BootstrapError) -> BootstrapPlan {
        var configuration = given
        let joins = configuration.initialClusterState == .existing
        // Only a joining member adopts the cluster's spelling: initial members derive their IDs from the text.
        if joins, let running {
            let listed = running.members.flatMap(\.peerURLs).compactMap(EndpointURL.init(valid:))
            var urls = configuration.initialCluster.flatMap(\.peerURLs).spelled(
                as: listed, lookup: lookup)
            configuration.initialCluster = configuration.initialCluster.map {
                InitialMember(name: $0.name, peerURLs: $0.peerURLs.map { _ in urls.removeFirst() })
            }
        }
        let own = try configuration.ownInitialMember()
        if !joins { try configuration.checkAdvertisedURLs(lookup: lookup) }
        let view = PeerView(configuration: configuration, own: own, running: running)
        switch StartDecision(StartFacts(store: store, joins: joins, peers: view.finding)) {
        case .bootstrap:
            return .bootstrap(view.initialIdentity, members: configuration.initialMemberRows)
        case .askPeers: return .retry
        case .join: return .join(view.listedIdentity, members: view.rows)
        case .rejoin:
            // Replacement removes a member permanently, so an equal address alone must not select that member.
            let isSpelledAsGiven = try given.ownInitialMember().peerURLs == own.peerURLs
            guard isSpelledAsGiven || view.listedRow.name == given.name else {
                return try decide(given, store: store, running: running)
            }
            let identity = view.listedIdentity
            return .rejoin(old: view.listedRow, clusterID: identity.clusterID, members: view.rows)
        case .refuse(.peers): throw view.refusal
        case .restart, .migrate, .refuse: preconditionFailure("\(store) does not depend on peers")
        }
    }

    /// The peer URLs to query before an empty data directory is used, and the request to send them.
    package static func peersToQuery(
        _ configuration: Configuration
    ) -> (urls: [EndpointURL], request: BootstrapRequest) {
        let others = configuration.initialCluster.filter { $0.name != configuration.name }
        var request = BootstrapRequest.empty
        if configuration.initialClusterState == .new,
            let own = configuration.initialCluster.first(where: { $0.name == configuration.name })
        {
            request.memberID = ClusterIdentity.memberID(
                peerURLs: own.peerURLs, token: configuration.initialClusterToken)
        }
        return (others.flatMap(\.peerURLs), request)
    }

    /// The request that a rejoining member sends to replace its old ID.
    package static func replacement(of old: MemberRow, _ configuration: Configuration)
        -> MemberReplaceRequest
    {
        .with {
            $0.oldID = old.id
            $0.name = configuration.name
        }
    }
}

extension BootstrapPlan: CustomStringConvertible {
    package var description: String {
        switch self {
        case .bootstrap(let identity, let members):
            """
            member \(identity.member.idText) is bootstrapping cluster \(identity.clusterID.idText) with \
            \(members.count) members
            """
        case .join(let identity, _):
            "member \(identity.member.idText) is joining cluster \(identity.clusterID.idText)"
        case .retry: "waiting for the member list from the cluster's leader"
        case .rejoin(let old, let clusterID, _):
            """
            the data of member \(old.id.idText) is missing: asking cluster \(clusterID.idText) to replace \
            it with a new member ID; it will vote again once it has caught up
            """
        }
    }
}
