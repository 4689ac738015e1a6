// ServerNode+Backups.swift: sets up scheduled and continuous backups, and decides which member writes them.
// Belongs here: assembly. Never here: making a backup (Server/Backup).

internal import Etcd
internal import Logging
internal import Member
internal import Settings
internal import Storage

extension ServerNode {
    static func backups(
        _ configuration: Configuration, _ identity: Identity, _ pages: PageStore, _ disk: PacedDisk,
        _ status: SharedStatus, _ metrics: Metrics, _ logger: Logger
    ) throws(NodeError) -> BackupScheduler? {
        guard let backupMetrics = metrics.backup else { return nil }
        let uploader = try configuration.backup.makeUploader(
            backupMetrics, logger, partBytes: configuration.memoryBudget.uploadPartBytes)
        let isDesignatedWriter = designatedWriterCheck(configuration, identity, status)
        return BackupScheduler(
            settings: configuration.backup, identity: identity, pages: pages,
            dataDirectory: configuration.dataDirectory, disk: disk.forBackups, uploader: uploader,
            metrics: backupMetrics,
            logger: logger,
            mayBeStale: { status.raft.leader == nil || status.appends.isStalled },
            gapStart: { [standby = metrics.standby] in standby.report.record.gapStart },
            isDesignatedWriter: { status.published.access != .incomplete && isDesignatedWriter() })
    }

    static func archive(
        _ configuration: Configuration, _ identity: Identity, _ store: OpenedStore,
        _ disk: PacedDisk, _ checkpoints: CheckpointWork,
        _ inbox: ReplicaInbox, _ clocks: PeerClocks, _ metrics: Metrics, _ logger: Logger
    ) throws(NodeError) -> ArchiveThread {
        try ArchiveThread(
            configuration, store, disk: disk.forBackups, member: identity.member,
            checkpoints: checkpoints, inbox: inbox,
            clocks: clocks, metrics: metrics.archive, logger: logger,
            isDesignatedWriter: designatedWriterCheck(configuration, identity, inbox.status))
    }

    /// Returns a check for whether this member should currently make backups and write the archive.
    private static func designatedWriterCheck(
        _ configuration: Configuration, _ identity: Identity, _ status: SharedStatus
    ) -> @Sendable () -> Bool {
        let source = configuration.backup.source
        // Without an incarnation there is no data yet.
        return {
            status.replica.incarnation != 0
                && (source == .member || status.raft.leader == identity.member)
        }
    }
}
