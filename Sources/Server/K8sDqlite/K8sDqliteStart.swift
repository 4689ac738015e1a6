// K8sDqliteStart.swift: prepares the data directory when Martlet starts as a replacement for k8s-dqlite.
// Belongs here: distinguishing a restart, a migration and a new node. Never here: joining (ClusterJoin.swift),
// agreement among migrating nodes (MigrationAgreement.swift), the YAML files (StorageFolder.swift, ClusterFiles.swift).
//
//   DIR/                dqlite's files, which are no longer written, and the configuration files that both servers use
//   DIR/martlet/        the member's data directory
//   DIR/martlet.taken   term and index of dqlite's last entry at the migration
//   DIR/join            a link that keeps k8s-dqlite from starting (K8sDqliteGuard.swift)

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Storage

/// Ensures that the data directory belongs to a member, or is ready for a new member.
struct K8sDqliteStart {
    let configuration: Configuration
    let directory: DataDirectory
    let logger: Logger

    private var settings: K8sDqliteSettings { configuration.k8sDqlite }
    private var files: MigrationFiles { MigrationFiles(directory) }

    private var startGuard: K8sDqliteGuard {
        K8sDqliteGuard(directory: settings.directory, disk: directory.disk)
    }

    /// Prepares the directory, and returns the configuration to start with.
    func run() throws(NodeError) -> Configuration {
        let prepared = try prepare()
        // Install the guard at every start, because directories of earlier releases lack it. Do it last, so that a
        // refused start does not block k8s-dqlite.
        startGuard.install(logger: logger)
        warnOfOpenPorts()
        return prepared
    }

    /// Warns of a TCP address in `--listen`, which is the default, because it has no TLS and no file permissions.
    private func warnOfOpenPorts() {
        for url in configuration.listenClientURLs where url.scheme == .http {
            logger.warning(
                """
                without authentication, anyone who can reach this port, including local users and pods on the \
                host's network, can read and write all data: use --listen=unix://PATH
                """, metadata: ["url": "\(url)"])
        }
    }

    private func prepare() throws(NodeError) -> Configuration {
        do throws(CommandError) {
            let owner = try withStorageErrors(in: directory.path) { () throws(StorageError) in
                try directory.identity()
            }
            guard owner == nil else {
                try checkUnchanged()
                return configuration
            }
            let node = try K8sDqliteNode(
                settings.directory, beside: directory.path, disk: directory.disk)
            if settings.folder.initialAddress != nil, node != nil || settings.folder.info != nil {
                throw .refused(
                    """
                    \(settings.directory) has both init.yaml, which creates a new node, and the data of an \
                    existing node. To keep the existing node, remove init.yaml. To create a new one, remove \
                    everything else except cluster.crt and cluster.key
                    """
                )
            }
            if let node {
                try performMigration(node)
                return configuration
            }
            guard settings.folder.initialAddress != nil else {
                throw .refused(
                    """
                    \(settings.directory) belongs to a node whose data is gone (\(directory.path)): mount or move \
                    back that directory, or remove everything except cluster.crt and cluster.key and write init.yaml
                    """)
            }
        } catch {
            throw .offline(error)
        }
        guard !settings.folder.cluster.isEmpty else { return configuration }
        return try ClusterJoin(configuration: configuration, logger: logger).run()
    }

    /// Refuses to start if k8s-dqlite has written since the migration, because the two data sets have diverged.
    private func checkUnchanged() throws(CommandError) {
        defer { dropImages() }
        let state = try withStorageErrors(in: directory.path) { () throws(StorageError) in
            try files.state()
        }
        guard let state,
            let end = try K8sDqliteNode.end(of: settings.directory, disk: directory.disk),
            end > (state.outline.lastTerm, state.outline.last)
        else { return }
        throw .refused(
            """
            k8s-dqlite has run in \(settings.directory) since the migration to Martlet, and both now have data. To \
            keep Martlet's data, move dqlite's files away: metadata1, metadata2, snapshot-* and all files whose \
            names are numbers or begin with open-. To keep k8s-dqlite's data, \
            remove \(directory.path) and \(markerPath) \
            on every node
            """
        )
    }

    private func dropImages() {
        do throws(StorageError) {
            try files.dropImages()
        } catch {
            logger.warning(
                "cannot remove the migration's temporary files", metadata: ["error": "\(error)"])
        }
    }

