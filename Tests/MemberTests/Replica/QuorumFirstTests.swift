// QuorumFirstTests.swift: isolated requests that involve only a quorum.
// Belongs here: what is held or delayed, and until when. Never here: random faults (the scenario `isolated`).
// Source: Replication.md, "Isolated requests".

import Raft
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct QuorumFirstTests {
    private let cluster: ClusterWorld
    private let leader: Int
    private let fast: Int
    private let spare: Int

    init() throws {
        let cluster = try ClusterWorld(3)
        let leader = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 500)
        for _ in 0..<QuorumFirst.trialInterval + 2 {
            _ = cluster.ask(leader, .put("k", "v"))
            _ = cluster.ask(leader, .readIndex, within: 0)
        }
        cluster.run(milliseconds: 100)
        let fastest = try #require(cluster[leader].replica.sender.writeQuorum.fastest.first)
        self.cluster = cluster
        self.leader = leader
        fast = try #require(cluster.ids.firstIndex(of: fastest.rawValue))
        spare = 3 - leader - fast
    }

    private func node(_ place: Int) -> RaftNode { cluster[place].replica.node }

    private func hasResponse(_ ticket: CallTicket, on place: Int) -> Bool {
        if case .response = cluster[place].output.outcome(of: ticket) { true } else { false }
    }

    @Test("the spare follower applies a write at once, and persists it within 50 ms")
    func delayedSave() {
        let ticket = cluster[leader].send(.put("k", "w"))
        cluster.settle()
        let last = node(leader).last.index
        #expect(hasResponse(ticket, on: leader) && node(fast).durable == last)
        #expect(node(spare).applied == last && node(spare).durable == last.previous)
        #expect(node(leader).progress(of: node(spare).id)?.match == last.previous)
        cluster.run(milliseconds: 50)
        #expect(node(leader).progress(of: node(spare).id)?.match == last)
    }

    @Test("a write commits with the spare follower after a timeout, and the next one does not wait")
    func writeTimeout() {
        cluster.isolate(fast)
        let first = cluster[leader].send(.put("k", "w"))
        cluster.settle()
        #expect(!hasResponse(first, on: leader))
        #expect(cluster[leader].replica.nextWake == Tick(milliseconds: cluster.now + 4))
        cluster.run(milliseconds: 25)
        let second = cluster[leader].send(.put("k", "x"))
        cluster.settle()
        #expect(hasResponse(first, on: leader) && hasResponse(second, on: leader))
    }

    @Test("a read asks one follower, and the other after a timeout")
    func readTimeout() {
        _ = cluster[leader].send(.readIndex)
        cluster[leader].turn(at: cluster.now)
        let asked = cluster[leader].output.takeTraffic().map(\.0)
        cluster[leader].turn(at: cluster.now + 4)
        let askedLater = cluster[leader].output.takeTraffic().map(\.0)
        #expect(asked.count == 1 && askedLater.count == 1 && asked != askedLater)
    }

    @Test("a leadership transfer does not wait for a delayed save")
    func transfer() {
        _ = cluster.ask(leader, .put("k", "w"))
        _ = cluster[leader].send(.moveLeader(to: node(spare).id))
        cluster.settle()
        #expect(cluster.leader == spare)
    }

    @Test("a forwarded write is served from its receipt, and the response follows within 500 ms")
    func delayedResponse() {
        let ticket = cluster[spare].send(.put("k", "w"))
        cluster.settle()
        #expect(hasResponse(ticket, on: spare))
        let end = Tick(milliseconds: cluster.now + 500)
        #expect(cluster[leader].replica.sender.delayedResponses.isDue(now: end))
        cluster.run(milliseconds: 500)
        #expect(!cluster[leader].replica.sender.delayedResponses.isDue(now: end))
        #expect(cluster[spare].output.outcomes.count { $0.ticket == ticket } == 1)
    }

    @Test("a quorum that is always late delays at most one broadcast in fifty")
    func credit() {
        var quorum = QuorumFirst()
        var timeouts = 0
        let followers = [MemberID(2), MemberID(3)]
        let now = Tick(milliseconds: 0)
        for position: UInt64 in 1...1000 {
            var messages = followers.map {
                Message(from: MemberID(1), to: $0, term: Term(1), body: .timeoutNow)
            }
            quorum.hold(from: &messages, at: position, followers: followers, until: now)
            timeouts += quorum.takeOverdue(now: now).count
            quorum.noteResponse(from: followers[0], at: position)
        }
        #expect(timeouts == 20)
    }
}
