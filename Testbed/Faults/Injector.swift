// Injector.swift: runs the faults one at a time, each after its trigger and after the clients have recovered.
// Belongs here: triggers and order. Never here: single faults (Injector+Network.swift and its siblings).
// Invariant: every wait for the program has a limit that the program's requests cannot extend.

import Etcd
import Raft
import SimulationShared

final class Injector {
    /// The grace periods that the longest recovery takes: two TTLs of four each, a replacement, and one to spare.
    private static let settlingPeriods: UInt64 = 10

    let cluster: Cluster
    let proxy: Proxy
    let journal: Journal
    let testKeys: TestKeys
    let history = StoreHistory()
    let scenario: Scenario
    private(set) var faults: [Fault] = []
    private(set) var active: Fault?
    /// When the last fault finished, an event last counted toward a trigger, or the run began.
    var idleSince = Moment.now
    /// The active fault's hook, called for each request until it returns true.
    var interception: ((Call) async throws -> Bool)?
    /// The number of requests that are held back while a fault acts.
    private(set) var interceptedCount = 0
    /// The keys whose window `race` has used since the last fault began.
    var raced: Set<KeyBounds> = []
    /// Set if the cluster fails, which ends the run.
    private(set) var failure: (any Error)?

    private var random: SeededGenerator
    private var tasks: [Task<Void, Never>] = []
    private var isStopped = false
    /// When no check was last open.
    private var lastAtRest = Moment.now
    /// While it is set, triggers are counted, but no fault starts.
    var isWarmingUp = false {
        didSet {
            if oldValue { idleSince = .now }
            startNext()
        }
    }
    /// The most recent call for each kind of event.
    private(set) var latest: [Event: Call] = [:]

    init(_ scenario: Scenario, seed: UInt64, _ cluster: Cluster, _ proxy: Proxy, _ journal: Journal)
    {
        self.cluster = cluster
        self.proxy = proxy
        self.journal = journal
        self.scenario = scenario
        testKeys = TestKeys(journal)
        random = SeededGenerator(seed: seed)
        for rule in scenario.rules {
            let fault = Fault(rule, using: &random, isRequired: !scenario.acceptsAnyFault)
            let positions = UInt64(faults.count + 1)
            faults.insert(
                fault,
                at: scenario.acceptsAnyFault ? Int(random.next(below: positions)) : faults.count
            )
        }
        for (index, fault) in faults.enumerated() { fault.id = index + 1 }
        journal.test.faults = faults
        proxy.slowdown.random = SeededGenerator(seed: ~seed)
        proxy.onObservation = { self.count($0) }
        proxy.intercept = { await self.intercept($0) }
    }

    var program: Program { proxy.program }

    /// Whether every change that the testbed has made is judged.
    private var isAtRest: Bool {
        program.isSettled && interceptedCount == 0 && !journal.isChangingKeys
            && !program.watches.isRacing
    }

    /// Whether the program keeps opening new checks, as one does whose leases expire again and again.
    private var isNeverAtRest: Bool {
        journal.isOverdue(since: lastAtRest, periods: Self.settlingPeriods)
    }

    /// Whether the run may go on, because no check is open or the wait for that has timed out.
    var isSettled: Bool { isAtRest || isNeverAtRest }

    /// A generous estimate of the time that the faults so far can take.
    var timeNeeded: UInt64 {
        let judging = 2 * Self.settlingPeriods * journal.grace
        return faults.map { $0.wait + ($0.duration ?? 0) + scenario.warmup + judging }.reduce(0, +)
    }

    /// Decides the checks that are met or overdue.
    func evaluate() {
        program.evaluate()
        if isAtRest {
            lastAtRest = .now
        } else if isNeverAtRest {
            let limit = durationText(Self.settlingPeriods * journal.grace)
            journal.addRemark(
                "The program was still recovering after \(limit) without a fault, so the testbed stopped waiting."
            )
        }
    }

    /// Adds a fault that the program asks for.
    func add(_ rule: FaultRule) -> Fault {
        let fault = Fault(rule, using: &random, isRequired: true, isRequested: true)
        faults.append(fault)
        journal.test.faults.append(fault)
        fault.id = faults.count
        idleSince = .now
        if fault.kind == .race { raced = [] }
        startNext()
        return fault
    }

    /// Abandons the active fault, and starts no other.
    func stop() async {
        isStopped = true
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
        interception = nil
        proxy.slowdown.faults = []
    }

    /// Whether the current test's faults are over and judged, or the wait for their triggers has timed out.
    ///
    /// - Parameter requiredWait: how long to wait for a trigger without which the test cannot pass.
    func isDone(requiredWait: UInt64) -> Bool {
        let faults = journal.test.faults
        guard active == nil, !isWarmingUp, isSettled,
            !faults.contains(where: { $0.state == .active && !$0.isStanding })
        else { return false }
        if faults.contains(where: { $0.lacksJudgment }), idleSince.age < journal.grace {
            return false
        }
        let open = faults.filter { $0.state != .finished }
        if open.isEmpty, !faults.isEmpty { return true }
        if open.contains(where: { $0.isMissed(among: faults) }) {
            return idleSince.age > max(journal.grace, requiredWait)
        }
        guard !open.isEmpty, open.allSatisfy({ $0.isStanding }) else {
            return idleSince.age > max(journal.grace, min(requiredWait, .seconds(10)))
        }
        // With nothing but standing faults, give the program's other watches time to begin.
        return open.count < faults.count || open.allSatisfy { $0.isRequested && $0.isJudged }
            || idleSince.age > journal.grace / 3
    }

