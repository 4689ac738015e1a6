// HarnessExampleTests.swift: the worked example of Documentation/internals/Simulation.md: a counter that clients raise.
// Belongs here: one workload, one checker, one planted bug, whose word ends a run, and a failing seed that is looked
// into, as somebody else would write them.

import Glibc
import Testing

@testable import Simulation

/// Raises a counter, one at a time: reads it, then writes one more if nobody else did meanwhile.
final class CounterClient: SimulatedClient {
    static let key = Array("counter".utf8)

    private let world: World
    private let number: Int
    private var isStopped = false
    private(set) var isBusy = false
    /// Raises that were acknowledged, and those of which nobody knows.
    private(set) var done = 0
    private(set) var unknown = 0

    init(world: World, number: Int) {
        self.world = world
        self.number = number
    }

    func start() { later() }

    func stop() { isStopped = true }

    private func later() {
        world.schedule(after: world.clientRandom.heavyTail(mean: .milliseconds(20))) { [self] in
            if !isStopped { read() }
        }
    }

    private func ask(_ request: Request, _ done: @escaping (Operation.Outcome) -> Void) {
        isBusy = true
        let place = world.clientRandom.below(world.nodes.count)
        world.clients.run(number, place, request, timeout: .seconds(3)) { [self] outcome in
            isBusy = false
            done(outcome)
            if !isBusy { later() }
        }
    }

    /// Reads what the member itself has, as the condition of the write that follows notices what was too old.
    ///
    /// A leader that is cut off answers this as well, so the clients meet it also while it still accepts writes.
    private func read() {
        ask(.range(RangeRead(KeySpan(Self.key), serializable: true))) { [self] outcome in
            guard case .answered(_, let response) = outcome,
                case .range(let range) = response.body
            else { return }
            raise(range.keyValues.first)
        }
    }

    private func raise(_ current: KeyValue?) {
        let value = Int(String(decoding: current?.value ?? [], as: UTF8.self)) ?? 0
        let condition = Compare(
            KeySpan(Self.key), .equal, .modRevision(current?.modRevision ?? 0))
        let raise = Put(Self.key, Array("\(value + 1)".utf8))
        ask(.txn(Txn(compares: [condition], success: [.put(raise)]))) { [self] outcome in
            switch outcome {
            case .answered(_, let response):
                if case .txn(succeeded: true, _) = response.body { done += 1 }
            case .refused: break
            case .unknown: unknown += 1
            }
        }
    }
}

@Suite("harness", .serialized)
struct HarnessExampleTests {
    /// A planted bug is there for all worlds of the process: this one must have it to itself.
    private static var isAlone: Bool {
        !PlantedBug.all.isEmpty && getenv("MARTLET_PLANT") != nil
    }

    /// Adds the clients and the check of what they did: for each world anew, as a seed may run many times.
    private static func prepare(_ world: World) {
        let clients = (0..<3).map { CounterClient(world: world, number: 100 + $0) }
        clients.forEach(world.clients.add)
        world.checks.append { _, contents in
            let done = clients.reduce(0) { $0 + $1.done }
            let most = clients.reduce(done) { $0 + $1.unknown }
            for content in contents {
                let found = content.keyValues.first { $0.key == CounterClient.key }
                let value = Int(String(decoding: found?.value ?? [], as: UTF8.self)) ?? 0
                guard !(done...most).contains(value) else { continue }
                return Failure(rule: "counter", text: "\(value) after \(done) to \(most) raises")
            }
            return done > 0 ? nil : Failure(rule: "counter", text: "nobody raised it")
        }
    }

    private func run(seed: UInt64) throws -> World {
        let scenario = try ScenarioParser.parse(
            """
            duration 5s..8s
            workload kv clients=1 keys=2
            fault crash every 500ms..2s last 10ms..1s
            fault isolate every 500ms..2s last 100ms..2s
            """, file: "counter.txt")
        return SimulationRun.world(scenario, seed: seed, prepare: Self.prepare)
    }

    /// What ends a run of some seconds in which nothing breaks.
    private func calmFailure(_ prepare: (World) -> Void) throws -> Failure? {
        let scenario = try ScenarioParser.parse(
            "duration 5s\nworkload kv clients=1 keys=2", file: "calm.txt")
        return SimulationRun.world(scenario, seed: 1, prepare: prepare).failure
    }

