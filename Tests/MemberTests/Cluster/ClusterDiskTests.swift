// ClusterDiskTests.swift: slow and full disks where there is no other member to spare, and a leader's that fails.
// Belongs here: who leads and what is refused then. Never here: a full disk that the others make up for
// (ClusterFaultTests.swift), one follower alone (ReplicaSpaceTests.swift).
// Source: Troubleshooting.md, "Disk full" and "Disk errors".

import Raft
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ClusterDiskTests {
    private let cluster: ClusterWorld
    private let leader: Int
    private let term: Term

    init() throws {
        let cluster = try ClusterWorld(3)
        let leader = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 300)
        self.cluster = cluster
        self.leader = leader
        term = cluster[leader].replica.node.term
    }

    private func put(_ key: String) -> Bool {
        let outcome = cluster.ask(leader, .put(key, "1"), within: 9000)
        if case .response? = outcome { return true }
        return false
    }

    /// Whether the first leader has led all the time, in one term.
    private var isSteady: Bool {
        let node = cluster[leader].replica.node
        return node.role == .leader && node.term == term
    }

    // Without this, the leader gives up leadership, and nobody can be elected without the vote of its disk.
    @Test("slow disk: a leader stays while the quorum needs its disk, then transfers leadership")
    func slowLeader() throws {
        let away = (leader + 1) % 3
        cluster.kill(away)
        cluster.writeMilliseconds[leader] = 3000
        #expect(put("a"))
        #expect(isSteady)
        try cluster.start(away, initialMembers: 3)
        cluster.run(milliseconds: 1000)
        #expect(put("b"))
        #expect(cluster.awaitLeader(not: leader) != nil)
    }

    @Test("slow disk: leadership stays where all disks are slow, and the leader's a little slower")
    func slowDisks() throws {
        for place in 0..<3 { cluster.writeMilliseconds[place] = place == leader ? 3500 : 3000 }
        for key in ["a", "b", "c"] { #expect(put(key)) }
        #expect(isSteady)
    }

    // Without this, one deletion keeps both followers silent for longer than their leader waits, and it steps down.
    @Test("slow disk: a follower sends heartbeats while it reads many pages for one entry")
    func followerThatReads() throws {
        // Given one that has none of the pages in memory which an entry will change
        let padding = String(repeating: "k", count: 600)
        let puts = (100..<1100).map { number in
            RequestOp.put(PutRequest(key: Bytes("k\(number)" + padding), value: "v"))
        }
        _ = cluster.ask(leader, .txn(TxnRequest(success: puts)))
        cluster.run(milliseconds: 200)
        let place = (leader + 1) % 3
        while try !cluster[place].checkpointStep(pages: 1024) { cluster.settle() }
        cluster.kill(place, .everything)
        try cluster.start(place, initialMembers: 3)
        cluster.run(milliseconds: 500)
        let follower = cluster[place]
        var signs: [[UInt8]] = []
        follower.output.whenSentAtOnce = { [unowned follower] in
            if case .message(let bytes)? = follower.output.traffic.last?.traffic {
                signs.append(bytes)
            }
        }
        // When all keys are deleted
        _ = cluster.ask(leader, .deleteRange(DeleteRangeRequest(key: "k", rangeEnd: "l")))
        cluster.run(milliseconds: 200)
        #expect(try follower.content().keys.isEmpty)
        // Then it has sent repeated heartbeats
        #expect(signs.count >= 2)
        for bytes in signs {
            let message = try RaftMessageFields(decoding: bytes).message
            #expect(message?.body == .heartbeatAnswer(round: .zero))
            #expect(message?.to == MemberID(ClusterWorld.id(leader)))
        }
    }

    // Without this, it keeps leadership, and no write continues until somebody restarts it.
    @Test("slow disk: a leader with a stalled read transfers leadership")
    func readThatHangs() throws {
        let cluster = try ClusterWorld(3) { $0.overlayBytesMax = 256 << 10 }
        let leader = try #require(cluster.awaitLeader())
        let store = LoopStore(pages: cluster[leader].pages) { _ in }
        _ = cluster.ask(leader, .put("k", "v"))
        let reader = try #require(try store.checkOut())
        var rounds = 0
        while cluster[leader].replica.leadership?.blockedByReaderSince == nil, rounds < 100 {
            _ = cluster.ask(leader, .put("k", "v"), within: 500)
            for place in 0..<3 {
                while try !cluster[place].checkpointStep(pages: 1024) { cluster.settle() }
            }
            rounds += 1
        }
        let next = try #require(cluster.awaitLeader(not: leader))
        guard case .response? = cluster.ask(next, .put("k", "v")) else {
            Issue.record("no response after \(rounds) rounds")
            return
        }
        store.checkIn(reader)
    }

    // Without this, they end with "server stopped", on members that continue.
    @Test("failed disk: forwarded requests complete under the next leader, even if started")
    func failedLeader() throws {
        let asked = cluster[(leader + 1) % 3]
        cluster[leader].disk.inject(.ioError, onNext: .sync)
        let begun = asked.send(.put("a", "1"))
        cluster.settle()
        #expect(cluster[leader].replica.failure != nil)
        #expect(cluster[leader].status.raft.leader == nil)
        let waiting = asked.send(.put("b", "1"))
        cluster.run(milliseconds: 100)
        #expect(asked.output.outcome(of: waiting) == nil)
        cluster.kill(leader)
        _ = try #require(cluster.awaitLeader(not: leader))
        cluster.run(milliseconds: 500)
        for ticket in [begun, waiting] {
            guard case .response? = asked.output.outcome(of: ticket) else {
                Issue.record("\(String(describing: asked.output.outcome(of: ticket)))")
                return
            }
        }
    }

    // Without this, the other one takes entries until its log is full, and deletions stand behind those that it has no
    // space for.
    @Test("disk full: while another member is down, puts are refused and deletions succeed")
    func fullAndAway() throws {
        let away = (leader + 1) % 3
        #expect(put("a"))
        cluster.kill(away)
        cluster.run(milliseconds: 5000)
        #expect(put("b"), "an absent member alone does not block puts")
        #expect(cluster[leader].status.published.alarmKinds == 0)
        let disk = cluster[(leader + 2) % 3].disk
        disk.setCapacity(disk.usedBytes + DiskSpaceMonitor.reserveBytes - 1)
        cluster.run(milliseconds: 2000)
        #expect(cluster.ask(leader, .put("c", "1")) == .failure(EtcdError.noSpace.status))
        #expect(cluster[leader].status.published.alarmKinds == 1 << 1)
        _ = cluster.ask(leader, .delete("a"))
        #expect(try cluster[leader].content().keys.keys.sorted() == ["b"])
        try cluster.start(away, initialMembers: 3)
        cluster.run(milliseconds: 2000)
        #expect(put("c"))
        #expect(cluster[leader].status.published.alarmKinds == 0)
    }
}
