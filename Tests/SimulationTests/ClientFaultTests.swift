// ClientFaultTests.swift: faults that befall clients: what is held up comes later, in its order, and once.
// Belongs here: the effect of each word on one client. Never here: what checkers make of it (SeedTests.swift).

import Testing

@testable import Simulation

@Suite("client faults")
struct ClientFaultTests {
    /// Asks for a key each 100 ms, and notes when it was told.
    private final class Reader: SimulatedClient {
        let world: World
        var isBusy = false
        private(set) var responses: [Moment] = []
        private(set) var ticks: [Moment] = []
        /// The longest that any answer took.
        private(set) var longest: UInt64 = 0

        init(_ world: World) { self.world = world }

        func start() { tick() }
        func stop() {}

        private func tick() {
            ticks.append(world.now)
            let asked = world.now
            let read = RangeRead(KeySpan([1]), serializable: true)
            world.clients.run(7, 0, .range(read), timeout: .seconds(9)) { [self] outcome in
                guard case .answered = outcome else { return }
                responses.append(world.now)
                longest = max(longest, world.now.since(asked))
            }
            world.schedule(after: .milliseconds(100)) { [self] in tick() }
        }

        /// How long it heard nothing.
        var silence: UInt64 {
            zip(responses, responses.dropFirst()).map { $1.since($0) }.max() ?? 0
        }
    }

    /// Runs a reader for ten seconds; `befall` has something happen to it in the middle.
    private func reader(_ befall: (World, Int, Moment) -> Void) throws -> Reader {
        let scenario = try ScenarioParser.parse(
            "members 1\nworkload kv clients=0\nfault clientpause every 1s last 1s", file: "a.txt")
        var setup = Swarm.setup(scenario, seed: 1)
        setup.rules = scenario.rules
        let world = World(setup: setup, keepsLines: false)
        defer { world.release() }
        world.bootstrap()
        world.run(until: Moment(microseconds: .seconds(5)))
        let reader = Reader(world)
        world.clients.add(reader)
        world.run(until: Moment(microseconds: .seconds(10)))
        befall(world, world.clients.links.count - 1, Moment(microseconds: .seconds(13)))
        world.run(until: Moment(microseconds: .seconds(16)))
        return reader
    }

    @Test("fault: a client that stands still does nothing, and then goes on")
    func pause() throws {
        let reader = try reader { $0.clients.links.pause($1, until: $2) }
        let pauses = zip(reader.ticks, reader.ticks.dropFirst()).map { $1.since($0) }
        #expect(pauses.filter { $0 > .milliseconds(150) }.count == 1)
        #expect(reader.silence >= .milliseconds(2900) && reader.silence < .milliseconds(3200))
        #expect(reader.responses == reader.responses.sorted())
    }

    @Test("fault: what a client asks while it is cut off is answered once it is not")
    func cut() throws {
        let reader = try reader { $0.clients.links.cut($1, from: [0], until: $2) }
        // It goes on asking, and has as many answers in the end.
        #expect(reader.ticks.count > 100)
        #expect(reader.silence >= .milliseconds(2900) && reader.silence < .milliseconds(3200))
        #expect(reader.ticks.count - reader.responses.count <= 2)
    }

    @Test("fault: a slow way takes its time in both directions")
    func slow() throws {
        let reader = try reader { $0.clients.links.slow($1, by: .milliseconds(400), until: $2) }
        #expect(reader.longest >= .milliseconds(800) && reader.longest < .milliseconds(900))
    }

    @Test("fault: of clients it leaves all others alone, and is over with the other faults")
    func batch() throws {
        let scenario = try ScenarioParser.parse(
            """
            members 3
            duration 6s
            workload kv clients=3
            workload watch clients=1
            workload lease clients=1
            fault clientcut every 100ms..1s last 100ms..5s
            fault clientslow every 100ms..1s last 100ms..5s
            fault clientpause every 100ms..1s last 100ms..5s
            faults all
            """, file: "clients.txt")
        for seed in UInt64(1)...3 {
            let world = SimulationRun.world(scenario, seed: seed)
            #expect(world.failure == nil, "seed \(seed): \(world.failure?.text ?? "")")
            for kind in [FaultKind.clientCut, .clientSlow, .clientPause] {
                #expect(world.faults.counts[kind.rawValue] > 0)
            }
        }
    }
}
