// ServiceTests.swift: what a healed cluster owes its clients is asked for, and what it does not keep ends the run.
// Belongs here: streams that end or should, notices of watches, a leader that dies. Never here: what clients see of a
// whole run (SeedTests.swift).

import Testing

@testable import Etcd
@testable import Member
@testable import Services
@testable import Simulation

@Suite("service")
struct ServiceTests {
    /// A cluster of three that has a leader, and of which no client asks anything.
    private func quiet(_ change: (inout WorldSetup) -> Void = { _ in }) -> World {
        var setup = WorldSetup(seed: 1)
        change(&setup)
        let world = World(setup: setup, keepsLines: false)
        world.bootstrap()
        world.run(until: Moment(microseconds: .seconds(10)))
        return world
    }

    /// Opens a watch on a machine.
    private func watch(_ world: World, _ place: Int, needsLeader: Bool = false) -> SimulatedCall {
        var request = WatchCreateRequest()
        request.key = Bytes([1])
        let call = world.clients.call(
            place, .watch, WatchRequest.create(request).encoded(), needsLeader: needsLeader,
            onMessage: { _ in }, onEnd: { _ in })
        world.run(until: world.now.after(microseconds: .seconds(1)))
        return call
    }

    /// Cuts a machine off from all others.
    private func isolate(_ place: Int, in world: World) {
        let network: Network = world.network
        for other in world.nodes.indices where other != place {
            network.block(from: place, to: other, resets: false)
            network.block(from: other, to: place, resets: false)
        }
    }

