// Supersession.swift: detects a single-node store that is an old copy, or was bootstrapped in place of a real cluster.
// Belongs here: the decision and its message. Never here: the marker file (DataDirectory+Superseded.swift), stopping.
// Why: the first member of a cluster that grew by `member add` lists only itself in --initial-cluster. After losing its
// disk it has no peer to ask, and bootstraps an empty cluster with the same IDs. It learns that its new store is
// superseded only when a member of the real cluster connects and sends a hello (handshake).

internal import Calls
internal import Etcd
internal import Raft
internal import Storage

/// Evidence from a peer that this member must stop serving its store.
package struct Supersession: Equatable, Sendable, CustomStringConvertible {
    /// The kind of data that the peer has.
    enum Evidence: Equatable, Sendable {
        /// Data of another incarnation under the same cluster id.
        case otherIncarnation
        /// Data of a cluster with another ID, which lists this member's ID at this address.
        case otherCluster(UInt64)
        /// Data of this incarnation; this member has no record of adding the peer, so the local store is an old copy.
        case forgottenMember
        /// etcd's data under the same cluster id.
        case etcdData
    }

    struct LocalState {
        var identity: Identity
        var members: [MemberRow]
        var removed: [MemberID] = []
        /// Whether this member bootstrapped or migrated its cluster as the only member.
        var isSoleInitialMember = false
        /// Whether this process started without data, apart from the log entry that creates the tables.
        var beganEmpty = false
        var incarnation: UInt64 = 0
        /// Whether this member leads as the sole voter, so that its table has every member that was ever added.
        var leadsAsSoleVoter = false

        /// Whether no other member has ever joined the cluster that this member bootstrapped.
        ///
        /// Once another member has joined, the operator evidently wants this cluster, and no outdated peer may stop it.
        var hasAlwaysBeenSingleNode: Bool {
            #if SIMULATION
                if PeerBug.strayStopsCluster.isPlanted { return isSoleInitialMember }
            #endif
            return isSoleInitialMember && removed.isEmpty
                && members.allSatisfy { $0.member == identity.member || $0.clientURLs.isEmpty }
        }

        func knows(_ member: MemberID) -> Bool {
            member == identity.member || removed.contains(member)
                || members.contains { $0.member == member }
        }
    }

    let evidence: Evidence
    let member: MemberID
    let url: String

    /// Evaluates a connecting peer's hello; nil if it is no evidence of supersession.
    init?(_ hello: PeerHello, to local: LocalState) {
        #if SIMULATION
            if PeerBug.supersessionIgnored.isPlanted { return nil }
        #endif
        let theirs = hello.history.incarnation
        guard hello.channel != .bootstrap, theirs != 0 || hello.history.lastIndex > 0,
            !local.knows(hello.sender)
        else { return nil }
        if hello.clusterID != local.identity.clusterID {
            // Give way only if this process started without data. Otherwise the local store may be the real one, and
            // the other cluster the one that was created by accident.
            guard local.hasAlwaysBeenSingleNode, local.beganEmpty,
                MemberID(hello.to) == local.identity.member
            else { return nil }
            evidence = .otherCluster(hello.clusterID)
        } else if theirs != 0, theirs == local.incarnation {
            guard local.leadsAsSoleVoter else { return nil }
            evidence = .forgottenMember
        } else {
            let areBothKnown = theirs != 0 && local.incarnation != 0
            guard local.hasAlwaysBeenSingleNode, areBothKnown || local.beganEmpty else {
                return nil
            }
            evidence = .otherIncarnation
        }
        member = hello.sender
        url = hello.url
    }

    /// Evaluates the request of a peer that waits to migrate etcd's data; nil if it is no evidence of supersession.
    init?(_ request: MigrationRequest, to local: LocalState) {
        guard request.clusterID == local.identity.clusterID, local.hasAlwaysBeenSingleNode,
            !local.knows(request.sender)
        else { return nil }
        evidence = .etcdData
        member = request.sender
        url = request.peerURLs.first ?? ""
    }

    /// The evidence in one sentence, without a remedy.
    package var description: String {
        // Validate the URL: it is supplied by the peer, and is written to a file that operators read.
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
