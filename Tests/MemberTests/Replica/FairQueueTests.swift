// FairQueueTests.swift: bounds on how long requests wait in the leader's queue during floods.
// Belongs here: a model of the leader under virtual time. Never here: real replicas (BurstTests.swift).
// Source: Architecture.md, "Fair queuing".

import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

/// Clients that each keep a number of requests waiting.
private struct Clients: Sendable {
    var body = ReplicaRequest.Body.put("k", "v")
    var bytes = 50
    /// The execution time of one request.
    var microseconds = 10
    var count = 1
    var concurrency = 1
    /// A client opens a new connection after this many requests.
    var requestsPerConnection = 1 << 20
    var startMilliseconds = 0
    /// The connection that all of these clients use; by default each has its own.
    var connection: UInt64?

    static let apiServer = Clients(
        body: .txn(TxnRequest(success: [.put(PutRequest(key: "k"))])), bytes: 2000,
        microseconds: 40, concurrency: 20)
}

/// A leader whose only cost is executing requests.
private struct LeaderModel {
    private let groups: [Clients]
    private var queue = RequestQueue()
    private var microseconds = 0
    /// By ticket slot; the ticket's loop is the index of the group, and its generation that of the client.
    private var arrivals: [Int?] = []
    private var sentCounts: [[Int]]
    private var longestWaits: [Int]

    /// Runs the clients for 10 s, and returns each group's longest wait in milliseconds, finished or not.
    static func longestWaits(_ groups: Clients...) -> [Int] {
        var model = LeaderModel(groups)
        while model.microseconds < 10_000_000 { model.runBatch() }
        for request in model.queue.takeAll() { _ = model.finish(request) }
        return model.longestWaits.map { $0 / 1000 }
    }

    private init(_ groups: [Clients]) {
        self.groups = groups
        sentCounts = groups.map { Array(repeating: 0, count: $0.count) }
        longestWaits = groups.map { _ in 0 }
    }

    private mutating func send(group: Int, client: Int) {
        let ticket = CallTicket(
            loop: Int32(group), slot: UInt32(arrivals.count), generation: UInt32(client))
        var request = ReplicaRequest(
            ticket: ticket, body: groups[group].body, byteCount: groups[group].bytes)
        let reconnections = sentCounts[group][client] / groups[group].requestsPerConnection
        request.connection =
            groups[group].connection ?? UInt64((group + 1) << 40 | client << 20 | reconnections)
        sentCounts[group][client] += 1
        arrivals.append(microseconds)
        queue.append(request)
    }

    private func ticket(of request: ReplicaRequest) -> CallTicket {
        guard case .call(let ticket) = request.origin else { preconditionFailure("not a call") }
        return ticket
    }

    private mutating func finish(_ request: ReplicaRequest) -> (group: Int, client: Int) {
        let ticket = ticket(of: request)
        let group = Int(ticket.loop)
        let slot = Int(ticket.slot)
        #expect(arrivals[slot] != nil, "executed twice")
        longestWaits[group] = max(longestWaits[group], microseconds - (arrivals[slot] ?? 0))
        arrivals[slot] = nil
        return (group, Int(ticket.generation))
    }

    private mutating func runBatch() {
        for (group, clients) in groups.enumerated()
        where sentCounts[group][0] == 0 && clients.startMilliseconds * 1000 <= microseconds {
            for number in 0..<clients.count * clients.concurrency {
                send(group: group, client: number % clients.count)
            }
        }
        queue.usage.beginRound()
        queue.reorder()
        let batch = queue.takeBatch(countMax: ReplicaLimits.requestsPerBatchMax, bytesMax: .max)
        let end = microseconds + Int(ReplicaLimits.batchMillisecondsMax) * 1000
        var rest = batch.requests
        while microseconds < end, let request = rest.popFirst() {
            let cost = groups[Int(ticket(of: request).loop)].microseconds
            microseconds += cost
            queue.usage.charge(request, microseconds: cost)
        }
        queue.putBack(rest)
        let now = Tick(milliseconds: UInt64(microseconds / 1000))
        _ = queue.takeExpired(now: now, deadline: Tick(milliseconds: .max))
        // The commit.
        microseconds += 50_000
        for request in batch.requests.dropLast(rest.count) {
            let (group, client) = finish(request)
            send(group: group, client: client)
        }
    }
}

@Suite struct FairQueueTests {
    private static let eightPuts = ReplicaRequest.Body.txn(
        TxnRequest(success: (0..<8).map { .put(PutRequest(key: Bytes("k\($0)"))) }))

    /// Each takes 3 s or more to drain, and begins once the other clients are established.
    private static let floods: [String: Clients] = [
        "one connection": Clients(microseconds: 50_000, concurrency: 100),
        "many connections": Clients(microseconds: 50_000, count: 100),
        "pipelined transactions": Clients(
            body: eightPuts, bytes: 200, microseconds: 20_000, count: 25, concurrency: 7),
        "large values": Clients(bytes: 1_000_000, microseconds: 30_000, count: 30, concurrency: 4),
        "ever new connections": Clients(microseconds: 50_000, count: 100, requestsPerConnection: 1),
        "connections for two requests": Clients(
            microseconds: 50_000, count: 60, requestsPerConnection: 2),
    ].mapValues {
        var flood = $0
        flood.startMilliseconds = 1000
        return flood
    }

