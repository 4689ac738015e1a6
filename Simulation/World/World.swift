// World.swift: one cluster with its machines, network and clients under virtual time.
// Belongs here: time, the parts, starting and ending processes. Elsewhere: +Phases (a run from end to end).
// Never here: faults (Faults/), checks (Invariants.swift, Checkers/).
// Everything runs on the thread that calls `step`; the same setup gives the same run, event by event.

import Raft
import Storage

@testable import Member

/// Why a run failed.
public struct Failure: Equatable, Sendable {
    /// The rule that was broken.
    public let rule: String
    /// What happened, for people.
    public let text: String
    /// When it happened, if that was before it was found: the picture marks that moment.
    public let moment: Moment?

    /// A broken rule.
    ///
    /// - Parameter moment: when it was broken; when it was found, if nil.
    public init(rule: String, text: String, at moment: Moment? = nil) {
        self.rule = rule
        self.text = text
        self.moment = moment
    }
}

/// A simulated world.
public final class World {
    /// The most events of one and the same moment: with more of them time stands still for ever.
    private static let eventsAtOnceMax: UInt64 = 1_000_000

    let setup: WorldSetup
    /// What is left out of the run.
    public let change: RunChange
    /// Virtual time.
    public private(set) var now = Moment.zero
    private let queue = EventQueue()
    let trace: Trace
    /// What was reached at least once.
    public let marks = Marks()
    /// The faults that happened.
    public let faults = FaultCounter()
    /// The points that the seed has switched on.
    public let buggify: Buggify
    var processRandom: RandomStream
    var diskRandom: RandomStream
    /// Chance for clients: they draw from nothing else, or a seed would not give the same run again.
    public var clientRandom: RandomStream
    var faultRandom: RandomStream
    private(set) var nodes: [SimulatedNode] = []
    // Made by `init`. Like all parts of the world they refer to it by `unowned(unsafe)`: it outlives them, for
    // nothing happens but by its `run`, and to count them at each step would cost a tenth of all time.
    private(set) var network: Network! = nil
    private(set) var invariants: Invariants! = nil
    private(set) var plan: FaultPlan! = nil
    /// The clients, and the calls that they make.
    public private(set) var clients: ClientGroup! = nil
    /// The first rule that was broken; nothing happens after it.
    public private(set) var failure: Failure?
    /// When it was broken.
    private(set) var failureMoment = Moment.never
    /// Events that happened.
    private(set) var steps: UInt64 = 0
    /// Those of them that had happened when time went on last.
    private var stepsBefore: UInt64 = 0
    /// What a harness wants to hold at the end, given what each member holds then.
    public var checks: [(World, [FinalContent]) -> Failure?] = []
    /// When a member became the leader last.
    var lastElectionTime = Moment.zero
    /// Since when members may refuse calls for want of space.
    var shortage = Shortage()
    /// Whose word ends the run; a harness sets it before the run begins.
    public var checkScope = CheckScope.all
    /// Processes start again by themselves.
    var restarts = true
    /// The quota with which processes start from now on; nil for none.
    var quotaBytes: Int64?
    /// Who founds and scales the cluster, if its members organise themselves.
    var membershipOperator: MembershipOperator?
    /// Some pages are bad on every machine: a member may refuse to start on them.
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

    /// Has something happen at a moment, or at once if that is past; whatever becomes of who asks.
    public func schedule(at moment: Moment, _ body: @escaping () -> Void) {
        queue.add(at: max(moment, now), .closure(body))
    }

    /// Has something happen after so many microseconds.
    ///
    /// A client waits this way: what it waits for comes later if the client stalls then (fault `clientpause`).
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

    /// Whether what comes to a machine now is to be left in `parked`: a paused process finds it when it goes on,
    /// in the order in which it came.
    ///
    /// What lies there from before is done first.
    func isPaused(_ node: SimulatedNode) -> Bool {
        guard node.isRunning(at: now) else { return true }
        if !node.parked.isEmpty { resume(node) }
        return false
    }

    /// Does what was left lying during a pause, if that is over.
    func resume(_ node: SimulatedNode) {
        guard node.isRunning(at: now), !node.parked.isEmpty else { return }
        let waiting = node.parked
        node.parked = []
        for body in waiting { body() }
    }

