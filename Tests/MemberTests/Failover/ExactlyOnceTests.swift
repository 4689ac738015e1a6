// ExactlyOnceTests.swift: requests that are in flight when the leader changes.
// Belongs here: each outcome, in a cluster that is stepped by hand. Never here: random faults (the simulator).
// Source: Replication.md, "Exactly-once forwarding".

import Raft
import SimulationDisk
import Storage
import Synchronization
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ExactlyOnceTests {
    private let cluster: ClusterWorld
    private let leader: Int
    private let asked: Int
    private let other: Int
    private let revision: Int64

    init() throws {
        cluster = try ClusterWorld(3)
        leader = try #require(cluster.awaitLeader())
        asked = (leader + 1) % 3
        other = (leader + 2) % 3
        cluster.run(milliseconds: 500)
        revision = cluster[leader].pages.committedState.header.revision
    }

    private func executions(on place: Int) -> Int64 {
        cluster[place].pages.committedState.header.revision - revision
    }

    private func hasResponse(_ ticket: CallTicket, on place: Int) -> Bool {
        let outcomes = cluster[place].output.outcomes.filter { $0.ticket == ticket }
        guard outcomes.count == 1, case .response = outcomes[0].outcome else { return false }
        return true
    }

    /// Has the leader execute a forwarded put, and nothing from it reach the given members.
    private func forwardPut(unheardBy places: [Int]) -> CallTicket {
        for place in places { cluster.cuts.insert(.init(from: leader, to: place)) }
        defer { cluster.settle() }
        return cluster[asked].send(.put("k", "v"))
    }

    /// Hands requests to the leader late; returns their number.
    private func deliver(_ delayed: [(member: UInt64, traffic: RigTraffic)]) throws -> Int {
        var count = 0
        for case (_, .requests(let bytes)) in delayed {
            for fields in try WireList<ForwardedRequestFields>(decoding: bytes).elements {
                cluster[leader].take(try fields.request(from: ClusterWorld.member(asked)))
                count += 1
            }
        }
        cluster.run(milliseconds: 100)
        return count
    }

    private func killLeader() throws {
        cluster.kill(leader, .everything)
        cluster.cuts = []
        _ = try #require(cluster.awaitLeader(not: leader))
        cluster.run(milliseconds: 400)
    }

    @Test("a request in the next leader's log gets its original response from the receipt")
    func committed() throws {
        let ticket = forwardPut(unheardBy: [asked])
        try killLeader()
        #expect(hasResponse(ticket, on: asked) && executions(on: asked) == 1)
    }

    @Test("a request that the next leader's log lacks is sent again")
    func lost() throws {
        let ticket = forwardPut(unheardBy: [asked, other])
        try killLeader()
        #expect(hasResponse(ticket, on: asked) && executions(on: asked) == 1)
    }

    @Test("a request whose entry comes without receipts is not sent again")
    func withoutReceipts() throws {
        let ticket = forwardPut(unheardBy: [asked])
        cluster[other].status.receipts.withLock { $0 = ReceiptTable() }
        try killLeader()
        #expect(
            cluster[asked].output.outcome(of: ticket)
                == .failure(EtcdError.timeoutConnectionLost.status))
        #expect(executions(on: asked) == 1)
    }

    @Test("a request to a leader of an older release is not sent again")
    func olderLeader() throws {
        cluster[asked].replica.forwardReady(to: ClusterWorld.member(leader), checksTerm: false)
        let ticket = forwardPut(unheardBy: [asked, other])
        cluster.isolate(leader)
        _ = try #require(cluster.awaitLeader(not: leader))
        cluster.run(milliseconds: 400)
        #expect(
            cluster[asked].output.outcome(of: ticket)
                == .failure(EtcdError.timeoutLeaderFailure.status))
        #expect(executions(on: asked) == 0)
    }

    @Test("a leader refuses a request that was sent while it led an earlier term")
    func earlierTerm() throws {
        let ticket = cluster[asked].send(.put("k", "v"))
        cluster[asked].turn(at: cluster.now)
        let delayed = cluster[asked].output.takeTraffic()
        _ = cluster.ask(leader, .moveLeader(to: ClusterWorld.member(other)))
        _ = cluster.ask(other, .moveLeader(to: ClusterWorld.member(leader)))
        #expect(cluster.leader == leader && hasResponse(ticket, on: asked))
        #expect(try deliver(delayed) == 1 && executions(on: leader) == 1)
    }

    @Test("without a quorum a request waits until its deadline, and fails with the cause")
    func noQuorum() {
        let ticket = forwardPut(unheardBy: [asked, other])
        cluster.kill(leader)
        cluster.kill(other)
        cluster.run(milliseconds: 6900)
        #expect(cluster[asked].output.outcome(of: ticket) == nil)
        cluster.run(milliseconds: 200)
        #expect(
            cluster[asked].output.outcome(of: ticket)
                == .failure(EtcdError.timeoutConnectionLost.status))
    }

    @Test(
        "a request that is lost on a connection is sent again behind a fence, which refuses the original"
    )
    func brokenConnection() throws {
        let ticket = cluster[asked].send(.put("k", "v"))
        cluster[asked].turn(at: cluster.now)
        let delayed = cluster[asked].output.takeTraffic()
        cluster[asked].replica.forwardLost(to: ClusterWorld.member(leader))
        cluster.run(milliseconds: 200)
        #expect(cluster.leader == leader && hasResponse(ticket, on: asked))
        #expect(try deliver(delayed) == 1 && executions(on: leader) == 1)
    }

    @Test("a request whose response is lost on a connection is not sent again")
    func lostResponse() {
        let ticket = forwardPut(unheardBy: [asked])
        cluster.cuts = []
        cluster[asked].replica.forwardLost(to: ClusterWorld.member(leader))
        cluster.run(milliseconds: 600)
        #expect(hasResponse(ticket, on: asked) && executions(on: asked) == 1)
    }

    @Test("a deposed leader's own keep-alive and put are served by the next leader")
    func deposedLeader() throws {
        _ = cluster.ask(
            leader,
            .leaseGrant(
                .with {
                    $0.id = 7
                    $0.ttl = 60
                }))
        cluster.isolate(leader)
        let tickets = [
            cluster[leader].send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 7))),
            cluster[leader].send(.put("k", "v")),
        ]
        _ = try #require(cluster.awaitLeader(not: leader))
        cluster.isolate(leader, false)
        cluster.run(milliseconds: 1000)
        #expect(tickets.allSatisfy { hasResponse($0, on: leader) } && executions(on: leader) == 1)
        #expect(cluster[leader].replica.responder.retryableCalls.isEmpty)
    }

    @Test("only a request that may have changed something has a receipt, and responses are bounded")
    func receipts() {
        func response(_ sequence: UInt64, bytes: Int, changed: Bool = true)
            -> ProposedBatch.Response
        {
            ProposedBatch.Response(
                to: .member(5, sequence: sequence), .message(Array(repeating: 1, count: bytes)),
                mayHaveChangedState: changed)
        }
        let limit = ReplicaLimits.receiptBytesPerEntryMax
        let responses = [
            response(1, bytes: limit - 1), response(2, bytes: 1, changed: false),
            response(3, bytes: 2),
            response(4, bytes: 1),
        ]
        let all = EntryReceipts(of: .zero, responses: responses)
        #expect(all.receipts(of: 5)?.map(\.sequence) == [1, 3, 4])
        #expect(all.receipts(of: 5)?.map(\.omitsResponse) == [false, true, false])
        #expect(all.receipts(of: 6) == [])
        #expect(EntryReceipts(entry: .zero, list: [0xff]).receipts(of: 5) == nil)
    }

    @Test("the receipt table evicts the oldest when full, and all receipts expire")
    func table() {
        var table = ReceiptTable()
        let entries = (1...3 as ClosedRange<UInt64>).map {
            EntryID(term: Term(1), index: LogIndex($0))
        }
        for entry in entries + [entries[2]] {
            table.add(
                EntryReceipts(entry: entry, list: Array(repeating: 0, count: 1000)),
                until: Tick(milliseconds: entry.index.rawValue), bytesMax: 2500)
        }
        #expect(entries.map { table[$0] != nil } == [false, true, true])
        table.removeExpired(now: Tick(milliseconds: 2))
        #expect(entries.map { table[$0] != nil } == [false, false, true])
        table.removeExpired(now: Tick(milliseconds: 3))
        #expect(table.byteCount == 0)
    }
}
