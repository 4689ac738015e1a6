// MigrationOrigin.swift: where members that agree on their data come from, and what operators are told of them.
// Belongs here: words, and whether the old server still runs. Never here: what the members agree on
// (MigrationVote.swift).

internal import Etcd
internal import Member
internal import Settings
internal import Storage
internal import Transport

/// The server in whose place Martlet runs.
enum MigrationOrigin {
    case etcd
    case k8sDqlite(K8sDqliteSettings)

    /// What the others are called.
    var members: String {
        switch self {
        case .etcd: "etcd's members"
        case .k8sDqlite: "k8s-dqlite's voters"
        }
    }

    /// Why a member that has promised something does not go on, if the old server has written since.
    func hasRun(since directory: String) -> String {
        switch self {
        case .etcd:
            "etcd has run in \(directory) since this member promised the others to go on with Martlet. Stop it on all "
                + "members. If what it has now is to count, remove the files \(directory)/takeover* on every member, "
                + "and start Martlet again"
        case .k8sDqlite(let settings):
            "k8s-dqlite has run in \(settings.directory) since this node promised the others to go on with Martlet. "
                + "Stop it on all nodes. If what it has now is to count, remove \(directory) on every node, and "
                + "start Martlet again"
        }
    }

    /// How a member that is left out begins.
    private var newStart: String {
        switch self {
        case .etcd: "start it with --initial-cluster-state=existing"
        case .k8sDqlite: "start it with a new one that has init.yaml and the cluster's certificate"
        }
    }

    /// Whether the old server still runs where a member is looked for; of etcd that is not known.
    func isServed(at row: MemberRow) -> Bool {
        guard case .k8sDqlite(let settings) = self else { return false }
        return row.peerURLs.compactMap(EndpointURL.init(valid:)).contains { url in
            DqliteProbe.isServed(at: settings.target(url))
        }
    }

    /// Why another member's word keeps this one waiting; nil if that passes by itself.
    func reason(_ answer: MigrationResponse) -> String? {
        switch answer.objection {
        case .otherCluster:
            "a member at one of the peer URLs has the data of another cluster (\(answer.clusterID.idText)): correct "
                + "the URL, or give that member its own data directory back"
        case .diverged:
            "another member agreed on another entry \(answer.index) than this one: one of the two directories is of a "
                + "cluster that was restored or begun anew. Leave the old one out: move it away, and \(newStart) once "
                + "the others serve"
        case .apart:
            "no entry is in the logs of both this member and another one, so nothing shows that they belong together. "
                + "Leave out the one that is older: move its directory away, and \(newStart) once the others serve"
        case .ownPagesOutdated:
            "another member runs on the data of an earlier migration, which lacks writes that were acknowledged since "
                + "the rollback. To keep these writes, stop that member, and roll it back or move its directory away. "
                + "To give them up, move this member's directory away, and \(newStart)"
        case .askersPagesOutdated:
            "another member has writes that were acknowledged after this one prepared an earlier migration: start the "
                + "other members, and they migrate the newer data"
        case .none, .ahead, .promised: nil
        }
    }
}

extension K8sDqliteSettings {
    /// Another node, as who has the cluster's certificate calls it.
    func target(_ url: EndpointURL) -> ClientTarget {
        var tls = ClientTLS()
        tls.trustedCAFile = certificateFile
        tls.certificateFile = certificateFile
        tls.keyFile = keyFile
        tls.checksHost = false
        return ClientTarget(
            host: url.host, port: url.port, tls: url.scheme.isSecure ? tls : nil)
    }
}
