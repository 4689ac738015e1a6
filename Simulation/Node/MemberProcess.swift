// MemberProcess.swift: a running member, hosted by events instead of threads.
// Belongs here: opening, when the replica takes turns, its inbox. Elsewhere: ProcessOutput (what the replica says),
// +Disk (the log's writer and the checkpointer), +Snapshot. Never here: any decision of the server (Replica,
// RequestRouter).
// Source: Server/Node/ServerNode.swift and ReplicaLoop.swift, which host a member on threads.

@testable import Calls
import Raft
import Storage

@testable import Member
@testable import Offline
@testable import Services

/// How a process ends.
enum ProcessEnd: Equatable {
    /// The process alone is gone: what it wrote is in the system's memory.
    case killed
    /// The machine lost its power.
    case powerLost(PowerLoss)
    /// It stopped in good order.
    case stopped
    /// It could not go on.
    case failed(String)
    /// It was removed from the cluster.
    case removed
    /// A snapshot lies ready.
    case reinstall
}

/// Whom the work of checkpoints speaks to; it is made before the process is complete.
private final class CheckpointHost {
    weak var process: MemberProcess?
}

/// One member's process.
final class MemberProcess: MemberHost {
    unowned(unsafe) let world: World
    unowned(unsafe) let node: SimulatedNode
    /// Tells this process from others on the machine.
    let number: Int
    let store: OpenedStore
    let member: HostedMember
    /// The member's, without a way round.
    let replica: Replica
    let status = SharedStatus()
    let clientMemory: ClientMemory
    let directory: PeerDirectory
    let output: ProcessOutput
    let loops: [MemberLoop]
    /// What this member agreed on when its cluster came from etcd.
    let migration: MigrationState?
    let dataDirectory: DataDirectory

    private let inbox: ReplicaInbox
    private var isTurnScheduled = false
    /// When it takes a turn though nothing has come, and when it looks at that next: earlier, mostly, for every
    /// turn puts off what the one before wanted.
    private var wake = Moment.never
    private var nextWakeCheck = Moment.never
    /// What the disk had read when the last turn began.
    private var readsBefore = 0
    /// Until then the replica's thread waits for what the last turn read from the disk.
    private var readsUntil = Moment.zero
    /// What ended it during a turn.
    var ending: ProcessEnd?
    /// When clients may connect.
    private var gate = ClientGate()
    /// How far its wait has come; `begun` and `open` follow each other.
    private var gateState = GateState.closed
    /// The next look is under way.
    private var isGateCheckScheduled = false
    /// It is not about to stop.
    var acceptsCalls = true
    /// Whether clients can connect.
    var servesClients: Bool { gateState == .open && acceptsCalls }
    private enum GateState { case closed, begun, open }
    // The log's writer and the checkpointer, see +Disk.
    var hasLogWriter = false
    var isFlushing = false
    var waitsForSpace = false
    var isHousekeeping = false
    /// How much longer the next write of the log takes than it would; none of it is on the disk before the end.
    var logStallMicroseconds: UInt64 = 0
    /// When the checkpointer goes on if nobody calls it before; nil while it works.
    var checkpointerWakeTime: Moment?
    /// The log's writer has ended.
    var isLogSealed = false
    /// Writes the continuous backup, see +Archive.
    var archiver: Archiver?
    // Transfers of snapshots, see +Snapshot.
    var fetchPlan = FetchPlan()
    var snapshotsSent = 0
    /// Who waits for the answer to a question of somebody who is no member, by its number.
    private var joinCompletions: [(RequestOutcome) -> Void] = []

    static let directoryPath = "data"
    /// The longest that reads of one turn take: as the fault `slow`, no worse.
    private static let readMicrosecondsMax: UInt64 = .milliseconds(500)

    /// Opens the store.
    init(world: World, node: SimulatedNode) throws(StorageError) {
        self.world = world
        self.node = node
        inbox = ReplicaInbox(status: status)
        node.starts += 1
        number = node.starts
        world.plan.willStart(node)
        let setup = world.setup
        dataDirectory = try DataDirectory(path: Self.directoryPath, disk: node.disk)
        migration = try MigrationFiles(dataDirectory).state()
        if try dataDirectory.identity() == nil {
            try dataDirectory.setIdentity(
                StoredIdentity(
                    node.identity, initialMembers: node.initialMembers, peers: node.peers))
        }
        var random = RandomStream(seed: setup.seed, .node, number: UInt64(node.machine * 1000 + number))
        let seed = random.next()
        let budget = setup.memoryBudget(at: node.machine)
        clientMemory = ClientMemory(capacity: budget.clientBytes)
        store = try OpenedStore(
            directory: dataDirectory, disk: node.disk, seed: seed, segmentBytes: setup.segmentBytes,
            options: PageStoreOptions(setup, within: budget))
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
            settings.isFirstRelease = setup.isUpgraded && number == 1
            if settings.isFirstRelease { settings.executor.acceptedFormat = .plain }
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
        // The least work there is: what hashing takes is drawn (`MemberLoop.compute`).
        let auth = AuthSettings(bcryptCost: 4, trustsCertificates: true)
        let parts = LoopDependencies(
            world: world, node: node, identity: node.identity, status: status,
            pages: store.pages, seed: seed, auth: auth, memory: clientMemory)
        loops = (0..<settings.loopCount).map { MemberLoop(parts, index: $0) }
        // If the power was about to go, then during the start.
        node.disk.operationsLeft = nil
        output.process = self
        checkpointHost.process = self
        // The inbox is the process' own, and all is on one thread.
        nonisolated(unsafe) unowned(unsafe) let process = self
        inbox.setWake { process.scheduleTurn() }
    }

