// LeadershipTests.swift: what a leader keeps in mind, and whose turn it is to lead after it.
// Belongs here: the rules alone. Never here: elections (ClusterTests.swift), reasons (ClusterDiskTests.swift).

import Raft
import SimulationDisk
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct LeadershipTests {
    private static func tick(_ milliseconds: UInt64) -> Tick { Tick(milliseconds: milliseconds) }

    @Test("leadership: the queue of membership changes is bounded, and served oldest first")
    func postpone() {
        func removal(_ id: UInt64) -> ReplicaRequest {
            ReplicaRequest(
                origin: .joiner(id), body: .memberRemove(MemberRemoveRequest(id: id)),
                byteCount: 1)
        }
        var leadership = Leadership(termStart: .zero, since: Self.tick(0))
        #expect(leadership.takePostponed()?.origin == nil)
        func isPostponed(_ id: UInt64) -> Bool { leadership.postpone(removal(id)) }
        for id in 0..<UInt64(ReplicaLimits.postponedRequestsMax) { #expect(isPostponed(id)) }
        #expect(!isPostponed(99))
        #expect(leadership.takePostponed()?.origin == .joiner(0))
        #expect(isPostponed(99))
    }

    @Test("leadership: a stall caused by a reader is timed from its start until it clears")
    func heldUp() {
        var leadership = Leadership(termStart: .zero, since: Self.tick(0))
        leadership.note(isBlockedByReader: true, now: Self.tick(5))
        leadership.note(isBlockedByReader: true, now: Self.tick(9))
        #expect(leadership.blockedByReaderSince == Self.tick(5))
        leadership.note(isBlockedByReader: false, now: Self.tick(10))
        #expect(leadership.blockedByReaderSince == nil)
    }

    @Test("a member has the state of a follower or of a leader, never both")
    func roles() throws {
        let disk = SimulatedDisk()
        try ReplicaRig.prepareLog(disk, segmentBytes: 256 << 10)
        let rig = try ReplicaRig(disk: disk)
        let admission = rig.replica.admission
        #expect(rig.replica.leadership == nil && admission.follower != nil)
        rig.start()
        rig.settle()
        admission.noteSnapshotOffer(reaching: 9)
        #expect(rig.replica.leadership != nil && admission.follower == nil)
    }

    @Test(
        "leadership transfers: a member's back-off doubles while transfers do not last, and then expires"
    )
    func backoff() {
        var backoff = LeaderBackoff()
        let lengths = [0, 0, 0, 0, 0, 0, 0, 300].map { (pause: UInt64) in
            let now = backoff.end.advanced(milliseconds: pause)
            backoff.noteTransfer(unit: 10, now: now)
            return backoff.end.since(now)
        }
        #expect(lengths == [10, 20, 40, 80, 160, 300, 300, 10])
    }

    @Test("leadership transfers: one runs at a time, and all waiting requests get its result")
    func callers() {
        var transfers = LeadershipTransfers()
        func isJoined() -> Bool { transfers.join((.joiner(2), 8)) }
        #expect(!isJoined())
        transfers.begin(now: Self.tick(100), for: [(.joiner(1), 7)])
        var joined = 0
        while isJoined() { joined += 1 }
        #expect(joined == 99)
        #expect(!transfers.isOverdue(now: Self.tick(1100), timeout: 1000))
        #expect(transfers.isOverdue(now: Self.tick(1101), timeout: 1000))
        #expect(transfers.end().map(\.target) == [7] + Array(repeating: 8, count: 99))
        #expect(!transfers.isInProgress && transfers.end().isEmpty)
    }
}
