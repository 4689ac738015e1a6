// ClientGroup.swift: the clients of a world, their calls, and the recorded history.
// Belongs here: starting and stopping clients, connections. Never here: client pauses and partitions
// (ClientLinks.swift), the behavior of each kind of client (KVClient.swift and others).

import Raft

@testable import Calls
@testable import Etcd
@testable import Member

/// The behavior of one client, which schedules its own steps.
public protocol SimulatedClient: AnyObject {
    /// Schedules the client's first step.
    func start()
    /// Stops the client from starting new operations.
    func stop()
    /// Whether the client has an operation in flight.
    var isBusy: Bool { get }
}

/// The clients of one world.
public final class ClientGroup {
    /// The client number of the simulator's own operations, such as liveness probes.
    ///
    /// The flag `--only`, which restricts a run to some of its operations and faults, never excludes these.
    static let prober = 1000
    /// The delay before an operation that `--only` excludes is refused.
    ///
    /// Without a delay, a client that has no think time would loop forever at one virtual instant.
    private static let refusalMicroseconds: UInt64 = .milliseconds(10)

    unowned(unsafe) let world: World
    let links: ClientLinks
    private(set) var clients: [any SimulatedClient] = []
    private var calls: [SimulatedCall] = []
    private var sweepAt = 256
    /// The clients' requests, responses and watch events.
    public internal(set) var history = History()
    /// The earliest time at which the leader can have responded to each keepalive, by operation number, where known.
    private(set) var earliestResponseTimes: [Int: UInt64] = [:]
    var grants = GrantHistory()
    /// The history of API v2.
    var tree = TreeHistory()
    /// The revisions of automatic compactions that leaders may have begun.
    private var autoCompactions: [Int64] = []
    /// The number of operations that succeeded.
    private(set) var completedCount = 0
    /// The number of operations begun, including those that `--only` excludes; those of `prober` do not count.
    private(set) var startedCount = 0
    /// The highest revision in a response to `run`; watch events do not count.
    public private(set) var newestRevision: Int64 = 0
    lazy var operators = Operators(world: world)

    init(world: World) {
        self.world = world
        links = ClientLinks(world: world)
    }

    /// Creates and starts the clients of the setup's workloads.
    func begin() {
        add(WatchClient(observing: world, number: 0))
        for workload in world.setup.workloads {
            switch workload.kind {
            case .kv:
                for _ in 0..<workload["clients"] {
                    add(KVClient(world: world, number: clients.count, workload: workload))
                }
            case .watch:
                for _ in 0..<workload["clients"] {
                    add(WatchClient(world: world, number: clients.count, workload: workload))
                }
            case .lease:
                for _ in 0..<workload["clients"] {
                    add(LeaseClient(world: world, number: clients.count, workload: workload))
                }
            case .auth: addUsers(workload)
            case .v2:
                add(TreeRecorder(world: world))
                for _ in 0..<workload["clients"] {
                    add(TreeClient(world: world, number: clients.count, workload: workload))
                }
            case .compact:
                add(CompactClient(world: world, number: clients.count, workload: workload))
            case .backup where workload.isArchive:
                add(ArchiveChecker(world: world, number: clients.count, workload: workload))
            case .backup:
                add(BackupClient(world: world, number: clients.count, workload: workload))
            }
        }
        if let setup = world.setup.quotaRules {
            add(QuotaOperator(world: world, number: clients.count, setup: setup))
        }
    }

    private func addUsers(_ workload: Workload) {
        let users = (0..<Int(workload["users"])).map { user in
            UserClient(
                world: world, client: clients.count + user, user: user, workload: workload)
        }
        users.forEach(add)
        add(AdminClient(world: world, workload: workload, users: users))
    }

    /// Adds a client and starts it immediately.
    public func add(_ client: any SimulatedClient) {
        clients.append(client)
        links.begin(client)
    }

    /// The client that holds and checks the archive (the continuous backup); nil if the world has no archive.
    var archive: ArchiveChecker? { clients.lazy.compactMap { $0 as? ArchiveChecker }.first }

    func stop() { clients.forEach { $0.stop() } }

    /// Returns a separate PRNG stream for a client, so that its draws do not affect other clients.
    func randomStream(of client: Int) -> RandomStream {
        RandomStream(seed: world.setup.seed, .clients, number: UInt64(client + 1) << 32)
    }

    /// Requires every watch to have received all events up to `revision`.
    func requireRevision(_ revision: Int64) {
        for case let client as WatchClient in clients { client.requireRevision(revision) }
    }

    /// Makes every watch client send progress requests until a response reports at least `revision`.
    func requestProgress(reaching revision: Int64) {
        for case let client as WatchClient in clients {
            client.requestProgress(reaching: revision)
        }
    }

    /// A number that grows whenever a watch advances.
    var watchPosition: Int64 {
        clients.reduce(0) { $0 + (($1 as? WatchClient)?.position ?? 0) }
    }

    /// Whether any watch is still waiting for the response to a progress request.
    var awaitsProgress: Bool {
        clients.contains { ($0 as? WatchClient)?.awaitsProgress ?? false }
    }

