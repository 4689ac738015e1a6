// SkippedTicksTests.swift: ticks that only count may be handed in together.
// Belongs here: `skip` against single ticks. Never here: what a due tick does (PaperElectionTests.swift).
import Testing

@testable import Raft

@Suite("skipped ticks")
struct SkippedTicksTests {
    enum Start: CaseIterable {
        case follower, candidate, leader, leaderInTransfer, soleVoter, suspicious, resigning
    }

    private func node(_ start: Start) -> RaftNode {
        let configure = { (configuration: inout Configuration) in
            configuration.heartbeatTicks = 4
            configuration.electionTimeoutTicks = 22
            configuration.preVote = start != .candidate
            configuration.checkQuorum = start != .leaderInTransfer
            if start == .suspicious || start == .resigning { configuration.detectionTicks = 10 }
        }
        switch start {
        case .follower: return TestNode(configure: configure).node
        case .candidate:
            var test = TestNode(configure: configure)
            test.step(.campaign)
            return test.node
        case .suspicious:
            var test = TestNode(term: 1, configure: configure)
            test.receive(from: 2, term: 1, .heartbeat(commit: .zero, round: .zero))
            return test.node
        case .leader, .resigning: return TestNode.committedLeader(configure: configure).node
        case .leaderInTransfer:
            var test = TestNode.committedLeader(configure: configure)
            test.step(.tick)
            test.step(.transferLeadership(to: MemberID(2)))
            return test.node
        case .soleVoter: return TestNode(size: 1, configure: configure).node
        }
    }

    private func asksForNothing(_ effects: Effects) -> Bool {
        var nothing = Effects()
        nothing.saveNumber = effects.saveNumber
        return effects == nothing
    }

    @Test("skip: what comes after is as if each tick had been a step", arguments: Start.allCases)
    func equalsSteps(start: Start) {
        var stepped = node(start)
        var skipping = stepped
        var skipped = 0
        for _ in 0..<100 {
            let idle = skipping.ticksUntilDue - 1
            skipping.skip(ticks: idle)
            skipped += idle
            for _ in 0..<idle {
                let effects = stepped.step(.tick)
                #expect(asksForNothing(effects))
            }
            #expect(stepped.step(.tick) == skipping.step(.tick))
            #expect(stepped.role == skipping.role)
            #expect(stepped.ticksUntilDue == skipping.ticksUntilDue)
        }
        #expect(skipped > 0 || start == .soleVoter)
    }
}
