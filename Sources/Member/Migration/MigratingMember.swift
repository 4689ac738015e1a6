// MigratingMember.swift: what a member with etcd's data tells members that have none, while it waits for a majority.
// Belongs here: the two responses. Never here: interpreting them (BootstrapVerdict.swift, BootstrapParticipant.swift).
// They are those of a member without a leader, so that earlier releases bootstrap no cluster beside it either.

package import Etcd
package import Storage

/// A member that waits to migrate etcd's data.
package struct MigratingMember {
    private let identity: Identity
    private let members: [MemberRow]

    /// - Parameter members: as etcd's log names them.
    package init(identity: Identity, members: [MemberRow]) {
        (self.identity, self.members) = (identity, members)
    }

    /// For a member that starts with --initial-cluster.
    package var response: BootstrapResponse {
        var response = BootstrapResponse.empty
        (response.clusterID, response.responderID) = (identity.clusterID, identity.memberID)
        response.members = members.map(WireMember.init)
        (response.mayBeStale, response.isMigrating) = (true, true)
        return response
    }

    /// For a member that starts with --martlet-members, and for `martlet found`.
    package var participantResponse: ParticipantResponse {
        let own = members.first { $0.id == identity.memberID }
        return .with {
            ($0.state, $0.hasNoLeader, $0.clusterID) = (.running, true, identity.clusterID)
            ($0.name, $0.peerURLs) = (own?.name ?? "", own?.peerURLs ?? [])
        }
    }
}
