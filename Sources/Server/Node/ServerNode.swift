// ServerNode.swift: one running member: creates, connects, starts and stops its components in order.
// Belongs here: assembly. Never here: the behavior of any component.
// Source: Architecture.md, "Threads".

internal import Calls
internal import Etcd
internal import Glibc
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import NIOCore
internal import NIOPosix
internal import Query
internal import Raft
internal import Services
internal import Settings
internal import Storage
internal import Transport

/// Disambiguates from the Raft module's type of the same name.
typealias Configuration = Settings.Configuration

/// Why a node stops without a signal.
enum NodeExitReason: Sendable {
    /// The store failed, a port cannot be opened, or peers have shown that this member must not serve.
    case failed
    /// This member was removed from its cluster.
    case removed
    /// The node must restart: a snapshot is ready to install, or pages that were read at startup have been repaired.
    case reinstall
    /// `--force-new-cluster` is set, and no leader appeared in time.
    case leaderless
}

/// One member of the cluster.
final class ServerNode {
    let configuration: Configuration
    let logger: Logger
    private let audit: AuditLog?
    let identity: Identity
    let status = SharedStatus()
    let metrics: Metrics
    let memory: NodeMemory
    private let memoryMonitor: MemoryMonitor
    let group: MultiThreadedEventLoopGroup
    /// One thread for the replica and all peer connections: a single wake-up sends a turn's output to every peer, and
    /// client traffic cannot delay heartbeats.
    let peerGroup = MultiThreadedEventLoopGroup.named("replica")
    private let inbox: ReplicaInbox
    let pages: PageStore
    private let log: LogStore
    private let member: HostedMember
    private let replicaLoop: ReplicaLoop
    private let checkpointer: Checkpointer
    private let peers: PeerNetwork
    private let startedWithPeers: Bool
    private var logWriter: LogWriter?
    private let loops: LoopSet
    private let probes: ProbePorts
    let portOpener = ClientPortOpener()
    private let authSettings: AuthSettings
    /// Uses at most half of the processors, so that a burst of logins cannot starve other requests.
    private let pool = ComputePool("compute", threads: max(1, Processors.used / 2))
    /// One thread per open SQL query, to serve its worker process, so that a slow query delays no other.
    private let queryPool = ComputePool("SQL", threads: Query.openMax, startsOnDemand: true)
    private(set) lazy var diskPools = DiskPools(loops: loops.mailboxes.count)
    private let disk: PacedDisk
    private let preloader = Preloader()
    private lazy var queryWorkers = WorkerLauncher(logger: logger)
    private let activity = Activity()
    private let observer: MemberObserver
    private let initialMemberCheck: InitialMemberCheck?
    /// Temporary peer ports of a bootstrapping or joining member; closed when the real peer ports open.
    private var earlyPorts: EarlyPeerPorts?
    private let records: ClusterRecords
    private let clockCheck = ClockCheck()
    private let backups: Backups
    private var configKeeper: ConfigKeeper?
    private var standby: StandbyThread?
    private var caKeeper: CAKeeper?
    private let clocks = PeerClocks()
    private let clusterFiles: ClusterFiles?
    private let statefulSet: StatefulSetWatch?
    private let ended: @Sendable (NodeExitReason) -> Void