    var settings: ReplicaSettings { member.settings }
    var checkpoints: CheckpointWork { member.checkpoints }

    /// What the machine's clock shows now.
    var tick: Tick { node.clock.tick(at: world.now) }

    /// Whether it still runs.
    var isAlive: Bool { node.process === self }

    /// Begins.
    func start() {
        for step in StartStep.allCases { perform(step) }
    }

    private func perform(_ step: StartStep) {
        switch step {
        case .log:
            hasLogWriter = true
            scheduleFlush()
        case .connect: world.network.update(self, directory.reachable)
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

    /// Lets clients in once there is something to serve.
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
            // The clock may stand still, and be mended before it would have gone on by itself.
            let next = world.now.after(microseconds: .seconds(1))
            at(min(node.clock.moment(of: end, now: world.now), next)) { process in
                process.isGateCheckScheduled = false
                process.checkGate()
            }
        }
    }

    /// The replica has something to serve.
    func allow(_ reason: ClientGate.Reason) {
        gate.allow(reason)
        checkGate()
    }

    // MARK: events

    /// Runs `body` after some time unless the process has ended; a paused one runs it later.
    func after(microseconds: UInt64, _ body: @escaping (MemberProcess) -> Void) {
        at(world.now.after(microseconds: microseconds), body)
    }

    func at(_ moment: Moment, _ body: @escaping (MemberProcess) -> Void) {
        guard isAlive else { return }
        world.schedule(at: moment, .process(node, number: number, body))
    }

    // MARK: the replica's inbox

    /// Adds requests; those that are too many stay in `batch`.
    func add(_ batch: inout [ReplicaRequest]) {
        if !world.buggify.fires(.fullInbox) { inbox.add(&batch) }
    }

    func add(_ message: Message, stamp: SenderStamp, byteCount: Int) {
        directory.note(message)
        inbox.add(message, stamp: stamp, byteCount: byteCount)
    }

    func add(_ item: ReplicaNotification) { inbox.add(item) }

    /// Passes on what somebody asks for who is no member.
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

    /// Nobody gets an answer any more.
    func dropJoinCompletions() { joinCompletions = [] }

    private func scheduleTurn() {
        guard !isTurnScheduled else { return }
        isTurnScheduled = true
        let world = world
        // At once it finds what called for it, and nothing else.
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

    /// Lets what a turn read from a slow disk take its time.
    ///
    /// That holds up the next turn, for how much it is shows only once this one is over.
    private func waitForReads() {
        let time = UInt64(node.disk.reads - readsBefore) * node.disk.faults.readMicroseconds
        readsUntil = world.now.after(microseconds: min(time, Self.readMicrosecondsMax))
    }

    // MARK: MemberHost

    /// What the clock shows once the disk has read what the last turn wanted.
    var now: Tick { node.clock.tick(at: max(world.now, readsUntil)) }

    func send(after requests: [ReplicaRequest]) {
        waitForReads()
        world.invariants.check(at: self)
        output.flush()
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

    /// Whether the time has come; if not, it looks again.
    func isWakeDue() -> Bool {
        // Another look was meant.
        guard nextWakeCheck == world.now else { return false }
        nextWakeCheck = .never
        guard wake > world.now else { return true }
        if wake < .never { scheduleWakeCheck(at: wake) }
        return false
    }

    /// Takes a turn, unless one is about to come.
    func wakeUp() {
        guard wake <= world.now, !isTurnScheduled else { return }
        turn()
    }
}

extension ReplicaSettings {
    /// Takes over what a world sets for all of its processes.
    fileprivate mutating func apply(_ setup: WorldSetup, on node: SimulatedNode, in world: World) {
        // All is on one thread, and the world outlives its processes.
        nonisolated(unsafe) unowned(unsafe) let (node, world) = (node, world)
        readClocks = { node.clocks(at: world.now) }
        keep(to: setup.memoryBudget(at: node.machine))
        executor.quotaBytes = world.quotaBytes
        heartbeatMilliseconds = setup.heartbeatMilliseconds
        loopCount = setup.loopCount
        compactionBatchLimit = setup.compactionBatch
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
        fastFailover = setup.fastFailover
        makeDetector = setup.makeDetector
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
