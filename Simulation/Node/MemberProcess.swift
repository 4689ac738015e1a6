// MemberProcess.swift: a running member, driven by simulated events instead of threads.
// Belongs here: startup, scheduling turns, the inbox. Elsewhere: output (ProcessOutput.swift), disk work and snapshots
// (MemberProcess+*.swift). Never here: server logic (Replica, RequestRouter).
// Source: Server/Node/ServerNode.swift and ReplicaLoop.swift, which host a member on threads.

@testable internal import Backup
@testable import Calls
import Raft
import Storage

@testable internal import Etcd
@testable import Member
@testable import Offline
@testable import Services

/// Why a process exits.
enum ProcessEnd: Equatable {
    /// The process was killed; its unsynced writes stay in the page cache.
    case killed
    case powerLost(PowerLoss)
    case stopped
    case failed(String)
    case removed
    /// The process restarts to install a fetched snapshot.
    case reinstall
}

/// Lets the checkpoint callback refer to the process before its initializer has finished.
private final class CheckpointHost {
    weak var process: MemberProcess?
}

final class MemberProcess: MemberHost {
    unowned(unsafe) let world: World
    unowned(unsafe) let node: SimulatedNode
    /// Distinguishes this process from earlier and later ones on the machine.
    let number: Int
    let startTime: Moment
    let store: OpenedStore
    let member: HostedMember
    let replica: Replica
    let status = SharedStatus()
    let clientMemory: ClientMemory
    let directory: PeerDirectory
    let output: ProcessOutput
    let loops: [MemberLoop]
    /// The persisted migration state; nil unless the cluster was migrated from etcd.
    let migration: MigrationState?
    let dataDirectory: DataDirectory

    private let inbox: ReplicaInbox
    private var isTurnScheduled = false
    /// When the replica needs its next turn even if no input arrives.
    ///
    /// A timer event checks this deadline at `nextWakeCheck`. That is usually earlier, because each turn postpones the
    /// deadline without rescheduling the event.
    private var wake = Moment.never
    private var nextWakeCheck = Moment.never
    /// The disk's read count at the start of the last turn.
    private var readsBefore = 0
    /// The replica's thread is blocked on the last turn's disk reads until this time.
    private var readsUntil = Moment.zero
    /// Set during a turn to make the process exit after it.
    var ending: ProcessEnd?
    /// Decides when clients may connect.
    private var gate = ClientGate()
    /// Advances from `closed` to `begun` (waiting for `gate`) to `open`.
    private var gateState = GateState.closed
    private var isGateCheckScheduled = false
    /// False once shutdown has begun.
    var acceptsCalls = true
    var hasOpenPorts: Bool { gateState == .open && acceptsCalls }
    var servesClients: Bool { hasOpenPorts && !replica.monitor.health.turnsClientsAway }
    private enum GateState { case closed, begun, open }
    // State of the log writer and the checkpointer (MemberProcess+Disk.swift).
    var hasLogWriter = false
    var isFlushing = false
    var waitsForSpace = false
    var isHousekeeping = false
    /// Extra latency for the next log flush, which writes nothing until the delay is over.
    var logStallMicroseconds: UInt64 = 0
    /// When the checkpointer resumes unless woken earlier; nil while it is working.
    var checkpointerWakeTime: Moment?
    /// Whether the log writer has shut down.
    var isLogSealed = false
    /// Writes the continuous backup (MemberProcess+Archive.swift).
    var archiver: Archiver?
    // State of snapshot transfers (MemberProcess+Snapshot.swift).
    var fetchPlan = FetchPlan()
    var snapshotsSent = 0
    /// Callbacks for requests from non-members, indexed by request number.
    private var joinCompletions: [(RequestOutcome) -> Void] = []

    static let directoryPath = "data"
    /// Caps the read latency of one turn at the maximum delay of the fault `slow`.
    private static let readMicrosecondsMax: UInt64 = .milliseconds(500)

