// World.swift: one cluster with its machines, network and clients under virtual time.
// Belongs here: time, the components, starting and stopping processes. Elsewhere: World+Phases.swift (a whole run).
// Never here: faults (Faults/), checks (Invariants.swift, Checkers/).
// Everything runs on the thread that calls `run`; the same setup gives the same run, event by event.

import Raft
import Storage

@testable import Member

/// Why a run failed.
public struct Failure: Equatable, Sendable {
    /// The violated rule.
    public let rule: String
    /// A human-readable description.
    public let text: String
    /// The time of the violation, if earlier than its detection; the timeline marks this time.
    public let moment: Moment?

    /// Creates a failure; a nil `moment` stands for the time of detection.
    public init(rule: String, text: String, at moment: Moment? = nil) {
        self.rule = rule
        self.text = text
        self.moment = moment
    }
}

/// One simulated cluster with its clock, disks, network, clients and faults.
public final class World {
    /// The maximum number of events at one virtual time; more than this is reported as a livelock.
    private static let eventsAtOnceMax: UInt64 = 1_000_000

    let setup: WorldSetup
    /// Selects the faults, operations and workloads of the seed that this run keeps.
    public let change: RunChange
    /// Virtual time.
    public private(set) var now = Moment.zero
    private let queue = EventQueue()
    let trace: Trace
    /// The coverage marks reached so far.
    public let marks = Marks()
    /// The counts of injected faults.
    public let faults = FaultCounter()
    /// The buggify points that the seed enabled.
    public let buggify: Buggify
    var processRandom: RandomStream
    var diskRandom: RandomStream
    /// The PRNG for clients, which must use no other source of randomness, so that runs stay deterministic.
    public var clientRandom: RandomStream
    var faultRandom: RandomStream
    private(set) var nodes: [SimulatedNode] = []
    // Created by `init`. These components refer to the world as `unowned(unsafe)`, because reference counting would
    // cost 10% of the run time. That is safe: they run only inside `World.run`, while the world is alive.
    private(set) var network: Network! = nil
    private(set) var invariants: Invariants! = nil
    private(set) var plan: FaultPlan! = nil
    /// The clients, and the calls that they make.
    public private(set) var clients: ClientGroup! = nil
    /// The first violation; no events run after it.
    public private(set) var failure: Failure?
    private(set) var failureMoment = Moment.never
    /// The number of events executed.
    private(set) var steps: UInt64 = 0
    /// The value of `steps` when virtual time last advanced.
    private var stepsBefore: UInt64 = 0
    /// The harness's checks, which run at the end on the members' final contents.
    public var checks: [(World, [FinalContent]) -> Failure?] = []
    var lastElectionTime = Moment.zero
    /// When the youngest process that has ever been the leader was started.
    var lastLeaderStart = Moment.zero
    /// The times from which members may refuse requests for lack of space.
    var shortage = Shortage()
    /// The checks that can fail the run; a harness sets this before the run starts.
    public var checkScope = CheckScope.all
    /// The quota with which processes start from now on; nil for none.
    var quotaBytes: Int64?
    /// The operator that bootstraps and scales the cluster under automatic membership.
    var membershipOperator: MembershipOperator?
    /// Whether some pages are corrupt on every machine, in which case members may refuse to start.
    var hasUnrepairableCorruption = false

    init(
        setup: WorldSetup, change: RunChange = RunChange(), keepsLines: Bool,
        onLine: ((String) -> Void)? = nil
    ) {
        self.setup = setup
        self.change = change
        quotaBytes = setup.quotaBytes
        trace = Trace(keepsLines: keepsLines, onLine: onLine)
        buggify = Buggify(
            points: setup.buggifyPoints, probabilityPerMillion: setup.buggifyPerMillion,
            random: RandomStream(seed: setup.seed, .process, number: 1))
        processRandom = RandomStream(seed: setup.seed, .process)
        diskRandom = RandomStream(seed: setup.seed, .disk)
        clientRandom = RandomStream(seed: setup.seed, .clients)
        faultRandom = RandomStream(seed: setup.seed, .faults)
        network = Network(
            world: self, settings: setup.network, random: RandomStream(seed: setup.seed, .network))
        invariants = Invariants(world: self)
        plan = FaultPlan(world: self)
        clients = ClientGroup(world: self)
    }

