// KVClient.swift: a client of the KV service with one operation in flight at a time.
// Belongs here: generating requests, switching members. Never here: checking responses (Checkers/).

/// Puts, gets, deletes and transactions over a few keys.
final class KVClient: SimulatedClient {
    private unowned(unsafe) let world: World
    private let number: Int
    private let keys: Int
    private let pause: UInt64
    private let size: UInt64
    /// The relative frequencies of puts, reads, transactions and deletes.
    private let weights: [UInt64]
    private var machine: Int
    private var count = 0
    private var isStopped = false
    private(set) var isBusy = false

    init(world: World, number: Int, workload: Workload) {
        self.world = world
        self.number = number
        keys = max(1, Int(workload["keys"]))
        pause = workload["think"]
        size = workload["size"]
        weights = ["put", "get", "txn", "delete"].map { workload[$0] }
        machine = number % world.setup.members
    }

    func start() { think() }

    func stop() { isStopped = true }

    private func think() {
        let pause = world.clientRandom.heavyTail(mean: pause)
        world.schedule(after: pause) { [self] in
            guard !isStopped else { return }
            act()
        }
    }

    private func act() {
        isBusy = true
        count += 1
        let timeout = world.clientRandom.within(UInt64.seconds(1)...UInt64.seconds(8))
        world.clients.run(number, machine, request(), timeout: timeout) { [self] outcome in
            isBusy = false
            if case .answered(_, let response) = outcome { note(response) } else { switchMachine() }
            if !isStopped { think() }
        }
    }

    private func note(_ response: Response) {
        guard case .txn(let succeeded, _) = response.body else { return }
        world.marks.reach(succeeded ? .txnSucceeded : .txnFailed)
    }

    private func switchMachine() { machine = world.clientRandom.below(world.nodes.count) }

    // MARK: requests

    private func request() -> Request {
        var draw = world.clientRandom.within(0...max(1, weights.reduce(0, +)) - 1)
        var choice = 0
        while choice < 3, draw >= weights[choice] {
            draw -= weights[choice]
            choice += 1
        }
        switch choice {
        case 0: return .put(put(key()))
        case 1: return .range(range())
        case 2: return .txn(txn())
        default: return .deleteRange(removal())
        }
    }

    private func key() -> [UInt8] { name(world.clientRandom.below(keys)) }

    private func name(_ key: Int) -> [UInt8] { world.setup.key(key) }

    private func put(_ key: [UInt8]) -> Put {
        var value = Array("\(number).\(count).\(world.clientRandom.below(1000))".utf8)
        if size > 0 {
            let size = Int(world.clientRandom.within(0...size))
            value += count % 4 == 0 ? Self.noise(size, count) : Self.text(size, of: key)
        }
        var put = Put(key, value)
        put.previous = world.clientRandom.chance(percent: 30)
        put.ignoreLease = world.clientRandom.chance(percent: 5)
        if world.clientRandom.chance(percent: 5) {
            put.ignoreValue = true
            put.value = []
        }
        return put
    }

    /// Returns bytes that cycle through all 256 values, so that `ValueCodec.looksRandom` holds for many sizes.
    private static func noise(_ size: Int, _ count: Int) -> [UInt8] {
        (0..<size).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ count) }
    }

    /// Returns a prefix of a pseudorandom text seeded by the key, so that the key's versions resemble each other.
    private static func text(_ size: Int, of key: [UInt8]) -> [UInt8] {
        var state = key.reduce(UInt32(1)) { $0 &* 31 &+ UInt32($1) }
        return (0..<size).map { _ in
            state = state &* 1_664_525 &+ 1_013_904_223
            return UInt8(ascii: "a") + UInt8(state >> 30)
        }
    }

    private func range() -> RangeRead {
        var read = RangeRead(KeySpan(key()))
        if world.clientRandom.chance(percent: 40) {
            read.span = KeySpan(Array("k".utf8), end: Array("l".utf8))
            if world.clientRandom.chance(percent: 30) { read.limit = 3 }
        }
        read.serializable = world.clientRandom.chance(percent: 15)
        read.countOnly = world.clientRandom.chance(percent: 5)
        read.keysOnly = world.clientRandom.chance(percent: 5)
        let newest = world.clients.newestRevision
        if newest > 2, world.clientRandom.chance(percent: 15) {
            read.revision = newest - Int64(world.clientRandom.below(Int(min(newest - 1, 50))))
        }
        return read
    }

    private func removal() -> DeleteRange {
        var span = KeySpan(key())
        if world.clientRandom.chance(percent: 10) {
            span = KeySpan(name(0), end: name(keys / 2))
        }
        return DeleteRange(span, previous: world.clientRandom.chance(percent: 50))
    }

    private func txn() -> Txn {
        let first = world.clientRandom.below(keys)
        let second = (first + 1) % keys
        guard first != second else {
            return Txn(compares: [condition(first)], success: [.put(put(name(first)))])
        }
        return Txn(
            compares: [condition(first)],
            success: [.put(put(name(first))), .put(put(name(second)))],
            failure: [.range(inner()), .deleteRange(DeleteRange(KeySpan(name(second))))])
    }

    /// Returns a random read for a step of a transaction, with `serializable` off.
    private func inner() -> RangeRead {
        var read = range()
        read.serializable = false
        return read
    }

    private func condition(_ key: Int) -> Compare {
        let span = KeySpan(name(key))
        let relations = Compare.Relation.allCases
        let relation = relations[world.clientRandom.below(relations.count)]
        let number = Int64(world.clientRandom.below(3))
        switch world.clientRandom.below(5) {
        case 0: return Compare(span, relation, .version(number))
        case 1:
            return Compare(
                span, relation, .modRevision(max(0, world.clients.newestRevision - number)))
        case 2: return Compare(span, relation, .createRevision(0))
        case 3: return Compare(span, relation, .lease(0))
        // A value begins with its writer's client number, so stored values sort on both sides of this operand.
        default: return Compare(span, relation, .value(Array("\(self.number).5".utf8)))
        }
    }
}
