// FaultTests.swift: faults that scenarios name happen, are counted, and end.
// Belongs here: that a word has its effect. Never here: what a cluster makes of it (SeedTests.swift).

import Raft
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import Simulation

@Suite("faults")
struct FaultTests {
    private func world(_ lines: String, seed: UInt64 = 1) throws -> World {
        let scenario = try ScenarioParser.parse(
            "faults all\nduration 6s\nworkload kv think=30ms\n" + lines, file: "faults.txt")
        let world = SimulationRun.world(scenario, seed: seed)
        #expect(world.failure == nil, "\(world.failure?.text ?? "")")
        return world
    }

    /// Whether a fault has an effect at some moment of the six seconds in which it comes again and again.
    private func happens(_ fault: String, _ effect: (World) -> Bool) throws -> Bool {
        let scenario = try ScenarioParser.parse(
            "faults all\nmembers 3\nworkload kv think=30ms\nfault \(fault) every 500ms..1s",
            file: "faults.txt")
        let world = World(setup: Swarm.setup(scenario, seed: 1), keepsLines: false)
        defer { world.release() }
        world.bootstrap()
        world.clients.begin()
        world.plan.begin()
        for _ in 0..<600 {
            world.run(until: world.now.after(microseconds: .milliseconds(10)))
            #expect(world.failure == nil, "\(world.failure?.text ?? "")")
            if effect(world) { return true }
        }
        return false
    }

    @Test("fault: a deaf machine is heard and hears nobody, or the other way round")
    func deaf() throws {
        let isSeen = try happens("deaf last 100ms..1s") { world in
            world.nodes.indices.contains { own in
                let others = world.nodes.indices.filter { $0 != own }
                let hears = others.contains { world.network.isOpen(from: $0, to: own) }
                let isHeard = others.contains { world.network.isOpen(from: own, to: $0) }
                return hears != isHeard
            }
        }
        #expect(isSeen)
    }

    @Test("fault: a machine at another address than the members know has its own connections only")
    func relocate() throws {
        let isSeen = try happens("relocate last 200ms..400ms") { world in
            world.nodes.indices.contains { own in
                let others = world.nodes.indices.filter { $0 != own }
                return world.nodes[own].isRelocated
                    && others.allSatisfy { world.network.link(own, $0, .log).isUp }
                    && others.allSatisfy { !world.network.link($0, own, .log).isUp }
            }
        }
        #expect(isSeen)
    }

    @Test("fault: a machine at another address is found there once no other member leads (K7)")
    func found() throws {
        let world = World(setup: WorldSetup(seed: 1), keepsLines: false)
        defer { world.release() }
        world.bootstrap()
        world.run(until: Moment(microseconds: .seconds(10)))
        let leader = try #require(world.clients.operators.leader)
        let moved = world.nodes[(leader.machine + 1) % 3]
        world.network.relocate(moved, isRelocated: true)
        world.run(until: Moment(microseconds: .seconds(15)))
        #expect(!world.network.link(leader.machine, moved.machine, .log).isUp)
        // Each of the two that are left needs the other's vote.
        world.end(leader, .killed)
        world.run(until: Moment(microseconds: .seconds(30)))
        #expect(world.clients.operators.leader != nil)
    }

    @Test("fault: a frozen clock shows the same for a while")
    func freeze() throws {
        let isSeen = try happens("freeze last 100ms..1s") { world in
            let later = world.now.after(microseconds: .milliseconds(50))
            return world.nodes.contains {
                $0.clock.tick(at: world.now).milliseconds == $0.clock.tick(at: later).milliseconds
            }
        }
        #expect(isSeen)
    }

    @Test("fault: a rush of changes brings new members")
    func rush() throws {
        let isSeen = try happens("rush") { world in
            world.nodes.count > 3 && world.nodes.dropFirst(3).contains { $0.process != nil }
        }
        #expect(isSeen)
    }

    @Test("fault: a slow process takes its time for what it is asked")
    func slow() throws {
        let world = World(setup: WorldSetup(seed: 1), keepsLines: false)
        defer { world.release() }
        world.bootstrap()
        world.run(until: Moment(microseconds: .seconds(10)))
        world.plan.slow(.seconds(60))
        let node = try #require(world.nodes.first { $0.turnMicroseconds > 0 })
        let began = world.now
        var ended: Moment?
        let put = Put([1], [2])
        world.clients.run(ClientGroup.prober, node.machine, .put(put), timeout: .seconds(10)) { _ in
            ended = world.now
        }
        world.run(until: began.after(microseconds: .seconds(20)))
        let end = try #require(ended)
        #expect(end.since(began) >= node.turnMicroseconds)
    }

