// Backups.swift: runs a member's scheduled and continuous backups, and replaces them when their settings change.
// Belongs here: assembly, and which member writes. Never here: making a backup, choosing the settings
// (ConfigKeeper.swift).

internal import Backup
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Offline
internal import Raft
internal import Settings
internal import Storage
internal import Synchronization

/// One thread at a time starts, changes and stops the backups; any may use `scheduler`.
final class Backups: @unchecked Sendable {
    // @unchecked Sendable: `running` is locked, and the other variables belong to the caller of `follow`.

    struct Plan: Equatable {
        var settings: BackupSettings
        /// The first one encrypts; none for plain backups.
        var keys: [RecoveryKey] = []
        /// The parts of the record from which the plan was made.
        fileprivate let source: ConfigRecord

        init(_ record: ConfigRecord, settings: BackupSettings) {
            self.settings = settings
            source = Self.source(in: record)
        }

        fileprivate static func source(in record: ConfigRecord) -> ConfigRecord {
            .with {
                $0.backup = record.backup
                $0.inherited = record.inherited
                $0.originalPlaces = record.originalPlaces
            }
        }
    }

    private struct Running {
        /// Nil while backups are suspended.
        let plan: Plan?
        let archive: ArchiveThread
        let scheduler: BackupScheduler?
        let recovery: RecoveryThread?
    }

    let identity: Identity
    let inbox: ReplicaInbox
    let logger: Logger
    let records: ClusterRecords
    /// Set once, before the first `follow`.
    var checkpoints: CheckpointWork?
    var ca: CAKeeper?
    var recoveryChanged: @Sendable () -> Void = {}

    let configuration: Configuration
    let store: OpenedStore
    let disk: any Disk
    let clocks: PeerClocks
    let metrics: Metrics
    private let running = Mutex<Running?>(nil)
    private var isStarted = false

    /// - Throws: if the flags name a key file that cannot be read, or a bucket without valid AWS settings.
    init(
        configuration: Configuration, identity: Identity, store: OpenedStore,
        records: ClusterRecords, disk: PacedDisk,
        inbox: ReplicaInbox, clocks: PeerClocks, metrics: Metrics, logger: Logger
    ) throws(NodeError) {
        self.configuration = configuration
        self.identity = identity
        self.store = store
        self.disk = disk.forBackups
        self.inbox = inbox
        self.clocks = clocks
        self.metrics = metrics
        self.logger = logger
        self.records = records
        do throws(ConfigurationError) {
            if records.current?.config.backup.credentials.isEmpty != false {
                _ = try configuration.backup.openBucket(partBytes: 0)
            }
            try configuration.backup.checkKeyFile()
        } catch {
            throw .configuration(error)
        }
    }

    var scheduler: BackupScheduler? { running.withLock { $0?.scheduler } }

    var isContinuous: Bool { running.withLock { $0?.plan?.settings.isContinuous == true } }

    var recoveryState: RecoveryThread.State {
        running.withLock { $0?.recovery }?.state ?? RecoveryThread.State()
    }

    func follow(_ plan: Plan) throws(ConfigurationError) {
        guard running.withLock({ $0?.plan != plan }) else { return }
        replace(
            with: plan,
            bucket: try plan.settings.openBucket(
                partBytes: configuration.memoryBudget.uploadPartBytes))
    }

    /// Writes nothing, but goes on reporting the archive's lag.
    func suspend() {
        if running.withLock({ $0 == nil || $0?.plan != nil }) { replace(with: nil, bucket: nil) }
    }

