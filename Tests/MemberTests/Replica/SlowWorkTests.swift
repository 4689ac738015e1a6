// SlowWorkTests.swift: work that takes far longer than its counts of rows and pages suggest.
// Belongs here: limits that go by a clock. Never here: those that go by counts (LongReadingTests).

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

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
        for _ in 0..<200 { rig.settle(after: 20) }
        #expect(rig.pages.committedState.header.revision - before == 100)
    }

    private func sendLightPut(to rig: ReplicaRig, slot: UInt32) -> CallTicket {
        let ticket = CallTicket(loop: 0, slot: 1000 + slot, generation: 0)
        var request = ReplicaRequest(
            origin: .call(ticket), body: .put(PutRequest(key: "light")), byteCount: 64)
        request.connection = 1
        rig.take(request)
        return ticket
    }

    @Test("slow batches: a light write that arrives during one is committed before the next begins")
    func lightWrite() throws {
        let rig = try ReplicaRig.started()
        let before = rig.pages.tipState.header.revision
        slowDown(rig)
        for _ in 0..<3 { rig.send(Self.txn(compares: 128, Self.puts(1))) }
        rig.turn()
        try #require(rig.pages.tipState.header.revision - before == 1)
        let light = sendLightPut(to: rig, slot: 0)
        rig.turn(after: 1)
        #expect(rig.replica.nextWake.map { $0.milliseconds <= rig.now + 20 } == true)
        // The pause has elapsed, but the light write is not on the disk yet.
        rig.turn(after: 50)
        #expect(rig.pages.tipState.header.revision - before == 2)
        #expect(rig.output.outcome(of: light) == nil)
        while rig.save() {}
        rig.turn()
        #expect(rig.output.outcome(of: light) != nil)
        #expect(rig.pages.tipState.header.revision - before == 3)
    }

    @Test("slow batches: a stream of light writes does not starve them")
    func lightStream() throws {
        let rig = try ReplicaRig.started()
        slowDown(rig)
        let slow = (0..<5).map { _ in rig.send(Self.txn(compares: 128, Self.puts(1))) }
        for slot in UInt32(0)..<100 {
            _ = sendLightPut(to: rig, slot: slot)
            rig.settle(after: 10)
        }
        #expect(slow.allSatisfy { rig.output.outcome(of: $0) != nil })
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
        let slow = try entryCount(isSlow: true)
        let fast = try entryCount(isSlow: false)
        #expect(slow > fast)
    }

    @Test("slow lookups: they send heartbeats, although each is a short statement")
    func lookups() throws {
        let rig = try ReplicaRig.started()
        var heartbeats = 0
        rig.output.whenSentAtOnce = { heartbeats += 1 }
        slowDown(rig)
        _ = rig.ask(Self.txn(compares: 128, []))
        #expect(heartbeats >= 3)
    }

    /// From now on, each reading of the processor's clock finds that 300 ms have passed.
    private func slowDown(_ executor: Executor) {
        var used: UInt64 = 0
        executor.allowance.clock = {
            used += 300
            return used
        }
    }

    private static func txn(compares count: Int = 0, _ operations: [RequestOp])
        -> ReplicaRequest.Body
    {
        let absent = Compare(result: .equal, target: .version, key: "none", operand: .version(0))
        return .txn(
            TxnRequest(compare: Array(repeating: absent, count: count), success: operations))
    }

    private static func puts(_ count: Int, lease: Int64 = 0) -> [RequestOp] {
        (0..<count).map { .put(PutRequest(key: Bytes("k\($0)"), lease: lease)) }
    }

    @Test("a short transaction does not read the processor's clock")
    func shortTransaction() throws {
        let rig = try ExecutorRig()
        var readings = 0
        rig.executor.allowance.clock = {
            readings += 1
            return 0
        }
        for _ in 0..<10 { try rig.run(Self.txn(compares: 3, Self.puts(3))) }
        #expect(readings == 0)
    }

    @Test("slow request: it is refused after a second of processor time", arguments: 0..<6)
    func request(kind: Int) throws {
        func refusal(count: Int) throws -> RequestFailure? {
            let rig = try ExecutorRig()
            try rig.run(.leaseGrant(LeaseGrantRequest(ttl: 60, id: 7)))
            try rig.run(Self.txn(Self.puts(count, lease: 7)))
            slowDown(rig.executor)
            let bodies: [ReplicaRequest.Body] = [
                Self.txn(compares: count, Self.puts(1)),
                Self.txn(Self.puts(count)),
                Self.txn(Array(repeating: .range(RangeRequest(key: "none")), count: count)),
                Self.txn(
                    Array(repeating: .deleteRange(DeleteRangeRequest(key: "a")), count: count)),
                .deleteRange(DeleteRangeRequest(key: "k", rangeEnd: "l")),
                .leaseRevoke(LeaseRevokeRequest(id: 7)),
            ]
            return rig.refusal(bodies[kind])
        }
        #expect(try refusal(count: 16) == nil)
        #expect(try refusal(count: 100) == .refused(.requestTooLarge))
    }

    @Test("slow scans: the clock is read before each", arguments: 0..<3)
    func scans(kind: Int) throws {
        let rig = try ExecutorRig()
        slowDown(rig.executor)
        var compare = Compare(result: .equal, target: .version, key: "a", operand: .version(0))
        compare.rangeEnd = "b"
        let operation: RequestOp =
            kind == 1
            ? .range(RangeRequest(key: "a", rangeEnd: "b"))
            : .deleteRange(DeleteRangeRequest(key: "a", rangeEnd: "b"))
        let txn =
            kind == 0
            ? TxnRequest(compare: Array(repeating: compare, count: 6), success: [])
            : TxnRequest(success: Array(repeating: operation, count: 6))
        #expect(rig.refusal(.txn(txn)) == .refused(.requestTooLarge))
    }

    @Test("slow request: it has no effect, and is not executed again apart from its batch")
    func voidBatch() throws {
        let rig = try ReplicaRig.started()
        let before = rig.pages.tipState.header.revision
        slowDown(try #require(rig.replica.tip?.executor))
        rig.send(.put(PutRequest(key: "a")))
        let slow = rig.send(Self.txn(Self.puts(100)))
        rig.send(.put(PutRequest(key: "z")))
        // The next writer has a clock that stands still, so a second attempt would succeed.
        for _ in 0..<5 { rig.settle(after: 1) }
        #expect(rig.output.outcome(of: slow) == .failure(EtcdError.requestTooLarge.status))
        #expect(rig.pages.committedState.header.revision - before == 2)
    }

    @Test("slow expiry: it takes several revisions, and ends")
    func expiry() throws {
        let rig = try ReplicaRig.started()
        _ = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 5, id: 7)))
        _ = rig.ask(Self.txn(Self.puts(100, lease: 7)))
        let before = rig.pages.tipState.header.revision
        slowDown(try #require(rig.replica.tip?.executor))
        for _ in 0..<20 { rig.settle(after: 1000) }
        #expect(rig.pages.committedState.header.revision - before == 3)
        #expect(rig.replica.tip?.executor.leases.count == 0)
    }

    @Test(
        "a request that has kept others waiting for a second stops at half of its processor time",
        arguments: [(900, 900, false), (600, 1100, true), (400, 5000, false), (1001, 0, true)]
            as [(UInt64, UInt64, Bool)])
    func busyHost(processor: UInt64, elapsed: UInt64, isSpent: Bool) {
        let allowance = ProcessorAllowance()
        allowance.readClock()
        allowance.clock = { processor }
        allowance.elapsedClock = { elapsed }
        allowance.readClock()
        #expect(allowance.isSpent == isSpent)
    }
}
