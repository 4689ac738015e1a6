// SpareTests.swift: which votes move to spares, and when.
// Belongs here: the rules over all small clusters, and their inputs. Never here: random faults (spares.txt).

import Raft
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct SpareTests {
    @Test("every plan ends, and no step lowers the number of failures that the cluster survives")
    func allPlans() {
        func tolerance(_ plan: VotePlan, isFit: (VotePlan.Fitness) -> Bool) -> Int {
            let voters = plan.members.filter { $0.role == .voter }
            return voters.count { isFit($0.fitness) } - voters.count / 2 - 1
        }
        var random = SeededGenerator(seed: 1)
        var stepCount = 0
        for _ in 0..<3000 {
            func pick<Value>(_ values: Value...) -> Value {
                values[Int.random(in: values.indices, using: &random)]
            }
            let others = (2...pick(2, 3, 4, 4, 5, 6, 8) as ClosedRange<UInt64>).map {
                VotePlan.Member(
                    id: MemberID($0),
                    role: pick(.voter, .voter, .voter, .learner, .learner, .joining),
                    fitness: pick(.stable, .stable, .stable, .unsettled, .failed),
                    neverVotes: pick(false, false, false, false, true), domain: pick("a", "b", "c"))
            }
            var plan = VotePlan(
                members: [.init(id: MemberID(1), role: .voter, domain: "a")] + others,
                leader: MemberID(1),
                isSettled: pick(true, false))
            for _ in 0..<20 {
                guard let step = plan.next else { break }
                let (before, index) = (plan, Int(step.member.rawValue) - 1)
                plan.members[index].role = step.role
                stepCount += 1
                #expect(step.role == .learner || !plan.members[index].neverVotes)
                // The leader may be wrong about a member that it has not heard from.
                for isFit in [{ $0 == .stable }, { _ in true }] as [(VotePlan.Fitness) -> Bool] {
                    #expect(tolerance(plan, isFit: isFit) >= tolerance(before, isFit: isFit))
                }
            }
            #expect(plan.next == nil)
        }
        #expect(stepCount > 1000)
    }

    /// Four members that began as voters, once their votes have settled.
    private func world(_ adjust: @escaping (Int, inout ReplicaSettings) -> Void = { _, _ in })
        throws -> ClusterWorld
    {
        let world = try ClusterWorld(4) {
            ($0.voting, $0.voterReplacementMilliseconds, $0.preferenceMilliseconds) = (
                .movable, 4000, 2000
            )
            adjust(Int($0.member.id - ClusterWorld.id(0)), &$0)
        }
        _ = world.awaitLeader()
        world.run(milliseconds: 6000)
        return world
    }

    private func spares(_ world: ClusterWorld) -> [Int]? {
        world.leader.map { leader in
            (0..<4).filter {
                !world[leader].replica.node.membership.isVoter(ClusterWorld.member($0))
            }
        }
    }

    @Test(
        "a voter that does not return from a power failure of all hosts is replaced, and stays the spare"
    )
    func neverHeard() throws {
        let world = try world()
        let before = try #require(spares(world))
        try #require(before.count == 1 && before != [0])
        for member in 0..<4 { world.kill(member) }
        for member in 1..<4 { try world.start(member, initialMembers: 4) }
        world.run(milliseconds: 3500)
        #expect(spares(world) == before)
        world.run(milliseconds: 5000)
        #expect(spares(world) == [0])
        try world.start(0, initialMembers: 4)
        world.run(milliseconds: 8000)
        #expect(spares(world) == [0] && world[0].status.raft.isLearner)
    }

    @Test("a voter in a crash loop is replaced")
    func crashLoop() throws {
        let world = try world()
        for _ in 0..<6 {
            world.kill(0)
            world.run(milliseconds: 300)
            try world.start(0, initialMembers: 4)
            world.run(milliseconds: 1000)
        }
        #expect(spares(world) == [0])
    }

    @Test(
        "no vote moves if the timeout is 0, or if one member does not allow it",
        arguments: [true, false])
    func disabled(byTimeout: Bool) throws {
        let world = try world { member, settings in
            if byTimeout {
                settings.voterReplacementMilliseconds = 0
            } else if member == 0 {
                settings.voting = .fixed
            }
        }
        world.kill(0)
        world.run(milliseconds: 8000)
        #expect(spares(world) == [])
    }

    @Test("a member that must never vote gives up its vote, and replaces nobody", arguments: 0..<4)
    func neverVotes(marked: Int) throws {
        let world = try world { if $0 == marked { $1.voting = .never } }
        #expect(spares(world) == [marked])
        world.kill((marked + 1) % 4)
        world.run(milliseconds: 8000)
        let promotion = MemberPromoteRequest(id: ClusterWorld.id(marked))
        #expect(
            world.ask(marked, .memberPromote(promotion)) == .failure(EtcdError.notCapable.status))
        #expect(spares(world) == [marked])
    }

    @Test("the only member of a domain gets its vote back")
    func domains() throws {
        let world = try world { $1.failureDomain = ["a", "a", "b", "c"][$0] }
        #expect([[0], [1]].contains(spares(world)))
        world.kill(3)
        world.run(milliseconds: 8000)
        #expect(spares(world) == [3])
        try world.start(3, initialMembers: 4)
        world.run(milliseconds: 5000)
        #expect([[0], [1]].contains(spares(world)))
    }
}
