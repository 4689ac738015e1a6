// EtcdMigration.swift: in-place migration at the first start on an etcd member's data directory.
// Belongs here: when to migrate, and the order of steps. Never here: choosing the data (MigrationVote.swift), files.

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Storage

/// Converts an etcd member's data directory to Martlet's format, together with the other members.
struct EtcdMigration {
    let configuration: Configuration
    let directory: DataDirectory
    let logger: Logger
    private let etcd: EtcdFiles
    private let files: MigrationFiles

    /// The approximate migration rate of etcd's database; used only for the time estimate in the log.
    private static let bytesPerSecond: UInt64 = 60 << 20

    init(
        configuration: Configuration, directory: DataDirectory, etcd: EtcdFiles,
        logger: Logger
    ) {
        self.configuration = configuration
        self.directory = directory
        self.etcd = etcd
        self.logger = logger
        files = MigrationFiles(directory)
    }

    /// Migrates etcd's data; blocks until a majority takes part and the directory holds a Martlet member's state.
    func migrate() throws(NodeError) {
        try wrappingErrors(in: NodeError.offline, performMigration)
    }

    /// Prevents etcd from starting in this directory, and removes the images left over from the migration.
    func preventEtcdStart() throws(NodeError) {
        guard directory.path != directory.root else { return }
        do throws(DiskError) {
            if let command = try etcd.moveAside(on: directory.disk) {
                logger.info(
                    "moved etcd's database aside; this command rolls back to it, without the writes made from now on",
                    metadata: ["command": "\(command)"])
            }
        } catch .full(let path) {
            // A member on a full disk has to start, so that space can be reclaimed.
            logger.warning(
                "no space for \(path): until the next start, nothing prevents etcd from starting on this directory"
            )
        } catch {
            throw .storage(.disk(error), directory: directory.root)
        }
        try ServerNode.storing(in: directory) { () throws(StorageError) in try files.dropImages() }
    }

    /// With `--enable-v2`, adds the API v2 keys that a migration by an earlier release left out.
    func backfillV2Keys() throws(NodeError) {
        guard configuration.enableV2 else { return }
        try wrappingErrors(in: NodeError.offline) { () throws(CommandError) in
            let backfill = EtcdV2Backfill(directory, logFolder: configuration.walDirectory)
            if let message = try backfill.add() { logger.warning("\(message)") }
        }
    }

    private func performMigration() throws(CommandError) {
        let agreement = MigrationAgreement(
            configuration: configuration, directory: directory, origin: .etcd, logger: logger)
        let member = try etcd.open()
        let stored = try agreement.earlierState(member.outline)
        guard member.members.rows.contains(where: { $0.member == member.identity.member }) else {
            throw .refused(
                """
                member \(member.identity.member.idText) was removed from etcd's cluster, so its data is not \
                migrated. To rejoin, add it (etcdctl member add) and start it with an empty --data-dir
                """
            )
        }
        let seconds = member.byteCount / Self.bytesPerSecond + 1
        logger.info(
            "migrating the data of an etcd member",
            metadata: [
                "member": "\(member.identity.member.idText)",
                "cluster": "\(member.identity.clusterID.idText)",
                "members": "\(member.members.rows.count)", "last entry": "\(member.outline.last)",
                "bytes": "\(member.byteCount)", "takes about": "\(seconds) s",
            ])
        let duration = try agreement.run(
            member.identity, members: member.members.rows,
            from: stored ?? MigrationState(member.outline), termMin: member.term
        ) { () throws(CommandError) in
            let image = try files.makeImage(of: member)
            try report(member.v2Outcome)
            return image
        }
        // Without this marker, the next start would try to backfill the v2 keys.
        try withStorageErrors(in: directory.path) { () throws(StorageError) in
            try files.markV2Checked()
        }
        logger.info("migrated the data of an etcd member", metadata: ["took": "\(duration)"])
    }

    /// Logs the outcome for the API v2 keys; throws if they are unreadable and `--enable-v2` is set.
    private func report(_ keys: EtcdV2Outcome) throws(CommandError) {
        guard let message = keys.note else { return }
        guard case .unreadable = keys else { return logger.info("\(message)") }
        guard !configuration.enableV2 else {
            throw .refused("\(message). To continue without them, start once without --enable-v2")
        }
        logger.warning("\(message)")
    }
}
