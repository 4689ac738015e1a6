// MigratingMember.swift: how a member that awaits a majority to migrate etcd's data responds to members without data.
// Belongs here: the two responses. Never here: interpreting them (BootstrapVerdict.swift, BootstrapParticipant.swift).
// It responds as a running member without a leader would, which stops even older releases from bootstrapping a cluster.

package import Etcd
internal import Raft
package import Storage

/// A member that waits to migrate etcd's data.
package struct MigratingMember {
    private let identity: Identity
    private let members: [MemberRow]

    /// - Parameter members: the members according to etcd's log.
    package init(identity: Identity, members: [MemberRow]) {
        self.identity = identity
        self.members = members
    }

    /// The response to a member that starts with --initial-cluster.
    package var response: BootstrapResponse {
        var response = BootstrapResponse.empty
        response.clusterID = identity.clusterID
        response.responderID = identity.member.rawValue
        response.members = members.map(WireMember.init)
        response.mayBeStale = true
        response.isMigrating = true
        return response
    }

    /// The response to a discovery probe; members that start with --martlet-members send such probes.
    package var participantResponse: ParticipantResponse {
        let own = members.first { $0.member == identity.member }
        return .with {
            $0.state = .running
            $0.hasNoLeader = true
            $0.clusterID = identity.clusterID
            $0.name = own?.name ?? ""
            $0.peerURLs = own?.peerURLs ?? []
        }
    }
}
