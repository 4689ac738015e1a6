// Injector.swift: runs the faults one at a time, each after its trigger and after the clients have recovered.
// Belongs here: triggers, order, targets. Never here: single faults (Injector+Network.swift and its siblings).

import Etcd
import Raft
import SimulationShared

final class Injector {
    let cluster: Cluster
    let proxy: Proxy
    let journal: Journal
    private(set) var faults: [Fault] = []
    private(set) var active: Fault?
    /// When the last fault finished, an event last counted toward a trigger, or the run began.
    private(set) var idleSince = Moment.now
    /// The active fault's hook, called for each request until it returns true.
    var interception: ((Call) async throws -> Bool)?
    /// Set if the cluster fails, which ends the run.
    private(set) var failure: (any Error)?

    private var random: SeededGenerator
    private var task: Task<Void, Never>?
    private var isStopped = false
    /// While it is set, triggers are counted, but no fault starts.
    var isWarmingUp = false {
        didSet {
            if oldValue { idleSince = .now }
            startNext()
        }
    }
    /// The most recent call for each kind of event.
    private var latest: [Event: Call] = [:]

    init(_ scenario: Scenario, seed: UInt64, _ cluster: Cluster, _ proxy: Proxy, _ journal: Journal)
    {
        (self.cluster, self.proxy, self.journal) = (cluster, proxy, journal)
        random = SeededGenerator(seed: seed)
        for rule in scenario.rules {
            let fault = Fault(rule, using: &random, isRequired: !scenario.acceptsAnyFault)
            let positions = UInt64(faults.count + 1)
            faults.insert(
                fault,
                at: scenario.acceptsAnyFault ? Int(random.next(below: positions)) : faults.count
            )
        }
        proxy.onObservation = { self.count($0) }
        proxy.intercept = { await self.intercept($0) }
    }

    /// Adds a fault that the program asks for.
    func add(_ rule: FaultRule) -> Fault {
        let fault = Fault(rule, using: &random, isRequired: true, isImmediate: true)
        faults.append(fault)
        startNext()
        return fault
    }

    /// Abandons the active fault, and starts no other.
    func stop() async {
        isStopped = true
        task?.cancel()
        await task?.value
    }

    // MARK: triggers

    private func count(_ observation: Observation) {
        // The report must show the triggers as they were when the run ended, although the program still runs.
        guard !isStopped else { return }
        for event in Event.all(in: observation) {
            latest[event] = observation.call
            for fault in faults where fault.state == .waiting && fault.event == event {
                (fault.eventsSeen, idleSince) = (fault.eventsSeen + 1, .now)
                guard fault.eventsSeen == fault.count else { continue }
                (fault.state, fault.call) = (.triggered, observation.call)
            }
        }
        startNext()
    }

    private func startNext() {
        guard active == nil, !isStopped, !isWarmingUp,
            let fault = faults.first(where: { $0.state == .triggered })
        else { return }
        (active, fault.state) = (fault, .active)
        // Arm synchronously if there is no delay, so that the triggering request itself can be intercepted.
        if fault.wait == 0 { arm(fault) }
        task = Task {
            do {
                try await run(fault)
            } catch is CancellationError {
                return
            } catch {
                (failure, isStopped) = (error, true)
            }
            (fault.state, active, idleSince) = (.finished, nil, .now)
            startNext()
        }
    }

    private func arm(_ fault: Fault) {
        if fault.kind == .drop { armDrop(fault) }
        if fault.kind == .rival { armRival(fault) }
    }

    private func intercept(_ call: Call) async {
        guard let action = interception else { return }
        interception = nil
        do {
            if try await !action(call) { interception = action }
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
            try await inject(fault)
        } catch let miss as Miss {
            fault.failure = miss.reason
        }
        interception = nil
        try await cluster.heal()
        journal.endFault()
        try await wait { proxy.isSettled }
        // A key that the testbed created under a lock's prefix would block all candidates for the lock.
        try await cluster.admin.deleteCreatedKeys()
    }