    @Test("fault: machines are stopped in turn, each when all others run")
    func registry() throws {
        let world = try world(
            "duration 15s\nmembers 3\nfault roll every 200ms..500ms last 10ms..100ms")
        let stops = world.plan.bands.filter { $0.name == FaultKind.cleanRestart.name }
        #expect(stops.count > 2)
        #expect(stops.map(\.machines) == stops.indices.map { [$0 % 3] })
    }

    @Test("fault: a restart loop starts its process over and over")
    func loop() throws {
        let world = try world("fault loop every 1s..2s last 1s..2s")
        #expect(world.nodes.contains { $0.starts > 5 })
    }

    @Test("fault: the network loses, doubles and overtakes as much as the scenario says")
    func network() throws {
        var kinds = [0, 0, 0, 0]
        for seed in UInt64(13)...14 {
            let world = try world(
                "network delay=5ms loss=30% duplicate=50% reorder=30%", seed: seed)
            kinds[0] += world.faults.counts[FaultKind.messageLost.rawValue]
            kinds[1] += world.faults.counts[FaultKind.messageDuplicated.rawValue]
            kinds[2] += world.faults.counts[FaultKind.messageReordered.rawValue]
            kinds[3] += world.faults.counts[FaultKind.pathFull.rawValue]
        }
        #expect(kinds.allSatisfy { $0 > 0 }, "\(kinds)")
    }

    @Test("fault: what is switched on strikes, what is not is not even visited")
    func chance() throws {
        let all = Buggify()
        for seed in UInt64(1)...4 {
            let world = try world("chance 20%\nfault power every 1s..2s last 10ms..1s", seed: seed)
            #expect(world.setup.buggifyPoints.count < BuggifyPoint.allCases.count)
            for point in BuggifyPoint.allCases where !world.setup.buggifyPoints.contains(point) {
                #expect(world.buggify.visits[point.rawValue] == 0)
            }
            all.add(world.buggify)
        }
        // Each seed switches on others.
        let often = BuggifyPoint.allCases.filter { all.visits[$0.rawValue] > 100 }
        #expect(often.count > 2, "\(all.visits)")
        for point in often {
            let visits = all.visits[point.rawValue]
            let strikes = all.hits[point.rawValue]
            #expect(strikes > 0 && strikes < visits, "\(point): \(strikes) of \(visits)")
        }
        let calm = try world("")
        #expect(calm.buggify.visits.allSatisfy { $0 == 0 })
    }

    @Test("fault: a healed quorum serves while the others stay broken, and all agree in the end")
    func forGood() throws {
        for seed in UInt64(1)...4 {
            let world = try world("members 3", seed: seed)
            #expect(world.faults.counts[FaultKind.brokenForGood.rawValue] == 1, "seed \(seed)")
            // At the end one member is asked for all keys.
            let reads = world.clients.history.operations.filter {
                $0.request == .range(RangeRead(.everything)) && $0.completion != nil
            }
            #expect(Set(reads.map(\.member)).count > 1, "seed \(seed)")
        }
    }

    @Test("slow disks: where a sync takes several election timeouts a healed quorum serves as well")
    func slowForGood() throws {
        let world = try world("members 3\nelection 100ms\ndisk sync=500ms")
        #expect(world.setup.hasSlowDisks)
        #expect(world.faults.counts[FaultKind.diskStall.rawValue] == 1)
        #expect(world.nodes.allSatisfy { $0.disk.faults == DiskFaults() })
    }

    @Test("fault: a damaged machine that is gone for good does not have all others healed")
    func goneWithDamage() throws {
        let world = World(setup: WorldSetup(seed: 1), keepsLines: false)
        defer { world.release() }
        world.bootstrap()
        world.run(until: Moment(microseconds: .seconds(10)))
        let gone = world.addNode(
            identity: Identity(clusterID: 0xc1, memberID: 0xff), initialMembers: [], peers: [])
        gone.isRetired = true
        try gone.disk.createDirectory("data")
        let file = try gone.disk.open("data/db", create: true)
        try [UInt8](repeating: 1, count: 10).withUnsafeBytes { try file.write($0, at: 0) }
        #expect(gone.disk.flipBit(in: ["data/db"]))
        #expect(world.chooseQuorum().count == 2)
    }

    @Test("damage: where no good copy is left nothing that has changed is served")
    func ruins() throws {
        let scenario = try ScenarioParser.parse(
            "members 3\nduration 4s\nworkload kv clients=4 put=60 size=1500", file: "ruins.txt")
        var found = 0
        for seed in UInt64(1)...3 {
            var setup = Swarm.setup(scenario, seed: seed)
            setup.endsWithUnrepairableCorruption = true
            // What is not in the file yet can't go bad there.
            setup.checkpointPollMicroseconds = .milliseconds(200)
            setup.pollsPerCheckpoint = 1
            // What memory still has is mended with that.
            setup.cacheBytes = 64 << 10
            let world = World(setup: setup, keepsLines: false)
            world.bootstrap()
            world.runAll()
            #expect(world.failure == nil, "seed \(seed): \(world.failure?.text ?? "")")
            found += world.marks.counts[Mark.damageFound.rawValue]
        }
        #expect(found > 0)
    }