    @Test("harness: a workload and a checker of one's own hold over seeds")
    func counter() throws {
        for seed in UInt64(1)...3 {
            let world = try run(seed: seed)
            #expect(world.failure == nil, "seed \(seed): \(world.failure?.text ?? "")")
        }
    }

    @Test("harness: one's own checker finds a planted bug", .enabled(if: Self.isAlone))
    func planted() throws {
        PlantedBug.plant(PlantedBug.all.first { $0.name == "commitByMinority" })
        defer { PlantedBug.plant(nil) }
        // Leaders that are cut off go on for a moment, while others are elected.
        let scenario = try ScenarioParser.parse(
            """
            members 3
            duration 20s
            election 150ms
            workload kv clients=1 keys=2
            fault isolate every 1s..2s last 1s..3s
            faults all
            """, file: "planted.txt")
        let prepare: (World) -> Void = { world in
            Self.prepare(world)
            // Else the simulator's own rules end the run before the check is asked.
            world.checkScope = .ownChecks
        }
        // More than half of the seeds show it: a change of the store, which deals all chances anew, can't hide it.
        let isFound = (UInt64(1)...12).contains { seed in
            SimulationRun.world(scenario, seed: seed, prepare: prepare).failure?.rule == "counter"
        }
        #expect(isFound)
    }

    @Test("harness: only one's own checks end a run that says so")
    func ownChecks() throws {
        for (judges, rule) in [(CheckScope.all, "theirs"), (.ownChecks, "mine")] {
            let failure = try calmFailure { world in
                world.checkScope = judges
                world.checks.append { _, contents in
                    contents.count > 2 ? Failure(rule: "mine", text: "") : nil
                }
                world.schedule(after: .seconds(1)) { [unowned world] in world.fail("theirs", "") }
            }
            #expect(failure?.rule == rule)
        }
    }

    /// Puts a key past `ClientGroup.run`, as the Lock and Election services do for their clients.
    private static func writeUnseen(_ world: World) {
        let put = Request.put(Put(Array("unseen".utf8), Array("1".utf8)))
        world.clients.ask(0, put.method, put.encoded, timeout: .seconds(1)) { [unowned world] in
            if case .message = $0 { return }
            world.schedule(after: .milliseconds(100)) { [unowned world] in
                Self.writeUnseen(world)
            }
        }
    }

    @Test("harness: what no history has is held against the store unless a run says otherwise")
    func unseen() throws {
        for (judges, isClean) in [(CheckScope.all, false), (.allButHistory, true)] {
            let failure = try calmFailure { world in
                world.checkScope = judges
                Self.writeUnseen(world)
            }
            #expect((failure == nil) == isClean, "\(failure?.text ?? "")")
        }
    }

    @Test("harness: a failing seed is made smaller with the same clients and checks, and drawn")
    func minimised() throws {
        let scenario = try ScenarioParser.parse(
            """
            duration 2s
            workload kv clients=1 keys=2
            fault crash every 100ms..200ms last 10ms..100ms
            fault isolate every 100ms..200ms last 100ms..200ms
            faults all
            """, file: "smaller.txt")
        // Stands for a rule that breaks whenever a machine was cut off before.
        let prepare: (World) -> Void = { world in
            Self.prepare(world)
            world.schedule(after: .seconds(1)) { [unowned world] in
                guard world.faults.counts[FaultKind.partition.rawValue] > 0 else { return }
                world.fail("example", "a machine was cut off")
            }
        }
        let smaller = Minimizer.minimize(scenario, seed: 1, runsMax: 60, prepare: prepare)
        #expect((smaller.faults ?? []).map(\.keyword) == [FaultKeyword.isolate], "\(smaller)")
        #expect(smaller.workloads == [] && smaller.operations == [], "\(smaller)")
        let world = SimulationRun.world(
            scenario, seed: 1, change: smaller, keepsLines: true, prepare: prepare)
        #expect(world.failure?.rule == "example")
        #expect(world.faults.counts[FaultKind.partition.rawValue] == 1)
        #expect(world.faults.counts[FaultKind.crash.rawValue] == 0)
        #expect(!world.traceText.isEmpty && !Picture.html(of: world).isEmpty)
    }

    @Test("harness: a world is gone with its clients once nobody looks at it")
    func lifetime() throws {
        let remains = Remains(world: try run(seed: 1))
        let isGone = remains.world == nil
        #expect(isGone)
    }

    private struct Remains {
        weak var world: World?
    }
}