    private func inject(_ fault: Fault) async throws {
        switch fault.kind {
        case .reset: try await reset(fault)
        case .blackhole: try await blackhole(fault)
        case .stall: try await stall(fault)
        case .drop: try await drop(fault)
        case .kill: try await kill(fault)
        case .freeze: try await freeze(fault)
        case .partition: try await partition(fault)
        case .quorum: try await loseQuorum(fault)
        case .compact: try await compact(fault)
        case .restore: try await restore(fault)
        case .expire: try await expire(fault)
        case .rival: try await rival(fault)
        case .token: try await invalidateTokens(fault)
        }
    }

    // MARK: targets

    /// Polls `search` until it returns a target; throws `Miss` after the grace period.
    func find<Target>(_ what: String, _ search: () -> Target?) async throws -> Target {
        var target: Target?
        try await wait(atMost: journal.grace) {
            target = search()
            return target != nil
        }
        guard let target else { throw Miss(reason: "the program had no \(what)") }
        return target
    }

    /// The call that triggered the fault, and the most recent call with the same kind of event.
    private func calls(of fault: Fault) -> [Call] {
        [fault.call, latest[fault.event]].compactMap { $0 }
    }

    /// The open connection most closely related to the fault's trigger.
    ///
    /// If the trigger is the generic `request` event, a connection with a watch or keepalive stream is preferred.
    func closestConnection(to fault: Fault) -> Connection? {
        var calls = calls(of: fault)
        if fault.event == .request {
            let streams = proxy.connections.flatMap { $0.calls.values }.filter {
                $0.method == .leaseKeepAlive
            }
            calls = liveWatches.map { $0.call } + streams + calls.reversed()
        }
        return calls.map { $0.connection }.first { $0.isOpen } ?? proxy.connections.last
    }

    func connection(for fault: Fault) async throws -> Connection {
        try await find("open connection") { closestConnection(to: fault) }
    }

    /// The member that the program uses, even if it closes its connections after each request.
    func member(for fault: Fault) async throws -> Member {
        guard proxy.connections.isEmpty, let call = calls(of: fault).last,
            call.connection.client.isAlive || call.began.age < journal.grace
        else {
            return try await connection(for: fault).member
        }
        return call.connection.member
    }

    func watch(for fault: Fault) async throws -> Watch {
        try await find("watch") { liveWatches.first { $0.call === fault.call } ?? liveWatches.last }
    }

    func clients(for fault: Fault) -> [Client] {
        (calls(of: fault).map { $0.connection.client } + proxy.clients).filter { $0.isAlive }
    }

    var liveWatches: [Watch] { proxy.clients.flatMap { $0.watches.live } }

    // MARK: common steps

    /// Marks the moment from which a fault has effects.
    func begin(_ fault: Fault, lanes: [Int]) {
        fault.began = .now
        journal.beginFault(fault.text, lanes: lanes)
    }

    /// Changes a key in each watch's range, expects its client to learn of the change, and returns the last revision.
    @discardableResult
    func changeKeys(of watches: [Watch]) async throws -> Int64 {
        var changes: [KeyBounds: (key: Bytes, revision: Int64)] = [:]
        for watch in watches.suffix(Self.watchesMax) {
            let known = changes[watch.bounds]
            let change = if let known { known } else { try await cluster.admin.touch(watch.bounds) }
            changes[watch.bounds] = change
            if known == nil {
                journal.note(
                    "the testbed changes \(change.key.text) at revision \(change.revision)")
            }
            watch.call.connection.client.watches.expect(change.key, at: change.revision, for: watch)
        }
        return changes.values.map { $0.revision }.max() ?? 0
    }

    /// The maximum watches for which one fault changes keys, since client requests may be paused meanwhile.
    private static let watchesMax = 50

    /// Expects the clients of these connections to keep renewing their leases.
    func interruptLeases(on connections: [Connection], wasAvailable: Bool = false) {
        for connection in connections {
            connection.client.leases.interrupt(wasAvailable: wasAvailable)
        }
    }
}
