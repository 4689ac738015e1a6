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
            ($0.fastFailover, $0.electionTimeoutMilliseconds) = (false, 5000)
            $0.closesWhenIsolated = true
        }
        let leader = try #require(world.awaitLeader())
        world.run(milliseconds: 3000)
        world.isolate(leader)
        world.run(milliseconds: 15_000)
        world.kill(leader)
        #expect(world.leader != leader && closings(in: world) == 0)
    }

    @Test(
        "a follower with a hung disk turns clients away until its evidence expires",
        arguments: [true, false])
    func hungDisk(closes: Bool) throws {
        let world = try ClusterWorld(3) { $0.closesWhenSick = closes }
        let leader = try #require(world.awaitLeader())
        let (sick, other) = ((leader + 1) % 3, (leader + 2) % 3)
        world.run(milliseconds: 1000)
        world.writeMilliseconds[sick] = 1_000_000
        _ = world.ask(leader, .put("a", "1"))
        world.run(milliseconds: 8000)
        #expect(
            world[sick].status.health == MemberHealth(state: .diskStalled, turnsClientsAway: closes)
        )
        world.kill(other)
        _ = world.ask(leader, .put("a", "2"))
        world.run(milliseconds: 6000)
        #expect(world[sick].status.health == MemberHealth(state: .diskStalled))
        #expect(world[leader].status.health == MemberHealth(state: .noCommits))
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

    @Test("each relapse doubles the time for which a member must serve before it takes clients")
    func probation() {
        var policy = DiversionPolicy(closesWhenIsolated: false)
        var now: UInt64 = 0
        func seconds(in state: ServiceState) -> UInt64 {
            let start = now
            while policy.turnsClientsAway == state.serves, now - start < 100_000 {
                now += 100
                policy.update(state, hasEvidence: true, now: Tick(milliseconds: now))
            }
            return (now - start) / 1000
        }
        let waits = [0, 0, 0, 0, 0, 0, 60_000].map { (pause: UInt64) in
            now += pause
            #expect(seconds(in: .lagging) <= 1)
            return seconds(in: .healthy)
        }
        #expect(waits == [0, 5, 10, 20, 40, 40, 0])
    }

    @Test(
        "a steady lag counts from three seconds, without flapping", arguments: [20, 40] as [UInt64])
    func steadyLag(steps: UInt64) {
        var lag = LagDetector()
        for step in UInt64(0)..<200 {
            lag.update(
                applied: LogIndex(step), target: LogIndex(step + steps),
                now: Tick(milliseconds: 100 * step))
            #expect(lag.isLagging == (steps > 30 && step >= 30))
        }
    }
}