    /// Makes the watches with periodic progress notifications wait for the next one.
    func expectProgressNotification() {
        for case let client as WatchClient in clients { client.expectProgressNotification() }
    }

    /// Whether any watch is still waiting for a periodic progress notification.
    var awaitsProgressNotification: Bool {
        clients.contains { ($0 as? WatchClient)?.awaitsProgressNotification ?? false }
    }

    /// Breaks the reference cycles among calls, clients and processes when the world is torn down.
    func release() {
        calls.forEach { $0.abandon() }
        calls.removeAll()
        clients.removeAll()
        links.release()
    }

    var isBusy: Bool { clients.contains { $0.isBusy } }

    // MARK: calls

    /// Opens a call on a member; without a token, the call authenticates as root.
    ///
    /// - Parameter needsLeader: whether the stream must be canceled when the member has no leader.
    func call(
        _ machine: Int, _ method: Method, _ message: [UInt8], token: String? = nil,
        needsLeader: Bool = false, onMessage: @escaping ([UInt8]) -> Void,
        onEnd: @escaping (RPCStatus) -> Void
    ) -> SimulatedCall {
        let call = SimulatedCall(
            world: world, machine: machine, method: method, token: token, needsLeader: needsLeader,
            onMessage: onMessage, onEnd: onEnd)
        if calls.count >= sweepAt {
            calls.removeAll { !$0.isListening && !$0.isOpen }
            sweepAt = max(256, 2 * calls.count)
        }
        calls.append(call)
        call.request(message)
        return call
    }

    /// Calls a unary method, and calls `end` exactly once with the response, error or timeout.
    func ask(
        _ machine: Int, _ method: Method, _ message: [UInt8], timeout: UInt64, token: String? = nil,
        _ end: @escaping (Reply) -> Void
    ) {
        var response: [UInt8]?
        var isOver = false
        let start = world.nodes[machine].servingProcess
        let sent = world.now
        let call = call(machine, method, message, token: token) {
            response = $0
        } onEnd: { [world] status in
            guard !isOver else { return }
            isOver = true
            if status.code == .ok, let response { return end(.message(response)) }
            world.checkFailedRequest(status, on: world.nodes[machine], start: start, sent: sent)
            end(.status(status))
        }
        world.schedule(after: timeout) { [self] in
            guard !isOver else { return }
            isOver = true
            world.note(.answer, machine, 0, 2, "client gives up")
            call.cancel()
            end(.timeout)
        }
    }

    /// Resets all of a client's calls to the given machines.
    func breakConnections(of client: Int, with machines: [Int]) {
        for call in calls where call.owner == client && machines.contains(call.machine) {
            call.reset()
        }
    }

    /// Fails the calls of a process that has exited.
    func processEnded(_ process: MemberProcess) {
        for call in calls where call.isTaken(by: process) { call.connectionLost() }
    }

    /// Cancels the streaming calls of a process that is shutting down.
    func endStreams(on process: MemberProcess) {
        for call in calls where call.isTaken(by: process) { call.endStream() }
    }

    /// Whether a process has open watches that require a leader.
    func hasWatches(needingLeaderOn process: MemberProcess) -> Bool {
        calls.contains {
            $0.needsLeader && $0.method == .watch && $0.isOpen && $0.isTaken(by: process)
        }
    }

    /// Whether a process still has open calls.
    func hasCalls(on process: MemberProcess) -> Bool {
        calls.contains { $0.isTaken(by: process) && $0.isOpen }
    }

    /// Sends a request and records it in the history, so that the checkers verify the response.
    ///
    /// - Parameters:
    ///   - client: the client's number in violations and the trace. The clients of the scenario's workloads are
    ///     numbered from 0, so choose a higher number, such as 100.
    ///   - machine: the index of the target machine; any member accepts any request.
    ///   - timeout: the microseconds after which the client gives up and the outcome is unknown.
    ///   - done: called once with the outcome.
    public func run(
        _ client: Int, _ machine: Int, _ request: Request, timeout: UInt64,
        _ done: @escaping (Operation.Outcome) -> Void
    ) {
        run(client, machine, request, message: nil, timeout: timeout, token: nil, done)
    }

    /// Sends and records a request, optionally with an auth token.
    ///
    /// If given, `message` is sent instead of the encoded `request`, so that it can set fields that `Request` lacks.
    func run(
        _ client: Int, _ machine: Int, _ request: Request, message: [UInt8]? = nil, timeout: UInt64,
        token: String? = nil, _ done: @escaping (Operation.Outcome) -> Void
    ) {
        links.note(client)
        guard isPartOfRun(client) else {
            // The request never reaches a member, so it is not recorded in the history.
            return world.schedule(after: Self.refusalMicroseconds) { [self] in
                done(.refused(at: world.now.microseconds, .other("excluded from the run")))
            }
        }
        let number = history.operations.count
        history.operations.append(
            Operation(
                client: client, number: number,
                member: world.nodes[machine].identity.member.rawValue,
                invoked: world.now.microseconds, request: request))
        world.note(.call, machine, UInt64(client), UInt64(number), title(of: request, by: client))
        let end: (Reply) -> Void = { [self] reply in
            let outcome = outcome(of: reply, to: request)
            history.operations[number].outcome = outcome
            note(outcome, machine, number, reply)
            done(outcome)
        }
        guard case .leaseKeepAlive = request else {
            return ask(
                machine, request.method, message ?? request.encoded, timeout: timeout, token: token,
                end)
        }
        let requestedAt = world.now
        keepAlive(machine, request.encoded, timeout: timeout) { [self] reply in
            earliestResponseTimes[number] = earliestResponseTime(
                of: machine, requestedAt: requestedAt)
            end(reply)
        }
    }