    init(world: World, node: SimulatedNode) throws(StorageError) {
        self.world = world
        self.node = node
        inbox = ReplicaInbox(status: status)
        node.starts += 1
        number = node.starts
        startTime = world.now
        world.plan.willStart(node)
        let setup = world.setup
        dataDirectory = try DataDirectory(path: Self.directoryPath, disk: node.disk)
        migration = try MigrationFiles(dataDirectory).state()
        if try dataDirectory.identity() == nil {
            try dataDirectory.setIdentity(
                StoredIdentity(
                    node.identity, initialMembers: node.initialMembers, peers: node.peers))
        }
        var random = RandomStream(
            seed: setup.seed, .node, number: UInt64(node.machine * 1000 + number))
        let seed = random.next()
        let budget = setup.memoryBudget(at: node.machine)
        clientMemory = ClientMemory(capacity: budget.clientBytes)
        store = try OpenedStore(
            directory: dataDirectory, disk: node.disk, seed: seed, segmentBytes: setup.segmentBytes,
            recordsBound: setup.recordsLogBound, options: PageStoreOptions(setup, within: budget))
        node.hasParticipated = !store.isBlank
        var settings = ReplicaSettings(identity: node.identity, member: node.ownRow)
        settings.initialMembers = node.initialMembers
        settings.seed = seed
        settings.incarnation = random.next()
        settings.electionTimeoutMilliseconds = setup.electionMilliseconds
        if world.buggify.fires(.oddTimeout) {
            settings.electionTimeoutMilliseconds = world.buggify.draw(
                setup.electionMilliseconds / 2...setup.electionMilliseconds * 2)
        }
        settings.apply(setup, on: node, in: world)
        settings.hasAutomaticMembership = setup.hasAutomaticMembership
        #if SIMULATION
            if setup.isUpgraded, number == 1 { settings.imitateFirstRelease() }
            if let rules = setup.quotaRules { settings.apply(rules, in: world, by: &random) }
        #endif
        let directory = PeerDirectory(
            StoredIdentity(node.identity, initialMembers: node.initialMembers, peers: node.peers),
            beginningWith: store, status: status, advertising: node.isClone ? [node.peerURL] : [],
            migrationState: migration)
        self.directory = directory
        let output = ProcessOutput(loopCount: settings.loopCount)
        self.output = output
        let checkpointHost = CheckpointHost()
        member = try HostedMember(
            settings, on: store, in: dataDirectory, preVote: setup.preVote, inbox: inbox,
            checkpoints: CheckpointWork(
                pages: store.pages, log: store.log, pace: CheckpointPace(setup, within: budget),
                retainedBytes: setup.logRetentionBytes, scrubbedPagesMin: setup.scrubbedPages,
                notify: inbox.add, report: { checkpointHost.process?.note($0) }),
            output: output)
        replica = member.replica
        // Use the minimum bcrypt cost; `MemberLoop.compute` simulates the hashing time.
        let auth = AuthSettings(bcryptCost: 4, trustsCertificates: true)
        let parts = LoopDependencies(
            world: world, node: node, identity: node.identity, status: status,
            pages: store.pages, seed: seed, auth: auth, memory: clientMemory)
        loops = (0..<settings.loopCount).map { MemberLoop(parts, index: $0) }
        // `plan.willStart` may have armed a power loss for the startup. Startup is over, so disarm it.
        node.disk.operationsLeft = nil
        output.process = self
        checkpointHost.process = self
        // Safe because the process owns the inbox and the world runs on one thread.
        nonisolated(unsafe) unowned(unsafe) let process = self
        inbox.setWake { process.scheduleTurn() }
    }

    var settings: ReplicaSettings { member.settings }
    var checkpoints: CheckpointWork { member.checkpoints }

    var tick: Tick { node.clock.tick(at: world.now) }

    var isAlive: Bool { node.process === self }

    func start() {
        for step in StartStep.allCases { perform(step) }
    }

    private func perform(_ step: StartStep) {
        switch step {
        case .log:
            hasLogWriter = true
            scheduleFlush()
        case .connect: world.network.update(self, directory.peersToDial)
        case .turns:
            readsBefore = node.disk.reads
            member.start(on: self)
        case .checkpoints:
            continueCheckpoints()
            continueArchive()
        case .confirm:
            guard settings.isUnconfirmedInitialMember else { return noteVote() }
            after(microseconds: world.processRandom.within(1...UInt64.milliseconds(10))) {
                $0.confirmBootstrap()
            }
        case .serve:
            gateState = .begun
            checkGate()
        }
    }

