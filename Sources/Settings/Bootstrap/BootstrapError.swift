// BootstrapError.swift: reasons why a member must not start with its settings and data.
// Belongs here: the cases and their messages for operators. Never here: the decision (BootstrapPlan.swift).
// Source: etcd 3.5.16's messages where it has them, each followed by advice.

package import Etcd
package import Member
package import Raft

/// A reason why a member refuses to start or, for `superseded` and `diverged`, to keep running.
package enum BootstrapError: Error, Equatable, CustomStringConvertible {
    /// `--name` is not in `--initial-cluster`.
    case nameUnknown(String, cluster: String)
    /// An initial member has no name.
    case nameMissing(cluster: String)
    /// A peer URL appears twice in `--initial-cluster`.
    case duplicateURL(cluster: String)
    /// `--initial-cluster` gives this member URLs that it does not advertise.
    case notAdvertised([String], advertised: [String])
    /// This member advertises URLs that `--initial-cluster` does not give it.
    case notInCluster([String], cluster: String)
    /// None of these peer URLs responded with the member list.
    case noResponse([String])
    /// The running cluster has a different number of members than `--initial-cluster`.
    case memberCount(running: [WireMember], given: Int)
    /// A member of the running cluster is not in `--initial-cluster`.
    case unmatched(WireMember, running: [WireMember])
    /// No member of the cluster has this member's URLs.
    case ownURLsUnknown([String], running: [WireMember])
    /// The peers know that this member ID has started or voted before, so its data has been lost.
    case alreadyBootstrapped(MemberID)
    /// The member ID was removed from the cluster and cannot be reused (K5).
    case removed(MemberID)
    /// An earlier start failed with `alreadyBootstrapped` or `removed`; the file records which.
    case refusedBefore(file: String)
    /// A peer has shown that this directory's store is not the cluster's; the marker file records the evidence.
    case superseded(String, marker: String)
    /// Like `superseded`, but for a migrated store, which may be newer than the cluster's.
    case diverged(String, marker: String)
    /// A peer is waiting for a majority to migrate etcd's data, and that data shows that this member has run before.
    case migrationPending(peer: UInt64)
    /// etcd runs at the peer URL of another initial member.
    case etcdRunning(url: String)
    /// The listed peers belong to a different cluster than the one that these settings would bootstrap.
    case otherCluster(running: UInt64, own: UInt64)
    /// The directory has member data but no identity file.
    case identityMissing(directory: String)
    /// The cluster refused to replace the member that lost its data.
    case notReplaced(UInt64, EtcdError)

    package var description: String {
        switch self {
        case .nameUnknown(let name, let cluster):
            """
            couldn't find local name "\(name)" in the initial cluster configuration: --initial-cluster \
            is \(cluster); set --name to one of the names in it
            """
        case .nameMissing(let cluster):
            """
            initial cluster \(cluster) has a URL without a name: this is allowed only for a member that \
            was added to a running cluster, with --initial-cluster-state=existing
            """
        case .duplicateURL(let cluster):
            "initial cluster \(cluster) has duplicated url: each member needs unique peer URLs"
        case .notAdvertised(let urls, let advertised):
            "--initial-cluster has \(list(urls)) but missing from "
                + "--initial-advertise-peer-urls=\(list(advertised))"
        case .notInCluster(let urls, let cluster):
            "--initial-advertise-peer-urls has \(list(urls)) but missing from "
                + "--initial-cluster=\(cluster)"
        case .noResponse(let urls):
            """
            cannot fetch cluster info from peer urls: no member responded \
            \(urls.isEmpty ? "(no other member is listed)" : "at " + list(urls)); list all members in \
            --initial-cluster, and check that they are running
            """
        case .memberCount, .unmatched, .ownURLsUnknown: mismatch
        case .alreadyBootstrapped(let id):
            """
            member \(id.idText) has already been bootstrapped: its data is missing from this directory. \
            Mount or move back the original data directory (not a backup), or start with \
            --initial-cluster-state=existing to rejoin with a new member ID. \(Self.recreation)
            """
        case .identityMissing(let directory):
            """
            \(directory) contains member data, but its identity file is missing; nothing was changed. \
            Put that file back. If it is lost, move the directory away. Then start with \
            --initial-cluster-state=existing to rejoin the other members, or restore a backup if this is \
            the only member
            """
        case .removed(let id):
            """
            the member has been permanently removed from the cluster: ID \(id.idText) cannot be reused. \
            Start it with an empty --data-dir and --initial-cluster-state=existing. Run "etcdctl member add" \
            first only if you removed it manually
            """
        case .refusedBefore(let file):
            """
            this member has already been bootstrapped, as a peer reported at an earlier start (\(file)): \
            it will not bootstrap a new cluster, even if the other members are down. Mount or move back its \
            original data directory (not a backup), or start with --initial-cluster-state=existing to rejoin. \
            \(Self.recreation)
            """
        case .superseded, .diverged, .migrationPending, .etcdRunning: evidence
        case .otherCluster(let running, let own):
            """
            cluster ID mismatch: the other members belong to cluster \(running.idText), but these settings \
            would bootstrap cluster \(own.idText). To join them, add this member (etcdctl member add) and \
            start it with --initial-cluster-state=existing
            """
        case .notReplaced(let id, let error): Self.notReplaced(id, error)
        }
    }

    /// A new token is not enough, because it looks the same as a lost disk in a cluster restored with another token.
    private static let recreation = """
        To discard all data and create a new cluster, even with a new --initial-cluster-token, stop all members, \
        then empty every member's --data-dir and --wal-dir, including this one's, and only then start them
        """

    private var evidence: String {
        switch self {
        case .superseded(let evidence, let marker):
            """
            this member's data does not match its cluster: \(evidence). Its disk was probably lost, not \
            mounted or rolled back, so it serves no requests. Mount or move back its original data directory \
            (not a backup), or start with --initial-cluster-state=existing and all members in \
            --initial-cluster: it then rejoins, and keeps its current database in a separate file. \
            Only if this member's data is the copy to keep, \
            stop the other members permanently and remove \(marker)
            """
        case .diverged(let evidence, let marker):
            """
            this member's data does not match its cluster: \(evidence). Either side may have writes that \
            the other lacks, so this member serves no requests. If you rolled back to etcd or restored a \
            snapshot here, stop the other members permanently and remove \(marker). If their data is the \
            copy to keep, move this data directory away and start with --initial-cluster-state=existing \
            and all members in --initial-cluster
            """
        case .migrationPending(let peer):
            """
            this member has already been bootstrapped: member \(peer.idText) has this cluster's etcd data \
            and is waiting for a quorum to migrate it, but this data directory is empty. Start this member \
            on its etcd data directory. If that is lost, start it with --initial-cluster-state=existing \
            once the others are serving; if a majority is lost, run "martlet recover" on the member that \
            has the data
            """
        case .etcdRunning(let url):
            """
            etcd is running at \(url) and this data directory is empty: refusing to bootstrap a second \
            cluster. To migrate etcd's data, start Martlet on the data directory of each etcd member; to \
            abandon it, stop etcd
            """
        default: ""
        }
    }

    private var mismatch: String {
        switch self {
        case .memberCount(let running, let given):
            """
            error validating peerURLs \(Self.show(running)): member count is unequal: the cluster has \
            \(running.count), --initial-cluster has \(given)\(Self.hint)
            """
        case .unmatched(let member, let running):
            "error validating peerURLs \(Self.show(running)): unmatched member while checking "
                + "PeerURLs (\(Self.show([member])) is not in --initial-cluster)\(Self.hint)"
        case .ownURLsUnknown(let urls, let running):
            """
            error validating peerURLs \(Self.show(running)): no member has the URLs \(list(urls)): add \
            this member first (etcdctl member add)
            """
        default: ""
        }
    }

    private static let hint = ": list all current members there, as shown by etcdctl member list"

    private static func show(_ members: [WireMember]) -> String {
        members.map { "{\($0.id.idText) \($0.name) \(list($0.peerURLs))}" }.joined(separator: " ")
    }

    private static func notReplaced(_ id: UInt64, _ error: EtcdError) -> String {
        let advice =
            switch error {
            case .memberExists:
                """
                it is still connected to the cluster: stop the process that runs as this member, or wait \
                until its connections have closed
                """
            case .tooManyLearners:
                "another learner is catching up: wait for its promotion, or raise --max-learners"
            case .notEnoughStartedMembers, .unhealthy:
                "the cluster needs all remaining members for a quorum: start them first"
            case .memberNotFound: "it has been removed: add it again (etcdctl member add)"
            default: "try again"
            }
        return "member \(id.idText) was not replaced (\(error.rawValue)): \(advice)"
    }
}

private func list(_ urls: [String]) -> String { urls.joined(separator: ",") }

extension BootstrapError {
    /// Maps another initial member's verdict on a member without data to an error; nil if it is not a refusal.
    package init?(_ verdict: BootstrapVerdict, to member: MemberID) {
        switch verdict {
        case .removed: self = .removed(member)
        case .alreadyParticipated: self = .alreadyBootstrapped(member)
        case .none, .agrees, .undecided, .running, .admits: return nil
        }
    }
}