    /// Records an automatic compaction in the history, before any client can observe its effect.
    func noteCompaction(at revision: Int64, on node: SimulatedNode) {
        guard !autoCompactions.contains(revision) else { return }
        autoCompactions.append(revision)
        let request = Request.compact(revision: revision)
        if !history.operations.contains(where: { $0.request == request }) {
            world.marks.reach(.compactedByItself)
        }
        history.operations.append(
            Operation(
                client: Self.prober, number: history.operations.count,
                member: node.identity.member.rawValue, invoked: world.now.microseconds,
                request: request))
    }

    /// The earliest time at which the leader can have sent the keepalive response that arrives now; nil if unknown.
    ///
    /// The time is unknown if the member is not the leader, or if a pause or a client fault may have delayed the
    /// response. It is also unknown after an election, because a new leader counts the TTL from its election.
    private func earliestResponseTime(of machine: Int, requestedAt: Moment) -> UInt64? {
        let node = world.nodes[machine]
        guard world.lastElectionTime < requestedAt, node.pausedUntil <= requestedAt,
            links.isUndisturbed(since: requestedAt),
            node.process?.replica.isLeading ?? false
        else { return nil }
        let isLate = world.setup.buggifyPoints.contains(.lateDelivery)
        let delay =
            SimulatedCall.latencyMax + world.setup.turnMicroseconds
            + (isLate ? MemberLoop.lateMicrosecondsMax : 0)
        let now = world.now.microseconds
        return now - min(now, delay)
    }

    /// Counts an operation that a client begins; returns false if the run excludes it.
    private func isPartOfRun(_ client: Int) -> Bool {
        guard client != Self.prober else { return true }
        defer { startedCount += 1 }
        return world.change.keepsOperation(startedCount)
    }

    /// The trace's title for an operation that has just begun, including its index for `--only`.
    private func title(of request: Request, by client: Int) -> String {
        let text = Describe.request(request)
        return client == Self.prober ? text : "operations=\(startedCount - 1) \(text)"
    }

    private func outcome(of reply: Reply, to request: Request) -> Operation.Outcome {
        switch reply {
        case .message(let bytes):
            do throws(WireError) {
                return .answered(at: world.now.microseconds, try Response(to: request, bytes))
            } catch {
                world.fail("codec", "a response cannot be read: \(error)")
                return .unknown
            }
        case .status(let status):
            guard let refusal = Refusal(status) else { return .unknown }
            return .refused(at: world.now.microseconds, refusal)
        case .timeout: return .unknown
        }
    }

    private func note(
        _ outcome: Operation.Outcome, _ machine: Int, _ number: Int, _ reply: Reply
    ) {
        switch outcome {
        case .answered(_, let response):
            completedCount += 1
            newestRevision = max(newestRevision, response.revision)
            world.note(
                .answer, machine, UInt64(number), UInt64(bitPattern: response.revision),
                Describe.body(response.body))
        case .refused(_, let refusal):
            world.marks.reach(.definiteFailure)
            world.note(.answer, machine, UInt64(number), 0, "\(refusal)")
        case .unknown:
            world.marks.reach(.unknownOutcome)
            world.note(.answer, machine, UInt64(number), 1, "unknown: \(reply)")
        }
    }

    /// Sends a keepalive on a new stream, which is canceled after the first response.
    private func keepAlive(
        _ machine: Int, _ message: [UInt8], timeout: UInt64, _ end: @escaping (Reply) -> Void
    ) {
        var isOver = false
        var call: SimulatedCall?
        let finish: (Reply) -> Void = { reply in
            guard !isOver else { return }
            isOver = true
            call?.cancel()
            call = nil
            end(reply)
        }
        let start = world.nodes[machine].servingProcess
        let sent = world.now
        call = self.call(machine, .leaseKeepAlive, message) {
            finish(.message($0))
        } onEnd: { [world] status in
            world.checkFailedRequest(status, on: world.nodes[machine], start: start, sent: sent)
            finish(.status(status))
        }
        world.schedule(after: timeout) { finish(.timeout) }
    }

    // MARK: operators

    func moveLeader() { operators.moveLeader() }
    func changeMembers() { operators.changeMembers() }
}

/// The result of a unary call.
enum Reply {
    case message([UInt8])
    case status(RPCStatus)
    /// The client timed out, so the outcome is unknown.
    case timeout
}
