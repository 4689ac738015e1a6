// TreeClient.swift: a client of API v2 that uses keys, in-order keys, listings, and waits from past indexes.
// Belongs here: generating and recording requests. Never here: checking responses (Checkers/TreeChecker.swift).

@testable import Calls
@testable import Etcd
@testable import Member
@testable import Services
@testable internal import V2Store

/// One client, with one request at a time.
final class TreeClient: SimulatedClient {
    private unowned(unsafe) let world: World
    private let number: Int
    private let workload: Workload
    private var machine: Int
    private var count = 0
    private var isStopped = false
    private(set) var isBusy = false
    /// The index in the last successful response.
    private var index: Int64 = 0

    private static let timeout: UInt64 = .seconds(5)
    private static let queue = "/queue"
    private static let client = V2Client(
        credentials: Credentials(token: nil, commonName: "root"), load: nil)

    init(world: World, number: Int, workload: Workload) {
        self.world = world
        self.number = number
        self.workload = workload
        machine = number % world.setup.members
    }

    func start() { think() }

    func stop() { isStopped = true }

    private func think() {
        world.schedule(after: world.clientRandom.heavyTail(mean: workload["think"])) { [self] in
            guard !isStopped else { return }
            isBusy = true
            if world.clientRandom.chance(percent: 15) { wait() } else { sendRequest() }
        }
    }

    private func finish(gotResponse: Bool) {
        isBusy = false
        if !gotResponse { machine = world.clientRandom.below(world.nodes.count) }
        think()
    }

    // MARK: requests

    private var directory: String { "/d\(world.clientRandom.below(2))" }

    private var key: String { "\(directory)/k\(world.clientRandom.below(Int(workload["keys"])))" }

    private func freshValue() -> String {
        count += 1
        return "\(number).\(count)"
    }

    /// A recently written value, so that compare-and-swap sometimes succeeds.
    private var someValue: String {
        let writers = world.clients.tree.calls.suffix(8).compactMap { $0.request.value }
        return world.clientRandom.pick(writers) ?? "none"
    }

    private func choice() -> (path: String, request: TreeHistory.Request) {
        switch world.clientRandom.below(20) {
        case 0..<4: return (key, .set(value: freshValue(), timeToLive: nil))
        case 4..<7:
            let seconds = 1 + UInt64(world.clientRandom.below(Int(workload["ttl"])))
            return (key, .set(value: freshValue(), timeToLive: seconds))
        case 7: return (key, .create(value: freshValue()))
        case 8: return (key, .update(value: freshValue()))
        case 9..<11: return (key, .swap(value: freshValue(), expected: someValue))
        case 11: return (Self.queue, .append(value: freshValue()))
        case 12: return (key, .delete)
        case 13 where world.clientRandom.chance(percent: 30): return (directory, .clear)
        case 13..<15: return (directory, .read(isLocal: world.clientRandom.chance(percent: 50)))
        default: return (key, .read(isLocal: world.clientRandom.chance(percent: 50)))
        }
    }

    private func sendRequest() {
        let (path, request) = choice()
        let callIndex = world.clients.tree.calls.count
        world.clients.tree.calls.append(
            TreeHistory.Call(
                client: number, path: path, request: request, invoked: world.now.microseconds))
        var isOver = false
        let end: (TreeHistory.Outcome) -> Void = { [self] outcome in
            guard !isOver else { return }
            isOver = true
            world.clients.tree.calls[callIndex].outcome = outcome
            world.clients.tree.calls[callIndex].ended = world.now.microseconds
            if case .responded(let index, let body) = outcome {
                self.index = index
                world.trace.mix(body)
            }
            finish(gotResponse: outcome != .unknown && outcome != .undelivered)
        }
        connect { [self] router in
            Self.send(request, path, to: router) { [self] result in
                let outcome = Self.outcome(of: result)
                world.schedule(after: latency()) { end(outcome) }
            }
        } orElse: {
            end(.undelivered)
        }
        world.schedule(after: Self.timeout) { end(.unknown) }
    }

    private static func outcome(of result: Result<V2Response, RPCStatus>) -> TreeHistory.Outcome {
        guard case .success(let response) = result else { return .unknown }
        if let error = response.error {
            return .refused(index: error.index, code: error.code.rawValue)
        }
        return .responded(index: response.index, body: response.body.array)
    }

    private static func send(
        _ request: TreeHistory.Request, _ path: String, to router: RequestRouter,
        _ report: @escaping (Result<V2Response, RPCStatus>) -> Void
    ) {
        let v2Path = V2Path(.keys, text: path.utf8)
        if case .read(let isLocal) = request {
            _ = router.readV2(
                v2Path, need(v2Path), isRecursive: false, isLinearizable: !isLocal, by: client,
                report)
            return
        }
        var command = V2Command(.put, path: v2Path)
        command.value = Bytes(Array((request.value ?? "").utf8))
        switch request {
        case .set(_, let timeToLive): command.timeToLive = timeToLive
        case .create: command.previousExists = false
        case .update: command.previousExists = true
        case .swap(_, let expected): command.previousValue = Bytes(Array(expected.utf8))
        case .append: command.action = .post
        case .delete: command.action = .delete
        case .clear:
            command.action = .delete
            command.isRecursive = true
        case .read: break
        }
        _ = router.changeV2(command, by: client, report)
    }

    private static func need(_ path: V2Path) -> V2AccessRequirement {
        V2AccessRequirement(path, endsWithSlash: false, isWriting: false, isRecursive: false)
    }

    // MARK: waits

    /// Waits for a change, starting up to 20 indexes in the past.
    private func wait() {
        let isRecursive = world.clientRandom.chance(percent: 50)
        let path = isRecursive ? directory : key
        let from = max(1, index + 1 - Int64(world.clientRandom.below(20)))
        var isOver = false
        var begun: (watch: V2Watch, router: RequestRouter)?
        let end: ([UInt8]?) -> Void = { [self] body in
            guard !isOver else { return }
            isOver = true
            if let begun { begun.router.v2.remove(begun.watch) }
            begun = nil
            if let body {
                world.clients.tree.waits.append(
                    TreeHistory.Wait(
                        client: number, path: path, isRecursive: isRecursive, from: from,
                        body: body))
            }
            finish(gotResponse: body != nil)
        }
        connect { [self] router in
            do throws(CallFailure) {
                let v2Path = V2Path(.keys, text: path.utf8)
                let refusal = try router.v2.begin(
                    V2WatchFilter(v2Path, isRecursive: isRecursive), Self.need(v2Path),
                    by: Self.client,
                    from: from, isStream: false, begin: { _, watch in begun = (watch, router) },
                    send: { [self] body in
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
        world.schedule(after: Self.timeout) { end(nil) }
    }

    // MARK: connection

    private func latency() -> UInt64 { 50 + world.clientRandom.heavyTail(mean: 100) }

    /// Runs `body` on the member's router after a network delay, or `refused` if the member is not serving.
    private func connect(
        _ body: @escaping (RequestRouter) -> Void, orElse refused: @escaping () -> Void
    ) {
        let node = world.nodes[machine]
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
            let loop = world.clientRandom.pick(process.loops)
        else { return refused() }
        body(loop.router)
    }
}
