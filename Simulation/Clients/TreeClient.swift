// TreeClient.swift: a client of API v2: keys, keys in order, lists, and waits that begin in the past.
// Belongs here: what it asks, on which member, and what came of it. Never here: judging (Checkers/TreeChecker.swift).

@testable import Calls
@testable import Etcd
@testable import Member
@testable import Services

/// One client, with one request at a time.
final class TreeClient: SimulatedClient {
    private unowned(unsafe) let world: World
    private let number: Int
    private let workload: Workload
    private var place: Int
    private var count = 0
    private var isStopped = false
    private(set) var isBusy = false
    /// Of the last change that it was told of.
    private var index: Int64 = 0

    /// How long it waits for an answer.
    private static let patience: UInt64 = .seconds(5)
    private static let queue = "/queue"
    private static let client = V2Client(
        credentials: Credentials(token: nil, commonName: "root"), load: nil)

    init(world: World, number: Int, workload: Workload) {
        self.world = world
        self.number = number
        self.workload = workload
        place = number % world.setup.members
    }

    func start() { think() }

    func stop() { isStopped = true }

    private func think() {
        world.schedule(after: world.clientDice.heavyTail(mean: workload["think"])) { [self] in
            guard !isStopped else { return }
            isBusy = true
            if world.clientDice.chance(percent: 15) { wait() } else { ask() }
        }
    }

    private func finish(isAnswered: Bool) {
        isBusy = false
        if !isAnswered { place = world.clientDice.below(world.nodes.count) }
        think()
    }

    // MARK: requests

    private var directory: String { "/d\(world.clientDice.below(2))" }

    private var key: String { "\(directory)/k\(world.clientDice.below(Int(workload["keys"])))" }

    private func freshValue() -> String {
        count += 1
        return "\(number).\(count)"
    }

    /// A value that a key may have now.
    private var someValue: String {
        let writers = world.clients.tree.calls.suffix(8).compactMap { $0.request.value }
        return world.clientDice.pick(writers) ?? "none"
    }

    private func choice() -> (path: String, request: TreeHistory.Request) {
        switch world.clientDice.below(20) {
        case 0..<4: return (key, .set(value: freshValue(), timeToLive: nil))
        case 4..<7:
            let seconds = 1 + UInt64(world.clientDice.below(Int(workload["ttl"])))
            return (key, .set(value: freshValue(), timeToLive: seconds))
        case 7: return (key, .create(value: freshValue()))
        case 8: return (key, .update(value: freshValue()))
        case 9..<11: return (key, .swap(value: freshValue(), former: someValue))
        case 11: return (Self.queue, .append(value: freshValue()))
        case 12: return (key, .delete)
        case 13 where world.clientDice.chance(percent: 30): return (directory, .clear)
        case 13..<15: return (directory, .read(isLocal: world.clientDice.chance(percent: 50)))
        default: return (key, .read(isLocal: world.clientDice.chance(percent: 50)))
        }
    }

    private func ask() {
        let (path, request) = choice()
        let tree = world.clients.tree.calls.count
        world.clients.tree.calls.append(
            TreeHistory.Call(
                client: number, path: path, request: request, invoked: world.now.microseconds))
        var isOver = false
        let end: (TreeHistory.Outcome) -> Void = { [self] outcome in
            guard !isOver else { return }
            isOver = true
            world.clients.tree.calls[tree].outcome = outcome
            world.clients.tree.calls[tree].ended = world.now.microseconds
            if case .answered(let index, let body) = outcome {
                self.index = index
                world.trace.mix(body)
            }
            finish(isAnswered: outcome != .unknown && outcome != .unheard)
        }
        reach { [self] front in
            Self.send(request, path, to: front) { [self] result in
                let outcome = Self.outcome(of: result)
                world.schedule(after: latency()) { end(outcome) }
            }
        } orElse: {
            end(.unheard)
        }
        world.schedule(after: Self.patience) { end(.unknown) }
    }

    private static func outcome(of result: Result<V2Answer, RPCStatus>) -> TreeHistory.Outcome {
        guard case .success(let answer) = result else { return .unknown }
        if let error = answer.error {
            return .refused(index: error.index, code: error.code.rawValue)
        }
        return .answered(index: answer.index, body: answer.body.array)
    }

    private static func send(
        _ request: TreeHistory.Request, _ path: String, to front: RequestRouter,
        _ report: @escaping (Result<V2Answer, RPCStatus>) -> Void
    ) {
        let place = V2Path(.keys, path.utf8)
        if case .read(let isLocal) = request {
            _ = front.readV2(
                place, need(place), isRecursive: false, isLinearizable: !isLocal, by: client,
                report)
            return
        }
        var command = V2Command(.put, place)
        command.value = Bytes(Array((request.value ?? "").utf8))
        switch request {
        case .set(_, let timeToLive): command.timeToLive = timeToLive
        case .create: command.previousExists = false
        case .update: command.previousExists = true
        case .swap(_, let former): command.previousValue = Bytes(Array(former.utf8))
        case .append: command.action = .post
        case .delete: command.action = .delete
        case .clear: (command.action, command.isRecursive) = (.delete, true)
        case .read: break
        }
        _ = front.changeV2(command, by: client, report)
    }

    private static func need(_ path: V2Path) -> V2Need {
        V2Need(path, endsWithSlash: false, isWriting: false, isRecursive: false)
    }

    // MARK: waits

    /// Waits for a change from the last one on that it knows, which may be past by now.
    private func wait() {
        let isRecursive = world.clientDice.chance(percent: 50)
        let path = isRecursive ? directory : key
        let from = max(1, index + 1 - Int64(world.clientDice.below(20)))
        var isOver = false
        var begun: (watch: V2Watch, front: RequestRouter)?
        let end: ([UInt8]?) -> Void = { [self] body in
            guard !isOver else { return }
            isOver = true
            if let begun { begun.front.v2.remove(begun.watch) }
            begun = nil
            if let body {
                world.clients.tree.waits.append(
                    TreeHistory.Wait(
                        client: number, path: path, isRecursive: isRecursive, from: from,
                        body: body))
            }
            finish(isAnswered: body != nil)
        }
        reach { [self] front in
            do throws(CallFailure) {
                let place = V2Path(.keys, path.utf8)
                let refusal = try front.v2.begin(
                    V2Interest(place, isRecursive: isRecursive), Self.need(place), by: Self.client,
                    from: from, isStream: false, begin: { _, watch in begun = (watch, front) },
                    tell: { [self] body in
                        world.schedule(after: latency()) { end(body) }
                        return true
                    }, end: {})
                if refusal != nil { end(nil) }
            } catch {
                end(nil)
            }
        } orElse: {
            end(nil)
        }
        world.schedule(after: Self.patience) { end(nil) }
    }

    // MARK: the way

    private func latency() -> UInt64 { 50 + world.clientDice.heavyTail(mean: 100) }

    /// Comes to a member a little later, as a connection would.
    private func reach(
        _ body: @escaping (RequestRouter) -> Void, orElse refused: @escaping () -> Void
    ) {
        let node = world.nodes[place]
        world.schedule(after: latency()) { [self] in
            guard !world.isPaused(node) else {
                return node.parked.append { [self] in arrive(at: node, body, refused) }
            }
            arrive(at: node, body, refused)
        }
    }

    private func arrive(
        at node: SimulatedNode, _ body: (RequestRouter) -> Void, _ refused: () -> Void
    ) {
        guard let process = node.process, process.servesClients,
            let loop = world.clientDice.pick(process.loops)
        else { return refused() }
        body(loop.front)
    }
}
