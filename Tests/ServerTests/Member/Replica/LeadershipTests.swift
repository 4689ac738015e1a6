// LeadershipTests.swift: what a leader keeps in mind, and whose turn it is to lead after it.
// Belongs here: the rules alone. Never here: elections (ClusterTests.swift), reasons (ClusterDiskTests.swift).

import Raft
import Testing

@testable import Etcd
@testable import Member

@Suite struct LeadershipTests {
    private static func tick(_ milliseconds: UInt64) -> Tick { Tick(milliseconds: milliseconds) }

    @Test("leadership: requests that were too large together go one by one, and no more of them")
    func separate() {
        var leadership = Leadership(termStart: LogIndex(5), since: Self.tick(0))
        leadership.separate(3)
        leadership.separate(1)
        #expect(leadership.singleCount == 3)
        leadership.noteTaken(1)
        #expect(leadership.singleCount == 2)
        leadership.noteTaken(9)
        #expect(leadership.singleCount == 0)
    }

    @Test("leadership: only so many changes of the members wait, the oldest first")
    func postpone() {
        func removal(_ id: UInt64) -> ReplicaRequest {
            ReplicaRequest(
                origin: .newcomer(id), body: .memberRemove(MemberRemoveRequest(id: id)),
                byteCount: 1)
        }
        var leadership = Leadership(termStart: .zero, since: Self.tick(0))
        #expect(leadership.takePostponed()?.origin == nil)
        func isPostponed(_ id: UInt64) -> Bool { leadership.postpone(removal(id)) }
        for id in 0..<UInt64(ReplicaLimits.postponedRequestsMax) { #expect(isPostponed(id)) }
        #expect(!isPostponed(99))
        #expect(leadership.takePostponed()?.origin == .newcomer(0))
        #expect(isPostponed(99))
    }

    @Test("leadership: a reader holds it up from when it first did, until it does no more")
    func heldUp() {
        var leadership = Leadership(termStart: .zero, since: Self.tick(0))
        leadership.note(isHeldUp: true, now: Self.tick(5))
        leadership.note(isHeldUp: true, now: Self.tick(9))
        #expect(leadership.heldUpSince == Self.tick(5))
        leadership.note(isHeldUp: false, now: Self.tick(10))
        #expect(leadership.heldUpSince == nil)
    }

    @Test("part: what concerns the other part changes nothing")
    func part() {
        var part = ReplicaRole.follows(FollowerState())
        part.following?.offered(reaching: LogIndex(9), isDiskFull: true)
        part.leadership?.separate(3)
        #expect(part.leadership == nil && part.following?.lacksEntries(applied: 1) == true)
        part = .leads(Leadership(termStart: LogIndex(5), since: Self.tick(0)))
        part.leadership?.separate(3)
        part.following?.taken()
        #expect(part.following == nil && part.leadership?.singleCount == 3)
    }

    @Test("handovers: who gave leadership back comes last, unless it is gone")
    func turns() {
        var handovers = LeadershipTransfers()
        let members = (1...3).map { MemberID($0) }
        for member in [members[0], members[1], members[0]] { handovers.note(successor: member) }
        #expect(members.map { handovers.turn(of: $0) } == [1, 0, -1])
        handovers.forget(allBut: [members[0], members[2]])
        #expect(members.map { handovers.turn(of: $0) } == [0, -1, -1])
    }

    @Test("handovers: one at a time, whose end all hear that asked meanwhile")
    func callers() {
        var handovers = LeadershipTransfers()
        func isJoined() -> Bool { handovers.join((.newcomer(2), 8)) }
        #expect(!isJoined())
        handovers.begin(now: Self.tick(100), for: [(.newcomer(1), 7)])
        var joined = 0
        while isJoined() { joined += 1 }
        #expect(joined == 99)
        #expect(!handovers.isOverdue(now: Self.tick(1100), patience: 1000))
        #expect(handovers.isOverdue(now: Self.tick(1101), patience: 1000))
        #expect(handovers.end().map(\.target) == [7] + Array(repeating: 8, count: 99))
        #expect(!handovers.isUnderWay && handovers.end().isEmpty)
    }
}