    @Test("stream end: a server that ends watches has a reason for it")
    func reasons() throws {
        let excuses: [(MemberProcess) -> Void] = [
            { _ in }, { $0.acceptsCalls = false }, { $0.status.raft.isLearner = true },
            { $0.node.disk.faults.readErrors = 1 },
        ]
        for (number, excuse) in excuses.enumerated() {
            let world = quiet()
            defer { world.release() }
            let call = watch(world, 0)
            #expect(call.isOpen)
            excuse(try #require(world.nodes[0].process))
            call.finish(EtcdError.stopped.status)
            #expect(world.failure?.rule == (number == 0 ? "stream end" : nil))
        }
    }

    @Test("stream end: a stall is a reason only after a slow disk or a recent fault of a link")
    func stalls() throws {
        let faults: [(World, _ follower: Int, _ leader: Int) -> Void] = [
            { _, _, _ in },
            { world, follower, leader in
                world.network.delays[Network.pathIndex(follower, leader)] = 1000
                world.run(until: world.now.after(microseconds: .seconds(1)))
                world.network.healAll()
                world.run(until: world.now.after(microseconds: .seconds(10)))
            },
            { world, follower, _ in world.nodes[follower].disk.faults.syncMicroseconds = 50_000 },
            { $0.network.block(from: $1, to: $2, resets: false) },
            { $0.network.delays[Network.pathIndex($1, $2)] = 1000 },
            { $0.network.filters[Network.pathIndex($2, $1)] = [.appends] },
        ]
        for (number, fault) in faults.enumerated() {
            let world = quiet { $0.memoryLimits = (64 << 20)...(64 << 20) }
            defer { world.release() }
            let leader = try #require(world.clients.operators.leader?.machine)
            let follower = (leader + 1) % 3
            fault(world, follower, leader)
            let call = watch(world, follower)
            #expect(call.isOpen)
            try #require(world.nodes[follower].process).status.appends.isStalled = true
            call.finish(EtcdError.stopped.status)
            #expect(world.failure?.rule == (number < 2 ? "stream end" : nil))
        }
    }

    @Test("stream end: without a leader watches end whose clients need one, and no others")
    func leaderless() throws {
        for isForgotten in [false, true] {
            let world = quiet()
            defer { world.release() }
            let leader = try #require(world.clients.operators.leader?.machine)
            let place = (leader + 1) % 3
            let strict = watch(world, place, needsLeader: true)
            let other = watch(world, place)
            if isForgotten {
                for loop in try #require(world.nodes[place].process).loops { loop.router.abandon() }
            }
            isolate(place, in: world)
            world.run(until: world.now.after(microseconds: .seconds(20)))
            #expect(strict.isOpen == isForgotten)
            #expect(other.isOpen)
            #expect(world.failure?.rule == (isForgotten ? "stream end" : nil))
        }
    }

    @Test("failover: a running member may fail a request only if the leader has started since")
    func failedRequests() throws {
        let cases: [(restarts: Bool, error: EtcdError, isAllowed: Bool)] = [
            (false, .timeoutConnectionLost, false), (true, .timeoutConnectionLost, true),
            (true, .noLeader, false),
        ]
        for (restarts, error, isAllowed) in cases {
            let world = quiet { $0.requiresResponses = true }
            defer { world.release() }
            let leader = try #require(world.clients.operators.leader?.machine)
            let node = world.nodes[(leader + 1) % 3]
            let start = node.servingProcess
            let sent = world.now
            if restarts {
                world.run(until: sent.after(microseconds: .seconds(1)))
                // The running member cannot win, because it is paused.
                node.pausedUntil = .never
                for other in world.nodes where other !== node {
                    world.end(other, .killed)
                    world.start(other)
                }
            }
            world.run(until: sent.after(microseconds: .seconds(10)))
            world.checkFailedRequest(error.status, on: node, start: start, sent: sent)
            #expect(world.failure?.rule == (isAllowed ? nil : "no failed request"))
        }
    }

    @Test("watch: who wants to hear from time to time how far it has seen everything does")
    func notices() throws {
        for isSilent in [false, true] {
            let world = quiet()
            defer { world.release() }
            for number in 0..<8 {
                world.clients.add(WatchClient(observing: world, number: number))
            }
            world.run(until: world.now.after(microseconds: .seconds(5)))
            world.clients.stop()
            if isSilent { for node in world.nodes { node.pausedUntil = .never } }
            world.awaitProgressNotifications()
            #expect(world.failure?.rule == (isSilent ? "service" : nil))
        }
    }

    @Test("watch: an event loop that lags is sent to the history, and its watches miss nothing")
    func passedOver() throws {
        let scenario = try ScenarioParser.parse(
            """
            members 3
            duration 4s
            workload kv clients=6 put=100 think=2ms
            workload watch clients=3
            """, file: "lag.txt")
        var setup = Swarm.setup(scenario, seed: 1)
        setup.eventWeight = 1_000_000
        let world = World(setup: setup, keepsLines: false)
        world.bootstrap()
        world.runAll()
        #expect(world.failure == nil, "\(world.failure?.text ?? "")")
        #expect(world.marks.counts[Mark.loopPassedOver.rawValue] > 0)
    }

    @Test("failover: a leader that dies is replaced at once, and comes back")
    func replaced() {
        let world = quiet()
        defer { world.release() }
        let starts = world.nodes.reduce(0) { $0 + $1.starts }
        world.checkFailover()
        #expect(world.failure == nil, "\(world.failure?.text ?? "")")
        #expect(world.marks.counts[Mark.replacedWithinTimeout.rawValue] == 1)
        #expect(world.nodes.reduce(0) { $0 + $1.starts } == starts + 1)
        #expect(world.nodes.allSatisfy { $0.process != nil })
    }

    @Test("failover: where the others elect nobody the run ends")
    func notReplaced() throws {
        let world = quiet()
        defer { world.release() }
        let leader = try #require(world.clients.operators.leader?.machine)
        let network: Network = world.network
        let first = (leader + 1) % 3
        let second = (leader + 2) % 3
        network.block(from: first, to: second, resets: false)
        network.block(from: second, to: first, resets: false)
        world.checkFailover()
        #expect(world.failure?.rule == "failover")
    }
}
