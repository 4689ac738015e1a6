// SuspicionTests.swift: silence that ended by itself counts, and members without the setting take part.
// Belongs here: what golden traces do not show. Never here: the course of things (Golden/silent-leader.txt).
import Testing

@testable import Raft

@Suite("suspicion")
struct SuspicionTests {
    private func follower() -> TestNode {
        var test = TestNode(term: 1) { configuration in
            configuration.electionTimeoutTicks = 20
            configuration.detectionTicks = 4
        }
        hearLeader(&test)
        return test
    }

    private func hearLeader(_ test: inout TestNode) {
        test.receive(from: 2, term: 1, .heartbeat(commit: .zero, round: .zero))
    }

    /// Ticks until the other members are asked, not only the leader.
    private func ticksUntilAsked(_ test: inout TestNode) -> Int {
        for tick in 1...40 where test.step(.tick).sendNow.contains(where: { $0.to == MemberID(3) })
        {
            return tick
        }
        return 0
    }

    @Test("a silence that ended by itself makes members wait longer, until it is forgotten")
    func silenceIsRemembered() {
        var test = follower()
        #expect(ticksUntilAsked(&test) == 4)
        for _ in 0..<4 { test.step(.tick) }
        hearLeader(&test)
        // It lived through 8 ticks of silence.
        #expect(ticksUntilAsked(&test) == 12)
        hearLeader(&test)
        for _ in 0..<5_000 {
            test.step(.tick)
            hearLeader(&test)
        }
        #expect(ticksUntilAsked(&test) == 4)
    }

    @Test("the election timeout is the upper bound of patience")
    func timeoutIsBound() {
        var test = follower()
        for _ in 0..<19 { test.step(.tick) }
        hearLeader(&test)
        #expect(ticksUntilAsked(&test) == 20)
    }

    @Test("who suspects its leader follows it until a quorum agrees")
    func followsMeanwhile() {
        var test = follower()
        for _ in 0..<6 { test.step(.tick) }
        #expect(test.node.leader == MemberID(2))
        test.receive(from: 3, term: 1, .preVoteAnswer(granted: false))
        #expect(test.node.leader == MemberID(2))
        let effects = test.receive(from: 3, term: 2, .preVoteAnswer(granted: true))
        #expect(test.node.role == .candidate)
        #expect(effects.save?.vote == MemberID(1))
    }

    @Test("an answer that comes after the leader was heard again changes nothing")
    func lateAgreement() {
        var test = follower()
        for _ in 0..<6 { test.step(.tick) }
        hearLeader(&test)
        test.receive(from: 3, term: 2, .preVoteAnswer(granted: true))
        #expect(test.node.role == .follower)
        #expect(test.node.leader == MemberID(2))
    }

    // With 50 ms between members a leader that stalls for 300 ms comes back between the two questions: without this,
    // the vote is refused, though the leader's term is over.
    @Test("who agreed to an election votes in it, though the leader is back")
    func keepsWord() {
        var test = follower()
        for _ in 0..<4 { test.step(.tick) }
        let agreed = test.receive(from: 3, term: 2, .preVoteRequest(last: .zero))
        // It asked itself, and outranks nobody.
        #expect(agreed.bodies == [.preVoteAnswer(granted: true)])
        hearLeader(&test)
        #expect(test.receive(from: 3, term: 3, .voteRequest(last: .zero)).bodies.isEmpty)
        let vote = test.receive(from: 3, term: 2, .voteRequest(last: .zero))
        #expect(vote.bodies == [.voteAnswer(granted: true)])
    }

    @Test("a leader hears whoever answered since the last heartbeat but one")
    func hears() {
        var test = TestNode.committedLeader { configuration in
            configuration.checkQuorum = false
            configuration.heartbeatTicks = 3
        }
        func response() {
            test.receive(
                from: 2, term: test.node.term.rawValue, .heartbeatAnswer(round: .zero))
        }
        #expect(!test.node.isResponsive(MemberID(9)))
        for _ in 0..<20 { test.step(.tick) }
        #expect(!test.node.isResponsive(MemberID(2)))
        response()
        for _ in 0..<6 { test.step(.tick) }
        #expect(test.node.isResponsive(MemberID(2)) && !test.node.isResponsive(MemberID(3)))
        test.step(.tick)
        #expect(!test.node.isResponsive(MemberID(2)))
    }

    @Test("a leader that misses its quorum resigns, and names those that are silent")
    func silentMembers() {
        var test = TestNode.committedLeader(size: 5) { configuration in
            configuration.electionTimeoutTicks = 40
            configuration.detectionTicks = 10
        }
        for _ in 0..<30 where test.node.role == .leader {
            test.step(.tick)
            if test.node.role == .leader {
                #expect(test.effects.unresponsive.isEmpty)
                test.receive(from: 4, term: 1, .heartbeatAnswer(round: .zero))
            }
        }
        #expect(test.node.role == .follower)
        #expect(test.effects.unresponsive == [2, 3, 5].map { MemberID($0) })
        #expect(test.effects.sendNow.map(\.to) == [MemberID(4)])
    }

    @Test("members of both kinds: one without the setting agrees once its own timeout is over")
    func mixed() {
        var test = TestNode(term: 1) { $0.electionTimeoutTicks = 20 }
        hearLeader(&test)
        for _ in 0..<19 { test.step(.tick) }
        let early = test.receive(from: 3, term: 2, .preVoteRequest(last: .zero))
        #expect(early.bodies.isEmpty)
        test.step(.tick)
        let late = test.receive(from: 3, term: 2, .preVoteRequest(last: .zero))
        #expect(late.bodies == [.preVoteAnswer(granted: true)])
    }
}