    /// Starts accepting clients once `gate` opens.
    private func checkGate() {
        guard gateState == .begun else { return }
        switch gate.check(now: tick) {
        case .open: gateState = .open
        case .openWithoutQuorum:
            gateState = .open
            world.marks.reach(.servedWithoutQuorum)
        case .wait(let end, _):
            guard !isGateCheckScheduled else { return }
            isGateCheckScheduled = true
            // Check at least once per second, because a frozen clock may be thawed early.
            let next = world.now.after(microseconds: .seconds(1))
            at(min(node.clock.moment(of: end, now: world.now), next)) { process in
                process.isGateCheckScheduled = false
                process.checkGate()
            }
        }
    }

    /// Reports that a condition for serving clients is met.
    func allow(_ reason: ClientGate.Condition) {
        gate.record(reason)
        checkGate()
    }

    // MARK: events

    /// Runs `body` after a delay unless the process has exited; a pause postpones it.
    func after(microseconds: UInt64, _ body: @escaping (MemberProcess) -> Void) {
        at(world.now.after(microseconds: microseconds), body)
    }

    func at(_ moment: Moment, _ body: @escaping (MemberProcess) -> Void) {
        guard isAlive else { return }
        world.schedule(at: moment, .process(node, number: number, body))
    }

    // MARK: the replica's inbox

    /// Queues requests; those that do not fit stay in `batch`.
    func add(_ batch: inout [ReplicaRequest]) {
        if !world.buggify.fires(.fullInbox) { inbox.add(&batch) }
    }

    func add(_ message: Message, stamp: SenderStamp, byteCount: Int) {
        directory.noteParticipation(from: message)
        inbox.add(message, stamp: stamp, byteCount: byteCount)
    }

    func add(_ item: ReplicaNotification) { inbox.add(item) }

    /// Submits a request from a non-member.
    func submit(_ change: ReplicaRequest.Body, _ completion: @escaping (RequestOutcome) -> Void) {
        joinCompletions.append(completion)
        var batch = [
            ReplicaRequest(
                origin: .joiner(UInt64(joinCompletions.count - 1)), body: change, byteCount: 256)
        ]
        add(&batch)
    }

    func respond(_ content: RequestOutcome, toJoiner number: UInt64) {
        joinCompletions[Int(number)](content)
    }

    /// Drops the callbacks of non-members' requests without calling them.
    func dropJoinCompletions() { joinCompletions = [] }

    private func scheduleTurn() {
        guard !isTurnScheduled else { return }
        isTurnScheduled = true
        let world = world
        // If the buggify point fires, the turn starts immediately and sees only the input that triggered it.
        let isTiny = world.buggify.fires(.tinyTurn)
        let delay = isTiny ? 1 : world.processRandom.within(1...world.setup.turnMicroseconds)
        let moment = world.now.after(microseconds: delay + node.turnMicroseconds)
        world.schedule(
            at: max(moment, readsUntil), .process(node, number: number) { $0.turn() })
    }

    private func turn() {
        isTurnScheduled = false
        wake = .never
        readsBefore = node.disk.reads
        member.turn(on: self)
    }

    /// Delays the next turn by the latency of this turn's disk reads.
    ///
    /// The reading turn itself cannot be delayed, because the number of its reads is known only after it has run.
    private func waitForReads() {
        let time = UInt64(node.disk.reads - readsBefore) * node.disk.faults.readMicroseconds
        readsUntil = world.now.after(microseconds: min(time, Self.readMicrosecondsMax))
    }

    // MARK: MemberHost

    /// The clock's time after the last turn's disk reads have completed.
    var now: Tick { node.clock.tick(at: max(world.now, readsUntil)) }

    func send(after requests: [ReplicaRequest]) {
        waitForReads()
        world.invariants.check(at: self)
        output.flush()
        checkVerdictOnData()
        if let ending { return world.end(node, ending) }
        scheduleFlush()
        if world.buggify.fires(.spareTurn) { scheduleTurn() }
    }

    func wake(_ next: NextTurn) {
        guard isAlive else { return }
        switch next {
        case .soon, .afterReading: scheduleTurn()
        case .at(let tick?): scheduleWake(at: tick)
        case .at(nil): break
        }
    }

    private func scheduleWake(at tick: Tick) {
        let now = world.now
        let moment = max(
            node.clock.moment(of: tick, now: now), now.after(microseconds: 100), readsUntil)
        wake = moment
        scheduleWakeCheck(at: moment)
    }

