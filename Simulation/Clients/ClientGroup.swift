// ClientGroup.swift: all clients of a world, their calls, and what operators ask for.
// Belongs here: starting and stopping clients, connections. Elsewhere: ClientLinks.swift (clients that stall, ways
// that are cut). Never here: what each kind does (KVClient and others).

@testable import Calls
@testable import Etcd
@testable import Member

/// One client's behaviour; it plans its next step itself.
public protocol SimulatedClient: AnyObject {
    /// Begins.
    func start()
    /// Asks for nothing new from now on.
    func stop()
    /// Whether an operation of it is under way.
    var isBusy: Bool { get }
}

/// The clients of one world.
public final class ClientGroup {
    /// Who asks whether a healed cluster serves.
    static let prober = 1000
    /// How long a client waits for the word that its operation was left out: those that never think would ask again
    /// at the same moment, for ever.
    private static let refusalMicroseconds: UInt64 = .milliseconds(10)

    unowned(unsafe) let world: World
    let links: ClientLinks
    private(set) var clients: [any SimulatedClient] = []
    private var calls: [SimulatedCall] = []
    private var sweepAt = 256
    /// What clients asked, were told and saw.
    public internal(set) var history = History()
    /// Since when keep-alives can have been answered, see `LeaseTerms`.
    private(set) var earliestResponseTimes: [Int: UInt64] = [:]
    /// Permissions, and what users asked for under them.
    var grants = GrantHistory()
    /// What concerns API v2.
    var tree = TreeHistory()
    /// Revisions of compactions that leaders may have begun by themselves.
    private var autoCompactions: [Int64] = []
    /// Operations that ended with an answer.
    private(set) var completedCount = 0
    /// Operations that clients began, but for the prober's; those that are left out of the run, too.
    private(set) var startedCount = 0
    /// The newest revision that any client has heard of.
    public private(set) var newestRevision: Int64 = 0
    lazy var operators = Operators(world: world)

    init(world: World) {
        self.world = world
        links = ClientLinks(world: world)
    }

