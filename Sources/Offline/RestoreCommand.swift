// RestoreCommand.swift: a new cluster's data directory from a snapshot.
// Belongs here: the order of checks, the report. Never here: files (StoreBuilder), etcd's records
// (Migration/).
// Source: etcdutl/README.md of etcd, SNAPSHOT RESTORE.

internal import Etcd
internal import Member
internal import Settings
internal import Storage

/// `martlet snapshot restore FILE`.
package enum RestoreCommand {
    package static let command = Command(
        words: ["snapshot", "restore"],
        form: CommandForm(
            usage: "snapshot restore FILE",
            purpose: "create a new cluster from a snapshot or backup",
            summary: """
                Creates the data directory of a new cluster from a snapshot. FILE is the output of "etcdctl snapshot
                save" (from Martlet or etcd 3.4 to 3.7) or "martlet snapshot save", or a scheduled backup, and may
                be gzipped. For a multi-member cluster, run the command for each member with the same file and
                --initial-cluster, and with that member's --name and --initial-advertise-peer-urls. The file is
                verified before anything is written.
                """,
            fileCount: 1,
            flags: [
                skipHashCheck
            ] + CommandFlags.bumpFlags(default: RevisionBump.advisedAmount),
            shared: CommandForm.clusterFlags),
        run: run)

    private static func run(_ flags: CommandFlags) throws(OfflineError) {
        let plan = try StorePlan(flags)
        let member = try MemberDatabase.lock(flags.files[0])
        defer { withExtendedLifetime(member) {} }
        let snapshot = try SnapshotFile(path: flags.files[0])
        if try !flags.boolean("skip-hash-check") { try snapshot.checkIntegrity(isQuiet: false) }
        try plan.make(of: snapshot)
    }

    /// Restore and import have it.
    static let skipHashCheck = CommandFlag(
        "skip-hash-check", default: "false",
        "Accept a file whose trailing checksum is missing or wrong.")
}

/// Where a new store goes and whose it will be: what restore and import have in common.
struct StorePlan {
    let cluster: NewCluster
    let directory: String
    /// Where its log is to lie, if not there.
    let logFolder: String?
    var bump: RevisionBump

    init(_ flags: CommandFlags) throws(OfflineError) {
        let configuration = try flags.configuration()
        cluster = try NewCluster(configuration)
        directory = try DefaultDataDirectory.path(configuration, isForNewStore: true)
        logFolder = configuration.logFolder
        bump = try flags.bump()
    }

    func begin() throws(OfflineError) -> StoreBuilder {
        try DataLayout(directory).beginStore(logFolder: logFolder)
    }

    /// Makes the store of a file whose checksum was compared, if it has to have one.
    func make(of snapshot: SnapshotFile) throws(OfflineError) {
        switch snapshot.kind {
        case .martlet:
            let image = try MartletImage(snapshot.file)
            let progress = Progress("checking the database", total: 1)
            try image.verify()
            progress.finish()
            let builder = try begin()
            try builder.adopt(image)
            try finish(builder, madeFrom: [try builder.databaseHash()])
        case .etcd:
            if snapshot.checksum == nil {
                try EtcdDirectory.checkAlone(snapshot.file, disk: PosixDisk())
            }
            try make(of: try EtcdStore(snapshot.file), replay: nil)
        }
    }

    /// Makes the store of etcd's database, and of what its log has after that.
    ///
    /// - Parameter add: writes what neither of them has.
    func make(
        of store: EtcdStore, replay: EtcdReplay?,
        add: (StoreBuilder) throws(OfflineError) -> Void = { _ in }
    ) throws(OfflineError) {
        let summary = try store.verify(isQuiet: false)
        let builder = try begin()
        try EtcdImporter(store, into: builder, cluster: cluster).run()
        try replay?.run(on: builder, cluster: cluster)
        try add(builder)
        try finish(
            builder, madeFrom: [UInt64(summary.hash)] + (replay.map { [$0.lastIndex] } ?? []))
    }

    /// Gives the store its cluster and makes the directory a member's.
    ///
    /// - Parameters:
    ///   - source: numbers that tell its content.
    ///   - hasAllRevisions: whether clients can go on from those that they have.
    func finish(
        _ builder: StoreBuilder, madeFrom source: [UInt64], hasAllRevisions: Bool = false
    ) throws(OfflineError) {
        let begun = cluster.beginning(
            with: source + [UInt64(bump.amount), bump.marksCompacted ? 1 : 0])
        var revision: Int64 = 0
        try builder.write { (connection) throws(StorageError) in
            try begun.write(on: connection)
            try FormatTable(connection: connection).beginCluster()
            try bump.write(on: connection)
            revision = try KeyReader(connection: connection).currentRevision()
        }
        var generator = SystemRandomNumberGenerator()
        try builder.finish(begun.stored, seed: generator.next())
        let identity = begun.identity
        Console.say(
            "made \(directory): member \(identity.memberID.idText) of cluster "
                + "\(identity.clusterID.idText) with \(cluster.members.count) member"
                + "\(cluster.members.count == 1 ? "" : "s"), revision \(revision)")
        if bump.amount > 0 {
            Console.say(RevisionBump.effect)
        } else if !hasAllRevisions {
            Console.say(RevisionBump.advice)
        }
    }
}