    /// Opens the store and creates all components without starting them.
    ///
    /// - Parameter ended: called from another thread when the node must stop, possibly more than once.
    init(
        configuration: Configuration, directory: DataDirectory, logger: Logger, sink: LogSink,
        audit: AuditLog?, loops nodeLoops: NodeLoops = NodeLoops(),
        source: (any SettingsSource)? = nil, ended: @escaping @Sendable (NodeExitReason) -> Void
    ) throws(NodeError) {
        self.configuration = configuration
        self.logger = logger
        self.audit = audit
        self.ended = ended
        inbox = ReplicaInbox(status: status)
        memory = NodeMemory(configuration, logger: logger)
        authSettings = try ServerNode.auth(configuration, logger)
        let tls = try ServerNode.loadTLS(configuration, logger)
        probes = try nodeLoops.probePorts(configuration, logger: logger)
        let client = BootstrapClient(
            name: configuration.name, group: peerGroup, tls: tls, logger: logger)
        let gate = try ServerNode.gate(configuration)
        let autoJoin = try AutomaticJoin(
            configuration: configuration, directory: directory, client: client, gate: gate,
            logger: logger)
        earlyPorts = try ServerNode.earlyPorts(
            configuration, directory, peerGroup, tls, autoJoin, logger)
        let stored = try ServerNode.claim(configuration, directory, autoJoin, client, logger)
        identity = stored.identity
        metrics = ServerNode.metrics(configuration, stored.identity)
        startedWithPeers = stored.initialMembers.count + stored.peers.count > 1
        disk = ServerNode.disk(of: directory, metrics, logger)
        var settings = try ServerNode.settings(configuration, stored, nodeLoops.group, clocks)
        let opened = try Self.openStore(in: directory, on: disk, settings, preloader, logger)
        settings.member.peerURLs = configuration.listedURLs(stored, opened.pages, logger)
        pages = opened.pages
        log = opened.log
        group = nodeLoops.group
        loops = nodeLoops.set
        memoryMonitor = MemoryMonitor(memory, pages: pages, status: status, logger: logger)
        records = ClusterRecords(pages)
        backups = try Backups(
            configuration: configuration, identity: identity, store: opened, records: records,
            disk: disk,
            inbox: inbox, clocks: clocks, metrics: metrics, logger: logger)
        let checkpoints = Self.checkpoints(configuration, settings, opened, inbox, backups, logger)
        checkpointer = Checkpointer(checkpoints)
        backups.checkpoints = checkpoints
        let events = EventJournal(of: configuration.name, in: directory, logger: logger)
        let snapshots = ServerNode.snapshots(
            configuration, opened, disk, directory, metrics, inbox, logger, ended)
        let known = try ServerNode.peerDirectory(stored, opened, status, settings, in: directory)
        let membership = MembershipLog(
            configuration: configuration, stored: stored, names: sink.memberNames, logger: logger,
            events: events)
        let store = DirectoryCheck(directory, of: identity, log: log, status: status.published)
        let check = RestartCheck(running: configuration, source: source, tls: tls, store: store)
        let changes = LeaderChangeFile(in: directory, of: identity, logger: logger)
        observer = MemberObserver(
            check: check, leaderChangeFile: changes, events: events, status: status,
            metrics: metrics, activity: activity, sink: sink, memory: memory)
        peers = PeerNetwork(
            identity: PeerIdentity(identity, of: settings.member), group: peerGroup, tls: tls,
            inbox: inbox, directory: known, snapshots: snapshots, gate: gate,
            metrics: metrics.peers, budget: memory.budget, callers: configuration.peerPortCallers,
            evidence: PeerEvidence(
                directory: directory, portOpener: portOpener, logger: logger, ended: ended),
            observer: observer,
            clocks: clocks, logger: logger, removed: ServerNode.removalHandler(membership, ended))
        clusterFiles = ClusterFiles(
            configuration.k8sDqlite, of: settings.member, inbox: inbox, disk: directory.disk,
            logger: logger)
        statefulSet = StatefulSetWatch(
            configuration, of: identity, status: status.raft, inbox: inbox, logger: logger)
        let dispatcher = LoopDispatcher(
            mailboxes: loops.mailboxes, peers: peers,
            meter: ReplicaMeter(configuration, metrics: metrics, logger: logger),
            events: ServerNode.listener(
                settings.member, configuration, directory, checkpoints, portOpener, peers,
                clusterFiles, group, metrics, membership, status, logger, ended))
        member = try ServerNode.storing(in: directory) { [inbox] () throws(StorageError) in
            try HostedMember(
                settings, on: opened, in: directory, preVote: configuration.preVote, inbox: inbox,
                checkpoints: checkpoints, output: dispatcher)
        }
        initialMemberCheck = ServerNode.initialMemberCheck(
            member, stored, client, configuration, directory, logger)
        replicaLoop = ReplicaLoop(
            member: member, dispatcher: dispatcher, checkpointer: checkpointer,
            slowTurns: SlowTurnLogger(limit: configuration.warningApplyDuration, logger: logger),
            loop: peerGroup.next())
        ServerNode.log(opened, in: directory, logger)
        connectComponents(sink, client, in: directory)
    }