    // MARK: time

    /// Schedules `body` at `moment`, or now if that has passed; client pauses do not delay it.
    public func schedule(at moment: Moment, _ body: @escaping () -> Void) {
        queue.add(at: max(moment, now), .closure(body))
    }

    /// Schedules `body` after a delay; when called by a client, the `clientpause` fault can delay it further.
    public func schedule(after microseconds: UInt64, _ body: @escaping () -> Void) {
        let moment = now.after(microseconds: microseconds)
        guard let client = clients.links.current else {
            return queue.add(at: moment, .closure(body))
        }
        queue.add(at: moment, .closure { [self] in clients.links.run(client, body) })
    }

    func schedule(at moment: Moment, _ action: consuming EventAction) {
        queue.add(at: max(moment, now), action)
    }

    /// Whether the node is paused, in which case the caller must queue the node's input in `node.parked`.
    ///
    /// If the pause is over, previously parked input runs first, to preserve the order of arrival.
    func isPaused(_ node: SimulatedNode) -> Bool {
        guard node.isRunning(at: now) else { return true }
        if !node.parked.isEmpty { resume(node) }
        return false
    }

    /// Runs the input that was parked during a pause, if the pause is over.
    func resume(_ node: SimulatedNode) {
        guard node.isRunning(at: now), !node.parked.isEmpty else { return }
        let waiting = node.parked
        node.parked = []
        for body in waiting { body() }
    }

    /// Executes events until `end`, a violation, or `isDone` returns true.
    func run(until end: Moment, unless isDone: () -> Bool = { false }) {
        while failure == nil, let next = queue.nextTime, next <= end, !isDone() {
            if now < next { stepsBefore = steps }
            now = next
            steps += 1
            guard steps - stepsBefore <= Self.eventsAtOnceMax else {
                // Fail regardless of `checkScope`, because the run would otherwise never end.
                return conclude(
                    with: Failure(
                        rule: "time stands still",
                        text: "more than \(Self.eventsAtOnceMax) events at \(next.microseconds) us"
                    ))
            }
            trace.mix(next.microseconds)
            switch queue.removeFirst() {
            case .closure(let body): body()
            case .process(let node, let number, let body): run(node, number, body)
            case .wake(let node, let number): wake(node, number)
            case .arrival(let packet, let link, let epoch, let isOutbound):
                network.arrive(packet, on: link, epoch: epoch, isOutbound: isOutbound)
            }
        }
        if failure == nil, !isDone() { now = max(now, end) }
    }

    private func run(
        _ node: SimulatedNode, _ number: Int, _ body: @escaping (MemberProcess) -> Void
    ) {
        guard node.running(number) != nil else { return }
        guard !isPaused(node) else {
            return node.parked.append { if let process = node.running(number) { body(process) } }
        }
        if let process = node.running(number) { body(process) }
    }

    private func wake(_ node: SimulatedNode, _ number: Int) {
        // Check the timer before `run` can park the event, because `isWakeDue` recognizes its event by the current
        // time.
        guard let process = node.running(number), process.isWakeDue() else { return }
        run(node, number) { $0.wakeUp() }
    }

    /// Breaks retain cycles by dropping pending events, unfinished calls, clients and checks.
    ///
    /// The run's result and the members' data remain available.
    func release() {
        queue.removeAll()
        for node in nodes { node.parked = [] }
        plan.release()
        clients.release()
        checks = []
        for node in nodes {
            node.process?.dropJoinCompletions()
            for loop in node.process?.loops ?? [] { loop.close() }
        }
    }

    /// Frees the machines and their disks once the run's result has been read.
    ///
    /// A harness's clients may retain the world indefinitely, which would leak megabytes per run. After this call,
    /// `machineCount` is 0, but the result and the counters remain readable.
    package func discard() { nodes = [] }

    // MARK: records

    /// Fails the run for a violation of a simulator rule, unless only the harness's checks are in scope.
    func fail(_ rule: String, _ text: String, at moment: Moment? = nil) {
        if checkScope != .ownChecks {
            conclude(with: Failure(rule: rule, text: text, at: moment))
        }
    }

