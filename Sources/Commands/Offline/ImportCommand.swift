// ImportCommand.swift: creates a store from an etcd snapshot or data directory.
// Belongs here: finding the database and its log. Never here: reading either (Migration/), other stores (Kine/).
// Source: etcd's data directory: member/snap/db, member/wal/*.wal.

internal import Offline
internal import Storage

/// `martlet import SOURCE`.
enum ImportCommand {
    static let command = Command(
        words: ["import"],
        spec: CommandSpec(
            usage: "import SOURCE...",
            purpose: "create a data directory from the data of etcd or kine",
            summary: """
                Creates the data directory of a new cluster from the data of etcd 3.4 to 3.7. SOURCE is a snapshot
                (optionally gzipped), a db file, or the data directory of the member that was stopped last. For a
                directory, the WAL is read too: entries that had not reached the database are applied, and API v2
                keys are imported. A Martlet snapshot is also accepted.
                All revisions, leases, users, roles and alarms are kept.
                SOURCE can also be another Kubernetes datastore: the storage directory of a stopped k8s-dqlite (pass
                those of all nodes, and the newest is used), a state.db of k3s or kine, the output of .dump in the
                dqlite shell, or a "microk8s dbctl backup" archive. Revisions and leases are kept, except from a
                dbctl archive, which has neither. For a k3s server with embedded etcd, SOURCE is server/db/etcd.
                For a multi-member cluster, run the command for each member with the same source and
                --initial-cluster, and with that member's --name and --initial-advertise-peer-urls.
                """,
            fileCount: 1, takesMoreFiles: true,
            flags: [logFolder, RestoreCommand.skipHashCheck] + KineOptions.flags
                + CommandFlags.bumpFlags(default: 0),
            shared: CommandSpec.clusterFlags),
        run: run)

    /// Shared by import and export.
    static let logFolder = CommandFlag(
        "source-wal-dir", default: "", help: "etcd's WAL directory, if it is not member/wal.")

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let plan = try StorePlan(flags)
        let source = flags.files[0]
        let options = try KineOptions(flags)
        let isDirectory = InputFile.isDirectory(source)
        if !isDirectory {
            try flags.refuse(
                ["source-wal-dir"], "requires a data directory, and \(source) is not one")
        }
        let member = isDirectory ? nil : try MemberDatabase.lock(source)
        defer { withExtendedLifetime(member) {} }
        if member == nil, let kineSource = try options.open(beside: plan.directory) {
            return try make(plan, of: kineSource, options, hasBump: flags.isGiven("bump-revision"))
        }
        try options.rejectIfSet()
        guard isDirectory else {
            let snapshot = try SnapshotFile(path: source)
            // A plain copy of etcd's db file has no checksum.
            let mayLackChecksum = snapshot.kind == .etcd && snapshot.checksum == nil
            let skipsCheck = try flags.boolean("skip-hash-check")
            if !mayLackChecksum, !skipsCheck { try snapshot.checkIntegrity(isQuiet: false) }
            return try plan.make(of: snapshot)
        }
        flags.warnIneffective(["skip-hash-check"], "a data directory has no checksum to skip")
        let disk = PosixDisk()
        let layout = try EtcdDirectory(
            source, logFolder: flags.text("source-wal-dir"), disk: disk)
        try DataLayout(source).warnIfBothStores(reading: "etcd")
        let store = try layout.openStore()
        var v2Outcome = EtcdV2Outcome.imported(keys: 0)
        try plan.make(of: store, replay: try layout.replay(after: store, disk: disk)) {
            (builder) throws(CommandError) in
            v2Outcome = try EtcdV2Content(beside: store, logFolder: layout.logFolder, disk: disk)
                .copy(into: builder)
        }
        if let note = v2Outcome.note { Console.warn("martlet: \(note)") }
        if K3sEmbeddedEtcd.isDataDirectory(source) {
            Console.printLine(KineNextSteps.afterEmbeddedEtcd.text)
        }
    }

    /// - Parameter hasBump: whether --bump-revision was given, which overrides the automatic bump.
    private static func make(
        _ plan: StorePlan, of source: KineSource, _ options: KineOptions, hasBump: Bool
    ) throws(CommandError) {
        guard let copy = try options.copy(source, into: plan.begin) else { return }
        var plan = plan
        if let bump = copy.bump, !hasBump { plan.bump = bump }
        try plan.finish(copy.tables, madeFrom: copy.fingerprint, hasAllRevisions: true)
        Console.printLine(KineNextSteps(server: .martlet, source: source).text)
    }
}