    /// Ends the checks of the current test, and the faults it asked for; the scenario's pass to the next test.
    func endTest() {
        program.abandonChecks()
        let test = journal.test
        for fault in test.faults where fault.isRequested { end(fault) }
        journal.beginTest()
        journal.test.faults = test.faults.filter { $0.state != .finished && !$0.isRequested }
        test.faults.removeAll { $0.state != .finished && !$0.isRequested }
        raced = []
        latest = [:]
    }

    // MARK: triggers

    private func count(_ observation: Observation) {
        // The report must show the triggers as they were when the run ended, although the program still runs.
        guard !isStopped else { return }
        for event in Event.all(in: observation) {
            latest[event] = observation.call
            for fault in faults where fault.state == .waiting && fault.event == event {
                fault.eventsSeen = fault.eventsSeen + 1
                idleSince = .now
                guard fault.eventsSeen == fault.count else { continue }
                fault.state = .triggered
                fault.call = observation.call
            }
        }
        startNext()
    }

    private func startNext() {
        guard !isStopped, !isWarmingUp else { return }
        for fault in faults
        where fault.state == .triggered && (active == nil || fault.kind.isBackground) {
            fault.state = .active
            if !fault.kind.isBackground { active = fault }
            // Arm synchronously if there is no delay, so that the triggering request itself can be intercepted.
            if fault.wait == 0 { arm(fault) }
            runBeside { [self] in
                try await fault.kind.isBackground ? runInBackground(fault) : run(fault)
            }
        }
    }

    /// Runs work until it ends or the injector stops; its failure ends the run.
    func runBeside(_ work: @escaping () async throws -> Void) {
        let task = Task {
            do {
                try await work()
            } catch is CancellationError {
            } catch {
                failure = error
                isStopped = true
            }
        }
        tasks.append(task)
    }

    private func arm(_ fault: Fault) {
        if fault.kind == .drop { armDrop(fault) }
        if fault.kind == .rival { armRival(fault) }
        if fault.kind == .conflict { armConflict(fault) }
    }

    /// Removes the active fault's hook, once no request is inside it.
    func disarm() async throws {
        try await wait { interceptedCount == 0 }
        interception = nil
    }

    private func intercept(_ call: Call) async {
        guard !isStopped else { return }
        interceptedCount += 1
        defer { interceptedCount -= 1 }
        do {
            if let fault = faults.last(where: { $0.kind == .race && $0.isInEffect }) {
                try await race(fault, before: call)
            }
            if let action = interception.take(), try await !action(call) { interception = action }
        } catch {
            failure = error
        }
    }

    private func run(_ fault: Fault) async throws {
        if fault.wait > 0 {
            try await sleep(microseconds: fault.wait)
            arm(fault)
        }
        do {
            // The program's recovery from this fault could hide that it has lost a race.
            if !fault.kind.isArmedInAdvance {
                try await prepareViews()
                try await wait(atMost: 2 * journal.grace) {
                    interceptedCount == 0 && !journal.isChangingKeys && !program.watches.isRacing
                }
            }
            try await inject(fault)
        } catch let miss as Miss {
            fault.failure = miss.reason
        }
        try await disarm()
        try await cluster.heal()
        journal.endFault()
        try await wait { isSettled }
        if let finding = fault.fallbackFinding, !journal.hasFinding(under: fault) {
            journal.report(
                finding.rule, in: finding.client, finding.evidence, isSuspicion: finding.isSuspicion
            )
        }
        // A key that the testbed created under a lock's prefix would block all candidates for the lock.
        try await cluster.admin.deleteCreatedKeys()
        fault.state = .finished
        active = nil
        idleSince = .now
        startNext()
    }

    private func inject(_ fault: Fault) async throws {
        switch fault.kind {
        case .reset: try await reset(fault)
        case .blackhole: try await blackhole(fault)
        case .stall: try await stall(fault)
        case .drop: try await drop(fault)
        case .outage: try await outage(fault)
        case .busy: try await busy(fault)
        case .stale: try await stale(fault)
        case .isolate, .pause, .crash: try await failCopy(fault)
        case .kill: try await kill(fault)
        case .freeze: try await freeze(fault)
        case .partition: try await partition(fault)
        case .quorum: try await loseQuorum(fault)
        case .compact: try await compact(fault)
        case .restore: try await restore(fault)
        case .expire: try await expire(fault)
        case .rival: try await rival(fault)
        case .token: try await invalidateTokens(fault)
        case .conflict:
            _ = try await find("write to a key that it had read, outside a lock") { fault.proof }
        case .race, .latency, .bandwidth: preconditionFailure("a background fault is in the queue")
        }
    }
}
