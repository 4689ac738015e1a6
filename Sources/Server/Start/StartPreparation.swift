// StartPreparation.swift: from the settings to a locked data directory that a node can run on.
// Belongs here: gathering the facts, and the order of the steps. Never here: the decision (Member/Start), files.

internal import Glibc
internal import Host
internal import Logging
internal import Member
internal import Offline
internal import Settings
internal import Storage

/// The steps that a process runs once, before its first node starts.
struct StartPreparation {
    private let given: Configuration
    private let isCalledEtcd: Bool
    private let logger: Logger

    /// A locked data directory, and the decision on how to start from it.
    struct Opened {
        let directory: DataDirectory
        let etcd: EtcdFiles
        let decision: StartDecision
    }

    init(_ configuration: Configuration, isCalledEtcd: Bool = false, logger: Logger) {
        given = configuration
        self.isCalledEtcd = isCalledEtcd
        self.logger = logger
    }

    /// Locks the data directory, migrates its data if needed, and completes the configuration by discovery.
    ///
    /// - Parameter loops: serve liveness probes meanwhile.
    func run(loops: NodeLoops) throws(NodeError) -> (DataDirectory, Configuration) {
        var configuration = given
        CAKeeper.renewAtStart(configuration, logger)
        loops.openProbePortsEarly(configuration, logger: logger)
        let opened = try open()
        let directory = opened.directory
        configuration.dataDirectory = directory.root
        if configuration.k8sDqlite.isOn {
            configuration = try K8sDqliteStart(
                configuration: configuration, directory: directory, logger: logger
            ).run()
        }
        // A migration needs the certificates now. Otherwise they are made after discovery, which can change their URLs.
        let migrates = opened.decision == .migrate && !configuration.k8sDqlite.isOn
        if migrates {
            try configuration.makeCertificates(in: directory, logger: logger)
            loops.openProbePortsEarly(configuration, logger: logger)
        }
        let migration = EtcdMigration(
            configuration: configuration, directory: directory, etcd: opened.etcd, logger: logger)
        if migrates { try migration.migrate() }
        try migration.preventEtcdStart()
        try migration.backfillV2Keys()
        try configuration.checkUnsupportedSettings(in: directory, logger: logger)
        try configuration.discoverCluster(in: directory, by: SystemResolver(), logger: logger)
        if !migrates { try configuration.makeCertificates(in: directory, logger: logger) }
        return (directory, configuration)
    }

    /// Decides how to start from what is on disk, and locks the directory unless the start is refused.
    ///
    /// Before a refusal, the only change to the directory is to finish an interrupted change of its layout.
    func open() throws(NodeError) -> Opened {
        guard !InputFile.isFile(given.dataDirectory) else {
            throw .configuration(
                .conflict(text: "--data-dir: \(given.dataDirectory) is a file, not a directory"))
        }
        do throws(CommandError) {
            let found = try DataLayout(try path())
            let disk = found.disk(skipsSync: given.unsafeNoFsync)
            let layout = try found.finishingInterruptedMove(on: disk)
            let etcd = EtcdFiles(layout, walDirectory: given.walDirectory)
            let logFolder = layout.logFolder(for: given)
            let decision = try decide(layout, etcd, logFolder)
            // k8s-dqlite's directory keeps its layout: the upgrade is for etcd's tools, which never look there.
            let directory = try layout.open(
                logFolder: logFolder, on: disk, upgrades: !given.k8sDqlite.isOn
            ) { text, isWarning in logger.log(level: isWarning ? .warning : .info, "\(text)") }
            try withStorageErrors(in: directory.path) { () throws(StorageError) in
                // Check write permission now; otherwise the member would fail only when it creates its next file.
                for folder in [directory.path, directory.logPath]
                where access(folder, W_OK) != 0 && errno == EACCES {
                    throw .disk(.denied(path: folder, operation: "write"))
                }
                try directory.log.renew()
            }
            return Opened(directory: directory, etcd: etcd, decision: decision)
        } catch {
            throw .offline(error)
        }
    }

    private func path() throws(CommandError) -> String {
        guard !given.k8sDqlite.isOn else { return given.dataDirectory }
        if let warning = try DefaultDataDirectory.warning(given) { logger.warning("\(warning)") }
        return try DefaultDataDirectory.path(given, isCalledEtcd: isCalledEtcd)
    }

    private var memberSource: MemberSource {
        if given.k8sDqlite.isOn { return .k8sDqlite }
        return given.martletMembers.isEmpty && !given.discovery.isOn ? .flags : .discovery
    }

    private func decide(
        _ layout: DataLayout, _ etcd: EtcdFiles, _ logFolder: String?
    ) throws(CommandError) -> StartDecision {
        let found = try layout.survey(etcd: etcd, logFolder: logFolder)
        let facts = StartFacts(
            store: found.store, etcd: found.etcd, joins: given.joins(with: found.store),
            source: memberSource)
        let decision = StartDecision(facts)
        if case .refuse(let refusal) = decision {
            throw .refused(layout.text(of: refusal, walDirectory: given.walDirectory))
        }
        if decision == .migrate, given.standby.isOn {
            throw .refused(
                "\(layout.root) has etcd's data, but --martlet-standby-of needs an empty --data-dir"
            )
        }
        if decision == .askPeers, InputFile.isFile("\(layout.root)/snap/db") {
            throw .refused("\(layout.root) is etcd's member folder: set --data-dir to its parent")
        }
        if facts.etcd == .unused {
            logger.warning("etcd was started in this directory, but persisted nothing")
        }
        if decision == .askPeers, layout.wasReset {
            logger.warning("\(layout.root)/member was deleted or emptied: starting without data")
        }
        return decision
    }
}