    /// Fails the run regardless of `checkScope`; only the first failure is kept.
    public func conclude(with found: Failure) {
        guard failure == nil else { return }
        failure = found
        failureMoment = found.moment ?? now
        // Keep the failure out of the trace hash, so that rewording a rule does not change the hash.
        trace.add(
            TraceEvent(
                time: now, kind: .broken, node: -1, first: 0, second: 0,
                text: "\(found.rule): \(found.text)", message: 0))
    }

    func note(
        _ kind: TraceKind, _ node: Int, _ first: UInt64 = 0, _ second: UInt64 = 0,
        _ text: @autoclosure () -> String = ""
    ) {
        trace.note(kind, at: now, node: node, first, second, text)
    }

    func noteMessage(_ message: Message, _ from: Int, _ to: Int, _ bytes: Int) {
        note(.message, from, UInt64(to), UInt64(bytes), "to n\(to) \(message.body.traceName)")
    }

    // MARK: machines

    func addNode(
        identity: Identity, initialMembers: [MemberRow], peers: [MemberRow]
    ) -> SimulatedNode {
        let machine = nodes.count
        let disk = SimulatedDisk(
            random: RandomStream(seed: setup.seed, .disk, number: UInt64(machine + 1)),
            counter: faults)
        disk.faults = setup.disk
        var random = RandomStream(seed: setup.seed, .node, number: UInt64(machine) << 32)
        let width = setup.clockDriftPerMillion
        let clock = NodeClock(
            startMicroseconds: random.within(0...UInt64.seconds(1000)),
            driftPerMillion: Int64(random.within(0...2 * width)) - Int64(width))
        let node = SimulatedNode(
            machine: machine, disk: disk, clock: clock, identity: identity,
            initialMembers: initialMembers,
            peers: peers)
        if clock.drifts { faults.count(.clockDrift) }
        nodes.append(node)
        return node
    }

    func machine(of member: UInt64) -> Int? {
        nodes.firstIndex { $0.identity.member.rawValue == member }
    }

    /// Starts a process on a machine, unless one runs or the machine is to stay down.
    func start(_ node: SimulatedNode) {
        guard node.process == nil, !node.isHeldDown, !node.awaitsIdentity else { return }
        if let migration = node.migration { return migration.start() }
        guard admitsStart(of: node) else { return }
        guard !node.isRetired, !setup.hasAutomaticMembership || belongsToMember(node) else {
            return
        }
        // A store with a staged snapshot counts as incomplete, because installing the snapshot needs free space.
        let hasData =
            node.disk.databasePages > 0 && node.disk.files { $0.contains("/incoming/") }.isEmpty
        do throws(StorageError) {
            let process = try MemberProcess(world: self, node: node)
            node.process = process
            if process.store.tornTail != nil { marks.reach(.tornTailCut) }
            switch process.store.installed {
            case .nothing: break
            case .installed: marks.reach(.snapshotInstalled)
            case .discarded: marks.reach(.snapshotDiscarded)
            }
            note(.started, node.machine, UInt64(node.starts), process.store.log.lastIndex)
            invariants.started(process)
            process.start()
        } catch {
            if node.disk.operationsLeft == 0 { return plan.losePowerAtStart(node) }
            marks.reach(.openFailed)
            node.disk.processEnded()
            note(.ended, node.machine, 1, 0, "cannot open: \(error)")
            let corruptFiles = node.disk.corruptFiles
            if error.isCorruption, node.mayRefuseToStart(corruptFiles) { return retire(node) }
            if !isExplained(error, by: node.disk, hasData: hasData) {
                fail(
                    "open",
                    "\(node.name) cannot open its store: \(error); corrupt files: \(corruptFiles)")
            }
            startLater(node, after: .seconds(1))
        }
    }

    /// Whether the disk's current faults explain a failure to open the store.
    ///
    /// - Parameter hasData: whether the store is complete, so that opening it needs no additional space.
    func isExplained(
        _ error: StorageError, by disk: SimulatedDisk, hasData: Bool
    ) -> Bool {
        let faults = disk.faults
        switch error {
        case .disk(.full): return !hasData && faults.capacityBytes < 1 << 40
        case .disk(.failed(_, "read", _)): return faults.readErrors > 0
        case .disk(.failed): return faults.writeErrors + faults.syncErrors > 0
        case .unreadablePage: return faults.readErrors > 0
        // After a failed read of `db.meta`, the other files may seem not to fit.
        case .corrupt, .corruptPage: return hasUnrepairableCorruption || faults.readErrors > 0
        case .disk, .tooLarge, .queueFull, .recovering, .changedInMemory, .busy, .incompatible,
            .unfinished, .occupied, .logDirectoryMismatch, .logDivergence, .sqlite:
            return hasUnrepairableCorruption || faults.readErrors > 0 || !disk.corruptFiles.isEmpty
        }
    }

