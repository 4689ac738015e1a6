// SlowWorkTests.swift: work that takes far longer than its counts of rows and pages suggest.
// Belongs here: limits that go by a clock. Never here: those that go by counts (LongReadingTests).

import Storage
import Testing

@testable import Etcd
@testable import Member

@Suite struct SlowWorkTests {
    /// From now on, each reading of the turn's clock finds that 100 ms have passed.
    private func slowDown(_ rig: ReplicaRig) {
        var elapsed: UInt64 = 0
        rig.output.turnClock = {
            elapsed += 100
            return (elapsed, 100)
        }
    }

    @Test(
        "slow batch: it sends heartbeats, ends early, and loses no request",
        arguments: [false, true])
    func batch(isSlow: Bool) throws {
        let rig = try ReplicaRig.started()
        let before = rig.pages.tipState.header.revision
        var heartbeats = 0
        rig.output.whenSentAtOnce = { heartbeats += 1 }
        if isSlow { slowDown(rig) }
        for number in 0..<100 { rig.send(.put(PutRequest(key: Bytes("k\(number)"), value: "v"))) }
        rig.turn()
        #expect((rig.pages.tipState.header.revision - before < 100) == isSlow)
        #expect((heartbeats > 0) == isSlow)
        for _ in 0..<100 { rig.settle(after: 1) }
        #expect(rig.pages.committedState.header.revision - before == 100)
    }

    @Test("slow compaction: it takes more steps, and ends")
    func compaction() throws {
        func entryCount(isSlow: Bool) throws -> UInt64 {
            let rig = try ReplicaRig.started()
            for _ in 0..<400 { rig.send(.put(PutRequest(key: "k", value: "v"))) }
            rig.settle()
            if isSlow { slowDown(rig) }
            let state = rig.pages.tipState
            rig.send(.compact(CompactionRequest(revision: state.header.revision)))
            for _ in 0..<400 { rig.settle(after: 20) }
            #expect(try rig.replica.tip?.executor.compactor.isPending() == false)
            return rig.pages.tipState.index - state.index
        }
        let (slow, fast) = (try entryCount(isSlow: true), try entryCount(isSlow: false))
        #expect(slow > fast)
    }

    @Test("slow transaction: no further range starts after a second of processor time")
    func transaction() throws {
        let rig = try ExecutorRig()
        var (used, readings): (UInt64, Int) = (0, 0)
        rig.executor.processorClock = {
            used += 300
            readings += 1
            return used
        }
        func txn(compares count: Int) -> ReplicaRequest.Body {
            let absent = Compare(result: .equal, target: .version, key: "k", operand: .version(0))
            let put = RequestOp.put(PutRequest(key: "a"))
            return .txn(TxnRequest(compare: Array(repeating: absent, count: count), success: [put]))
        }
        try rig.run(txn(compares: 3))
        #expect(readings == 0)
        try rig.run(txn(compares: 16))
        #expect(rig.refusal(txn(compares: 20)) == .refused(.requestTooLarge))
    }
}
