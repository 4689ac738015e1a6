// ServerNode+Opening.swift: what a member reads and opens before it is put together.
// Belongs here: files, and what their errors become. Never here: parts that run (ServerNode.swift).

internal import Calls
internal import Logging
internal import Member
internal import NIOPosix
internal import Offline
internal import Services
internal import Settings
internal import Storage
internal import Transport

extension ServerNode {
    /// What members speak to each other with; nil if that is plain.
    ///
    /// What clients are served with is tried as well: a member that can't serve must not found or join a cluster.
    static func loadTLS(
        _ configuration: Configuration, _ logger: Logger
    ) throws(NodeError) -> PeerTLS? {
        do throws(TransportError) {
            try configuration.checkClientTLS()
            return try configuration.loadedPeerTLS { logger.warning("\($0)") }
        } catch {
            throw .transport(configuration.explain(error))
        }
    }

    /// Opens the ports for members before this one, which begins, asks others: they do the same at that moment.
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

    /// Whose the directory is; one without data first finds its cluster.
    static func claim(
        _ configuration: Configuration, _ directory: DataDirectory, _ automaticJoin: AutomaticJoin?,
        _ client: BootstrapClient, _ logger: Logger
    ) throws(NodeError) -> StoredIdentity {
        // A member that gives up its store and joins again gets a new log.
        try storing(in: directory) { () throws(StorageError) in
            let isSuperseded = try directory.supersession() != nil
            if try directory.wasRemoved() || isSuperseded { try directory.markNew() }
        }
        try automaticJoin?.run()
        let stored = try Bootstrapper(
            configuration: configuration, directory: directory, sendRequest: client.sendRequest, logger: logger
        ).claim()
        try storing(in: directory) { () throws(StorageError) in try directory.createLog() }
        return stored
    }

    /// What a founder without data has to find out before it votes; nil for everybody else.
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

    /// What fetches and gives snapshots.
    static func snapshots(
        _ configuration: Configuration, _ opened: OpenedStore, _ disk: TimedDisk,
        _ directory: DataDirectory, _ metrics: Metrics, _ inbox: ReplicaInbox, _ logger: Logger,
        _ ended: @escaping @Sendable (NodeExitReason) -> Void
    ) -> SnapshotExchange {
        SnapshotExchange(
            pages: opened.pages, log: opened.log, disk: disk, directory: directory.path,
            metrics: metrics.peers,
            bytesPerSecond: Int(clamping: configuration.snapshotBytesPerSecond ?? 0),
            logger: logger, notify: { notification in inbox.add(notification) }, completed: { ended(.reinstall) })
    }

    /// Who may join this cluster by asking this member.
    static func gate(_ configuration: Configuration) throws(NodeError) -> JoinGate {
        do throws(ConfigurationError) {
            return try configuration.joinGate()
        } catch {
            throw .configuration(error)
        }
    }

    /// What this member agreed on when its cluster came from etcd; nil if it did not.
    static func migrationState(
        in directory: DataDirectory
    ) throws(NodeError) -> MigrationState? {
        try storing(in: directory) { () throws(StorageError) in
            try MigrationFiles(directory).state()
        }
    }

    static func openStore(
        in directory: DataDirectory, on disk: TimedDisk, _ settings: ReplicaSettings
    ) throws(NodeError) -> OpenedStore {
        try storing(in: directory) { () throws(StorageError) in
            try OpenedStore(
                directory: directory, disk: disk, seed: settings.seed, recordsLastSegment: true,
                options: settings.memory.pageOptions)
        }
    }

    /// Does something with the data directory, which an error then names.
    static func storing<Result>(
        in directory: DataDirectory, _ body: () throws(StorageError) -> Result
    ) throws(NodeError) -> Result {
        do throws(StorageError) {
            return try body()
        } catch {
            throw .storage(error, directory: directory.path)
        }
    }

    static func auth(
        _ configuration: Configuration, _ logger: Logger
    ) throws(NodeError) -> AuthSettings {
        do throws(ConfigurationError) {
            return try AuthSettings(configuration, logger)
        } catch {
            throw .configuration(error)
        }
    }
}