    /// Three batches of 150 ms, with their commits.
    private static let boundMilliseconds = 650

    @Test(
        "a modest client, and an API server on one connection, wait at most three batches",
        arguments: floods.keys.sorted())
    func established(flood: String) throws {
        let waits = LeaderModel.longestWaits(
            Clients(), .apiServer, try #require(Self.floods[flood]))
        #expect(waits[0] <= Self.boundMilliseconds && waits[1] <= Self.boundMilliseconds)
        #expect(waits[2] >= 3000)
    }

    @Test(
        "a client that connects for each put passes a flood that looks different",
        arguments: ["one connection", "pipelined transactions", "large values"])
    func newClient(flood: String) throws {
        let client = Clients(requestsPerConnection: 1, startMilliseconds: 3000)
        let waits = LeaderModel.longestWaits(client, try #require(Self.floods[flood]))
        #expect(waits[0] <= 2 * Self.boundMilliseconds)
    }

    /// Transactions with too many operations to be light; they take 6 s or more to drain.
    private static func expensiveFlood(on connection: UInt64) -> Clients {
        let puts = (0..<9).map { RequestOp.put(PutRequest(key: Bytes("k\($0)"))) }
        return Clients(
            body: .txn(TxnRequest(success: puts)), bytes: 200, microseconds: 30_000,
            concurrency: 200, connection: connection)
    }

    @Test("small writes wait at most three batches behind expensive ones on their own connection")
    func sameConnection() {
        var small = Clients.apiServer
        small.connection = 1
        small.startMilliseconds = 1000
        let waits = LeaderModel.longestWaits(small, Self.expensiveFlood(on: 1))
        #expect(waits[0] <= Self.boundMilliseconds)
        #expect(waits[1] >= 6000)
    }

    @Test(
        "puts and revocations wait at most three batches if a follower sends no connection numbers")
    func olderFollower() {
        let put = Clients(startMilliseconds: 1000, connection: 0)
        var revocation = put
        revocation.body = .leaseRevoke(LeaseRevokeRequest(id: 1))
        let waits = LeaderModel.longestWaits(put, revocation, Self.expensiveFlood(on: 0))
        #expect(waits[0] <= Self.boundMilliseconds && waits[1] <= Self.boundMilliseconds)
        #expect(waits[2] >= 6000)
    }

    @Test("an established connection's first large write does not wait behind new connections")
    func firstLargeWrite() throws {
        let large = Clients(
            bytes: 100_000, microseconds: 1000, startMilliseconds: 3000, connection: 1)
        let waits = LeaderModel.longestWaits(
            large, Clients(connection: 1), try #require(Self.floods["ever new connections"]))
        #expect(waits[0] <= Self.boundMilliseconds)
    }

    @Test("cheaper requests that fill every batch do not starve an expensive one")
    func starvation() {
        let expensive = Clients(bytes: 1_000_000, microseconds: 30_000)
        let waits = LeaderModel.longestWaits(expensive, Clients(microseconds: 2000, count: 150))
        #expect(waits[0] <= 2 * Self.boundMilliseconds)
    }

    @Test(
        "new and established connections that each fill every batch take turns"
    )
    func newFleet() {
        let fleet = Clients(microseconds: 2000, count: 100)
        let late = Clients(microseconds: 2000, count: 100, startMilliseconds: 3000)
        #expect(
            LeaderModel.longestWaits(fleet, late).allSatisfy { $0 <= 2 * Self.boundMilliseconds })
    }

    private static func put(on connection: UInt64, bytes: Int = 50) -> ReplicaRequest {
        var request = ReplicaRequest(origin: .replica, body: .put("k", "v"), byteCount: bytes)
        request.connection = connection
        return request
    }

    @Test("a light batch overtakes other requests, also on its own connection, but not a fence")
    func lightBatch() {
        var queue = RequestQueue()
        var fence = Self.put(on: 0, bytes: 0)
        fence.isFence = true
        queue.append(contentsOf: [
            Self.put(on: 1, bytes: 100_000), Self.put(on: 1, bytes: 1), Self.put(on: 2, bytes: 2),
            fence, Self.put(on: 3, bytes: 3),
        ])
        let batch = queue.takeLightBatch(countMax: 9, bytesMax: .max)
        #expect(batch.requests.map(\.byteCount) == [1, 2])
        #expect(queue.takeAll().map(\.byteCount) == [100_000, 0, 3])
    }

    @Test("the accounts are bounded, and an active connection stays established")
    func accounts() {
        var usage = ConnectionUsage()
        for connection in 2..<UInt64(3 * ConnectionUsage.accountsMax) {
            if connection % 100 == 0 {
                usage.beginRound()
                usage.charge(Self.put(on: 1), microseconds: 10)
            }
            usage.charge(Self.put(on: connection), microseconds: 10)
        }
        #expect(usage.accountCount <= ConnectionUsage.accountsMax)
        #expect(usage.fairOrder(of: 0..<2, in: [Self.put(on: .max), Self.put(on: 1)]) == [1, 0])
    }
}
