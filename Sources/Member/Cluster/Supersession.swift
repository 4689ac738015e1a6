// Supersession.swift: evidence that a single-node cluster stands in the place of a larger one that it has forgotten.
// Belongs here: the decision and its text. Never here: the marker file (DataDirectory+Superseded.swift), stopping.
// Why: the first member of a cluster that grew by `member add` names only itself in --initial-cluster. After the loss
// of its disk it has nobody to ask, and bootstraps the same ids again. Only the members that dial it know better.

internal import Calls
internal import Etcd
internal import Storage

/// A peer's evidence that this member must not go on with its store.
package struct Supersession: Equatable, Sendable, CustomStringConvertible {
    /// What the peer has.
    enum Evidence: Equatable, Sendable {
        /// Data of another incarnation under the same cluster id.
        case otherIncarnation
        /// Data of a cluster with another id, in which this member's id has this address.
        case otherCluster(UInt64)
        /// Data of this incarnation, although the member that leads alone has never added it.
        case forgottenMember
        /// etcd's data under the same cluster id.
        case etcdData
    }

    /// What this member knows of itself.
    struct LocalState {
        var identity: Identity
        var members: [MemberRow]
        var removed: [UInt64] = []
        /// Whether it bootstrapped or migrated its cluster as the only member.
        var isSoleInitialMember = false
        /// Whether this process began without data.
        var beganEmpty = false
        var incarnation: UInt64 = 0
        /// Whether it is the only voter and leads, so that its table has every member that was ever added.
        var leadsAsSoleVoter = false

        /// Whether no other member has ever joined the cluster that it bootstrapped.
        ///
        /// Once one has, the cluster stands on more than one command line, and a stale process must not stop it.
        var hasAlwaysBeenSingleNode: Bool {
            #if SIMULATION
                if PeerBug.strayStopsCluster.isPlanted { return isSoleInitialMember }
            #endif
            return isSoleInitialMember && removed.isEmpty
                && members.allSatisfy { $0.id == identity.memberID || $0.clientURLs.isEmpty }
        }

        func knows(_ member: UInt64) -> Bool {
            member == identity.memberID || removed.contains(member)
                || members.contains { $0.id == member }
        }
    }

    let evidence: Evidence
    let member: UInt64
    let url: String

    /// Judges the hello of a member that connects; nil if it is no evidence.
    init?(_ hello: PeerHello, to local: LocalState) {
        #if SIMULATION
            if PeerBug.supersessionIgnored.isPlanted { return nil }
        #endif
        let theirs = hello.history.incarnation
        guard hello.channel != .bootstrap, theirs != 0 || hello.history.lastIndex > 0,
            !local.knows(hello.from)
        else { return nil }
        if hello.clusterID != local.identity.clusterID {
            // With data from an earlier process, this store may be the real one, and the other cluster the mistake.
            guard local.hasAlwaysBeenSingleNode, local.beganEmpty, hello.to == local.identity.memberID else {
                return nil
            }
            evidence = .otherCluster(hello.clusterID)
        } else if theirs != 0, theirs == local.incarnation {
            guard local.leadsAsSoleVoter else { return nil }
            evidence = .forgottenMember
        } else {
            let areBothKnown = theirs != 0 && local.incarnation != 0
            guard local.hasAlwaysBeenSingleNode, areBothKnown || local.beganEmpty else { return nil }
            evidence = .otherIncarnation
        }
        (member, url) = (hello.from, hello.url)
    }

    /// Judges the request of a member that waits to migrate etcd's data; nil if it is no evidence.
    init?(_ request: MigrationRequest, to local: LocalState) {
        guard request.clusterID == local.identity.clusterID, local.hasAlwaysBeenSingleNode,
            !local.knows(request.from)
        else { return nil }
        (evidence, member, url) = (.etcdData, request.from, request.peerURLs.first ?? "")
    }

    /// The evidence in one sentence, without a remedy.
    package var description: String {
        // The URL is the peer's own word, and goes into a file that people read.
        let location = EndpointURL(valid: url).map { " at \($0)" } ?? ""
        let finding =
            switch evidence {
            case .otherIncarnation: "has data of another incarnation of this cluster"
            case .otherCluster(let id): "knows this member as part of cluster \(id.idText)"
            case .forgottenMember: "joined this cluster later than this member's data was written"
            case .etcdData: "has etcd's data of this cluster, and waits to migrate it"
            }
        return "member \(member.idText)\(location) \(finding)"
    }
}
