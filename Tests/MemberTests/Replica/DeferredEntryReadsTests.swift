// DeferredEntryReadsTests.swift: members that lag take turns, one read a turn.
// Belongs here: the rule alone. Never here: reading the log (ClusterTests.swift).

import Raft
import Testing

@testable import Member

@Suite struct DeferredEntryReadsTests {
    private static func request(_ member: UInt64) -> EntriesRequest {
        EntriesRequest(member: MemberID(member), from: .zero, through: .zero, bytesMax: 1)
    }

    @Test("deferred reads: one is loaded per turn, and the longest waiting goes first")
    func turns() {
        var loads = DeferredEntryReads()
        for member in 1...3 as ClosedRange<UInt64> { loads.wait(Self.request(member)) }
        // Given a turn in which the first is not there yet, and the second is read
        loads.beginTurn()
        var taken = [loads.takeNext()]
        loads.wait(Self.request(1))
        taken.append(loads.takeNext())
        loads.noteLoaded()
        loads.wait(Self.request(2))
        taken.append(loads.takeNext())
        #expect(taken == [Self.request(1), Self.request(2), nil] && loads.hasLoaded)
        // Then the next turn begins with the third, and tries each once
        loads.beginTurn()
        var order: [MemberID] = []
        while let request = loads.takeNext() {
            order.append(request.member)
            loads.wait(request)
        }
        #expect(order == [3, 1, 2].map { MemberID($0) } && !loads.isEmpty)
    }
}
