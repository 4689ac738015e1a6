// WritePaceTests.swift: which queued requests a rollback delays, and for how long.
// Belongs here: the queue with its pace. Never here: the rollback (StandbyTests).

import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct WritePaceTests {
    @Test("rollback: the pace spaces writes, delays none for long, and lets other requests pass")
    func pace() {
        var queue = RequestQueue()
        let put = ReplicaRequest(origin: .replica, body: .put("k", "v"), byteCount: 1)
        let command = ReplicaRequest(
            origin: .replica, body: .control(.standby(.empty)), byteCount: 1)
        queue.fill(with: Array(repeating: put, count: 100) + [command])
        func take(at milliseconds: UInt64) -> [Bool] {
            let count = queue.applyPace(perSecond: 25, now: Tick(milliseconds: milliseconds))
            return queue.take(count).map(\.body.changesOnlyKeys)
        }
        #expect(take(at: 0) == [true, false])
        #expect((1...10).flatMap { take(at: 100 * $0) }.count == 25)
        #expect(take(at: 1500).count == 74)
    }
}
