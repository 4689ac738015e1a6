// KeyOperationsTests.swift: what is counted of operations on keys, where they are executed.
// Belongs here: the counts behind etcd_mvcc_*_total. Never here: their text (MetricsTests).

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct KeyOperationsTests {
    private static func counted(_ status: SharedStatus) -> KeyOperations {
        let counts = status.counts
        return KeyOperations(
            puts: counts.puts.now, putBytes: counts.putBytes.now, deletes: counts.deletes.now,
            ranges: counts.ranges.now, txns: counts.txns.now)
    }

    @Test("operations are counted inside transactions too, and those refused are not")
    func transactions() throws {
        let rig = try ReplicaRig.started()
        // What Kubernetes writes with: a transaction around one put
        _ = rig.ask(.txn(TxnRequest(success: [.put(PutRequest(key: "ab", value: "xyz"))])))
        #expect(Self.counted(rig.status) == KeyOperations(puts: 1, putBytes: 5))
        _ = rig.ask(
            .txn(
                TxnRequest(success: [
                    .put(PutRequest(key: "c", value: "d")), .range(RangeRequest(key: "c")),
                    .deleteRange(DeleteRangeRequest(key: "ab")),
                ])))
        #expect(
            Self.counted(rig.status)
                == KeyOperations(puts: 2, putBytes: 7, deletes: 1, ranges: 1, txns: 1))
        _ = rig.ask(.put("e", "f", lease: 99))
        #expect(Self.counted(rig.status).puts == 2)
        // Nothing is there to delete, and it was looked for all the same
        _ = rig.ask(.delete("zz"))
        #expect(Self.counted(rig.status).deletes == 2)
    }

    @Test("ranges are counted where they are read, alone and in transactions")
    func ranges() throws {
        let rig = try RouterRig()
        let status = rig.rig.status
        for end in ["", "z"] as [Bytes] {
            _ = rig.call(.range, RangeRequest(key: "a", rangeEnd: end).encoded())
        }
        rig.settle()
        #expect(Self.counted(status) == KeyOperations(ranges: 2))
        let read = RequestOp.range(RangeRequest(key: "a"))
        _ = rig.call(.txn, TxnRequest(success: [read, read]).encoded())
        #expect(Self.counted(status) == KeyOperations(ranges: 4, txns: 1))
        _ = rig.call(.range, RangeRequest(key: "").encoded())
        #expect(Self.counted(status).ranges == 4)
    }

    @Test("a batch is counted by the member that executed it, once it is committed")
    func followers() throws {
        let world = try ClusterWorld(3)
        let leader = try #require(world.awaitLeader())
        _ = world.ask((leader + 1) % 3, .put("a", "b"))
        world.run(milliseconds: 500)
        #expect((0..<3).map { world[$0].status.counts.puts.now }.reduce(0, +) == 1)
        #expect(world[leader].status.counts.puts.now == 1)
    }
}
