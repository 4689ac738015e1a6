// HealthMonitorTests.swift: when a member reports that it cannot serve, and when it turns clients away.
// Belongs here: the states and the waits. Never here: connections (test_turning_away.py).

import Raft
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct HealthMonitorTests {
    private func closings(in world: ClusterWorld) -> Int {
        world.rigs.flatMap { $0?.output.reports ?? [] }.count {
            if case .readinessChanged(let health) = $0 { health.turnsClientsAway } else { false }
        }
    }

    @Test(
        "an isolated member is not ready, and turns clients away only with the setting",
        arguments: [false, true])
    func isolation(closes: Bool) throws {
        let world = try ClusterWorld(3) { $0.closesWhenIsolated = closes }
        let leader = try #require(world.awaitLeader())
        world.run(milliseconds: 3000)
        world.isolate(leader)
        world.run(milliseconds: 4000)
        #expect(
            world[leader].status.health == MemberHealth(state: .noLeader, turnsClientsAway: closes))
        #expect(closings(in: world) == (closes ? 1 : 0))
        world.isolate(leader, false)
        world.run(milliseconds: 1000)
        #expect(world[leader].status.health == MemberHealth())
    }

    @Test("a slow failover turns no client away")
    func slowFailover() throws {
        let world = try ClusterWorld(3) {
            $0.fastFailover = false
            $0.electionTimeoutMilliseconds = 5000
            $0.closesWhenIsolated = true
        }
        let leader = try #require(world.awaitLeader())
        world.run(milliseconds: 3000)
        world.isolate(leader)
        world.run(milliseconds: 15_000)
        world.kill(leader)
        #expect(world.leader != leader && closings(in: world) == 0)
    }

    @Test("a follower that applies entries keeps its clients while its disk hangs, but is unfit")
    func hungDisk() throws {
        let world = try ClusterWorld(3)
        let leader = try #require(world.awaitLeader())
        let sick = (leader + 1) % 3
        let other = (leader + 2) % 3
        world.run(milliseconds: 1000)
        world.writeMilliseconds[sick] = 1_000_000
        for round in 0..<10 {
            guard case .response = world.ask(sick, .put("a", "\(round)")) else {
                return #expect(Bool(false), "put \(round) failed")
            }
            world.run(milliseconds: 1000)
        }
        #expect(world[sick].status.health == MemberHealth(state: .slowDisk))
        world.kill(other)
        _ = world.ask(leader, .put("a", "2"))
        world.run(milliseconds: 6000)
        #expect(world[sick].status.health == MemberHealth(state: .diskStalled))
        #expect(world[leader].status.health == MemberHealth(state: .noCommits))
        #expect(closings(in: world) == 0)
    }

    @Test(
        "a learner that lacks only its leader closes after a request's timeout, each time, and moves no leader",
        arguments: [true, false])
    func cutLinkToLearner(closes: Bool) throws {
        let world = try ClusterWorld(4) {
            $0.closesWhenSick = closes
            $0.preferenceMilliseconds = 1000
            $0.voting = $0.member.id == ClusterWorld.id(3) ? .never : .movable
        }
        world.run(milliseconds: 5000)
        let leader = try #require(world.leader)
        try #require(world[3].status.raft.isLearner)
        for _ in 0..<2 {
            world.cuts = [.init(from: leader, to: 3), .init(from: 3, to: leader)]
            world.run(milliseconds: 6500)
            #expect(world[3].status.health == MemberHealth(state: .noLeader))
            world.run(milliseconds: 1000)
            #expect(
                world[3].status.health == MemberHealth(state: .noLeader, turnsClientsAway: closes))
            world.cuts = []
            world.run(milliseconds: 600)
            #expect(world[3].status.health == MemberHealth() && world.leader == leader)
        }
    }

    enum Lag: CaseIterable { case thinLink, noEntries, slowDisk }

    @Test(
        "a member that takes all entries it gets may lag for three timeouts; all reopen below one",
        arguments: Lag.allCases)
    func lagging(_ lag: Lag) throws {
        let world = try ClusterWorld(3)
        let leader = try #require(world.awaitLeader())
        world.run(milliseconds: 3000)
        let sick = (leader + 1) % 3
        let start = world.now
        func write(delay: UInt64) {
            world.appendMilliseconds[sick] = delay
            _ = world.ask(leader, .put("a", "\(world.now)"))
            world.run(milliseconds: 250)
        }
        if lag == .slowDisk { world.writeMilliseconds[sick] = 3000 }
        var delay: UInt64 = 0
        while closings(in: world) == 0, world.now < start + 60_000 {
            delay = (world.now - start) * (lag == .noEntries ? 4 : 3) / 4
            write(delay: delay)
        }
        let limit: UInt64 = lag == .noEntries ? 7000 : 21_000
        #expect((limit - 500...limit + 2000).contains(delay))
        while world[sick].status.health.turnsClientsAway, delay >= 250 {
            delay -= 250
            write(delay: delay)
        }
        #expect((5000...7500).contains(delay) && closings(in: world) == 1)
    }

    /// With the smaller budget, the leader's window fills before the member refuses anything, as it does by default.
    @Test(
        "a member whose disk holds its log back closes after one timeout, also with short syncs",
        arguments: [1280 << 10, 8 << 20])
    func diskBehind(leaderBudget: Int) throws {
        let sick = 0
        let world = try ClusterWorld(3) {
            let isSick = $0.member.id == ClusterWorld.id(sick)
            $0.memory = MemoryBudget(limitBytes: isSick ? 2 << 20 : leaderBudget)
            $0.appendBytesMax = 4 << 10
        }
        let leader = try #require(world.awaitLeader())
        try #require(leader != sick)
        world.run(milliseconds: 3000)
        world.writeMilliseconds[sick] = 400
        var random = SeededGenerator(seed: 1)
        var commits: [(index: LogIndex, time: UInt64)] = []
        while closings(in: world) == 0, commits.count < 240 {
            for _ in 0..<6 {
                let value = (0..<1024).map { _ in random.next() }.withUnsafeBytes { Array($0) }
                _ = world.ask(leader, .put(PutRequest(key: Bytes("a"), value: Bytes(value))))
            }
            commits.append((world[leader].status.published.applied, world.now))
            world.run(milliseconds: 100)
        }
        let applied = world[sick].status.published.applied
        let missing = try #require(commits.first { $0.index > applied })
        #expect(closings(in: world) == 1)
        #expect((6500...8000).contains(world.now - missing.time))
    }

    @Test("the back-off of a leader that fails every 30 s grows, and a long pause resets it")
    func leaderBackoff() {
        var backoff = LeaderBackoff()
        let seconds = [30, 30, 30, 30, 600].map { (pause: UInt64) in
            let now = backoff.end.advanced(milliseconds: 1000 * pause)
            backoff.noteTransfer(unit: 10_000, now: now)
            return backoff.end.since(now) / 1000
        }
        #expect(seconds == [10, 20, 40, 80, 10])
    }

    @Test("a member is closed only while a peer serves, but stays so through an election")
    func evidence() {
        var policy = DiversionPolicy(closesWhenIsolated: false)
        let closed = (UInt64(0)..<12).filter { second in
            policy.update(
                .lagging, wait: 0, hasEvidence: (2...4).contains(second),
                now: Tick(milliseconds: 1000 * second))
            return policy.turnsClientsAway
        }
        #expect(closed == [3, 4, 5, 6, 7, 8])
    }

    @Test("a steady lag is measured without flapping", arguments: [20, 50, 100] as [UInt64])
    func steadyLag(steps: UInt64) {
        var lag = LagDetector()
        for step in UInt64(0)..<300 {
            let now = Tick(milliseconds: 100 * step)
            lag.update(
                applied: LogIndex(step), target: LogIndex(step + steps), now: now, lagMax: 7000)
            if step >= steps { #expect(lag.milliseconds(at: now) == min(100 * steps - 100, 7000)) }
        }
    }

    @Test("what a closed member has missed in an outage counts from the outage's start")
    func lagAfterOutage() {
        var lag = LagDetector()
        let end = Tick(milliseconds: 9000)
        lag.noteOutage(from: Tick(milliseconds: 1000), to: end)
        lag.update(applied: LogIndex(1), target: LogIndex(5), now: end, lagMax: 7000)
        #expect(lag.milliseconds(at: end) == 8000)
        lag.update(applied: LogIndex(5), target: LogIndex(6), now: end, lagMax: 7000)
        #expect(lag.milliseconds(at: end) == 0)
    }
}