    private func scheduleWakeCheck(at moment: Moment) {
        guard moment < nextWakeCheck else { return }
        nextWakeCheck = moment
        world.schedule(at: moment, .wake(node, number: number))
    }

    /// Whether the wake deadline has passed; if not, schedules another check.
    func isWakeDue() -> Bool {
        // This check was superseded by another.
        guard nextWakeCheck == world.now else { return false }
        nextWakeCheck = .never
        guard wake > world.now else { return true }
        if wake < .never { scheduleWakeCheck(at: wake) }
        return false
    }

    /// Runs a turn if the wake deadline has passed and no turn is scheduled.
    func wakeUp() {
        guard wake <= world.now, !isTurnScheduled else { return }
        turn()
    }
}

extension ReplicaSettings {
    #if SIMULATION
        fileprivate mutating func imitateFirstRelease() {
            isFirstRelease = true
            executor.predatesQuotaRules = true
            executor.acceptedFormat = .plain
            readClocks = nil
            quorumFirstMilliseconds = 0
            leaderPriority = 0
            voting = .fixed
        }

        fileprivate mutating func apply(
            _ rules: QuotaRuleSetup, in world: World, by random: inout RandomStream
        ) {
            executor.changesPerRequestMax = QuotaOperator.changesPerRequestMax
            if !world.plan.isOver, random.chance(percent: rules.olderReleasePercent) {
                executor.predatesQuotaRules = true
            }
        }
    #endif

    /// Applies the settings that all processes of a world share.
    fileprivate mutating func apply(_ setup: WorldSetup, on node: SimulatedNode, in world: World) {
        // Safe because the world runs on one thread and outlives its processes.
        nonisolated(unsafe) unowned(unsafe) let node = node
        nonisolated(unsafe) unowned(unsafe) let world = world
        readClocks = { node.clocks(at: world.now) }
        constrain(to: setup.memoryBudget(at: node.machine))
        executor.quotaBytes = world.quotaBytes
        heartbeatMilliseconds = setup.heartbeatMilliseconds
        loopCount = setup.loopCount
        compactionBatchLimit = setup.compactionBatch
        if setup.workloads.contains(where: { $0.kind == .compact && $0["rewrite"] > 0 }) {
            // Not 1 or 2: the checks for convergence have these periods, and could meet a cleanup's entry each time.
            cleanupIntervalSeconds = 3
        }
        if let history = setup.historyMilliseconds {
            autoCompaction = .periodic(.milliseconds(history))
        }
        executor.minimumLeaseTTL = 1
        executor.acceptedFormat = .newest
        partBytesMax = setup.partBytesMax
        executor.encodedBytesMin = setup.encodedBytesMin
        leaseCheckpointTTLMin = setup.leaseCheckpointTTLMin
        leaseCheckpointMilliseconds = setup.leaseCheckpointMilliseconds
        appendBytesMax = setup.appendBytesMax
        replayedBytesMax = setup.segmentBytes / 8
        fastFailover = setup.fastFailover
        makeDetector = setup.makeDetector
        leaderPriority = setup.priorities.dropFirst(node.machine).first ?? 0
        preferenceMilliseconds = setup.preferenceMilliseconds ?? preferenceMilliseconds
        if setup.hasAutomaticMembership { voting = .movable }
        voterReplacementMilliseconds = setup.voterReplacementMilliseconds ?? 0
        failureDomain = setup.failureDomains.dropFirst(node.machine).first ?? ""
    }
}

extension CheckpointPace {
    fileprivate init(_ setup: WorldSetup, within budget: MemoryBudget) {
        self.init(
            checkMilliseconds: max(1, setup.checkpointPollMicroseconds / 1000),
            overlayBytesMax: min(
                setup.checkpointOverlayBytes, budget.checkpointBytes(databaseBytes: 0)),
            logBytesMax: 2 * setup.checkpointOverlayBytes, checksMax: setup.pollsPerCheckpoint)
    }
}

extension PageStoreOptions {
    fileprivate init(_ setup: WorldSetup, within budget: MemoryBudget) {
        self = budget.pageOptions
        cacheBytes = min(cacheBytes, setup.cacheBytes)
        writerCacheBytes = min(writerCacheBytes, setup.writerCacheBytes)
    }
}
