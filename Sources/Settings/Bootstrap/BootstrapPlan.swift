// BootstrapPlan.swift: the ids and members with which a member without data begins.
// Belongs here: what a peer's response means for these settings. Never here: the decision (StartDecision.swift),
// asking (the bootstrap channel), texts of refusals (BootstrapError).
// Source: Rules.md G17, K9, K10; etcd's checks before bootstrap, observed on 3.5.16.

package import Etcd
package import Member
package import Storage

/// What a member without data does at its start.
package enum BootstrapPlan: Equatable, Sendable {
    /// Begin a cluster with these members; all initial members compute the same list.
    case bootstrap(Identity, members: [MemberRow])
    /// Take the place of a member that was added and never started.
    case join(Identity, members: [MemberRow])
    /// Ask again: this member seems never to have started, but whoever said so does not lead.
    ///
    /// A table of the past shows one so that has voted since, and then lost its disk.
    case retry
    /// Ask the cluster for a fresh identity in place of a member whose data is gone, then join with it.
    ///
    /// Its old id must not be used again: with the disk went votes and acknowledgements that others rely
    /// on. The request is `MemberReplaceRequest`; its answer, a MemberAddResponse, names the new id.
    case rejoin(old: MemberRow, clusterID: UInt64, members: [MemberRow])

    /// Applies `StartDecision` to a response; it asks nobody and writes nothing.
    ///
    /// - Parameters:
    ///   - store: what the directory holds, for which the decision was to ask the peers.
    ///   - running: what a member of ``peersToQuery(_:)`` said; nil if none responded.
    package static func decide(
        _ configuration: Configuration, store: StoreFinding = .none, running: BootstrapResponse?
    ) throws(BootstrapError) -> BootstrapPlan {
        let own = try configuration.ownInitialMember()
        let joins = configuration.initialClusterState == .existing
        if !joins { try configuration.checkAdvertisedURLs(of: own) }
        let view = PeerView(configuration, own, running)
        switch StartDecision(StartFacts(store: store, joins: joins, peers: view.finding)) {
        case .bootstrap: return .bootstrap(view.initialIdentity, members: configuration.initialMemberRows)
        case .askPeers: return .retry
        case .join: return .join(view.listedIdentity, members: view.rows)
        case .rejoin:
            let identity = view.listedIdentity
            return .rejoin(old: view.listedRow, clusterID: identity.clusterID, members: view.rows)
        case .refuse(.peers): throw view.refusal
        case .restart, .migrate, .refuse: preconditionFailure("\(store) does not depend on peers")
        }
    }

    /// Whom to ask before an empty directory is used: the other members, and about which id.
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

    /// What to ask for when a member rejoins.
    package static func replacement(of old: MemberRow, _ configuration: Configuration)
        -> MemberReplaceRequest
    {
        .with { ($0.oldID, $0.name) = (old.id, configuration.name) }
    }
}

extension BootstrapPlan: CustomStringConvertible {
    /// What happens, for the log.
    package var description: String {
        switch self {
        case .bootstrap(let identity, let members):
            """
            member \(identity.memberID.idText) is bootstrapping cluster \(identity.clusterID.idText) with \
            \(members.count) members
            """
        case .join(let identity, _):
            "member \(identity.memberID.idText) is joining cluster \(identity.clusterID.idText)"
        case .retry: "waiting for the member list from the cluster's leader"
        case .rejoin(let old, let clusterID, _):
            """
            the data of member \(old.id.idText) is missing: asking cluster \(clusterID.idText) to replace \
            it with a new member ID; it will vote again once it has caught up
            """
        }
    }
}