    /// Lets events happen up to a moment, or until a rule is broken or `isDone` says so.
    func run(until end: Moment, unless isDone: () -> Bool = { false }) {
        while failure == nil, let next = queue.nextTime, next <= end, !isDone() {
            if now < next { stepsBefore = steps }
            now = next
            steps += 1
            guard steps - stepsBefore <= Self.eventsAtOnceMax else {
                // Whoever judges: nothing else would end it.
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
        // What is not due yet is no event to a paused process either.
        guard let process = node.running(number), process.isWakeDue() else { return }
        run(node, number) { $0.wakeUp() }
    }

    /// Lets go of what will never happen, of calls that will never end, and of clients and checks.
    ///
    /// All of them may hold parts of the world that hold them, or the world itself if a harness made them. What came
    /// out of the run, and what the members hold, stays.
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

    /// Lets go of the machines and their disks, once it is known what came out of the run.
    ///
    /// Clients of a harness may hold each other and the world for ever: without this, each run keeps megabytes. What a
    /// harness can ask of a world that it kept stays.
    package func discard() { nodes = [] }

    // MARK: records

    /// Ends the run, for a rule of the simulator was broken; not if only the harness judges.
    func fail(_ rule: String, _ text: String, at moment: Moment? = nil) {
        if checkScope != .ownChecks {
            conclude(with: Failure(rule: rule, text: text, at: moment))
        }
    }

    /// Ends the run; what came first counts.
    ///
    /// For clients and checks that find a rule broken, whoever else judges.
    public func conclude(with found: Failure) {
        guard failure == nil else { return }
        failure = found
        failureMoment = found.moment ?? now
        // No part of the hash: how a rule is worded changes no run.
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

    /// Adds a machine; `identity` is who it is in the cluster.
    func addNode(
        identity: Identity, initialMembers: [MemberRow], peers: [MemberRow]
    ) -> SimulatedNode {
        let machine = nodes.count
        let disk = SimulatedDisk(
            random: RandomStream(seed: setup.seed, .disk, number: UInt64(machine + 1)), counter: faults)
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

    /// The machine of a member.
    func machine(of member: UInt64) -> Int? {
        nodes.firstIndex { $0.identity.memberID == member }
    }

    /// Starts a process on a machine, unless one runs or the machine is to stay down.
    func start(_ node: SimulatedNode) {
        guard node.process == nil, !node.isHeldDown, !node.awaitsIdentity else { return }
        if let migration = node.migration { return migration.start() }
        guard admitsStart(of: node) else { return }
        guard !node.isRetired, !setup.hasAutomaticMembership || belongsToMember(node) else { return }
        // A snapshot that lies ready needs space to be installed.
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

    /// Whether what is wrong with a disk now keeps a store from opening.
    ///
    /// - Parameter hasData: all of the store is there, so that opening it takes no more space.
    func isExplained(
        _ error: StorageError, by disk: SimulatedDisk, hasData: Bool
    ) -> Bool {
        let faults = disk.faults
        switch error {
        case .disk(.full): return !hasData && faults.capacityBytes < 1 << 40
        case .disk(.failed(_, "read", _)): return faults.readErrors > 0
        case .disk(.failed): return faults.writeErrors + faults.syncErrors > 0
        // What can't be read counts as damaged.
        case .corrupt, .corruptPage: return hasUnrepairableCorruption || faults.readErrors > 0
        case .disk, .tooLarge, .queueFull, .recovering, .changedInMemory, .busy, .incompatible,
            .unfinished, .occupied, .logDirectoryMismatch, .logDivergence, .sqlite:
            return hasUnrepairableCorruption || faults.readErrors > 0 || !disk.corruptFiles.isEmpty
        }
    }

    /// A member refuses to start on what is left of its data: whoever runs the cluster replaces it.
    private func retire(_ node: SimulatedNode) {
        marks.reach(.refusedOnDamage)
        node.isRetired = true
        clients.operators.replaceLost()
    }

    func startLater(_ node: SimulatedNode, after delay: UInt64) {
        guard restarts else { return }
        schedule(after: delay) { [self] in
            if restarts { start(node) }
        }
    }

    /// Ends the process of a machine; who starts it again depends on why it ended.
    func end(_ node: SimulatedNode, _ end: ProcessEnd) {
        guard let process = node.process else { return }
        note(.ended, node.machine, 0, 0, "\(end)")
        close(process, end)
        node.process = nil
        // To the next start a checkpoint whose intent is on the disk was begun, whether it has written pages or not.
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
    /// Closes the store of a process that ends by itself, or is told to.
    private func close(_ process: MemberProcess, _ end: ProcessEnd) {
        switch end {
        case .killed, .powerLost: process.member.stop()
        case .failed, .removed: process.close(restarts: false)
        case .reinstall: process.close(restarts: true)
        case .stopped:
            let node = process.node
            // One that fetches a snapshot writes no checkpoint.
            let mayBeBehind = !node.disk.isHealthy || process.fetchPlan.isFetching
            process.close(restarts: false)
            guard !mayBeBehind, !process.isFileComplete else { return }
            fail("stop", "\(node.name) shut down, but its database file lacks committed entries")
        }
    }
}

extension StorageError {
    /// Whether bytes are not what they should be.
    fileprivate var isCorruption: Bool {
        switch self {
        case .corrupt, .corruptPage: true
        case .tooLarge, .queueFull, .recovering, .changedInMemory, .busy, .disk, .incompatible,
            .unfinished, .occupied, .logDirectoryMismatch, .sqlite, .logDivergence:
            false
        }
    }
}

extension Message.Body {
    /// The name of the message, for traces.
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
