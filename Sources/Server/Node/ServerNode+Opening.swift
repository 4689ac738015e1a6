// ServerNode+Opening.swift: the files and ports that a member opens before its components are assembled.
// Belongs here: opening them, and converting their errors. Never here: running components (ServerNode.swift).

internal import Calls
internal import Etcd
internal import Host
internal import Logging
internal import Member
internal import NIOPosix
internal import Offline
internal import Services
internal import Settings
internal import Storage
internal import Transport

extension ServerNode {
    /// Loads the peer TLS configuration; nil if peers use plaintext.
    ///
    /// Also checks the client TLS files: a member that cannot serve clients must not bootstrap or join a cluster.
    static func loadTLS(
        _ configuration: Configuration, _ logger: Logger
    ) throws(NodeError) -> PeerTLS? {
        do throws(TransportError) {
            try configuration.checkClientTLS()
            let tls = try configuration.loadedPeerTLS { logger.warning("\($0)") }
            // The peer port may open before there is a database, and a `CAKeeper`.
            if let folder = CAFolder(of: configuration),
                case .success(let copy) = Result(catching: folder.record)
            {
                tls?.dialers?.enforce(folder.policy(of: copy, hasUsers: false))
            }
            return tls
        } catch {
            throw .transport(configuration.explain(error))
        }
    }

    /// Opens the peer ports before a new member polls its peers, because they may be polling it at the same time.
    static func earlyPorts(
        _ configuration: Configuration, _ directory: DataDirectory,
        _ group: MultiThreadedEventLoopGroup, _ tls: PeerTLS?, _ automaticJoin: AutomaticJoin?,
        _ logger: Logger
    ) throws(NodeError) -> EarlyPeerPorts? {
        let identity = try storing(in: directory) { () throws(StorageError) in
            try directory.identity()
        }
        guard identity == nil || automaticJoin != nil else { return nil }
        return EarlyPeerPorts(
            configuration,
            identity: PeerIdentity(clusterID: 0, memberID: 0, name: configuration.name),
            group: group, tls: tls, logger: logger,
            respond: { automaticJoin?.respond($0, $1, $2) })
    }

    /// Returns the directory's member identity; a member without data first bootstraps or joins a cluster.
    static func claim(
        _ configuration: Configuration, _ directory: DataDirectory, _ automaticJoin: AutomaticJoin?,
        _ client: BootstrapClient, _ logger: Logger
    ) throws(NodeError) -> StoredIdentity {
        // A member that discards its store and rejoins gets a new log.
        let free = try storing(in: directory) { () throws(StorageError) -> UInt64? in
            let isSuperseded = try directory.supersession() != nil
            if try directory.wasRemoved() || isSuperseded { try directory.markNew() }
            return try directory.freeBytesForFirstStart()
        }
        if let free, free < DataDirectory.firstStartBytes {
            throw .volumeTooSmall(directory: directory.logPath, freeBytes: free)
        }
        try automaticJoin?.run()
        let stored = try Bootstrapper(
            configuration: configuration, directory: directory,
            sendRequest: { client.sendRequest($0, $1, $2) },
            logger: logger, makeLookup: { SystemResolver().hostLookup(retryingWith: logger) }
        ).claim()
        try storing(in: directory) { () throws(StorageError) in try directory.createLog() }
        return stored
    }

    /// The check that an initial member without data must pass before it votes; nil for any other member.
    static func initialMemberCheck(
        _ member: HostedMember, _ stored: StoredIdentity, _ client: BootstrapClient,
        _ configuration: Configuration, _ directory: DataDirectory, _ logger: Logger
    ) -> InitialMemberCheck? {
        guard member.settings.isUnconfirmedInitialMember else { return nil }
        return InitialMemberCheck(
            stored, client: client, needsAll: !configuration.martletMembers.isEmpty,
            directory: directory,
            logger: logger)
    }

    static func snapshots(
        _ configuration: Configuration, _ opened: OpenedStore, _ disk: PacedDisk,
        _ directory: DataDirectory, _ metrics: Metrics, _ inbox: ReplicaInbox, _ logger: Logger,
        _ ended: @escaping @Sendable (NodeExitReason) -> Void
    ) -> SnapshotExchange {
        SnapshotExchange(
            pages: opened.pages, log: opened.log, disk: disk, directory: directory.path,
            metrics: metrics.peers,
            bytesPerSecond: Int(clamping: configuration.snapshotBytesPerSecond ?? 0),
            logger: logger, notify: { notification in inbox.add(notification) },
            completed: { ended(.reinstall) })
    }

    static func gate(_ configuration: Configuration) throws(NodeError) -> JoinGate {
        try wrappingErrors(in: NodeError.configuration, configuration.joinGate)
    }

    /// The persisted state of the migration vote; nil if this cluster was not migrated.
    static func migrationState(
        in directory: DataDirectory
    ) throws(NodeError) -> MigrationState? {
        try storing(in: directory) { () throws(StorageError) in
            try MigrationFiles(directory).state()
        }
    }

    /// The disk of a running member, which is measured and paced.
    static func disk(of directory: DataDirectory, _ metrics: Metrics, _ logger: Logger) -> PacedDisk
    {
        let timed = TimedDisk(
            directory.disk, logDirectory: directory.logPath, metrics: metrics.disk, logger: logger)
        return PacedDisk(timed, logDirectory: directory.logPath, logSyncs: LogSyncs())
    }

    static func openStore(
        in directory: DataDirectory, on disk: PacedDisk, _ settings: ReplicaSettings,
        _ preloader: Preloader, _ logger: Logger
    ) throws(NodeError) -> OpenedStore {
        try storing(in: directory) { () throws(StorageError) in
            try OpenedStore(
                directory: directory, disk: disk, seed: settings.seed, recordsLastSegment: true,
                recordsBound: true, options: settings.memory.pageOptions,
                beforeLongRedo: { preloader.start($0, on: disk, logger: logger) })
        }
    }

    /// Makes later starts refuse a store that has committed other writes than its peers, and logs the remedies.
    static func keepDivergedStore(in directory: DataDirectory, _ logger: Logger) {
        do throws(StorageError) {
            try directory.markDiverged()
        } catch {
            logger.error(
                "cannot record the log divergence; copy the data directory before this member restarts",
                metadata: ["error": "\(error)"])
        }
        logger.critical("\(DataDirectory.divergenceAdvice(on: directory.root))")
    }

    /// Runs `body`, and adds the data directory's path to any storage error.
    static func storing<Result>(
        in directory: DataDirectory, _ body: () throws(StorageError) -> Result
    ) throws(NodeError) -> Result {
        try wrappingErrors(in: { NodeError.storage($0, directory: directory.path) }, body)
    }

    static func auth(
        _ configuration: Configuration, _ logger: Logger
    ) throws(NodeError) -> AuthSettings {
        try wrappingErrors(in: NodeError.configuration) { () throws(ConfigurationError) in
            try AuthSettings(configuration: configuration, logger: logger)
        }
    }

    static func peerDirectory(
        _ stored: StoredIdentity, _ opened: OpenedStore, _ status: SharedStatus,
        _ settings: ReplicaSettings, in directory: DataDirectory
    ) throws(NodeError) -> PeerDirectory {
        PeerDirectory(
            stored, beginningWith: opened, status: status, advertising: settings.member.peerURLs,
            migrationState: try migrationState(in: directory))
    }
}