    private func performMigration(_ node: K8sDqliteNode) throws(CommandError) {
        let agreement = MigrationAgreement(
            configuration: configuration, directory: directory, origin: .k8sDqlite(settings),
            logger: logger)
        let cluster = try clusterID()
        let id = try ownID(in: node)
        let identity = Identity(clusterID: cluster, memberID: id)
        let rows = node.peers.map { peer in
            row(peer, url: peer.id == id ? nil : settings.peerURL(of: peer.address))
        }.sorted { $0.id < $1.id }
        node.cluster = (rows, identity)
        logger.info(
            "migrating the data of k8s-dqlite",
            metadata: [
                "member": "\(id)", "members": "\(rows.count)",
                "last entry": "\(node.outline.last)", "keys": "\(node.keyCount)",
                "revision": "\(node.revision)",
            ])
        for message in node.notes { logger.warning("\(message)") }
        let stored = try agreement.earlierState(node.outline)
        try checkNotMigrated(node, isResuming: stored != nil)
        let duration = try agreement.run(
            identity, members: rows, from: stored ?? MigrationState(node.outline)
        ) { () throws(CommandError) in
            try files.makeImage(of: node)
        } bootstrapped: { () throws(CommandError) in
            try refusingOnError { try directory.disk.replace(markerPath, with: Self.end(of: node)) }
        }
        dropImages()
        logger.info(
            "migrated the data of k8s-dqlite; its own files are unchanged",
            metadata: [
                "took": "\(duration)",
                "rollback, without the writes made from now on":
                    "stop Martlet, remove \(directory.path) and \(markerPath), start k8s-dqlite",
            ])
    }

    private var markerPath: String { startGuard.markerPath }

    private static func end(of node: K8sDqliteNode) -> String {
        "\(node.outline.lastTerm) \(node.outline.last)\n"
    }

    /// Refuses a second migration of the same data, which would lose later writes that other members count on.
    private func checkNotMigrated(
        _ node: K8sDqliteNode, isResuming: Bool
    ) throws(CommandError) {
        let markerText = try refusingOnError {
            guard try directory.disk.exists(markerPath) else { return "" }
            return try directory.disk.text(of: markerPath, bytesMax: 64)
        }
        guard markerText == Self.end(of: node), !isResuming else { return }
        throw .refused(
            """
            the data in \(settings.directory) was already migrated, and \(directory.path), which holds all later \
            writes, is gone: mount or move back that directory. If other nodes are serving, remove everything here \
            except cluster.crt and cluster.key, and write init.yaml. To continue with the old data, \
            remove \(markerPath) \
            and \(directory.path) on every node
            """
        )
    }

    /// - Parameter url: the node's peer URL; nil for this node, whose address may have changed.
    private func row(_ peer: K8sDqliteNode.Peer, url: EndpointURL?) -> MemberRow {
        let urls = url.map { [$0] } ?? configuration.initialAdvertisePeerURLs
        // dqlite's stand-by and spare nodes become voters once they have caught up.
        return MemberRow(
            id: peer.id, name: url == nil ? configuration.name : peer.address,
            peerURLs: urls.map(\.description), clientURLs: [],
            role: peer.isVoter ? .voter : .joining)
    }

    /// Finds this node among the cluster's nodes, by the ID or else the address in info.yaml.
    private func ownID(in node: K8sDqliteNode) throws(CommandError) -> UInt64 {
        guard !node.peers.isEmpty else {
            throw .refused(
                """
                cannot read the list of nodes in \(settings.directory). Its keys can still be imported: see \
                "martlet import"
                """
            )
        }
        let info = settings.folder.info
        let own =
            node.peers.first { $0.id == info?.id }
            ?? node.peers.first { $0.address == info?.address }
        guard let own else {
            let names = node.peers.map(\.address).joined(separator: ", ")
            throw .refused(
                """
                \(settings.directory)/info.yaml names no node of its cluster (\(names)): this node was removed. To \
                rejoin, remove everything there except cluster.crt and cluster.key, and write init.yaml
                """
            )
        }
        return own.id
    }

    /// Derives the cluster ID from the certificate, which all nodes of a cluster share and no other cluster has.
    private func clusterID() throws(CommandError) -> UInt64 {
        guard settings.isSecure else { return ClusterIdentity.clusterID(memberIDs: []) }
        let pem = try refusingOnError { try ConfigurationFile.readBytes(settings.certificateFile) }
        let number = SHA256.of(pem).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        return ClusterIdentity.clusterID(memberIDs: [], content: [number])
    }
}
