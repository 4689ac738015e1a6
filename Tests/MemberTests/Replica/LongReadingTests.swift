// LongReadingTests.swift: the leader sends heartbeats during write requests that read for a long time.
// Belongs here: one executor with many keys. Never here: what changes take (ClusterTests), long responses
// (ResponseSizeTests).

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct LongReadingTests {
    /// To skip so many takes longer than others wait for a heartbeat, at 8 steps of SQLite's machine a key.
    private static let keyCount = 200_000

    private let exists = Compare(
        result: .greater, target: .version, key: "k", operand: .version(0), rangeEnd: "l")

    private func rig() throws -> ExecutorRig {
        let rig = try ExecutorRig(settings: ExecutorSettings(changesPerRequestMax: Self.keyCount))
        try rig.run(.leaseGrant(LeaseGrantRequest(ttl: 10, id: 7)))
        try rig.run(.put("k", "v", lease: 7))
        try rig.connection.execute(
            """
            WITH RECURSIVE place(number) AS \
            (SELECT 1 UNION ALL SELECT number + 1 FROM place WHERE number < \(Self.keyCount)) \
            INSERT INTO cur SELECT CAST('k' || (1000000 + number) AS BLOB), rev, crev, ver, lease \
            FROM place CROSS JOIN log
            """)
        return rig
    }

    // If heartbeats go out for changes alone, a leader that compares for seconds is deposed.
    @Test("heartbeats: they go out before the first change, whatever is read")
    func sendsHeartbeats() throws {
        let rig = try rig()
        let executor = rig.executor
        var signs = 0
        executor.sendHeartbeats = { [unowned executor] in
            if !executor.keys.hasChanges { signs += 1 }
        }
        let put = RequestOp.put(PutRequest(key: "a"))
        let list = RequestOp.range(RangeRequest(key: "k", rangeEnd: "l", keysOnly: true))
        let count = RequestOp.range(RangeRequest(key: "k", rangeEnd: "l", countOnly: true))
        let future = RequestOp.range(RangeRequest(key: "k", revision: 1_000))
        let requests: [ReplicaRequest.Body] = [
            .txn(TxnRequest(compare: [exists], success: [put])),
            .txn(TxnRequest(success: [count, put])),
            .txn(TxnRequest(success: [list, put])),
            // Refused once the list is measured
            .txn(TxnRequest(success: [put, list, future])),
            // Refused once its keys are found: they are one too many
            .deleteRange(DeleteRangeRequest(key: "k", rangeEnd: "l")),
            .leaseRevoke(LeaseRevokeRequest(id: 7)),
        ]
        for request in requests {
            signs = 0
            executor.beginBatch(
                now: Tick(milliseconds: 0), term: 3, bytesInUse: 0, isDiskFull: false)
            _ = rig.refusal(request)
            #expect(signs > 0, "\(request)")
        }
        // Whether a caller may write all keys of a lease
        signs = 0
        executor.beginBatch(now: Tick(milliseconds: 0), term: 3, bytesInUse: 0, isDiskFull: false)
        try executor.checkEachKey(ofLease: 7) { _ in }
        #expect(signs > 0)
    }

    // Without this, rows that SQLite skips internally trigger no heartbeat.
    @Test("heartbeats: they go out while nothing but deleted keys is found")
    func deletedKeys() throws {
        let rig = try rig()
        try rig.connection.execute(
            "UPDATE cur SET ver = ver - 1, lease = 0 WHERE key <> CAST('k' AS BLOB)")
        let executor = rig.executor
        var signs = 0
        executor.sendHeartbeats = { [unowned executor] in
            if !executor.keys.hasChanges { signs += 1 }
        }
        let put = RequestOp.put(PutRequest(key: "a"))
        let list = RequestOp.range(RangeRequest(key: "k", rangeEnd: "l"))
        let count = RequestOp.range(RangeRequest(key: "k", rangeEnd: "l", countOnly: true))
        let requests: [ReplicaRequest.Body] = [
            .txn(TxnRequest(compare: [exists], success: [put])),
            .txn(TxnRequest(success: [count, put])),
            .txn(TxnRequest(success: [list, put])),
            .deleteRange(DeleteRangeRequest(key: "k", rangeEnd: "l")),
        ]
        for request in requests {
            signs = 0
            executor.beginBatch(
                now: Tick(milliseconds: 0), term: 3, bytesInUse: 0, isDiskFull: false)
            #expect(rig.refusal(request) == nil)
            #expect(signs > 0, "\(request)")
        }
    }

    // Without this, a leader that lists the keys of a lease is deposed, too.
    @Test("heartbeats: they go out while lease queries are served")
    func leaseQuestions() throws {
        let rig = try ReplicaRig.started()
        _ = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 1000, id: 5)))
        let puts = (0..<2_000).map {
            RequestOp.put(PutRequest(key: Bytes("k\($0)"), value: "v", lease: 5))
        }
        _ = rig.ask(.txn(TxnRequest(success: puts)))
        let executor = try #require(rig.replica.tip?.executor)
        var signs = 0
        executor.sendHeartbeats = { signs += 1 }
        // As many keys as above, in one turn
        for _ in 0..<Self.keyCount / puts.count {
            rig.send(.leaseTimeToLive(LeaseTimeToLiveRequest(id: 5, keys: true)))
        }
        rig.turn()
        #expect(signs > 0)
        // And before a long list of leases is sorted
        signs = 0
        for id in 1...Int64(ReplicaLimits.changesPerBatchMax) {
            executor.leases.insert(
                Lease(
                    id: id, timeToLive: 1000, deadline: Tick(milliseconds: 1_000_000),
                    persistedTimeToLive: 1000))
        }
        rig.send(.leaseLeases)
        rig.turn()
        #expect(signs > 0)
    }

    @Test("heartbeats: they go out while a new leader reads its leases")
    func manyLeases() throws {
        let count = 2 * ReplicaLimits.changesPerBatchMax
        let rig = try ExecutorRig()
        try rig.connection.execute(
            """
            WITH RECURSIVE place(number) AS \
            (SELECT 1 UNION ALL SELECT number + 1 FROM place WHERE number < \(count)) \
            INSERT INTO lease SELECT number, 1000, 1000 FROM place
            """)
        var signs = 0
        let executor = try Executor(
            connection: rig.connection, identity: ReplicaRig.identity, settings: ExecutorSettings(),
            leaseIDs: LeaseIDGenerator(seed: 1), now: Tick(milliseconds: 0), leaseGrace: 1000,
            sendHeartbeats: { signs += 1 })
        #expect(executor.leases.count == count)
        #expect(signs == 2)
    }

    /// A transaction that has read nearly all that it may, and where `KeyReader.work` stands then.
    private func nearlyDone(_ rig: ExecutorRig) throws -> (view: TxnView, workMax: Int) {
        let reader = rig.executor.keys.reader
        let workMax = reader.work + RangeLimits.txnWorkMax
        let view = TxnView(reader: reader, revision: 2, compacted: -1)
        let bounds = KeyBounds(key: "k", rangeEnd: "l")
        while reader.work < workMax - 1_000_000 {
            _ = try bounds.withBounds { (key, end) throws(StorageError) in
                try reader.countLive(from: key, to: end, limit: RangeLimits.rowsPerStep)
            }
        }
        return (view, workMax)
    }

    @Test("compare: one that is still reading after half a second fails its transaction")
    func refusedCompare() throws {
        let rig = try rig()
        let (view, workMax) = try nearlyDone(rig)
        // When it compares all keys
        #expect(throws: RequestFailure.refused(.requestTooLarge)) {
            try view.path(of: TxnRequest(compare: [exists]))
        }
        // Then it has not read them all
        #expect(rig.executor.keys.reader.work < workMax + 500_000)
    }

    // However short its response: without this, a leader that sorts ten million keys is deposed.
    @Test("list: a slow sorted or filtered one refuses its transaction, and a count does not")
    func refusedSorting() throws {
        let rig = try rig()
        let (view, workMax) = try nearlyDone(rig)
        func read(_ request: RangeRequest) throws -> [UInt8] {
            try RangeOperation.inTxn(
                request, in: view, headerRevision: 2, newest: 2, responseBytes: 0)
        }
        for request in [
            RangeRequest(key: "k", rangeEnd: "l", limit: 1, sortOrder: .descend),
            RangeRequest(key: "k", rangeEnd: "l", minModRevision: 9),
        ] {
            #expect(throws: RequestFailure.refused(.requestTooLarge)) { try read(request) }
            #expect(rig.executor.keys.reader.work < workMax + 500_000)
        }
        let count = try read(RangeRequest(key: "k", rangeEnd: "l", countOnly: true))
        #expect(try ReceivedRangeResponse(decoding: count).count == Int64(Self.keyCount + 1))
    }
}