    private func connectComponents(
        _ sink: LogSink, _ client: BootstrapClient, in directory: DataDirectory
    ) {
        caKeeper = CAKeeper(
            configuration: configuration, records: records, inbox: inbox, client: client,
            peers: peers, metrics: metrics.certificates, logger: logger)
        backups.ca = caKeeper
        let standby = StandbyThread(
            configuration: configuration, identity: identity, pages: pages,
            directory: directory.path, inbox: inbox,
            backups: backups, metrics: metrics, events: observer.events, logger: logger)
        self.standby = standby
        configKeeper = ConfigKeeper(
            flags: configuration, directory: directory, backups: backups, ca: caKeeper,
            standby: standby, client: client, observer: observer, audit: audit)
        peers.secrets = configKeeper?.secrets
        peers.joinService = caKeeper.map {
            JoinService(keeper: $0, settings: configuration.inheritedSettings, logger: logger)
        }
        member.replica.standbyCommandEnded = standby.commandEnded
        member.replica.leaseExpired = audit?.leaseExpired
        // With fewer than four processors, none is idle while the replica is busy.
        if configuration.loopCount >= 3 {
            inbox.precompressor = Precompressor(of: identity, status: status, budget: memory.budget)
            {
                [pool] in pool.run($0)
            }
        }
        inbox.setWake { [weak replicaLoop] in replicaLoop?.wake() }
        metrics.quotas.bind(pages, status, storeQuota: configuration.quotaBackendBytes)
        bindMetrics(sink: sink, audit: audit, mailboxes: loops.mailboxes)
    }

    /// Starts the threads and opens the peer ports; the client ports open later, once the member can serve.
    func start() throws(NodeError) {
        for step in StartStep.allCases { try perform(step) }
    }

    private func perform(_ step: StartStep) throws(NodeError) {
        switch step {
        case .log:
            logWriter = LogWriter(store: log) { [member, replicaLoop, logger] report in
                if case .full(let error) = report {
                    logger.debug("no space for the WAL", metadata: ["error": "\(error)"])
                }
                member.take(ReplicaNotification(report), on: replicaLoop)
            }
        case .connect:
            try listenToPeers()
            peers.connect()
            guard peers.directory.bootstrapsSingleNode else { break }
            peers.evidence?.awaitPeers(advertising: configuration.initialAdvertisePeerURLs)
        case .turns:
            try replicaLoop.start()
            group.next().scheduleRepeatedTask(
                initialDelay: .seconds(1), delay: .seconds(Activity.intervalSeconds)
            ) { [activity, status] _ in activity.recordSample(status.published.revision) }
            let interval = TimeAmount.seconds(LoadHistory.intervalSeconds)
            // Weak, so that a timer never keeps the metrics and pages of a stopped node.
            group.next().scheduleRepeatedTask(initialDelay: interval, delay: interval) {
                [weak observer] _ in
                observer?.sample()
            }
            observer.space.start(on: group.next())
        case .checkpoints:
            preloader.start(pages, on: disk, logger: logger)
            checkpointer.start()
            memoryMonitor.start()
            observer.restartChecker.start()
            observer.leaderChangeFile.start()
            observer.startEvents()
            startFollowers()
        case .confirm:
            initialMemberCheck?.start(
                confirmed: { [inbox] in inbox.add(.bootstrapConfirmed) },
                failed: { [ended] in ended(.failed) })
        case .serve:
            guard peers.evidence?.isSuperseded != true else { break }
            let ports = ClientPorts(
                configuration: configuration, loops: loops, services: services, logger: logger)
            portOpener.start(ports, peers: metrics.peers, logger: logger) {
                [configuration, logger, ended] error in
                logger.critical("\(configuration.explain(error))")
                ended(.failed)
            }
        }
    }

    /// Starts the jobs that follow the replicated state.
    private func startFollowers() {
        standby?.start()
        configKeeper?.start()
        statefulSet?.start()
        caKeeper?.start()
        clockCheck.start(of: identity.member, pages: pages, inbox: inbox, clocks: clocks)
        records.start(publishedOn: peerGroup.next()) {
            [configKeeper, caKeeper, backups, standby, observer] state, former in
            observer.note(state.ca, after: former?.ca)
            configKeeper?.worker.wake()
            caKeeper?.worker.wake()
            backups.follow(state.archive)
            standby?.note(state.standby, after: former?.standby)
        }
    }

    private func listenToPeers() throws(NodeError) {
        earlyPorts?.close()
        earlyPorts = nil
        for url in configuration.listenPeerURLs {
            do throws(TransportError) {
                try peers.listen(on: url, reusesPort: configuration.socketReusePort)
            } catch {
                guard configuration.listensToPeersByDefault, !startedWithPeers
                else { throw .transport(configuration.explain(error)) }
                // The port is only a default, and a single-node cluster does not need it yet.
                logger.warning(
                    "cannot open the peer port; restart with --listen-peer-urls before adding members",
                    metadata: ["error": "\(error)"])
            }
        }
    }