    @Test("damage: pages are mended by others' copies, whatever is written meanwhile")
    func repairUnderWrites() throws {
        var counts = [Int](repeating: 0, count: Mark.allCases.count)
        for seed in UInt64(1)...2 {
            let world = try world(
                "members 3\nworkload kv clients=4 put=100 think=5ms size=1500\nfault rot every 1s..2s",
                seed: seed)
            for place in counts.indices { counts[place] += world.marks.counts[place] }
        }
        #expect(counts[Mark.scrubFoundDamage.rawValue] > 0)
        #expect(counts[Mark.pagesMended.rawValue] > 0)
        #expect(counts[Mark.snapshotDiscarded.rawValue] == 0)
    }

    @Test("corruption: corrupt pages near a detected one are repaired with it")
    func surroundings() throws {
        var setup = WorldSetup(seed: 1)
        // No page is looked at that nobody reads.
        setup.checkpointPollMicroseconds = .seconds(1000)
        let world = World(setup: setup, keepsLines: false)
        defer { world.release() }
        world.bootstrap()
        world.run(until: Moment(microseconds: .seconds(10)))
        // What a process that stops has in memory goes to the file.
        let node = world.nodes[0]
        world.end(node, .stopped)
        world.start(node)
        let process = try #require(node.process)
        let last = process.store.pages.checkpointState.pageCount
        for page in [2, last] { node.disk.flipBit(inPage: page) }
        #expect(node.disk.corruptPages == [2, last])
        process.add(.corrupt(.corruptPage(page: 2, reason: "its bytes in the file have changed")))
        world.run(until: Moment(microseconds: .seconds(20)))
        #expect(world.failure == nil, "\(world.failure?.text ?? "")")
        #expect(node.disk.corruptPages.isEmpty)
    }

    @Test("fault: a disk goes on failing in one way when it has stopped failing in another")
    func overlap() throws {
        let scenario = try ScenarioParser.parse("workload kv", file: "faults.txt")
        let world = World(setup: Swarm.setup(scenario, seed: 1), keepsLines: false)
        world.bootstrap()
        // Of three machines one has both for a while, whichever the dice choose.
        for _ in 0..<6 {
            world.plan.disk(.fulldisk, .seconds(2))
            world.plan.disk(.slowdisk, .seconds(4))
        }
        // Nothing was written yet that would have found no space.
        #expect(world.faults.counts[FaultKind.diskFull.rawValue] == 0)
        world.run(until: world.now.after(microseconds: .seconds(3)))
        #expect(world.nodes.allSatisfy { $0.disk.faults.capacityBytes == 1 << 40 })
        #expect(world.nodes.contains { $0.disk.faults.syncMicroseconds >= .milliseconds(5) })
        world.run(until: world.now.after(microseconds: .seconds(2)))
        #expect(world.nodes.allSatisfy { $0.disk.faults == world.setup.disk })
        world.release()
    }

    /// Of scenario network, seed 14001134: if the rest stays held back, all that the next connection carries waits
    /// behind it for ever.
    @Test("regression: a connection that breaks over what was held back leaves none of it behind")
    func brokenOverHeld() throws {
        let world = World(setup: WorldSetup(seed: 1), keepsLines: false)
        defer { world.release() }
        world.bootstrap()
        world.run(until: Moment(microseconds: .seconds(10)))
        let leader = try #require(world.clients.operators.leader?.machine)
        let other = (leader + 1) % 3
        let network: Network = world.network
        let link = network.link(leader, other, .log)
        network.block(from: leader, to: other, resets: false)
        world.run(until: Moment(microseconds: .seconds(12)))
        #expect(link.heldOutbound.count > 1)

        // When the way back opens, what is held sets out again, though its own way is still blocked.
        network.block(from: other, to: leader, resets: false)
        // The dice are about to reset a connection, which they do once in a thousand packets.
        network.settings.resets = 1000
        var next = network.random
        while !next.chance(perMillion: network.settings.resets) { network.random = next }
        network.unblock(from: other, to: leader)
        network.settings.resets = 0
        #expect(!link.isUp)
        world.run(until: Moment(microseconds: .seconds(13)))
        network.unblock(from: leader, to: other)
        world.run(until: Moment(microseconds: .seconds(16)))
        #expect(link.isUp)
        #expect(link.heldOutbound.isEmpty)
    }

