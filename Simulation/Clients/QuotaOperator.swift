// QuotaOperator.swift: a simulated administrator who sets, changes and removes quota rules.
// Belongs here: the rules, the keys under them, provoking discarded batches. Never here: checks (World+Quotas.swift).

@testable import Etcd

/// The settings of a world that has quota rules.
struct QuotaRuleSetup {
    /// The mean pause between two changes of the rules.
    let pauseMicroseconds: UInt64
    /// The share of the processes started during the faults that imitate a release without quota rules.
    let olderReleasePercent: UInt64
}

/// Changes one rule at a time, and has a random member's usage checked before each change.
final class QuotaOperator: SimulatedClient {
    private typealias Scope = (prefix: String, isPerChild: Bool)

    /// The directories over which the keys of the `kv` and `watch` workloads are spread.
    static let directories = ["k/", "k/a/", "k/b/", "k/a/x/", "k/a/y/"]
    /// The members' limit on the changes of one request, low enough for a transaction to exceed it.
    static let changesPerRequestMax = 64
    /// Nested, adjacent and equal prefixes; the last one covers the keys of the `lease` workload.
    private static let scopes: [Scope] = [
        ("k", false), ("k/", true), ("k/a/", false), ("k/a/", true), ("k/a/x", false),
        ("k/b/", false), ("lease", false),
    ]

    private unowned(unsafe) let world: World
    private let pause: UInt64
    private var random: RandomStream
    /// The only scope whose limits clients can reach, so that a refusal of any other key is a violation.
    private let limited: Scope
    private var isStopped = false
    private(set) var isBusy = false

    init(world: World, number: Int, setup: QuotaRuleSetup) {
        var random = world.clients.randomStream(of: number)
        self.world = world
        pause = setup.pauseMicroseconds
        limited = Self.scopes[random.below(Self.scopes.count)]
        self.random = random
    }

    func start() {
        world.shortage.limitedPrefix = Array(limited.prefix.utf8)
        scheduleNext()
    }

    func stop() { isStopped = true }

    private func scheduleNext() {
        world.schedule(after: random.heavyTail(mean: pause)) { [self] in
            guard !isStopped else { return }
            if random.chance(percent: 10) { discardBatch() }
            changeRule()
        }
    }

    /// Sends a transaction that fails at its last put, so that the leader discards a batch that it has already counted.
    ///
    /// The transaction is not in the history, so the history checkers would report any of its puts that took effect.
    private func discardBatch() {
        let puts = (0...Self.changesPerRequestMax).map { TxnStep.put(Put(world.setup.key($0), [])) }
        let request = Request.txn(Txn(success: puts))
        let machine = random.below(world.nodes.count)
        world.clients.ask(machine, .txn, request.encoded, timeout: .seconds(1)) { _ in }
    }

    private func changeRule() {
        world.checkQuotaUsage(on: world.nodes[random.below(world.nodes.count)])
        let scope = Self.scopes[random.below(Self.scopes.count)]
        var request = QuotaRequest.empty
        request.action = random.chance(percent: 35) ? .remove : .set
        request.rule.prefix = Bytes(scope.prefix)
        request.rule.isPerChild = scope.isPerChild
        let minimum: UInt64 = scope == limited ? 1 : 1 << 40
        request.rule.bytesMax = Int64(minimum + random.within(0...20_000))
        request.rule.keysMax =
            random.chance(percent: 50) ? Int64(minimum + random.within(0...5)) : 0
        // The random size also chooses the kinds of limits.
        request.rule.isSoft = request.rule.bytesMax % 3 == 0
        if request.rule.bytesMax % 2 == 0 {
            request.rule.currentBytesMax = request.rule.bytesMax / 4
        }
        let machine = random.below(world.nodes.count)
        world.note(
            "\(request.action == .set ? "set" : "remove") the quota rule on "
                + "\(scope.isPerChild ? "each child of " : "")\(scope.prefix)", on: machine)
        isBusy = true
        world.clients.ask(machine, .quota, request.encoded(), timeout: .seconds(1)) { [self] _ in
            isBusy = false
            scheduleNext()
        }
    }
}
