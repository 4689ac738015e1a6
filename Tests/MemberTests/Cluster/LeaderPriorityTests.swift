// LeaderPriorityTests.swift: when the leadership moves to a member with a higher priority.
// Belongs here: the waits, and members that are not fit. Never here: random faults (Simulation/Scenarios/priority.txt).

import Raft
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct LeaderPriorityTests {
    private static let unit: UInt64 = 1000

    /// Returns a cluster that member 0, which has the highest priority, leads; member 1 has the lowest.
    private func world() throws -> ClusterWorld {
        let world = try ClusterWorld(3) {
            $0.leaderPriority = [1, -1, 0][Int($0.member.id - ClusterWorld.id(0))]
            $0.preferenceMilliseconds = Self.unit
        }
        _ = world.awaitLeader()
        world.run(milliseconds: 2 * Self.unit)
        try #require(world.leader == 0)
        return world
    }

    private func time(until member: Int, leads world: ClusterWorld) -> UInt64 {
        let start = world.now
        while world.leader != member, world.now - start < 100 * Self.unit {
            world.run(milliseconds: 100)
        }
        return world.now - start
    }

    private func stop(_ world: ClusterWorld) {
        world[0].replica.take(.leave, now: Tick(milliseconds: world.now))
        world.run(milliseconds: 200)
    }

    @Test(
        "a leader that stops prefers the higher priority, and repeated returns take ever longer"
    )
    func backoff() throws {
        let world = try world()
        let waits = (0..<4).map { _ in
            stop(world)
            #expect(world.leader == 2)
            return time(until: 0, leads: world) + 200
        }
        #expect(waits[0] >= Self.unit && waits[0] < 3 * Self.unit)
        #expect(waits[2] > waits[1] * 3 / 2 && waits[3] > waits[2] * 3 / 2, "\(waits)")
    }

    @Test("a leader that stops before its first heartbeat already knows the priorities")
    func justElected() throws {
        let world = try ClusterWorld(3) {
            $0.leaderPriority = $0.member.id == ClusterWorld.id(0) ? -1 : 0
        }
        let first = try #require(world.awaitLeader())
        // The member that stops must not have led before, or it would remember the priorities.
        let (second, successor) = first == 1 ? (2, 1) : (1, 2)
        world[first].replica.transferLeadership(to: ClusterWorld.member(second), for: .nobody)
        world.settle()
        try #require(world.leader == second)
        world[second].replica.take(.leave, now: Tick(milliseconds: world.now))
        world.run(milliseconds: 200)
        #expect(world.leader == successor)
    }

    @Test("an arbiter that wins every failover gives way at once each time")
    func arbiter() throws {
        let world = try ClusterWorld(3) {
            $0.leaderPriority = $0.member.id == ClusterWorld.id(2) ? -1 : 0
            $0.preferenceMilliseconds = Self.unit
        }
        _ = world.awaitLeader()
        for _ in 0..<6 {
            world.run(milliseconds: 3 * Self.unit)
            let server = try #require(world.leader)
            world.kill(server)
            #expect(world.awaitLeader() == 2)
            #expect(time(until: 1 - server, leads: world) <= Self.unit / 2)
            try world.start(server, initialMembers: 3)
        }
    }

    @Test("after a fault only the former leader is passed over")
    func fault() throws {
        let world = try world()
        world[2].status.relay.condition.isUnavailable = true
        world.run(milliseconds: 1000)
        world[0].replica.transferLeadershipToBest(reason: "a fault")
        world.run(milliseconds: 200)
        #expect(world.leader == 1)
        world[2].status.relay.condition.isUnavailable = false
        #expect(time(until: 2, leads: world) < 3 * Self.unit)
    }

    @Test("the voter that reaches everyone leads while a link is cut, whatever its priority")
    func cutLink() throws {
        let world = try world()
        world.cuts = [.init(from: 0, to: 2), .init(from: 2, to: 0)]
        #expect(time(until: 1, leads: world) < 3000)
        let term = world[1].status.raft.term
        world.run(milliseconds: 10 * Self.unit)
        #expect(world[1].status.raft.term == term && world[2].status.health == MemberHealth())
        world.cuts = []
        #expect(time(until: 0, leads: world) < 5 * Self.unit)
    }

    @Test("a requested transfer lasts for thirty units")
    func requested() throws {
        let world = try world()
        world[0].replica.transferLeadership(to: ClusterWorld.member(1), for: .nobody)
        world.run(milliseconds: 200)
        #expect((29 * Self.unit...31 * Self.unit).contains(time(until: 0, leads: world)))
    }

    @Test("a request for the present leader keeps it too")
    func pinned() throws {
        let world = try world()
        stop(world)
        world[2].replica.transferLeadership(to: ClusterWorld.member(2), for: .nobody)
        #expect((29 * Self.unit...31 * Self.unit).contains(time(until: 0, leads: world)))
    }

    @Test("a member gets no transfer while it would cut another voter off")
    func partial() throws {
        let world = try world()
        stop(world)
        world[0].replica.disconnected(ClusterWorld.member(1))
        world.run(milliseconds: 10 * Self.unit)
        #expect(world.leader == 2)
        world[0].replica.connected(ClusterWorld.member(1))
        #expect(time(until: 0, leads: world) < 5 * Self.unit)
    }

    @Test("a member whose last save was slow gets no transfer, even if nothing is written")
    func slowDisk() throws {
        let world = try world()
        world.writeMilliseconds[0] = 800
        stop(world)
        let term = world[2].status.raft.term
        world.run(milliseconds: 10 * Self.unit)
        #expect(world.leader == 2 && world[2].status.raft.term == term)
    }

    @Test("a leader that stops passes over a preferred member that is catching up")
    func lagging() throws {
        let world = try world()
        world.writeMilliseconds[2] = 5000
        for key in 0..<7 {
            let value = (0..<100_000).map {
                String(UInt64(key << 20 + $0) &* 0x9e37_79b9_7f4a_7c15, radix: 36)
            }.joined()
            _ = world.ask(0, .put("k\(key)", value))
        }
        stop(world)
        #expect(world.leader == 1)
    }

    @Test("a leader that stops passes over a preferred member that has just hung")
    func hung() throws {
        let world = try world()
        world.isolate(2)
        world.run(milliseconds: 600)
        stop(world)
        #expect(world.leader == 1)
    }

    @Test(
        "a member that is unfit, or that does not respond, gets no transfer",
        arguments: [true, false])
    func unfit(responds: Bool) throws {
        let world = try world()
        stop(world)
        let attemptCount = world[2].replica.transfer.preference.attemptCount
        world[0].status.relay.condition.isUnavailable = responds
        world.isolate(0, !responds)
        world.run(milliseconds: 10 * Self.unit)
        #expect(
            world.leader == 2 && world[2].replica.transfer.preference.attemptCount == attemptCount)
        world[0].status.relay.condition.isUnavailable = false
        world.isolate(0, false)
        #expect((Self.unit..<5 * Self.unit).contains(time(until: 0, leads: world)))
    }
}
