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
        .with {
            $0.id = 7
            $0.keys = true
        })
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

    @Test(
        "while commits stall, lease queries are bounded and live leases are renewed",
        arguments: [1, 3], [true, false])
    func stalledCommits(size: Int, isKeepAlive: Bool) throws {
        let cluster = try ClusterWorld(size) { $0.constrain(to: Self.budget) }
        let leader = try #require(cluster.awaitLeader())
        let rig = cluster[leader]
        _ = cluster.ask(leader, .leaseGrant(LeaseGrantRequest(ttl: 600, id: 7)))
        for place in 0..<size { cluster.writeMilliseconds[place] = 600 }
        _ = rig.send(.put("k", "v"))
        cluster.settle()
        let query: ReplicaRequest.Body =
            isKeepAlive
            ? .leaseKeepAlive(LeaseKeepAliveRequest(id: 8)) : .leaseTimeToLive(.with { $0.id = 7 })
        let admitted = (0..<Self.budget.dependentResponsesMax).map { _ in rig.send(query) }
        cluster.run(milliseconds: 200)
        let excess = rig.send(query)
        let renewal = rig.send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 7)))
        cluster.run(milliseconds: 200)
        #expect(servedCount(admitted, on: rig) == 0 && servedCount([renewal], on: rig) == 1)
        #expect(rig.output.outcome(of: excess) == .failure(EtcdError.tooManyRequests.status))
        cluster.run(milliseconds: 2000)
        #expect(servedCount(admitted, on: rig) == admitted.count)
    }

    @Test("before a leader's first commit, lease queries are bounded and renewals have a reserve")
    func stalledFirstCommit() throws {
        let (cluster, leader) = try cluster()
        let successor = (leader + 1) % 3
        let rig = cluster[successor]
        for place in 0..<3 { cluster.writeMilliseconds[place] = 200 }
        cluster[leader].replica.transferLeadership(to: ClusterWorld.member(successor), for: .nobody)
        for _ in 0..<80 where cluster.leader != successor { cluster.run(milliseconds: 25) }
        try #require(rig.replica.tip != nil && !rig.replica.hasCommittedInTerm)
        let countMax = Self.budget.dependentResponsesMax
        let queries = (0...countMax).map { _ in rig.send(.leaseTimeToLive(.with { $0.id = 7 })) }
        let renewals = (0...countMax).map { _ in
            rig.send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 7)))
        }
        cluster.run(milliseconds: 2000)
        #expect(servedCount(queries, on: rig) == countMax)
        #expect(servedCount(renewals, on: rig) == countMax)
    }

    @Test("a follower drops expired requests although its window is full")
    func expiredBehindWindow() throws {
        let (cluster, leader) = try cluster()
        let rig = cluster[(leader + 1) % 3]
        for place in 0..<3 { cluster.writeMilliseconds[place] = 600 }
        var request = ReplicaRequest(origin: .nobody, body: .put("k", "v"), byteCount: 20_000)
        request.expires = Tick(milliseconds: cluster.now + 200)
        for _ in 0..<10 { rig.take(request) }
        cluster.run(milliseconds: 100)
        try #require(!rig.replica.backlog.isEmpty)
        cluster.run(milliseconds: 200)
        #expect(rig.replica.backlog.isEmpty)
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

    private static func put(_ bytes: Int) -> ReplicaRequest {
        var request = ReplicaRequest(origin: .replica, body: .put("k", "v"), byteCount: bytes)
        request.isLightlyLoaded = true
        return request
    }

    @Test("another connection's put passes a burst, also when forwarded", arguments: [0, 1])
    func bystander(offset: Int) throws {
        let (cluster, leader) = try cluster()
        let rig = cluster[(leader + offset) % 3]
        func send(_ body: ReplicaRequest.Body, slot: UInt32, connection: UInt64) {
            let ticket = CallTicket(loop: 0, slot: slot, generation: 1)
            var request = ReplicaRequest(ticket: ticket, body: body, byteCount: 64)
            request.connection = connection
            rig.take(request)
        }
        for slot in UInt32(0)..<30 { send(Self.writeThatReads, slot: slot, connection: 1) }
        send(.put("b", "v"), slot: 30, connection: 2)
        cluster.run(milliseconds: 3000)
        let slots = rig.output.outcomes.filter { $0.ticket.generation == 1 }.map(\.ticket.slot)
        #expect(try #require(slots.firstIndex(of: 30)) <= 4)
        #expect(slots.filter { $0 != 30 } == Array(0..<30))
    }

    @Test("bursts of keepalives leave slots for other keepalives and for small writes")
    func keepAliveFlood() throws {
        var keepAlive = ReplicaRequest(
            origin: .replica, body: .leaseKeepAlive(LeaseKeepAliveRequest(id: 7)), byteCount: 0)
        var burst = keepAlive
        burst.isBurst = true
        keepAlive.isBurst = false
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
        var burst = Self.put(1)
        var light = Self.put(15_000)
        burst.isBurst = true
        light.connection = 1
        let fields = try #require(ForwardedRequestFields(table.add(burst, leader: 1)))
        #expect(try ForwardedRequestFields(decoding: fields.encoded()).request(from: 2).isBurst)
        while table.admits(burst) { _ = table.add(burst, leader: 1) }
        var passed: [UInt64] = []
        while table.admits(light, bypassesWindow: true) {
            passed.append(table.add(light, leader: 1, bypassesWindow: true).sequence)
            light.connection += 1
        }
        try #require(passed.count == 64)
        #expect(table.admits(Self.put(1), bypassesWindow: true))
        _ = table.take(passed[0])
        #expect(table.admits(light, bypassesWindow: true))
    }

    @Test("a follower gives the slots beyond a full window to the connections that used them least")
    func windowSlots() {
        var table = ForwardTable(seed: 1)
        var queue = RequestQueue()
        table.setTarget(to: 1, windowBytes: 1 << 20)
        while table.admits(Self.put(1)) { _ = table.add(Self.put(1), leader: 1) }
        for connection in Array(repeating: UInt64(1), count: 400) + [2] {
            var request = Self.put(1)
            request.connection = connection
            queue.append(request)
        }
        let (frame, _) = table.takeFrame(
            from: &queue, heard: SenderState(), now: Tick(milliseconds: 0))
        #expect(frame.count == 32 && frame.prefix(2).contains { $0.connection == 2 })
        #expect(queue.count == 401 - 32)
        // The slow requests of one connection must not take the slots that a later client needs.
        #expect(table.admits(Self.put(15_000), bypassesWindow: true))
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
