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
                let before = plan
                let index = Int(step.member.rawValue) - 1
                plan.members[index].role = step.role
                if let replaced = step.replaced {
                    plan.members[Int(replaced.rawValue) - 1].role = .learner
                } else if step.role == .voter {
                    #expect(
                        before.members.allSatisfy { $0.role != .voter || $0.fitness == .stable })
                }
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
            $0.voting = .movable
            $0.voterReplacementMilliseconds = 4000
            $0.preferenceMilliseconds = 2000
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

    private func serves(_ world: ClusterWorld) -> Bool {
        guard let leader = world.awaitLeader(), case .response = world.ask(leader, .put("a", "1"))
        else { return false }
        return true
    }

    /// Kills a follower that votes; returns it and the spare.
    private func killVoter(in world: ClusterWorld) throws -> (dead: Int, spare: Int) {
        let spare = try #require(spares(world)?.first)
        let dead = try #require((0..<4).first { $0 != spare && $0 != world.leader })
        world.kill(dead)
        return (dead, spare)
    }

    @Test(
        "two voters that restart in the middle of a swap finish it without the spare",
        arguments: [false, true])
    func restartWhileJoint(isCommitted: Bool) throws {
        let world = try world()
        let (dead, spare) = try killVoter(in: world)
        let replica = world[try #require(world.leader)].replica
        let voters = (0..<4).filter { $0 != dead && $0 != spare }
        for member in 0..<4 { world.writeMilliseconds[member] = 50 }
        for _ in 0..<400 where !replica.node.membership.isJoint { world.run(milliseconds: 25) }
        let joint = replica.node.membership
        try #require(joint.isJoint)
        if isCommitted {
            for _ in 0..<4 where replica.node.membership.isJoint { world.run(milliseconds: 25) }
            let stored = try replica.store.read { (reader, _) throws(StorageError) in
                try Membership(storedOn: reader.connection)
            }
            // The entry that ends the joint change follows its commit at once.
            #expect(stored == joint && replica.node.membership == joint.left)
        }
        for member in voters + [spare] { world.kill(member) }
        for voter in voters { try world.start(voter, initialMembers: 4) }
        #expect(serves(world))
        world.run(milliseconds: 1000)
        for voter in voters {
            #expect(world[voter].replica.node.membership == joint.left)
            #expect(world[voter].replica.members.published.voteRecord.outgoingVoters.isEmpty)
        }
    }

    @Test(
        "a spare gets a vote only once its disk works, and jointly only if the dead voter's release can finish that",
        arguments: [true, false])
    func hungSpare(isUpgraded: Bool) throws {
        let world = try world {
            $1.swapsJointly = isUpgraded || $0 != 0
            $1.leaderPriority = $0 == 1 ? 1 : 0
        }
        let spare = try #require(spares(world)?.first)
        try #require(spare != 0 && world.leader == 1)
        world.kill(0)
        world.run(milliseconds: 3000)
        world.writeMilliseconds[spare] = 4000
        world.run(milliseconds: 3000)
        #expect(spares(world) == [spare] && serves(world))
        world.writeMilliseconds[spare] = nil
        func stepCount() -> Int {
            world[1].output.reports.count { if case .movingVote = $0 { true } else { false } }
        }
        let before = stepCount()
        world.run(milliseconds: 7500)
        #expect(spares(world) == [0] && stepCount() - before == (isUpgraded ? 1 : 2))
    }

    @Test("a cluster grows only while its voters and the newcomer persist", arguments: [1, 3])
    func growth(from count: Int) throws {
        let world = try ClusterWorld(count) {
            $0.voting = .movable
            $0.voterReplacementMilliseconds = 0
            $0.executor.maxLearners = 2
            $0.executor.strictReconfigCheck = false
        }
        let leader = try #require(world.awaitLeader())
        func addLearner() throws -> Int {
            let url = ClusterWorld.row(world.rigs.count).peerURLs
            let request = MemberAddRequest.with {
                $0.peerURLs = url
                $0.isLearner = true
            }
            _ = world.ask(leader, .memberAdd(request, nonce: 1))
            let rows = world[leader].replica.members.published.rows
            return try world.join(id: try #require(rows.first { $0.peerURLs == url }).id)
        }
        let first = try addLearner()
        world.run(milliseconds: 3000)
        let sick = count == 1 ? first : (leader + 1) % 3
        world.writeMilliseconds[sick] = 5000
        _ = try addLearner()
        world.run(milliseconds: 4000)
        #expect(world[leader].replica.node.voters.count == count && serves(world))
        world.writeMilliseconds[sick] = nil
        world.run(milliseconds: 4000)
        #expect(world[leader].replica.node.voters.count == count + 2)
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
