// ResponseSizeTests.swift: responses too large to be given in one go.
// Belongs here: transactions and deletions, whose responses can't be sent in parts. Never here: what is in them.
// Source: etcd refuses a response above its bound with ResourceExhausted, as Go's gRPC does.

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ResponseSizeTests {
    private static let tooLarge = RequestFailure.refused(.responseTooLarge)

    /// As many lists of one key of a MiB as are too much together.
    private static let lists = [RequestOp](
        repeating: .range(RangeRequest(key: "a", rangeEnd: "b")),
        count: RangeLimits.unsplitResponseBytesMax >> 20)

    private static func large(_ key: String) -> ReplicaRequest.Body {
        .put(key, String(repeating: "v", count: 1 << 20))
    }

    @Test("txn: oversized range results fail only that transaction, before it writes")
    func transaction() throws {
        let rig = try ExecutorRig()
        try rig.run(Self.large("a"))
        let put = RequestOp.put(PutRequest(key: "p", value: "1"))
        for operations in [Self.lists, Self.lists + [put], [put] + Self.lists] {
            let nested = TxnRequest(success: [.txn(TxnRequest(success: operations))])
            for txn in [TxnRequest(success: operations), nested] {
                #expect(rig.refusal(.txn(txn)) == Self.tooLarge)
                #expect(!rig.executor.hasChangedKeys)
            }
        }
        // One less fits, and what is deleted first is not counted.
        let fits = TxnRequest(success: [put] + Self.lists.dropLast())
        #expect(try rig.txn(fits).responses.count == Self.lists.count)
        let delete = RequestOp.deleteRange(DeleteRangeRequest(key: "a"))
        #expect(try rig.txn(TxnRequest(success: [delete] + Self.lists)).succeeded)
    }

    @Test(
        "txn: a deeply nested operation gets the same response as a flat one",
        arguments: [1, 2, 127])
    func nested(depth: Int) throws {
        let rig = try ExecutorRig()
        try rig.run(Self.large("a"))
        let operations: [RequestOp] = [
            .put(PutRequest(key: "p")), .range(RangeRequest(key: "a")),
        ]
        let isThere = Compare(
            result: .greater, target: .version, key: "none", operand: .version(0))
        var txn = TxnRequest(success: operations)
        for _ in 0..<depth { txn = TxnRequest(compare: [isThere], failure: [.txn(txn)]) }
        var response = try rig.txn(txn)
        #expect(response.sentHeader == rig.executor.header(revision: 3))
        for _ in 0..<depth {
            #expect(!response.succeeded && response.responses.count == 1)
            guard case .txn(let inner)? = response.responses.first else {
                Issue.record("no response of a transaction")
                return
            }
            response = inner
            #expect(response.sentHeader == .empty)
        }
        #expect(response.succeeded && response.responses.count == 2)
        guard case .range(let list)? = response.responses.last else {
            Issue.record("no list")
            return
        }
        #expect(list.sentHeader == .inTxn(revision: 3))
        #expect(list.kvs.map(\.value.count) == [1 << 20])
    }

    @Test("txn: one whose lists prove too long after it has written fails, and is rolled back")
    func afterWriting() throws {
        let rig = try ReplicaRig.started()
        _ = rig.ask(Self.large("a"))
        _ = rig.ask(.put("x", "1"))
        let delete = RequestOp.deleteRange(DeleteRangeRequest(key: "x"))
        let refused = rig.ask(.txn(TxnRequest(success: [delete] + Self.lists)))
        #expect(refused == .failure(EtcdError.responseTooLarge.status))
        #expect(try rig.content().keys["x"] != nil)
    }

    @Test("txn: one that only reads has the same bound, on the event loop that it came to")
    func readOnly() throws {
        let rig = try RouterRig()
        _ = rig.call(
            .put,
            PutRequest(key: "a", value: Bytes([UInt8](repeating: 7, count: 1 << 20))).encoded())
        rig.settle()
        let call = rig.call(.txn, TxnRequest(success: Self.lists).encoded())
        rig.settle()
        #expect(call.status == EtcdError.responseTooLarge.status)
    }

    @Test("delete: it is refused if the previous values exceed the response limit, and keys stay")
    func deletion() throws {
        let rig = try ExecutorRig()
        let count = RangeLimits.unsplitResponseBytesMax >> 20
        for number in 0..<count { try rig.run(Self.large("k\(number)")) }
        let delete = DeleteRangeRequest(key: "k", rangeEnd: "l", prevKV: true)
        #expect(rig.refusal(.deleteRange(delete)) == Self.tooLarge)
        #expect(!rig.executor.hasChangedKeys)
        try rig.run(.deleteRange(DeleteRangeRequest(key: "k", rangeEnd: "l")))
        #expect(try rig.content().isEmpty)
    }
}
