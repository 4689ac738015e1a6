// MigrationOrigin.swift: the server that a cluster migrates from, and the messages that depend on it.
// Belongs here: messages, and whether the old server still runs. Never here: the vote (MigrationVote.swift).

internal import Etcd
internal import Member
internal import Settings
internal import Storage
internal import Transport

/// The server that Martlet replaces.
enum MigrationOrigin {
    case etcd
    case k8sDqlite(K8sDqliteSettings)

    /// How log messages refer to the members of the old cluster.
    var members: String {
        switch self {
        case .etcd: "etcd's members"
        case .k8sDqlite: "k8s-dqlite's voters"
        }
    }

    /// The error message for an old server that has run again since this member voted.
    func restartedMessage(since directory: String) -> String {
        switch self {
        case .etcd:
            """
            etcd has run in \(directory) since this member agreed to migrate to Martlet. Stop etcd on all members. \
            To migrate etcd's current data, remove the files \(directory)/\(FileName.migration)* on every \
            member, and start Martlet again
            """
        case .k8sDqlite(let settings):
            """
            k8s-dqlite has run in \(settings.directory) since this node agreed to migrate to Martlet. Stop \
            k8s-dqlite on all nodes. To migrate k8s-dqlite's current data, remove \(directory) on every node, and \
            start Martlet again
            """
        }
    }

    /// How to start a member that was excluded from the migration.
    private var rejoinAdvice: String {
        switch self {
        case .etcd: "start it with --initial-cluster-state=existing"
        case .k8sDqlite:
            "start it with a new directory that has init.yaml and the cluster's certificate"
        }
    }

    /// Whether the old server still runs at a member's peer URLs; always false for etcd, which is not probed.
    func isServed(at row: MemberRow) -> Bool {
        guard case .k8sDqlite(let settings) = self else { return false }
        return row.peerURLs.compactMap(EndpointURL.init(valid:)).contains { url in
            DqliteProbe.isServed(at: settings.target(url))
        }
    }

    /// Explains a peer's rejection to the operator; nil if there is none, or it resolves without intervention.
    func reason(_ response: MigrationResponse) -> String? {
        switch response.rejection {
        case .otherCluster:
            """
            a member at one of the peer URLs has the data of another cluster (\(response.clusterID.idText)): correct \
            the URL, or start that member on its original data directory
            """
        case .diverged:
            """
            another member committed a different entry at index \(response.index): one of the two data directories \
            belongs to a cluster that was restored or bootstrapped again. Exclude the outdated member: move its \
            directory away, and \(rejoinAdvice) once the others are serving
            """
        case .disjoint:
            """
            this member's log has no entry in common with another member's, so they cannot be shown to belong to \
            the same cluster. Exclude the older member: move its directory away, and \(rejoinAdvice) once the others \
            are serving
            """
        case .ownPagesOutdated:
            "another member runs on the data of an earlier migration, which lacks writes that were acknowledged since "
                + "the rollback. To keep these writes, stop that member, and roll it back or move its directory away. "
                + "To give them up, move this member's directory away, and \(rejoinAdvice)"
        case .senderPagesOutdated:
            "another member has writes that were acknowledged after this one prepared an earlier migration: start the "
                + "other members, and they migrate the newer data"
        case .none, .ahead, .promised: nil
        }
    }
}

extension K8sDqliteSettings {
    /// The connection settings for another node, using the cluster's shared certificate.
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