    /// Retires a member that refuses to start on corrupt data, and has the simulated operator replace it.
    private func retire(_ node: SimulatedNode) {
        marks.reach(.refusedOnDamage)
        node.isRetired = true
        clients.operators.replaceLost()
    }

    func startLater(_ node: SimulatedNode, after delay: UInt64) {
        schedule(after: delay) { [self] in start(node) }
    }

    /// Terminates a machine's process; the reason determines whether the world restarts it.
    func end(_ node: SimulatedNode, _ end: ProcessEnd) {
        guard let process = node.process else { return }
        note(.ended, node.machine, 0, 0, "\(end)")
        close(process, end)
        node.process = nil
        // Recovery treats a checkpoint as started once its intent record is durable, even if no page was written.
        if process.checkpoints.isWritingFile || process.checkpoints.isRunning {
            node.isFileTorn = true
        }
        // A checkpoint is abandoned when the log fails, yet its intent may have reached the disk.
        if case .failed = end { node.isFileTorn = true }
        clients.processEnded(process)
        for loop in process.loops { loop.close() }
        switch end {
        case .powerLost(let loss):
            node.disk.powerLost(loss)
            network.processEnded(node.machine, closesConnections: false)
        case .killed, .stopped, .failed, .removed, .reinstall:
            node.disk.processEnded()
            network.processEnded(node.machine, closesConnections: true)
        }
        switch end {
        case .reinstall: startLater(node, after: .milliseconds(10))
        case .failed(let reason):
            note(.ended, node.machine, 2, 0, reason)
            startLater(node, after: .seconds(1) + processRandom.within(0...UInt64.seconds(1)))
        case .removed where setup.hasAutomaticMembership: restartSearch(node)
        case .removed: node.isRetired = true
        case .killed, .powerLost, .stopped: break
        }
    }
}

extension World {
    /// Closes the store in the way that matches the reason for the exit.
    private func close(_ process: MemberProcess, _ end: ProcessEnd) {
        switch end {
        case .killed, .powerLost: process.member.stop()
        case .failed, .removed: process.close(restarts: false)
        case .reinstall: process.close(restarts: true)
        case .stopped:
            let node = process.node
            // The final checkpoint can fail on a faulty disk, and a snapshot fetch may have paused checkpoints.
            let mayBeBehind = !node.disk.isHealthy || process.fetchPlan.isFetching
            process.close(restarts: false)
            guard !mayBeBehind, !process.isFileComplete else { return }
            fail("stop", "\(node.name) shut down, but its database file lacks committed entries")
        }
    }
}

extension StorageError {
    fileprivate var isCorruption: Bool {
        switch self {
        case .corrupt, .corruptPage: true
        case .tooLarge, .queueFull, .recovering, .changedInMemory, .busy, .disk, .incompatible,
            .unreadablePage, .unfinished, .occupied, .logDirectoryMismatch, .sqlite, .logDivergence:
            false
        }
    }
}

extension Message.Body {
    var traceName: String {
        switch self {
        case .preVoteRequest: "preVoteRequest"
        case .preVoteAnswer(let granted): granted ? "preVote yes" : "preVote no"
        case .voteRequest: "voteRequest"
        case .voteAnswer(let granted): granted ? "vote yes" : "vote no"
        case .append(let previous, let entries, let commit):
            "append \(previous.index.rawValue)+\(entries.count) commit \(commit.rawValue)"
        case .committed(let last): "committed \(last.index.rawValue)"
        case .appendAccepted(let match): "accepted \(match.rawValue)"
        case .appendRejected(let previous, _): "rejected \(previous.rawValue)"
        case .heartbeat: "heartbeat"
        case .heartbeatAnswer: "heartbeatAnswer"
        case .readIndexRequest: "readIndexRequest"
        case .readIndexAnswer: "readIndexAnswer"
        case .timeoutNow: "timeoutNow"
        case .snapshotOffer: "snapshotOffer"
        }
    }
}