    /// Makes the clients of the setup's workloads.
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
    }

    private func addUsers(_ workload: Workload) {
        let users = (0..<Int(workload["users"])).map { user in
            UserClient(
                world: world, client: clients.count + user, user: user, workload: workload)
        }
        users.forEach(add)
        add(AdminClient(world: world, workload: workload, users: users))
    }

    /// Adds a client, which begins at once.
    public func add(_ client: any SimulatedClient) {
        clients.append(client)
        links.begin(client)
    }

    /// The owner of the continuous backup; nil if the world has none.
    var archive: ArchiveChecker? { clients.lazy.compactMap { $0 as? ArchiveChecker }.first }

    func stop() { clients.forEach { $0.stop() } }

    /// Chance that is a client's own: what it draws changes nothing for others.
    func random(of client: Int) -> RandomStream {
        RandomStream(seed: world.setup.seed, .clients, number: UInt64(client + 1) << 32)
    }

    /// Watches must have heard of everything up to a revision.
    func requireRevision(_ revision: Int64) {
        for case let client as WatchClient in clients { client.requireRevision(revision) }
    }

    /// All watches ask how far they have seen everything.
    func requestProgress(reaching revision: Int64) {
        for case let client as WatchClient in clients {
            client.requestProgress(reaching: revision)
        }
    }

    /// A number that grows whenever a watch advances.
    var watchPosition: Int64 {
        clients.reduce(0) { $0 + (($1 as? WatchClient)?.position ?? 0) }
    }

    /// Whether a watch was not told yet.
    var awaitsProgress: Bool {
        clients.contains { ($0 as? WatchClient)?.awaitsProgress ?? false }
    }

    /// Watches that want to be told of progress from time to time wait for the next time.
    func expectProgressNotification() {
        for case let client as WatchClient in clients { client.expectProgressNotification() }
    }

    /// Whether one of them still waits.
    var awaitsProgressNotification: Bool {
        clients.contains { ($0 as? WatchClient)?.awaitsProgressNotification ?? false }
    }

    /// The world is over: lets go of its calls, which hold clients and processes, and of the clients.
    func release() {
        calls.forEach { $0.abandon() }
        calls.removeAll()
        clients.removeAll()
        links.release()
    }

    /// Whether any operation is under way.
    var isBusy: Bool { clients.contains { $0.isBusy } }

    // MARK: calls

    /// Opens a call on a member; without a token it is the administrator's.
    ///
    /// - Parameter needsLeader: the client wants its stream to end where there is no leader.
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

    /// Calls a unary method; the end comes once, with the message if there was one.
    func ask(
        _ machine: Int, _ method: Method, _ message: [UInt8], timeout: UInt64, token: String? = nil,
        _ end: @escaping (Reply) -> Void
    ) {
        var response: [UInt8]?
        var isOver = false
        let start = world.nodes[machine].servingProcess
        let call = call(machine, method, message, token: token) {
            response = $0
        } onEnd: { [world] status in
            guard !isOver else { return }
            isOver = true
            if status.code == .ok, let response { return end(.message(response)) }
            world.checkFailedRequest(status, on: world.nodes[machine], start: start)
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

    /// All that a client has under way with some machines breaks.
    func breakConnections(of client: Int, with machines: [Int]) {
        for call in calls where call.owner == client && machines.contains(call.machine) {
            call.reset()
        }
    }

    /// A process is gone: its calls break.
    func processEnded(_ process: MemberProcess) {
        for call in calls where call.isTaken(by: process) { call.connectionLost() }
    }

    /// A process is about to stop: it ends the calls that would go on for ever.
    func endStreams(on process: MemberProcess) {
        for call in calls where call.isTaken(by: process) { call.endStream() }
    }

    /// Whether a process has open watches whose clients asked for a leader.
    func hasWatches(needingLeaderOn process: MemberProcess) -> Bool {
        calls.contains {
            $0.needsLeader && $0.method == .watch && $0.isOpen && $0.isTaken(by: process)
        }
    }

    /// Whether a process still has calls to answer.
    func hasCalls(on process: MemberProcess) -> Bool {
        calls.contains { $0.isTaken(by: process) && $0.isOpen }
    }

    /// Asks a machine under the eyes of the history, so that the simulator's checkers judge the answer too.
    ///
    /// - Parameters:
    ///   - client: who asks, as violations and the trace name it; those of scenarios count from 0.
    ///   - machine: whom it asks, from 0 on; any member takes any request.
    ///   - timeout: after so many microseconds the client gives up, and will never know what became of the call.
    ///   - done: called once, with what the client learns.
    public func run(
        _ client: Int, _ machine: Int, _ request: Request, timeout: UInt64,
        _ done: @escaping (Operation.Outcome) -> Void
    ) {
        run(client, machine, request, message: nil, timeout: timeout, token: nil, done)
    }

    /// The same with what only the simulator's own clients need.
    ///
    /// - Parameter message: what is sent, where that says more than the request.
    func run(
        _ client: Int, _ machine: Int, _ request: Request, message: [UInt8]? = nil, timeout: UInt64,
        token: String? = nil, _ done: @escaping (Operation.Outcome) -> Void
    ) {
        links.note(client)
        guard isPartOfRun(client) else {
            // No member ever hears of it, so the history does not either.
            return world.schedule(after: Self.refusalMicroseconds) { [self] in
                done(.refused(at: world.now.microseconds, .other("excluded from the run")))
            }
        }
        let number = history.operations.count
        history.operations.append(
            Operation(
                client: client, number: number, member: world.nodes[machine].identity.memberID,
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
            earliestResponseTimes[number] = earliestResponseTime(of: machine, requestedAt: requestedAt)
            end(reply)
        }
    }

    /// Notes a compaction that a leader begins by itself, before anybody can see what it does.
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
                member: node.identity.memberID, invoked: world.now.microseconds, request: request))
    }

    /// The earliest time at which a leader can have given the answer to a keep-alive that arrives now; nil if nothing
    /// more is known than when the client asked.
    ///
    /// So it is where the member had to ask another one, was paused, or was elected meanwhile: the answer may have
    /// waited on its way for as long, and the next leader counts from its election.
    private func earliestResponseTime(of machine: Int, requestedAt: Moment) -> UInt64? {
        let node = world.nodes[machine]
        guard world.lastElectionTime < requestedAt, node.pausedUntil <= requestedAt, links.isUndisturbed(since: requestedAt),
            node.process?.replica.isLeading ?? false
        else { return nil }
        let isLate = world.setup.buggifyPoints.contains(.lateDelivery)
        let delay =
            SimulatedCall.latencyMax + world.setup.turnMicroseconds
            + (isLate ? MemberLoop.lateMicrosecondsMax : 0)
        let now = world.now.microseconds
        return now - min(now, delay)
    }

    /// Counts an operation that a client begins; false if it is left out.
    private func isPartOfRun(_ client: Int) -> Bool {
        guard client != Self.prober else { return true }
        defer { startedCount += 1 }
        return world.change.keepsOperation(startedCount)
    }

    /// What the trace calls an operation that a client has just begun: with what `--only` names it by.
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

    /// Renews on a stream of its own, which the client leaves with the first answer.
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
        call = self.call(machine, .leaseKeepAlive, message) {
            finish(.message($0))
        } onEnd: { [world] status in
            world.checkFailedRequest(status, on: world.nodes[machine], start: start)
            finish(.status(status))
        }
        world.schedule(after: timeout) { finish(.timeout) }
    }

    // MARK: operators

    func moveLeader() { operators.moveLeader() }
    func changeMembers() { operators.changeMembers() }
}

/// How a unary call ended.
enum Reply {
    case message([UInt8])
    case status(RPCStatus)
    /// The client gave up: it will never know.
    case timeout
}