    @Test(
        "fault: a member whose checkpoint is struck loses its power, and does not stop for an error"
    )
    func checkpoint() throws {
        var tornCount = 0
        for seed: UInt64 in 1...3 {
            let world = try world(
                """
                members 1
                workload kv clients=4 put=100 think=2ms size=1500
                fault checkpoint every 300ms..600ms last 10ms..100ms
                """, seed: seed)
            tornCount += Int(world.faults.counts[FaultKind.tornWrite.rawValue])
            #expect(world.faults.counts[FaultKind.powerLoss.rawValue] > 0)
            #expect(world.marks.counts[Mark.stoppedOnBadDisk.rawValue] == 0)
        }
        #expect(tornCount > 3)
    }

    @Test("service: once all is healed every member has answered one question of each kind")
    func service() throws {
        let world = try world("members 3\nfault crash every 500ms..1s last 100ms..1s")
        for node in world.nodes {
            let asked = world.clients.history.operations.filter {
                $0.client == ClientGroup.prober && $0.member == node.identity.member.rawValue
                    && $0.completion != nil
            }
            let methods = asked.suffix(8).map(\.request.method)
            #expect(
                Set(methods).isSuperset(of: [
                    .put, .txn, .range, .leaseGrant, .leaseKeepAlive, .leaseRevoke,
                ]))
        }
    }

    @Test("service: each lease that was granted is asked for once more when its time is over")
    func leases() throws {
        let world = try world("members 3\nworkload lease clients=2 ttl=2")
        var granted: Set<Int64> = []
        var over: Set<Int64> = []
        for operation in world.clients.history.operations {
            switch (operation.request, operation.completion?.response.body) {
            case (.leaseGrant, .leaseGrant(let id, _)?): granted.insert(id)
            case (.leaseTimeToLive(let id), .leaseTimeToLive(ttl: -1, granted: _)?): over.insert(id)
            default: continue
            }
        }
        #expect(granted.count > 4)
        // One outlives the others.
        #expect(granted.subtracting(over).count == 1)
    }

    @Test("watch: clients cancel, ask for progress, get fragments, and are behind now and then")
    func watches() throws {
        let world = try world(
            "members 3\nchance 10%\nworkload watch clients=4 life=2s\nworkload kv clients=4 think=5ms",
            seed: 3)
        let attempts = world.clients.history.watches.flatMap(\.attempts)
        let contents = attempts.flatMap(\.receipts).map(\.content)
        #expect(contents.contains(.canceled(compactRevision: 0)))
        #expect(contents.contains(.progress))
        #expect(world.clients.history.watches.count > 5)
    }

    @Test("compaction: a revision that is not there yet is asked for again until it is")
    func compactionAhead() throws {
        let world = try world(
            "members 3\nworkload kv clients=4 think=5ms\nworkload compact every=50ms ahead=5")
        var early: Set<Int64> = []
        var isDone = false
        for operation in world.clients.history.operations {
            guard case .compact(let revision) = operation.request else { continue }
            if case .refused(_, .futureRevision) = operation.outcome { early.insert(revision) }
            if operation.completion != nil, early.contains(revision) { isDone = true }
        }
        #expect(isDone)
    }

    @Test("clock: one that stands still shows no time, and goes on from where it stood")
    func frozenClock() {
        func at(_ seconds: UInt64) -> Moment { Moment(microseconds: .seconds(seconds)) }
        var clock = NodeClock(startMicroseconds: 0, driftPerMillion: 100_000)
        clock.freeze(microseconds: .seconds(5), at: at(10))
        #expect(clock.tick(at: at(10)).milliseconds == 11_000)
        #expect(clock.tick(at: at(15)).milliseconds == 11_000)
        #expect(clock.tick(at: at(25)).milliseconds == 22_000)
        #expect(clock.moment(of: Tick(milliseconds: 22_000), now: at(12)) == at(25))
        clock.thaw(at: at(12))
        #expect(clock.tick(at: at(22)).milliseconds == 22_000)
        clock.jump(microseconds: .seconds(1), at: at(22))
        #expect(clock.tick(at: at(22)).milliseconds == 23_000)
    }

    @Test("timeouts: those that never differ are found, others are not")
    func timeouts() {
        var same = TimeoutSample()
        let verdicts = (0..<UInt64(40)).map { same.record(12, term: Term($0)) }
        #expect(verdicts.filter { !$0 }.count == 40 - TimeoutSample.electionsMax)
        var drawn = TimeoutSample()
        for term in UInt64(0)..<40 {
            let isDrawn = drawn.record(term == 3 ? 11 : 12, term: Term(term))
            #expect(isDrawn)
        }
    }
}
