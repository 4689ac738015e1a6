// BootstrapError.swift: why a member must not begin with the settings and data it has.
// Belongs here: the cases and their texts for operators. Never here: deciding (BootstrapPlan).
// Source: etcd 3.5.16's texts where it has them, each followed by what to do.

package import Etcd
package import Member

/// A reason not to begin; nothing was written.
package enum BootstrapError: Error, Equatable, CustomStringConvertible {
    /// `--name` is not in `--initial-cluster`.
    case nameUnknown(String, cluster: String)
    /// A founder has no name.
    case nameMissing(cluster: String)
    /// Two members, or one twice, have the same URL.
    case duplicateURL(cluster: String)
    /// `--initial-cluster` gives this member URLs that it does not advertise.
    case notAdvertised([String], advertised: [String])
    /// This member advertises URLs that `--initial-cluster` does not give it.
    case notInCluster([String], cluster: String)
    /// Nobody told who the members are.
    case noAnswer([String])
    /// The cluster has more or fewer members than were given.
    case memberCount(running: [WireMember], given: Int)
    /// A member of the cluster was not given.
    case unmatched(WireMember, running: [WireMember])
    /// No member of the cluster has this member's URLs.
    case ownURLsUnknown([String], running: [WireMember])
    /// The others know this id as one that has started, or has voted: the directory's data is gone.
    case alreadyBootstrapped(UInt64)
    /// The id was removed, and never comes back (K5).
    case removed(UInt64)
    /// An earlier start was refused for one of these two reasons; the file says which.
    case refusedBefore(file: String)
    /// A peer has shown that this directory's store is not the cluster's; the marker file records the evidence.
    case superseded(String, marker: String)
    /// The same of a migrated store, which may be the newer one.
    case diverged(String, marker: String)
    /// A peer has etcd's data, in which this member has started, and waits for a majority to migrate it.
    case migrationWaits(peer: UInt64)
    /// etcd runs at the peer URL of another initial member.
    case etcdRuns(url: String)
    /// The members given run another cluster than the one to be founded.
    case otherCluster(running: UInt64, own: UInt64)
    /// The directory has a member's data, and not the file that says whose.
    case identityMissing(directory: String)
    /// The cluster did not replace the member whose data is gone.
    case notReplaced(UInt64, EtcdError)

    package var description: String {
        switch self {
        case .nameUnknown(let name, let cluster):
            "couldn't find local name \"\(name)\" in the initial cluster configuration: "
                + "--initial-cluster is \(cluster); give --name as it stands there"
        case .nameMissing(let cluster):
            "initial cluster \(cluster) has a URL without a name: only a member that was added to a running "
                + "cluster may have none, with --initial-cluster-state=existing"
        case .duplicateURL(let cluster):
            "initial cluster \(cluster) has duplicated url: each member needs URLs of its own"
        case .notAdvertised(let urls, let advertised):
            "--initial-cluster has \(list(urls)) but missing from "
                + "--initial-advertise-peer-urls=\(list(advertised))"
        case .notInCluster(let urls, let cluster):
            "--initial-advertise-peer-urls has \(list(urls)) but missing from "
                + "--initial-cluster=\(cluster)"
        case .noAnswer(let urls):
            "cannot fetch cluster info from peer urls: no member answered at "
                + "\(urls.isEmpty ? "none, as --initial-cluster names no other" : list(urls)); "
                + "give all members in --initial-cluster, and see that they run"
        case .memberCount, .unmatched, .ownURLsUnknown: mismatch
        case .alreadyBootstrapped(let id):
            "member \(id.idText) has already been bootstrapped: its data is gone from this "
                + "directory. Put it back, or start with --initial-cluster-state=existing: the "
                + "member then rejoins with a fresh identity"
        case .identityMissing(let directory):
            "\(directory) has the data of a member, but its file identity is missing: nothing was "
                + "changed. Put that file back. If it is lost, move the directory away: where there "
                + "are other members, start with --initial-cluster-state=existing, and the member "
                + "rejoins; where this is the only one, restore a backup"
        case .removed(let id):
            "the member has been permanently removed from the cluster: id \(id.idText) never comes "
                + "back. Start it with an empty --data-dir and --initial-cluster-state=existing. Only if "
                + "you removed it yourself, add it first (etcdctl member add)"
        case .refusedBefore(let file):
            "this member has already been bootstrapped, as another one said at an earlier start (\(file)): "
                + "it founds no new cluster, whether or not the others run. Put its data back, or start with "
                + "--initial-cluster-state=existing: the member then rejoins. Only if there is to be a new, "
                + "empty cluster, empty this directory"
        case .superseded, .diverged, .migrationWaits, .etcdRuns: evidence
        case .otherCluster(let running, let own):
            "cluster ID mismatch: the other members run cluster \(running.idText), the settings "
                + "found \(own.idText). To join them, add this member there (etcdctl member add) and "
                + "start it with --initial-cluster-state=existing"
        case .notReplaced(let id, let error): Self.notReplaced(id, error)
        }
    }

    private var evidence: String {
        switch self {
        case .superseded(let evidence, let marker):
            "this member's data is not that of its cluster: \(evidence). Its disk was probably lost, not mounted or "
                + "set back, so it serves nothing. Put its data back, or start with --initial-cluster-state=existing "
                + "and all members in --initial-cluster: it then rejoins, and keeps its present database in a file. "
                + "Only if this member's data is the one to keep, stop the other members permanently and "
                + "remove \(marker)"
        case .diverged(let evidence, let marker):
            "this member's data is not that of its cluster: \(evidence). Either side may have writes that the other "
                + "lacks, so this member serves nothing. If you rolled back to etcd or restored a snapshot here, stop "
                + "the other members permanently and remove \(marker). If their data is the one to keep, move this "
                + "data directory away and start with --initial-cluster-state=existing and all members in "
                + "--initial-cluster"
        case .migrationWaits(let peer):
            "this member has already been bootstrapped: member \(peer.idText) has etcd's data of this cluster and "
                + "waits for a majority to migrate it, but this data directory is empty. Start this member on its "
                + "etcd data directory. If that is lost, start it with --initial-cluster-state=existing once the "
                + "others serve; if a majority is lost, run \"martlet recover\" on the member that has the data"
        case .etcdRuns(let url):
            "etcd runs at \(url), and this data directory is empty: no new cluster is bootstrapped beside it. To "
                + "migrate its data, start Martlet on the data directory of each etcd member; to give it up, stop etcd"
        default: ""
        }
    }

    private var mismatch: String {
        switch self {
        case .memberCount(let running, let given):
            "error validating peerURLs \(Self.show(running)): member count is unequal: the "
                + "cluster has \(running.count), --initial-cluster \(given)\(Self.hint)"
        case .unmatched(let member, let running):
            "error validating peerURLs \(Self.show(running)): unmatched member while checking "
                + "PeerURLs (\(Self.show([member])) is not in --initial-cluster)\(Self.hint)"
        case .ownURLsUnknown(let urls, let running):
            "error validating peerURLs \(Self.show(running)): no member has the URLs "
                + "\(list(urls)): add this one first (etcdctl member add)"
        default: ""
        }
    }

    private static let hint = ": name all current members in it, as etcdctl member list shows them"

    private static func show(_ members: [WireMember]) -> String {
        members.map { "{\($0.id.idText) \($0.name) \(list($0.peerURLs))}" }.joined(separator: " ")
    }

    private static func notReplaced(_ id: UInt64, _ error: EtcdError) -> String {
        let advice =
            switch error {
            case .memberExists:
                "it is still connected to the cluster: stop the process that runs as this member, "
                    + "or wait until its connections have ended"
            case .tooManyLearners:
                "another learner is catching up: wait for its promotion, or raise --max-learners"
            case .notEnoughStartedMembers, .unhealthy:
                "the cluster needs every member it has left: start the others first"
            case .memberNotFound: "it was removed meanwhile: add it anew (etcdctl member add)"
            default: "try again"
            }
        return "member \(id.idText) was not replaced (\(error.rawValue)): \(advice)"
    }
}

private func list(_ urls: [String]) -> String { urls.joined(separator: ",") }

extension BootstrapError {
    /// Why another founder refuses a member without data; nil if it does not.
    package init?(_ answer: BootstrapVerdict, to member: UInt64) {
        switch answer {
        case .knowsRemoval: self = .removed(member)
        case .knowsPast: self = .alreadyBootstrapped(member)
        case .none, .agrees, .undecided, .runs, .admits: return nil
        }
    }
}