    /// Stops serving, drains in-flight calls, and closes the store.
    ///
    /// - Parameter restarts: whether a new node follows. If so, calls are not drained, because reads may be waiting for
    ///   data that only the new node has, and state that a snapshot will replace is not checkpointed.
    func stop(restarts: Bool = false) {
        queryWorkers.stop()
        memoryMonitor.stop()
        observer.restartChecker.stop()
        for step in StopStep.order { perform(step, restarts: restarts) }
        preloader.stop()
        observer.leaderChangeFile.stop()
        observer.events.stop(
            because: status.raft.hasFailed
                ? "stopped after a storage error"
                : restarts ? "restarted to load new data" : "was stopped")
        probes.close()
        do {
            try pool.stop()
            try queryPool.stop()
            try diskPools.stop()
            try group.syncShutdownGracefully()
            try peerGroup.syncShutdownGracefully()
        } catch {
            logger.warning("event loops failed to shut down", metadata: ["error": "\(error)"])
        }
        logger.info("stopped")
    }

    private func perform(_ step: StopStep, restarts: Bool) {
        switch step {
        case .transferLeadership: transferLeadership()
        case .endCalls:
            // A failed member cannot transfer leadership; closing its connections makes peers elect a leader at once.
            if status.raft.hasFailed { peers.stop() }
            initialMemberCheck?.stop()
            records.stop()
            clockCheck.stop()
            configKeeper?.stop()
            backups.stopSchedule()
            statefulSet?.stop()
            caKeeper?.stop()
            portOpener.stop(awaitsCalls: !restarts)
            // Forwarded writes need it until they have ended.
            standby?.stop()
        case .endTurns:
            replicaLoop.stop()
            clusterFiles?.stop()
            backups.stopArchive()
        case .disconnect: peers.stop()
        case .checkpoint: checkpointer.stop(restarts: restarts)
        case .sealLog: logWriter?.stop()
        }
    }

    /// Transfers leadership, so that the remaining members need not wait for an election timeout.
    private func transferLeadership() {
        guard status.raft.leader == identity.member, !status.raft.leadsAsSoleVoter else { return }
        inbox.add(.leave)
        let deadline = MonotonicClock.now.advanced(
            milliseconds: UInt64(configuration.electionTimeoutMilliseconds))
        while !status.raft.hasFailed, [nil, identity.member].contains(status.raft.leader),
            MonotonicClock.now < deadline
        {
            usleep(1000)
        }
    }

    // MARK: helpers

    /// Returns the handler for replica events, which runs on the replica's loop.
    private static func listener(
        _ member: MemberRow, _ configuration: Configuration, _ directory: DataDirectory,
        _ checkpoints: CheckpointWork, _ portOpener: ClientPortOpener, _ peers: PeerNetwork,
        _ files: ClusterFiles?, _ group: MultiThreadedEventLoopGroup, _ metrics: Metrics,
        _ membership: MembershipLog, _ status: SharedStatus, _ logger: Logger,
        _ ended: @escaping @Sendable (NodeExitReason) -> Void
    ) -> @Sendable (ReplicaEvent) -> Void {
        let initialMembers = configuration.initialCluster.count
        return { event in
            log(event, logger)
            checkpoints.handle(event)
            peers.handle(event)
            switch event {
            case .becameLeader: metrics.server.leaderChanges.increment()
            case .leaderChanged(_, leader: .some):
                metrics.server.leaderChanges.increment()
            case .leaderChanged: peers.lostLeader()
            case .quotaRuleReached(let refusal): metrics.quotas.note(refusal, logger)
            case .quotaRuleChanged(let rule): metrics.quotas.forgetRefusals(by: rule)
            case .readable: portOpener.record(.readable)
            case .readinessChanged: portOpener.divertClients(by: status)
            case .membersChanged(let rows, let removed):
                membership.log(rows, isLeader: status.raft.leader == member.member)
                if rows.map(\.id) == [member.id], initialMembers > 1 {
                    logger.warning(
                        """
                        this member is a single-node cluster, although --initial-cluster lists \(initialMembers) \
                        members: that flag is ignored once there is data. Add the others with "etcdctl member \
                        add"
                        """)
                }
                peers.directory.set(rows, removed: removed)
                files?.set(rows)
                guard let row = rows.first(where: { $0.id == member.id }) else { break }
                peers.update(peers.directory.peersToDial)
                peers.publishView()
                let isLearner = peers.inbox.status.raft.isLearner
                for reason in ClientGate.conditions(in: row, of: member, isLearner: isLearner) {
                    portOpener.record(reason)
                }
            case .removed:
                membership.logRemoval()
                // Wait a second: this member may be serving the removal request, and still has to send the response.
                group.next().scheduleTask(in: .seconds(1)) { ended(.removed) }
            case .stopped(let error):
                if case .logDivergence = error { keepDivergedStore(in: directory, logger) }
                // Deferred until after this turn, so that its peer messages are sent before the connections close.
                peers.group.next().execute { ended(.failed) }
            case .repaired(restarts: true): ended(.reinstall)
            default: break
            }
        }
    }

