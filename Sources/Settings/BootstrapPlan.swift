// BootstrapPlan.swift: how a member begins: with its data, as a founder, or in a cluster that runs.
// Belongs here: the decision, from settings, directory and what a running member said. Never here:
// asking it (the bootstrap channel), texts of refusals (BootstrapError).
// Source: Rules.md G17, K9, K10; etcd's checks before bootstrap, observed on 3.5.16.
//
//   identity stored ──────────────────────────────────────────────▶ restart
//   empty, state new ──nobody knows this id as started───────────▶ found
//   empty, state existing ──own URLs belong to a member────────────┐
//                             which was added and never started ─▶ join, if the leader says so
//                             which founded or started: disk lost ▶ rejoin

package import Etcd
package import Member
package import Storage

/// What a member does at its start.
package enum BootstrapPlan: Equatable, Sendable {
    /// Go on with the data that is there; the `--initial-…` settings mean nothing (K10).
    case restart(Identity)
    /// Begin a cluster with these members; all founders compute the same list.
    case found(Identity, members: [MemberRow])
    /// Take the place of a member that was added and never started.
    case join(Identity, members: [MemberRow])
    /// Ask again: this member seems never to have started, but whoever said so does not lead.
    ///
    /// A table of the past shows one so that has voted since, and then lost its disk.
    case askAgain
    /// Ask the cluster for a fresh identity in place of a member whose data is gone, then join with it.
    ///
    /// Its old id must not be used again: with the disk went votes and acknowledgements that others rely
    /// on. The request is `MemberReplaceRequest`; its answer, a MemberAddResponse, names the new id.
    case rejoin(old: MemberRow, clusterID: UInt64, members: [MemberRow])

    /// Decides; it asks nobody and writes nothing.
    ///
    /// - Parameters:
    ///   - stored: whose directory it is; nil for an empty one.
    ///   - running: what a member of ``peersToAsk(_:)`` said; nil if none answered, or none was asked.
    package static func decide(
        _ configuration: Configuration, stored: Identity?, running: BootstrapResponse?
    ) throws(BootstrapError) -> BootstrapPlan {
        if let stored {
            if running?.isRemoved == true { throw .removed(stored.memberID) }
            return .restart(stored)
        }
        let own = try configuration.ownInitialMember()
        switch configuration.initialClusterState {
        case .new: return try found(configuration, own, running: running)
        case .existing: return try join(configuration, own, running: running)
        }
    }

    /// Whom to ask before an empty directory is used: the other members, and about which id.
    package static func peersToAsk(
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

    // MARK: founding

    private static func found(
        _ configuration: Configuration, _ own: InitialMember, running: BootstrapResponse?
    ) throws(BootstrapError) -> BootstrapPlan {
        try configuration.checkAdvertisedURLs(of: own)
        let members = configuration.foundingMembers
        let identity = Identity(
            clusterID: ClusterIdentity.clusterID(memberIDs: members.map(\.id)),
            memberID: ClusterIdentity.memberID(
                peerURLs: own.peerURLs, token: configuration.initialClusterToken))
        if let running {
            guard !running.isRemoved else { throw .removed(identity.memberID) }
            // Its client URLs are known once it has started (K9). A restored cluster may have been made with another
            // token, and then has it under another id.
            let known = running.members.first {
                $0.id == identity.memberID || matches($0, own)
            }
            guard known?.clientURLs.isEmpty ?? true else {
                throw running.isMigrating
                    ? .migrationWaits(peer: running.answererID)
                    : .alreadyBootstrapped(identity.memberID)
            }
            guard running.clusterID == identity.clusterID else {
                throw .otherCluster(running: running.clusterID, own: identity.clusterID)
            }
        }
        return .found(identity, members: members)
    }

    // MARK: joining

    private static func join(
        _ configuration: Configuration, _ own: InitialMember, running: BootstrapResponse?
    ) throws(BootstrapError) -> BootstrapPlan {
        guard let running else {
            throw .noAnswer(peersToAsk(configuration).urls.map(\.description))
        }
        let given = configuration.initialMembers(as: running.members)
        guard given.count == running.members.count else {
            throw .memberCount(running: running.members, given: given.count)
        }
        for member in running.members {
            guard given.contains(where: { matches(member, $0) }) else {
                throw .unmatched(member, running: running.members)
            }
        }
        guard let member = running.members.first(where: { matches($0, own) }) else {
            throw .ownURLsUnknown(own.peerURLs.map(\.description), running: running.members)
        }
        let rows = running.members.map(MemberRow.init)
        // A founder votes before it publishes anything: without its data it never comes back as what it was.
        let founderID = ClusterIdentity.memberID(
            peerURLs: own.peerURLs, token: configuration.initialClusterToken)
        guard member.clientURLs.isEmpty, member.id != founderID else {
            return .rejoin(old: MemberRow(member), clusterID: running.clusterID, members: rows)
        }
        guard !running.mayBeOld else { return .askAgain }
        return .join(
            Identity(clusterID: running.clusterID, memberID: member.id), members: rows)
    }

    /// Whether both have the same URLs; they are compared as text, no name is looked up.
    private static func matches(_ member: WireMember, _ given: InitialMember) -> Bool {
        Set(member.peerURLs) == Set(given.peerURLs.map(\.description))
    }
}

extension Configuration {
    /// The members given; those without a name have the URLs that the cluster knows together.
    fileprivate func initialMembers(as known: [WireMember]) -> [InitialMember] {
        var given = initialCluster.filter { !$0.name.isEmpty }
        var nameless = initialCluster.filter(\.name.isEmpty).flatMap(\.peerURLs)
        for member in known {
            let urls = nameless.filter { member.peerURLs.contains($0.description) }
            guard !urls.isEmpty else { continue }
            given.append(InitialMember(name: "", peerURLs: urls))
            nameless.removeAll(where: urls.contains)
        }
        return given + nameless.map { InitialMember(name: "", peerURLs: [$0]) }
    }
}

extension BootstrapPlan: CustomStringConvertible {
    /// What happens, for the log.
    package var description: String {
        switch self {
        case .restart(let identity):
            "member \(identity.memberID.idText) goes on with its data"
        case .found(let identity, let members):
            "member \(identity.memberID.idText) founds cluster \(identity.clusterID.idText) "
                + "with \(members.count) members"
        case .join(let identity, _):
            "member \(identity.memberID.idText) joins cluster \(identity.clusterID.idText)"
        case .askAgain: "waiting for the leader of the cluster to say who its members are"
        case .rejoin(let old, let clusterID, _):
            "the data of member \(old.id.idText) is gone: asking cluster \(clusterID.idText) for a "
                + "fresh identity in its place; it will vote again once it has caught up"
        }
    }
}
