// RequestQueueTests.swift: admission to the request queue, and its order.
// Belongs here: order, bytes, the reserve. Never here: what a replica does with them (ReplicaTests).

import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct RequestQueueTests {
    private static func put(_ bytes: Int) -> ReplicaRequest {
        ReplicaRequest(origin: .replica, body: .put(PutRequest(key: "k")), byteCount: bytes)
    }

    private static let keepAlive = ReplicaRequest(
        origin: .replica, body: .leaseKeepAlive(LeaseKeepAliveRequest(id: 1)), byteCount: 0)

    @Test("admission: puts fill the queue to its limit, and high-priority requests still fit")
    func number() {
        let max = ReplicaLimits.queuedRequestsMax
        #expect(Admission.admits(Self.put(1), count: max - 1, bytes: 0))
        #expect(!Admission.admits(Self.put(1), count: max, bytes: 0))
        #expect(Admission.admits(Self.keepAlive, count: max, bytes: 0))
        let reserved = max + ReplicaLimits.highPriorityRequestsReserve
        #expect(!Admission.admits(Self.keepAlive, count: reserved, bytes: 0))
    }

    @Test("admission: a full queue accepts requests that end an overload, not those that cause it")
    func kinds() {
        func isAdmitted(_ body: ReplicaRequest.Body) -> Bool {
            let request = ReplicaRequest(origin: .replica, body: body, byteCount: 1)
            let max = ReplicaLimits.queuedRequestsMax
            return Admission.admits(request, count: max, bytes: 0)
        }
        let name = AuthNameRequest(name: "n")
        let role = AuthUserRoleRequest(user: "n", role: "r")
        let vital: [ReplicaRequest.Body] = [
            .leaseKeepAlive(LeaseKeepAliveRequest(id: 1)), .leaseRevoke(LeaseRevokeRequest(id: 1)),
            .loginUsed(LoginUsedRequest()), .readIndex, .subscribe(true),
            .compact(CompactionRequest()), .defragment, .alarm(AlarmRequest(action: .deactivate)),
            .moveLeader(to: 1), .memberAdd(MemberAddRequest(), nonce: 1),
            .memberRemove(MemberRemoveRequest()), .memberUpdate(MemberUpdateRequest()),
            .memberPromote(MemberPromoteRequest()), .auth(.disable), .auth(.deleteUser(name)),
            .auth(.revokeRole(role)),
            .auth(.revokePermission(AuthRoleRevokePermissionRequest(role: "r", key: "k"))),
        ]
        for body in vital { #expect(isAdmitted(body), "\(body)") }
        let ordinary: [ReplicaRequest.Body] = [
            .put("k", "v"), .delete("k"), .txn(TxnRequest()), .leaseGrant(LeaseGrantRequest()),
            .leaseTimeToLive(LeaseTimeToLiveRequest()), .leaseLeases,
            .auth(.login(LoginRequest())),
        ]
        for body in ordinary { #expect(!isAdmitted(body), "\(body)") }
    }

    @Test("admission: a full queue still has slots for connections with few pending requests")
    func modest() {
        let countMax = ReplicaLimits.queuedRequestsMax
        let bytesMax = ReplicaLimits.queuedBytesMax
        let count = ReplicaLimits.lightLoadRequestsReserve
        let bytes = ReplicaLimits.lightLoadBytesReserve
        var request = Self.put(1)
        #expect(!Admission.admits(request, count: countMax, bytes: bytesMax))
        request.isLightlyLoaded = true
        #expect(Admission.admits(request, count: countMax, bytes: bytesMax))
        #expect(!Admission.admits(request, count: countMax + count, bytes: 0))
        #expect(!Admission.admits(request, count: 1, bytes: bytesMax + bytes))
        // They leave slots for high-priority requests.
        #expect(Admission.admits(Self.keepAlive, count: countMax + count, bytes: bytesMax + bytes))
    }

    @Test("order: requeued requests come first, and count again")
    func putBack() {
        var queue = RequestQueue()
        let requests = (1...5).map { Self.put($0) }
        queue.append(contentsOf: requests)
        let cost = queue.byteCount
        let taken = queue.take(3)
        queue.putBack(taken.dropFirst())
        #expect(queue.byteCount == cost - requests[0].cost)
        #expect(queue.takeAll().map(\.byteCount) == [2, 3, 4, 5])
    }

    @Test("order: the requests of a failed batch, and only those, are retried one by one")
    func isolation() {
        var queue = RequestQueue()
        queue.append(contentsOf: (1...5).map { Self.put($0) })
        queue.putBack(queue.take(2), isolating: 2)
        queue.putBack([Self.put(6), Self.put(7)])
        let batches = (0..<4).map { _ in
            queue.takeBatch(countMax: 10, bytesMax: .max).requests.map(\.byteCount)
        }
        #expect(batches == [[6, 7], [1], [2], [3, 4, 5]])
    }

    @Test("admission: bytes count, however few requests they are in")
    func bytes() {
        let big = 1 << 20
        let max = ReplicaLimits.queuedBytesMax
        #expect(Admission.admits(Self.put(big), count: 5, bytes: max - Self.put(big).cost))
        #expect(!Admission.admits(Self.put(big), count: 5, bytes: max - Self.put(big).cost + 1))
        #expect(Admission.admits(Self.keepAlive, count: 5, bytes: max))
        #expect(
            !Admission.admits(
                Self.keepAlive, count: 5, bytes: max + ReplicaLimits.highPriorityBytesReserve))
    }

    @Test("admission: an empty queue accepts any request, since its size was checked earlier")
    func alone() {
        #expect(Admission.admits(Self.put(ReplicaLimits.queuedBytesMax * 2), count: 0, bytes: 0))
    }

    @Test("queue: bytes and high-priority requests are counted however requests leave")
    func counts() {
        var queue = RequestQueue()
        queue.append(contentsOf: [Self.put(10), Self.keepAlive, Self.put(20), Self.keepAlive])
        let overhead = 4 * ReplicaLimits.requestOverheadBytes
        #expect((queue.count, queue.byteCount) == (4, 30 + overhead))
        #expect(queue.popFirst()?.byteCount == 10)
        #expect(queue.take(2).map(\.byteCount) == [0, 20])
        #expect(queue.count == 1)
        #expect(queue.takeAll().count == 1)
        #expect((queue.count, queue.byteCount) == (0, 0))
        #expect(queue.popFirst() == nil)
    }

    @Test("queue: high-priority requests pass the others, which keep their order")
    func vital() {
        var queue = RequestQueue()
        func renewal(_ id: Int64) -> ReplicaRequest {
            ReplicaRequest(
                origin: .replica, body: .leaseKeepAlive(LeaseKeepAliveRequest(id: id)),
                byteCount: Int(id))
        }
        queue.append(contentsOf: [
            Self.put(10), renewal(1), Self.put(20), renewal(2), renewal(3),
        ])
        var taken: [Int] = []
        queue.overtake { request in
            guard taken.count < 2 else { return false }
            taken.append(request.byteCount)
            return true
        }
        #expect(taken == [1, 2])
        #expect(queue.takeAll().map(\.byteCount) == [10, 20, 3])
    }

    @Test("queue: positions stay valid while many requests are added and removed")
    func manyTurns() {
        var queue = RequestQueue()
        var next = 0
        var expected = 0
        for turn in 0..<20_000 {
            queue.append(Self.put(next))
            next += 1
            if turn % 3 != 0 {
                #expect(queue.popFirst()?.byteCount == expected)
                expected += 1
            }
        }
        #expect(queue.count == next - expected)
        #expect(queue.takeAll().map(\.byteCount) == Array(expected..<next))
        #expect(queue.byteCount == 0)
    }
}
