// StorePlan.swift: builds a new cluster's store from a snapshot or an archive.
// Belongs here: the order of the steps, the report. Never here: files (StoreBuilder), etcd's records (Migration/).

internal import Backup
internal import Etcd
internal import Formatting
internal import Host
internal import Member
internal import Offline
internal import Settings
internal import Storage

/// The location and cluster of a new store; shared by restore and import.
struct StorePlan {
    let cluster: NewCluster
    let directory: String
    /// A separate log directory; nil to keep the log in `directory`.
    let logFolder: String?
    var bump: RevisionBump
    var output = OutputFormat.text
    /// Further numbers that become part of the cluster ID.
    var salt: [UInt64] = []
    /// Whether the operator has been told that a scheduled backup may be older than the cluster's archive.
    var acceptsLostArchive = false
    /// The restored state of a place, for the JSON output.
    var point = JSON.null
    /// Changes the tables last.
    var amend: (Connection) throws(StorageError) -> Void = { _ in }
}

extension StorePlan {
    init(_ flags: CommandFlags) throws(CommandError) {
        let configuration = try flags.configuration()
        cluster = try NewCluster(configuration, lookup: SystemResolver().hostLookup())
        directory = try DefaultDataDirectory.path(configuration, isForNewStore: true)
        logFolder = configuration.logFolder
        bump = try flags.bump()
    }

    func begin() throws(CommandError) -> StoreBuilder {
        try DataLayout(directory).beginStore(logFolder: logFolder)
    }

    /// Verifies a database and copies it into the new directory.
    func adopt(_ image: MartletImage) throws(CommandError) -> StoreBuilder {
        let progress = Progress("checking the database", total: 1)
        try image.verify()
        progress.finish()
        let builder = try begin()
        try builder.adopt(image)
        return builder
    }

    /// Raises the bump past the revisions that the clients of an earlier restore, with the same bump, have seen.
    private mutating func skip(past highest: Int64, from revision: Int64, mayRaiseBump: Bool) {
        guard bump.amount > 0, highest - revision > bump.amount / 2 else { return }
        guard !mayRaiseBump else { return bump.amount += highest - revision }
        Console.warn(
            "martlet: clients may have seen revisions up to \(highest) and beyond: "
                + "--bump-revision=\(bump.amount) may use numbers again")
    }

    /// Builds the store from a state of a place's backups.
    mutating func make(of state: ChosenState, in catalog: ArchiveCatalog, mayRaiseBump: Bool)
        throws(CommandError)
    {
        let highest = catalog.highestRevision(around: state.timeline)
        skip(past: highest, from: state.revision, mayRaiseBump: mayRaiseBump)
        point = JSON(state.fields)
        switch state.source {
        case .archive(let target): try make(of: target, in: catalog)
        case .scheduled(let backup):
            amend = { [amend] (connection) throws(StorageError) in
                // A snapshot in etcd's format has no timeline.
                let meta = MetaTable(connection: connection)
                try meta.set(.parentTimeline, to: Int64(bitPattern: backup.timeline))
                try meta.set(.parentRevision, to: backup.revision)
                try amend(connection)
            }
            let asNewest = state.isNewest && !acceptsLostArchive
            try make(of: try catalog.snapshot(of: backup, asNewest: asNewest, beside: directory))
        }
    }

    private mutating func make(of target: ArchiveTarget, in catalog: ArchiveCatalog)
        throws(CommandError)
    {
        let rebuild = try ArchiveRebuild(from: catalog.store, beside: directory)
        _ = try rebuild.run(to: target)
        // An archive's first states precede the cluster's record of it.
        amend = { [amend] (connection) throws(StorageError) in
            try amend(connection)
            guard try !ArchiveRecord(storedOn: connection).expectsArchive else { return }
            let record = ArchiveRecord.with { $0.lacksInheritedArchive = true }
            try MetaTable(connection: connection).set(.archive, to: record.encoded())
        }
        try finish(
            try adopt(try rebuild.image()),
            madeFrom: [rebuild.databaseHash, UInt64(target.revision)])
    }

    /// Builds the store from a snapshot file; the caller has already verified the checksum if required.
    func make(of snapshot: SnapshotFile) throws(CommandError) {
        switch snapshot.kind {
        case .martlet:
            let builder = try adopt(try MartletImage(snapshot.file))
            try finish(builder, madeFrom: [try builder.databaseHash()])
        case .etcd:
            if snapshot.checksum == nil {
                try EtcdDirectory.checkStandalone(snapshot.file, disk: PosixDisk())
            }
            try make(of: try EtcdStore(snapshot.file), replay: nil)
        }
    }

    /// Builds the store from an etcd database and the WAL entries after it.
    ///
    /// - Parameter add: writes additional data, such as API v2 keys.
    func make(
        of store: EtcdStore, replay: EtcdReplay?,
        add: (StoreBuilder) throws(CommandError) -> Void = { _ in }
    ) throws(CommandError) {
        let summary = try store.verify(isQuiet: false)
        let builder = try begin()
        try EtcdImporter(store, into: builder, cluster: cluster).run()
        try replay?.run(on: builder, cluster: cluster)
        try add(builder)
        try finish(
            builder, madeFrom: [UInt64(summary.hash)] + (replay.map { [$0.lastIndex] } ?? []))
    }

    /// Writes the new cluster and the member's identity, and prints the result.
    ///
    /// - Parameters:
    ///   - source: numbers that identify the content; they become part of the cluster ID.
    ///   - hasAllRevisions: whether no revision was lost, so that clients can resume from cached ones.
    func finish(
        _ builder: StoreBuilder, madeFrom source: [UInt64], hasAllRevisions: Bool = false
    ) throws(CommandError) {
        let seededCluster = cluster.seeded(
            with: source + salt + [UInt64(bump.amount), bump.marksCompacted ? 1 : 0])
        var revision: Int64 = 0
        try builder.write { (connection) throws(StorageError) in
            try seededCluster.write(on: connection)
            try FormatTable(connection: connection).beginCluster()
            try bump.write(on: connection)
            try amend(connection)
            revision = try KeyReader(connection: connection).currentRevision()
        }
        try builder.finish(seededCluster.stored, seed: .random(in: 0 ... .max))
        let identity = seededCluster.identity
        output.printLine(
            "made \(directory): member \(identity.member.idText) of cluster "
                + "\(identity.clusterID.idText) with \(Units.count(cluster.members.count, "member")), "
                + "revision \(revision)"
        )
        if bump.amount > 0 {
            output.printLine(RevisionBump.effect)
        } else if !hasAllRevisions {
            output.printLine(RevisionBump.advice)
        }
        try output.finish([
            ("data_dir", JSON(directory)), ("cluster_id", JSON(identity.clusterID.idText)),
            ("member_id", JSON(identity.member.idText)), ("revision", JSON(revision)),
            ("point", point),
        ])
    }
}