    private func replace(with plan: Plan?, bucket: S3Bucket?) {
        stopSchedule()
        running.withLock { $0?.archive }?.stop()
        for warning in bucket?.warnings ?? [] { logger.warning("\(warning)") }
        let isDesignated = writerCheck(for: plan)
        let recovery = plan.flatMap {
            RecoveryThread(
                backups: self, plan: $0, bucket: bucket, isDesignatedWriter: isDesignated)
        }
        let isPermitted: @Sendable () -> Bool = { recovery?.permitsBackups != false }
        let isWriter: @Sendable () -> Bool = { isDesignated() && isPermitted() }
        let next = Running(
            plan: plan,
            archive: ArchiveThread(
                backups: self, plan: plan, bucket: bucket, isDesignatedWriter: isWriter),
            scheduler: plan.flatMap { makeScheduler($0, bucket, isWriter, isPermitted) },
            recovery: recovery)
        running.withLock { $0 = next }
        if isStarted { start() }
    }

    func start() {
        isStarted = true
        let parts = running.withLock { $0 }
        parts?.recovery?.start()
        parts?.scheduler?.start()
        parts?.archive.startIfNeeded(records.current?.archive ?? .empty)
    }

    /// Any thread may call this after `start`.
    func follow(_ record: ArchiveRecord) {
        let parts = running.withLock { $0 }
        parts?.archive.startIfNeeded(record)
        parts?.recovery?.wake()
    }

    func stopSchedule() {
        let parts = running.withLock { $0 }
        parts?.recovery?.stop()
        parts?.scheduler?.stop()
    }

    /// Writes the last changes to the archive.
    func stopArchive() { running.withLock { $0.take() }?.archive.stop() }

    /// Returns a check for whether this member should currently make backups and write the archive.
    private func writerCheck(for plan: Plan?) -> @Sendable () -> Bool {
        let status = inbox.status
        let source = configuration.backup.source
        return { [member = identity.member, records] in
            // Without an incarnation there is no data yet.
            guard status.replica.incarnation != 0, source == .member || status.raft.leader == member
            else { return false }
            // A plan that the database has outdated, as a plain one after a catch-up, must not write once more.
            guard let plan else { return true }
            return records.current.map { Plan.source(in: $0.config) } == plan.source
        }
    }

    private func makeScheduler(
        _ plan: Plan, _ bucket: S3Bucket?, _ isWriter: @escaping @Sendable () -> Bool,
        _ isPermitted: @escaping @Sendable () -> Bool
    ) -> BackupScheduler? {
        let status = inbox.status
        let directory = plan.settings.directory
        guard let backupMetrics = metrics.backup, !directory.isEmpty else { return nil }
        return BackupScheduler(
            settings: plan.settings, key: plan.keys.first, identity: identity, pages: store.pages,
            dataDirectory: configuration.dataDirectory, disk: disk,
            uploader: bucket.map {
                BackupUploader(to: $0, from: directory, metrics: backupMetrics, logger: logger)
            },
            metrics: backupMetrics, logger: logger,
            mayBeStale: {
                (status.raft.leader == nil || status.appends.isStalled) && isPermitted()
            },
            gapStart: { [standby = metrics.standby] in standby.report.record.gapStart },
            operatorRequests: { [records] in
                plan.settings.isContinuous ? 0 : records.current?.archive.baseRequests ?? 0
            },
            isDesignatedWriter: { status.published.access != .incomplete && isWriter() })
    }

    /// The archive's folder in the bucket or, without one, in the backup directory.
    func archive(of plan: Plan, in bucket: S3Bucket?, stopping: StopSignal) -> any ArchiveStore {
        let folder = plan.keys.isEmpty ? ArchiveLocation.folder : ArchiveLocation.encryptedFolder
        let files: any ArchiveStore
        if var bucket {
            bucket.failsFast = true
            files = S3Archive(bucket, root: folder, stopping: stopping)
        } else {
            let directory = plan.settings.directory
            let data = configuration.dataDirectory
            files = DirectoryArchive(
                "\(directory)/\(folder)", disk: disk, writer: identity.member.rawValue
            ) {
                PosixDisk().sharesSpace(directory, with: data)
                    ? BackupWriter.storeReserveBytes : BackupWriter.reserveBytes
            }
        }
        return plan.keys.isEmpty ? files : EncryptedArchive(files, keys: plan.keys)
    }
}
