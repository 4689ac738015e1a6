// ScalePlanTests.swift: which members `martlet scale` plans to remove, and the remaining fault tolerance.
// Belongs here: the forecast. Never here: real members (Tests/Conformance/test_operator_messages.py).

import Storage
import Testing

@testable import Commands
@testable import Host

@Suite struct ScalePlanTests {
    private func plan(voters: Int, down: [UInt64], count: Int) -> ScalePlan {
        let members = (1...voters).map {
            MemberRow(id: UInt64($0), name: "n\($0)", peerURLs: [], clientURLs: [], role: .voter)
        }
        return ScalePlan(members: members, down: down, count: count)
    }

    @Test func deadMembersLeaveBeforeTheLastByName() {
        let plan = plan(voters: 5, down: [1], count: 3)
        #expect(plan.dead.map(\.id) == [1] && plan.surplus.map(\.id) == [5])
        #expect(plan.tolerance == 1 && plan.stayingDown.isEmpty)
    }

    @Test func noMoreDeadMembersLeaveThanAreInExcess() {
        let plan = plan(voters: 5, down: [1, 2], count: 4)
        #expect(plan.dead.map(\.id) == [2] && plan.surplus.isEmpty)
        #expect(plan.stayingDown.map(\.id) == [1] && plan.tolerance == 0)
    }

    @Test(arguments: [0, 3, 5])
    func noMemberLeavesUnlessTheClusterShrinks(count: Int) {
        let plan = plan(voters: 3, down: [2], count: count)
        #expect(plan.dead.isEmpty && plan.surplus.isEmpty && plan.stayingDown.map(\.id) == [2])
    }
}
