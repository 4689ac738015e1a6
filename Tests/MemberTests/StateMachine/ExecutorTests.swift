// ExecutorTests.swift: what each request does to the store, and what it returns.
// Belongs here: one rule a test, on a plain database in memory. Never here: batches, commits
// (ReplicaTests).
// Source: Rules.md G2, G6, P1-P6, D1-D4, T1-T14, C1, C2, L1, L2, L10, M2-M4.

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ExecutorTests {
    private static func put(_ key: Bytes, _ value: Bytes = "") -> RequestOp {
        .put(PutRequest(key: key, value: value))
    }

    private static func get(_ key: Bytes, revision: Int64 = 0) -> RequestOp {
        .range(RangeRequest(key: key, revision: revision))
    }

    private static func delete(_ key: Bytes, _ end: Bytes = "") -> RequestOp {
        .deleteRange(DeleteRangeRequest(key: key, rangeEnd: end))
    }

    // MARK: puts

    @Test("put: the response has the new revision, and the old value if asked")
    func put() throws {
        let rig = try ExecutorRig()
        let first = try rig.put(PutRequest(key: "a", value: "1", prevKV: true))
        #expect(
            first.sentHeader
                == ResponseHeader(clusterID: 0xc1, memberID: 0xa1, revision: 2, raftTerm: 3))
        #expect(first.prevKV == nil)
        let second = try rig.put(PutRequest(key: "a", value: "2", prevKV: true))
        #expect(
            second.prevKV
                == WireKeyValue(
                    key: "a", createRevision: 2, modRevision: 2, version: 1, value: "1"))
        #expect(try rig.put(PutRequest(key: "a")).prevKV == nil)
        let events = try #require(rig.executor.takeEvents())
        #expect(events.map(\.record.version) == [1, 2, 3])
        #expect(events.map(\.previous.main) == [0, 2, 3])
    }

    @Test("put: the value or the lease can be kept, of a key that exists")
    func ignoring() throws {
        let rig = try ExecutorRig()
        try rig.run(.leaseGrant(LeaseGrantRequest(ttl: 10, id: 7)))
        let missing = RequestFailure.refused(.keyNotFound)
        #expect(rig.refusal(.put(PutRequest(key: "a", ignoreValue: true))) == missing)
        #expect(rig.refusal(.put(PutRequest(key: "a", value: "1", ignoreLease: true))) == missing)
        try rig.run(.put("a", "1", lease: 7))
        try rig.run(.put(PutRequest(key: "a", value: "2", ignoreLease: true)))
        let kept = try rig.put(PutRequest(key: "a", prevKV: true, ignoreValue: true)).prevKV
        #expect(kept?.lease == 7)
        #expect(kept?.value == "2")
        let last = try rig.put(PutRequest(key: "a", prevKV: true)).prevKV
        #expect(last?.value == "2")
        #expect(last?.lease == 0)
        try rig.run(.delete("a"))
        #expect(rig.refusal(.put(PutRequest(key: "a", ignoreValue: true))) == missing)
    }

    @Test("put: the lease must exist, and a refused request writes nothing")
    func refusedPut() throws {
        let rig = try ExecutorRig()
        #expect(rig.refusal(.put("a", "1", lease: 9)) == .refused(.leaseNotFound))
        #expect(!rig.executor.hasChangedKeys)
        #expect(rig.executor.keys.revision == 1)
        #expect(rig.executor.takeEvents()?.isEmpty == true)
        #expect(rig.refusal(.put(PutRequest(value: "1"))) == .refused(.emptyKey))
    }

    // MARK: deletions

    @Test("delete: a range is deleted in one revision, in key order; an empty range is a no-op")
    func deleteRange() throws {
        let rig = try ExecutorRig()
        for key in ["c", "a", "b", "d"] { try rig.run(.put(key, key)) }
        _ = rig.executor.takeEvents()
        let request = DeleteRangeRequest(key: "a", rangeEnd: "d", prevKV: true)
        let response = try ReceivedDeleteRangeResponse(decoding: rig.run(.deleteRange(request)))
        #expect(response.deleted == 3)
        #expect(response.sentHeader?.revision == 6)
        #expect(response.prevKVs.map(\.text) == ["a@3", "b@4", "c@2"])
        let events = try #require(rig.executor.takeEvents())
        #expect(events.map(\.key) == ["a", "b", "c"])
        #expect(events.map(\.record.revision) == (0..<3).map { PackedRevision(main: 6, sub: $0) })
        let nothing = try ReceivedDeleteRangeResponse(decoding: rig.run(.deleteRange(request)))
        #expect(nothing.deleted == 0)
        #expect(nothing.sentHeader?.revision == 6)
        #expect(!rig.executor.hasChangedKeys)
    }

    // MARK: transactions

    @Test("txn: operations see earlier ones, and their headers report the revision that they see")
    func order() throws {
        let rig = try ExecutorRig()
        try rig.run(.put("a", "1"))
        let txnResponse = try rig.txn(
            TxnRequest(success: [
                Self.get("a"), Self.delete("none"), Self.put("a", "2"), Self.get("a"),
                Self.delete("none"), Self.delete("b", "c"),
            ]))
        #expect(txnResponse.succeeded)
        #expect(txnResponse.sentHeader?.revision == 3)
        var revisions: [Int64?] = []
        for response in txnResponse.responses {
            switch response {
            case .range(let range):
                revisions.append(range.sentHeader?.revision)
                revisions.append(range.kvs.first?.modRevision)
            case .put(let put): revisions.append(put.sentHeader?.revision)
            case .deleteRange(let deleted): revisions.append(deleted.sentHeader?.revision)
            case .none, .txn: Issue.record("\(response)")
            }
        }
        #expect(revisions == [2, 2, 2, 3, 3, 3, 3, 3])
        guard case .range(let inside)? = txnResponse.responses.first else { return }
        #expect(inside.sentHeader == .inTxn(revision: 2))
    }

    @Test("txn: an empty one succeeds, returns nothing and changes nothing")
    func emptyTxn() throws {
        let rig = try ExecutorRig()
        let response = try rig.txn(TxnRequest())
        #expect(response.succeeded && response.responses.isEmpty)
        #expect(response.sentHeader?.revision == 1)
        #expect(!rig.executor.hasChangedKeys)
    }

    @Test("txn: one that has read for long is refused before it reads another range")
    func txnOfManyRanges() throws {
        let rig = try ExecutorRig()
        let puts = (0..<10_000).map { RequestOp.put(PutRequest(key: Bytes("k\($0)"), value: "")) }
        _ = try rig.txn(TxnRequest(success: puts))
        let count = RequestOp.range(RangeRequest(key: "k", rangeEnd: "l", countOnly: true))
        let put = RequestOp.put(PutRequest(key: "a", value: ""))
        let few = TxnRequest(success: Array(repeating: count, count: 50) + [put])
        #expect(try rig.txn(few).succeeded)
        let many = TxnRequest(success: Array(repeating: count, count: 250) + [put])
        #expect(rig.refusal(.txn(many)) == .refused(.requestTooLarge))
        #expect(try rig.txn(few).succeeded)
    }

    @Test("txn: nested ones take their own path, decided before anything is written")
    func nested() throws {
        let rig = try ExecutorRig()
        let isMissing = Compare(target: .version, key: "a")
        let inner = TxnRequest(
            compare: [isMissing], success: [Self.put("b", "yes")], failure: [Self.put("b", "no")])
        let response = try rig.txn(TxnRequest(success: [Self.put("a"), .txn(inner)]))
        #expect(try rig.content() == ["a=@2", "b=yes@2"])
        guard case .txn(let nested)? = response.responses.last else {
            Issue.record("\(response.responses)")
            return
        }
        #expect(nested.succeeded)
        #expect(nested.sentHeader == .empty)
        #expect(nested.responses.count == 1)
        let again = try rig.txn(
            TxnRequest(compare: [isMissing], success: [], failure: [.txn(inner)]))
        #expect(!again.succeeded)
        #expect(try rig.content() == ["a=@2", "b=no@3"])
    }

    @Test(
        "txn: an error in the chosen branch fails the transaction; the other branch is not checked")
    func checks() throws {
        let rig = try ExecutorRig()
        try rig.run(.put("a", "1"))
        try rig.run(.put("a", "2"))
        try rig.run(.compact(CompactionRequest(revision: 2)))
        let bad: [(RequestOp, EtcdError)] = [
            (Self.get("a", revision: 4), .futureRevision), (Self.get("a", revision: 1), .compacted),
            (Self.get("a", revision: -1), .compacted),
            (.put(PutRequest(key: "x", lease: 5)), .leaseNotFound),
            (.put(PutRequest(key: "x", ignoreValue: true)), .keyNotFound),
            (.txn(TxnRequest(success: [.put(PutRequest(key: "x", lease: 5))])), .leaseNotFound),
        ]
        for (operation, error) in bad {
            let taken = TxnRequest(success: [Self.put("b"), operation])
            #expect(rig.refusal(.txn(taken)) == .refused(error))
            #expect(!rig.executor.hasChangedKeys)
            let other = try rig.txn(TxnRequest(success: [], failure: [operation]))
            #expect(other.succeeded)
        }
        #expect(try rig.content() == ["a=2@3"])
        // A deletion before it, which validation does not see, takes the key away
        let quirk = TxnRequest(success: [
            Self.delete("a", [0]), .put(PutRequest(key: "a", ignoreValue: true)),
        ])
        #expect(rig.refusal(.txn(quirk)) == .refused(.keyNotFound))
        #expect(try rig.content() == ["a=2@3"])
        // One that begins behind it does not
        let other = TxnRequest(success: [
            .txn(TxnRequest(success: [Self.delete("b", [0])])), Self.delete("c", [0]),
            .put(PutRequest(key: "a", ignoreValue: true)),
        ])
        #expect(try rig.txn(other).succeeded)
        #expect(try rig.content() == ["a=2@4"])
    }

    // Without this, the leader traps.
    @Test("txn: on a store never compacted a list at -1 is of the newest state, behind a put too")
    func negativeRevision() throws {
        let rig = try ExecutorRig()
        func put(thenListAt revision: Int64) -> TxnRequest {
            let list = RangeRequest(key: "a", rangeEnd: "b", revision: revision)
            return TxnRequest(success: [Self.put("a", "1"), .range(list)])
        }
        let responses = try rig.txn(put(thenListAt: -1)).responses
        guard case .range(let found)? = responses.last else {
            Issue.record("\(responses)")
            return
        }
        #expect(found.kvs.map(\.text) == ["1@2"])
        #expect(rig.refusal(.txn(put(thenListAt: .min))) == .refused(.compacted))
    }

    // Without this, the leader traps here as well.
    @Test("txn: a put is refused if deletions before it have used up the request's budget")
    func budgetExhausted() throws {
        let rig = try ExecutorRig(settings: ExecutorSettings(changesPerRequestMax: 2))
        for key in ["a", "b"] { try rig.run(.put(key, "1")) }
        let txn = TxnRequest(success: [Self.delete("a", "c"), Self.put("x")])
        #expect(rig.refusal(.txn(txn)) == .refused(.requestTooLarge))
    }

    @Test("compare: each target and relation reads 'stored RESULT given'")
    func compares() throws {
        // Given a key of version 2, created at 2, changed at 3, with value "m" and lease 7
        let rig = try ExecutorRig()
        try rig.run(.leaseGrant(LeaseGrantRequest(ttl: 10, id: 7)))
        try rig.run(.put("k", "l", lease: 7))
        try rig.run(.put("k", "m", lease: 7))
        func holds(_ compare: Compare) throws -> Bool {
            try rig.txn(TxnRequest(compare: [compare])).succeeded
        }
        func check(_ target: Compare.Target, _ operands: [Compare.Operand]) throws {
            // Below, equal and above what is stored
            let wanted: [(Compare.Result, [Bool])] = [
                (.equal, [false, true, false]), (.notEqual, [true, false, true]),
                (.greater, [true, false, false]), (.less, [false, false, true]),
                (.init(rawValue: 9), [true, true, true]),
            ]
            for (result, row) in wanted {
                for (operand, value) in zip(operands, row) {
                    let compare = Compare(
                        result: result, target: target, key: "k", operand: operand)
                    #expect(try holds(compare) == value, "\(compare)")
                }
            }
        }
        try check(.version, [.version(1), .version(2), .version(3)])
        try check(.create, [.createRevision(1), .createRevision(2), .createRevision(3)])
        try check(.mod, [.modRevision(2), .modRevision(3), .modRevision(4)])
        try check(.lease, [.lease(6), .lease(7), .lease(8)])
        try check(.value, [.value("l"), .value("m"), .value("ma")])
        // An operand of another kind counts as zero
        #expect(try holds(Compare(result: .greater, target: .mod, key: "k", operand: .version(9))))
        #expect(try !holds(Compare(target: .value, key: "k", operand: .lease(1))))
        #expect(try holds(Compare(target: .init(rawValue: 9), key: "k", operand: .lease(1))))
    }

    @Test(
        "compare: a missing key is all zeros, but its value equals nothing and differs from nothing"
    )
    func compareMissing() throws {
        let rig = try ExecutorRig()
        func holds(_ compare: Compare) throws -> Bool {
            try rig.txn(TxnRequest(compare: [compare])).succeeded
        }
        for target in [.version, .create, .mod, .lease] as [Compare.Target] {
            #expect(try holds(Compare(target: target, key: "x")))
            #expect(try !holds(Compare(result: .greater, target: target, key: "x")))
        }
        for result in [.equal, .notEqual, .greater, .less] as [Compare.Result] {
            #expect(
                try !holds(Compare(result: result, target: .value, key: "x", operand: .value(""))))
        }
        // A deleted key is a missing one
        try rig.run(.put("x", "1"))
        try rig.run(.delete("x"))
        #expect(try holds(Compare(target: .create, key: "x")))
    }

    @Test("compare: over a range every key must pass; an empty range is a missing key")
    func compareRange() throws {
        let rig = try ExecutorRig()
        for key in ["a", "b", "c"] { try rig.run(.put(key, "v")) }
        try rig.run(.put("c", "w"))
        func holds(_ end: Bytes, _ key: Bytes = "a") throws -> Bool {
            let compare = Compare(target: .version, key: key, operand: .version(1), rangeEnd: end)
            return try rig.txn(TxnRequest(compare: [compare])).succeeded
        }
        #expect(try holds("c"))
        #expect(try !holds("d"))
        #expect(try !holds([0]))
        #expect(try !holds("y", "x"))
    }

    // MARK: leases

    @Test("lease: a short TTL is raised to the minimum, a used ID is refused, and ID 0 is assigned")
    func grant() throws {
        let rig = try ExecutorRig()
        func grant(_ ttl: Int64, _ id: Int64) throws -> ReceivedLeaseResponse {
            try ReceivedLeaseResponse(
                decoding: rig.run(.leaseGrant(LeaseGrantRequest(ttl: ttl, id: id))))
        }
        #expect(try grant(1, 5).ttl == 2)
        #expect(try grant(-9, -5).ttl == 2)
        #expect(try grant(9_000_000_000, 6).ttl == 9_000_000_000)
        let chosen = try [grant(5, 0).id, grant(5, 0).id]
        #expect(chosen.allSatisfy { $0 > 0 } && chosen[0] != chosen[1])
        let tooLarge = LeaseGrantRequest(ttl: 9_000_000_001, id: 8)
        #expect(rig.refusal(.leaseGrant(tooLarge)) == .refused(.leaseTTLTooLarge))
        let taken = LeaseGrantRequest(ttl: 5, id: 5)
        #expect(rig.refusal(.leaseGrant(taken)) == .refused(.leaseExists))
        #expect(rig.executor.keys.revision == 1)
    }

    @Test("lease: revoking deletes the attached keys in one revision; an unknown lease is refused")
    func revoke() throws {
        let rig = try ExecutorRig()
        for id in [5, 6] as [Int64] { try rig.run(.leaseGrant(LeaseGrantRequest(ttl: 10, id: id))) }
        for key in ["c", "a", "b", "d"] { try rig.run(.put(key, "1", lease: 5)) }
        try rig.run(.put("b", "2", lease: 6))
        try rig.run(.put("d", "2"))
        try rig.run(.leaseRevoke(LeaseRevokeRequest(id: 5)))
        #expect(rig.executor.keys.revision == 8)
        #expect(try rig.content() == ["b=2@6", "d=2@7"])
        #expect(rig.refusal(.leaseRevoke(LeaseRevokeRequest(id: 5))) == .refused(.leaseNotFound))
        try rig.run(.leaseGrant(LeaseGrantRequest(ttl: 10, id: 9)))
        try rig.run(.leaseRevoke(LeaseRevokeRequest(id: 9)))
        #expect(rig.executor.keys.revision == 8)
    }

    // MARK: maintenance

    @Test("compaction: compacted and future revisions are refused; revision 0 is accepted once")
    func compact() throws {
        let rig = try ExecutorRig()
        for number in 0..<3 { try rig.run(.put("a", "\(number)")) }
        func compact(_ revision: Int64) -> RequestFailure? {
            rig.refusal(.compact(CompactionRequest(revision: revision)))
        }
        #expect(compact(5) == .refused(.futureRevision))
        #expect(compact(-1) == .refused(.compacted))
        #expect(compact(0) == nil)
        #expect(compact(0) == .refused(.compacted))
        #expect(compact(4) == nil)
        #expect(compact(4) == .refused(.compacted))
        #expect(rig.executor.takeNewCompaction())
        #expect(!rig.executor.takeNewCompaction())
    }

    @Test("alarms: raised, listed and cleared, by member and kind")
    func alarms() throws {
        let rig = try ExecutorRig()
        func alarm(_ action: AlarmRequest.Action, _ member: UInt64, _ kind: AlarmType) throws {
            try rig.run(.alarm(AlarmRequest(action: action, memberID: member, alarm: kind)))
        }
        for _ in 0..<2 { try alarm(.activate, 4, .noSpace) }
        try alarm(.activate, 5, .corrupt)
        try alarm(.activate, 5, .none)
        #expect(
            rig.executor.alarms == [AlarmRow(member: 4, kind: 1), AlarmRow(member: 5, kind: 2)])
        #expect(rig.executor.alarmRegistry.kinds == 0b110)
        try alarm(.deactivate, 5, .noSpace)
        try alarm(.deactivate, 4, .noSpace)
        #expect(rig.executor.alarms == [AlarmRow(member: 5, kind: 2)])
    }

    @Test("alarms: CORRUPT refuses every change, NOSPACE only those that grow the store")
    func alarmsRefuse() throws {
        let rig = try ExecutorRig()
        try rig.run(.put("a", "1"))
        try rig.run(.leaseGrant(LeaseGrantRequest(ttl: 10, id: 5)))
        let puts = TxnRequest(success: [Self.get("a")], failure: [Self.put("b")])
        let all: [(ReplicaRequest.Body, grows: Bool)] = [
            (.put("b", "1"), true), (.txn(puts), true),
            (.leaseGrant(LeaseGrantRequest(ttl: 10, id: 6)), true),
            (.txn(TxnRequest(success: [Self.delete("x")])), false), (.delete("x"), false),
            (.leaseRevoke(LeaseRevokeRequest(id: 5)), false),
            (.compact(CompactionRequest(revision: 1)), false),
        ]
        func set(_ action: AlarmRequest.Action, _ kind: AlarmType) throws {
            try rig.run(.alarm(AlarmRequest(action: action, memberID: 1, alarm: kind)))
        }
        try set(.activate, .corrupt)
        for (body, _) in all { #expect(rig.refusal(body) == .refused(.corrupt), "\(body)") }
        try set(.deactivate, .corrupt)
        try set(.activate, .noSpace)
        for (body, grows) in all {
            #expect(rig.refusal(body) == (grows ? .refused(.noSpace) : nil), "\(body)")
        }
    }

    @Test("quota: exceeding it raises the alarm; a transaction costs as much as its larger branch")
    func quota() throws {
        let settings = ExecutorSettings(quotaBytes: 10_000)
        func refusal(_ bytes: Int64, _ body: ReplicaRequest.Body) throws -> (RequestFailure?, UInt8)
        {
            let rig = try ExecutorRig(settings: settings, bytesInUse: bytes)
            return (rig.refusal(body), rig.executor.alarmRegistry.kinds)
        }
        // A put of 1 + 3 bytes costs 260
        #expect(try refusal(9_740, .put("a", "123")) == (nil, 0))
        #expect(try refusal(9_741, .put("a", "123")) == (.refused(.noSpace), 0b10))
        let txn = TxnRequest(
            success: [Self.put("a", "123")], failure: [Self.put("a"), Self.put("b")])
        #expect(try refusal(9_486, .txn(txn)) == (nil, 0))
        #expect(try refusal(9_487, .txn(txn)) == (.refused(.noSpace), 0b10))
        #expect(try refusal(20_000, .txn(TxnRequest(success: [Self.delete("a")]))) == (nil, 0))
    }

    @Test("lease ids: the same seed gives the same ids, all positive")
    func leaseIDs() {
        var one = LeaseIDGenerator(seed: 1)
        var two = LeaseIDGenerator(seed: 1)
        var other = LeaseIDGenerator(seed: 2)
        let ids = (0..<1000).map { _ in one.next() }
        #expect(ids == (0..<1000).map { _ in two.next() })
        #expect(ids.allSatisfy { $0 > 0 } && Set(ids).count == 1000)
        #expect(other.next() != ids[0])
    }
}