    private static func removalHandler(
        _ membership: MembershipLog, _ ended: @escaping @Sendable (NodeExitReason) -> Void
    ) -> @Sendable () -> Void {
        return {
            membership.logRemoval()
            ended(.removed)
        }
    }

    private static func checkpoints(
        _ configuration: Configuration, _ settings: ReplicaSettings, _ store: OpenedStore,
        _ inbox: ReplicaInbox, _ backups: Backups, _ logger: Logger
    ) -> CheckpointWork {
        CheckpointWork(
            pages: store.pages, log: store.log,
            pace: CheckpointPace(memory: settings.memory),
            retainedBytes: Int(clamping: configuration.logRetentionBytes), notify: inbox.add
        ) { [weak backups] report in
            if case .checking = report {
                // A running backup pins old page versions, which stay in memory as checkpoints advance.
                backups?.scheduler?.abortIfTooSlow()
            }
            log(report, logger)
        }
    }

    private var services: ServiceDependencies {
        var limits = RouterLimits()
        limits.constrain(to: memory.budget, loops: loops.mailboxes.count)
        limits.requestBytesMax = configuration.requestBytesMax
        limits.operationsMax = configuration.maxTxnOps
        limits.requestTimeoutMilliseconds = UInt64(configuration.requestTimeout.milliseconds)
        limits.electionTimeoutMilliseconds = UInt64(configuration.electionTimeoutMilliseconds)
        limits.quotaBytes = configuration.quotaBackendBytes
        limits.snapshotFormat = configuration.snapshotFormat
        limits.version = Product.etcdVersion
        limits.hasAutomaticMembership = configuration.allowsAutomaticJoin
        limits.auth = authSettings
        limits.clientFilter = observer.clientFilter
        return ServiceDependencies(
            identity: identity, limits: limits, status: status, pages: pages, inbox: inbox,
            pool: pool, queryPool: queryPool, diskPools: diskPools,
            memory: memory, loopCount: loops.mailboxes.count,
            queries: queryWorkers.makeSlots(memoryBytesMax: memory.budget.queryBytes) {
                [activity] in
                activity.statistics
            },
            activity: activity, metrics: metrics, logger: logger,
            observer: ObserverSettings(
                audit: audit,
                slowNanoseconds: configuration.warningUnaryRequestDuration.nanosecondsClamped,
                logger: logger, failedLogins: metrics.server.failedLogins,
                anonymousStatusWarning: RateLimitedWarning(logger, seconds: 3600),
                events: observer.events),
            fragmentBytesMax: configuration.receiveMessageBytesMax,
            progressMilliseconds: UInt64(
                max(100, configuration.watchProgressNotifyInterval.milliseconds)),
            corsOrigins: configuration.corsOrigins, hostWhitelist: configuration.hostWhitelist,
            servesGateway: configuration.enableGRPCGateway,
            reporter: ClusterReporter(observer, peers: peers),
            servesStatusPage: configuration.servesStatusPage,
            v2Hint: RateLimitedWarning(logger, seconds: 3600),
            v2: metrics.v2, relay: standby?.relay, signer: caKeeper, config: configKeeper,
            discovery: configuration.enableDiscoveryService ? V2Statistics() : nil)
    }
}

extension PeerIdentity {
    fileprivate init(_ identity: Identity, of member: MemberRow) {
        self.init(
            clusterID: identity.clusterID, memberID: identity.member.rawValue, name: member.name,
            url: member.peerURLs.first ?? "")
    }
}
