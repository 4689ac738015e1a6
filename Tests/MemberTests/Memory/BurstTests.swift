// BurstTests.swift: many small requests at once, each of which costs the leader much time or memory.
// Belongs here: what waits, passes and expires. Never here: the limits of one request (SlowWorkTests).

import Raft
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct BurstTests {
    private static let budget = MemoryBudget(limitBytes: 4 << 20)
    private static let list = ReplicaRequest.Body.leaseTimeToLive(
        .with { ($0.id, $0.keys) = (7, true) })
    private static let writeThatReads = ReplicaRequest.Body.txn(
        TxnRequest(success: [
            .range(RangeRequest(key: "k", rangeEnd: "l")), .put(PutRequest(key: "a")),
        ]))

    /// A cluster in which both requests have responses of 50 kB.
    private func cluster() throws -> (ClusterWorld, leader: Int) {
        let cluster = try ClusterWorld(3) { $0.constrain(to: Self.budget) }
        let leader = try #require(cluster.awaitLeader())
        _ = cluster.ask(leader, .leaseGrant(LeaseGrantRequest(ttl: 600, id: 7)))
        for number in 0..<100 {
            let key = Bytes("k\(number)" + String(repeating: "x", count: 500))
            _ = cluster.ask(leader, .put(PutRequest(key: key, lease: 7)))
        }
        return (cluster, leader)
    }

    private func servedCount(_ tickets: [CallTicket], on rig: ReplicaRig) -> Int {
        tickets.count { if case .response = rig.output.outcome(of: $0) { true } else { false } }
    }

    @Test("responses that wait for a quorum are bounded", arguments: [list, writeThatReads])
    func heldResponses(body: ReplicaRequest.Body) throws {
        let (cluster, leader) = try cluster()
        let rig = cluster[leader]
        cluster.isolate(leader)
        let tickets = (0..<30).map { _ in rig.send(body) }
        cluster.run(milliseconds: 150)
        let held = rig.replica.pipeline.responseBytes + rig.replica.reads.responseBytes
        #expect((50_000..<2 * Self.budget.heldResponseBytes).contains(held))
        cluster.isolate(leader, false)
        cluster.run(milliseconds: 3000)
        #expect(servedCount(tickets, on: rig) == 30)
    }

    @Test("queued lease lists go to the next leader")
    func leaderChange() throws {
        let (cluster, leader) = try cluster()
        cluster.isolate(leader)
        let tickets = (0..<30).map { _ in cluster[leader].send(Self.list) }
        _ = try #require(cluster.awaitLeader(not: leader))
        cluster.isolate(leader, false)
        cluster.run(milliseconds: 3000)
        #expect(servedCount(tickets, on: cluster[leader]) == 30)
    }

    @Test("slow requests are dropped once they have timed out", arguments: [list, writeThatReads])
    func expiry(body: ReplicaRequest.Body) throws {
        let rig = try ReplicaRig.started()
        var elapsed: UInt64 = 0
        rig.output.turnClock = {
            elapsed += 200
            return (elapsed, 0)
        }
        let tickets = (0..<2000).map { _ in rig.send(body) }
        rig.turn()
        rig.settle(after: 10_000)
        rig.settle(after: ReplicaLimits.slowBatchPauseMilliseconds)
        #expect((1..<500).contains(servedCount(tickets, on: rig)))
        #expect(rig.replica.leaseLists.isEmpty && rig.replica.backlog.isEmpty)
    }

    private static func put(_ bytes: Int, isBurst: Bool = false) -> ReplicaRequest {
        var request = ReplicaRequest(origin: .replica, body: .put("k", "v"), byteCount: bytes)
        (request.isLightlyLoaded, request.isBurst) = (true, isBurst)
        return request
    }

    @Test("a light batch takes the smallest writes first, and leaves the other requests in order")
    func lightBatch() {
        var queue = RequestQueue()
        queue.append(contentsOf: [100_000, 15_000, 1, 2].map { Self.put($0) })
        #expect(queue.takeLightBatch(countMax: 1, bytesMax: .max).requests.map(\.byteCount) == [1])
        #expect(queue.takeAll().map(\.byteCount) == [100_000, 15_000, 2])
    }

    @Test("light requests pass a burst, and heavy ones alternate with it")
    func order() {
        var queue = RequestQueue()
        queue.append(contentsOf: [1, 2, 3].map { Self.put($0, isBurst: true) })
        queue.append(contentsOf: [50_000, 60_000, 4].map { Self.put($0) })
        var order: [Int] = []
        while !queue.isEmpty {
            queue.promote()
            order += queue.take(order.isEmpty ? 2 : 1).map(\.byteCount)
        }
        #expect(order == [4, 50_000, 1, 60_000, 2, 3])
    }

    @Test("a revocation, and the small requests of a busy connection, pass heavy ones")
    func vitalAndSmall() {
        var queue = RequestQueue()
        let revocation = ReplicaRequest(
            origin: .replica, body: .leaseRevoke(LeaseRevokeRequest(id: 7)), byteCount: 2)
        queue.append(contentsOf: [Self.put(50_000), Self.put(1, isBurst: true), revocation])
        queue.promote()
        #expect(queue.takeAll().map(\.byteCount) == [2, 1, 50_000])
    }

    @Test("sustained small writes do not starve the large requests of a burst")
    func starvation() {
        var queue = RequestQueue()
        queue.append(contentsOf: [50_000, 60_000].map { Self.put($0, isBurst: true) })
        var order: [Int] = []
        for number in 1...6 {
            queue.append(contentsOf: [number, number].map { Self.put($0, isBurst: true) })
            queue.promote()
            order += queue.take(1).map(\.byteCount)
        }
        #expect(order == [1, 1, 50_000, 2, 2, 60_000])
    }

    @Test("light requests that fill every batch do not starve the others")
    func starvationByLight() {
        var queue = RequestQueue()
        queue.append(contentsOf: [Self.put(50_000), Self.put(60_000, isBurst: true)])
        queue.append(Self.put(2, isBurst: true))
        var order: [Int] = []
        for _ in 0..<6 {
            queue.append(contentsOf: [1, 1].map { Self.put($0) })
            queue.promote(afterOnlyLight: order.last == 1)
            order += queue.take(1).map(\.byteCount)
        }
        #expect(order == [1, 2, 1, 50_000, 1, 60_000])
    }

    @Test("the smallest light request passes the others, which keep their order of arrival")
    func floodOfLight() {
        var queue = RequestQueue()
        for (age, bytes) in [900, 800, 700, 600, 500, 20].enumerated() {
            var request = Self.put(bytes)
            // A short timeout must not make a request count as old.
            request.expires = Tick(milliseconds: UInt64(bytes))
            queue.append(request)
            _ = queue.takeExpired(
                now: Tick(milliseconds: UInt64(age)),
                deadline: request.expires.advanced(milliseconds: 1000))
        }
        var order: [Int] = []
        for _ in 0..<4 {
            queue.promote()
            order += queue.take(1).map(\.byteCount)
        }
        #expect(order == [900, 20, 800, 700])
    }

    @Test("a larger put passes floods of transactions and of pipelined puts, also when forwarded")
    func modestClient() throws {
        let puts = (0..<8).map { RequestOp.put(PutRequest(key: Bytes("k\($0)"))) }
        let value = String(repeating: "v", count: 2000)
        let sent: [(ReplicaRequest.Body, UInt8)] = [
            (.txn(TxnRequest(success: puts)), 0), (.put("k", "v"), 6), (.put("k", value), 0),
        ]
        var (table, queue) = (ForwardTable(seed: 1), RequestQueue())
        for (body, siblingCount) in sent {
            var request = ReplicaRequest(origin: .replica, body: body, byteCount: 1)
            (request.isLightlyLoaded, request.siblingCount) = (true, siblingCount)
            let forwarded = table.add(request, leader: 1)
            let fields = try #require(ForwardedRequestFields(forwarded))
            queue.append(try ForwardedRequestFields(decoding: fields.encoded()).request(from: 2))
        }
        queue.promote()
        queue.promote()
        let order = queue.takeAll()
        #expect(order[0].byteCount > 2000)
        #expect(order.map(\.siblingCount) == [0, 6, 0])
    }

    @Test("a larger light request passes a flood of tiny ones")
    func floodOfTiny() {
        var queue = RequestQueue()
        queue.append(contentsOf: [30, 20, 2000].map { Self.put($0) })
        queue.promote()
        #expect(queue.takeAll().map(\.byteCount) == [2000, 30, 20])
    }

    @Test("bursts of keepalives leave slots for other keepalives and for small writes")
    func keepAliveFlood() throws {
        var keepAlive = ReplicaRequest(
            origin: .replica, body: .leaseKeepAlive(LeaseKeepAliveRequest(id: 7)), byteCount: 0)
        var burst = keepAlive
        (burst.isBurst, keepAlive.isBurst) = (true, false)
        let full = try #require(
            (0...100_000).first { !Admission.admits(burst, count: $0, bytes: 0) })
        #expect(full > ReplicaLimits.queuedRequestsMax)
        #expect(
            [keepAlive, Self.put(1)].allSatisfy { Admission.admits($0, count: full, bytes: 0) })
    }

    @Test("light requests are forwarded although a burst has filled the window")
    func window() throws {
        var table = ForwardTable(seed: 1)
        table.setTarget(to: 1, windowBytes: ReplicaLimits.forwardedUnacknowledgedBytesMax)
        let (burst, light) = (Self.put(1, isBurst: true), Self.put(15_000))
        let fields = try #require(ForwardedRequestFields(table.add(burst, leader: 1)))
        #expect(try ForwardedRequestFields(decoding: fields.encoded()).request(from: 2).isBurst)
        while table.admits(burst) { _ = table.add(burst, leader: 1) }
        var passed: [UInt64] = []
        while table.admits(light, bypassesWindow: true) {
            passed.append(table.add(light, leader: 1, bypassesWindow: true).sequence)
        }
        try #require(passed.count == 64)
        #expect(table.admits(Self.put(1), bypassesWindow: true))
        _ = table.take(passed[0])
        #expect(table.admits(light, bypassesWindow: true))
    }

    @Test("light requests that pass do not keep a large one out")
    func largeRequest() {
        var table = ForwardTable(seed: 1)
        table.setTarget(to: 1, windowBytes: 1 << 20)
        for _ in 0..<64 { _ = table.add(Self.put(16_000), leader: 1, bypassesWindow: true) }
        #expect(table.admits(Self.put(1_000_000)))
    }

    @Test("a queue that is never empty frees the requests that were taken")
    func takenRequests() {
        var queue = RequestQueue()
        queue.append(Self.put(1))
        for _ in 0..<10 {
            queue.append(Self.put(500_000))
            _ = queue.popFirst()
            #expect(queue.retainedBytes <= RequestQueue.retainedBytesMax)
        }
    }
}
