// ClusterMemoryTests.swift: members with different memory limits, and retries after a leader has failed.
// Belongs here: clusters that are stepped by hand. Never here: resident sizes (Tests/Conformance/greedy).
// Source: Memory.md.

import Raft
import SimulationDisk
import Testing

@testable import Etcd
@testable import EtcdTestSupport
@testable import Member
@testable import MemberTestSupport
@testable import Storage

@Suite struct ClusterMemoryTests {
    private static let small = MemoryBudget(limitBytes: 2 << 20)

    private func fill(_ cluster: ClusterWorld, through leader: Int, keys: Int) {
        for start in stride(from: 0, to: keys, by: 100) {
            let puts = (start..<start + 100).map { RequestOp.put(PutRequest(key: Bytes("k\($0)"))) }
            #expect(isServed(cluster.ask(leader, .txn(TxnRequest(success: puts)))))
        }
    }

    private func isServed(_ outcome: Outcome?) -> Bool {
        if case .response = outcome { true } else { false }
    }

    @Test("the smallest member limits a deletion, also while it is down", arguments: [false, true])
    func smallestMember(isDown: Bool) throws {
        let cluster = try ClusterWorld(3) { settings in
            if settings.member.id == ClusterWorld.id(2) { settings.constrain(to: Self.small) }
        }
        cluster.isolate(2)
        let leader = try #require(cluster.awaitLeader())
        cluster.isolate(2, false)
        cluster.run(milliseconds: 1000)
        fill(cluster, through: leader, keys: 1500)
        if isDown { cluster.kill(2) }

        #expect(
            cluster.ask(leader, .delete("k", end: "l"))
                == .failure(EtcdError.requestTooLarge.status))
        #expect(try cluster[leader].content().keys.count == 1500)
        #expect(isServed(cluster.ask(leader, .delete("k2", end: "l"))))
    }

    /// A leader that has never heard from member 2, and a write that is too large for that member.
    private func uninformedLeader(bytes: Int = 350_000) throws -> (
        ClusterWorld, Int, ReplicaRequest.Body
    ) {
        let cluster = try ClusterWorld(3) { settings in
            if settings.member.id == ClusterWorld.id(2) { settings.constrain(to: Self.small) }
            settings.executor.acceptedFormat = .encodedValues
            settings.partBytesMax = 100_000
        }
        // The format needs the consent of all members, which would reveal the limit to the first leader.
        let first = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 3000)
        try #require(cluster[first].pages.committedState.header.format == .encodedValues)
        cluster.isolate(2)
        for place in 0..<2 {
            cluster.kill(place, .everything)
            try cluster.start(place, initialMembers: 3)
        }
        let leader = try #require(cluster.awaitLeader(not: 2))
        var random = WireRandom(seed: 1)
        let value = (0..<bytes).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        return (cluster, leader, .put(PutRequest(key: Bytes("k"), value: Bytes(value))))
    }

    @Test("a member catches up by a snapshot with a committed batch that exceeds its budget")
    func oversizedCommitted() throws {
        let (cluster, leader, write) = try uninformedLeader()
        #expect(isServed(cluster.ask(leader, write)))
        cluster.isolate(2, false)
        cluster.run(milliseconds: 5000)
        #expect(cluster.snapshotFetches.contains { $0.member == 2 })
        #expect(cluster[2].replica.node.last.index < cluster[leader].replica.node.last.index)
    }

    @Test("a batch of which only some parts are committed is accepted once snapshots lack it")
    func oversizedPartlyCommitted() {
        let entry = EntryID(term: Term(1), index: LogIndex(5))
        var batch = OversizedBatch(entry, commit: LogIndex(6), now: Tick(milliseconds: 0))
        func decide() -> OversizedBatch.Decision {
            batch.decide(now: Tick(milliseconds: 9000), electionTimeout: 1000, fitsLimit: true)
        }
        batch.noteUselessSnapshot()
        #expect(decide() == .fetchSnapshot)
        // The others have committed another part, so they may yet finish.
        _ = batch.continues(with: entry, commit: LogIndex(7))
        batch.noteUselessSnapshot()
        #expect(decide() == .fetchSnapshot)
        batch.noteUselessSnapshot()
        #expect(decide() == .accept)
    }

    @Test("a member that the quorum needs accepts a batch that exceeds its budget")
    func oversizedNeeded() throws {
        let (cluster, leader, write) = try uninformedLeader()
        cluster.kill(1 - leader)
        cluster[leader].send(write)
        cluster.settle()
        cluster.isolate(2, false)
        cluster.run(milliseconds: 8000)
        #expect(try cluster[2].content().keys["k"] != nil)
        #expect(decisions(of: cluster[2]) == [.wait, .accept])
    }

    private func decisions(of rig: ReplicaRig) -> [OversizedBatch.Decision] {
        rig.output.reports.compactMap {
            if case .batchExceedsBudget(_, let decision) = $0 { decision } else { nil }
        }
    }

    @Test("a batch that would kill a needed member is refused until another member returns")
    func oversizedFatal() throws {
        let (cluster, leader, write) = try uninformedLeader(bytes: 900_000)
        cluster.kill(1 - leader)
        cluster[leader].send(write)
        cluster.settle()
        cluster.isolate(2, false)
        cluster.run(milliseconds: 8000)
        #expect(decisions(of: cluster[2]).last == .refuse)
        #expect(try cluster[2].content().keys["k"] == nil)
        try cluster.start(1 - leader, initialMembers: 3)
        cluster.run(milliseconds: 5000)
        #expect(try cluster[leader].content().keys["k"] != nil)
        #expect(cluster.snapshotFetches.contains { $0.member == 2 })
    }

    @Test("users and roles grow only within the budget, and can always shrink")
    func auth() throws {
        let rig = try ReplicaRig.started { $0.constrain(to: Self.small) }
        let roles = ["a", "b"].map { AuthNameRequest(name: String(repeating: $0, count: 10_000)) }
        #expect(isServed(rig.ask(.auth(.addRole(roles[0])))))
        #expect(rig.ask(.auth(.addRole(roles[1]))) == .failure(EtcdError.tooManyRequests.status))
        #expect(isServed(rig.ask(.auth(.deleteRole(roles[0])))))
        #expect(isServed(rig.ask(.auth(.addRole(roles[1])))))
    }

    @Test("a lease with a key that is too large to delete lets other leases expire")
    func stuckLease() throws {
        let before = try ReplicaRig.started(segmentBytes: 8 << 20)
        var random = WireRandom(seed: 1)
        let key = (0..<300_000).map { _ in UInt8.random(in: 97...122, using: &random) }
        for (id, key) in [(1, Bytes(key)), (2, Bytes("small"))] as [(Int64, Bytes)] {
            #expect(isServed(before.ask(.leaseGrant(LeaseGrantRequest(ttl: 2 + id, id: id)))))
            #expect(isServed(before.ask(.put(PutRequest(key: key, lease: id)))))
        }
        let rig = try ReplicaRig(disk: before.disk.afterCrash(.everything)) {
            $0.constrain(to: Self.small)
        }
        rig.start()
        for _ in 0..<100 {
            rig.settle(after: 100)
            while try !rig.checkpointStep(pages: 1024) { rig.settle() }
        }
        #expect(try Array(rig.content().leases.keys) == [1])
    }

    @Test(
        "a deletion whose leader failed is resent only if it is small",
        arguments: [(1000, true), (1100, false)])
    func retry(keys: Int, isExecuted: Bool) throws {
        let cluster = try ClusterWorld(3)
        let leader = try #require(cluster.awaitLeader())
        let follower = (leader + 1) % 3
        fill(cluster, through: leader, keys: keys)
        for place in 0..<3 { cluster.cuts.insert(.init(from: leader, to: place)) }
        let ticket = cluster[follower].send(.delete("k", end: "l"))
        cluster.settle()
        cluster.kill(leader)
        _ = try #require(cluster.awaitLeader(not: leader))
        cluster.run(milliseconds: 400)

        let outcome = cluster[follower].output.outcome(of: ticket)
        #expect(try cluster[follower].content().keys.count == (isExecuted ? 0 : keys))
        guard !isExecuted else { return #expect(isServed(outcome)) }
        #expect(outcome == .failure(EtcdError.leaderChanged.status))
        #expect(isServed(cluster.ask(follower, .delete("k", end: "l"))))
    }

    @Test("a batch that met a page that changed in memory is executed again")
    func changedPage() throws {
        let rig = try ReplicaRig.started()
        #expect(isServed(rig.ask(.put("k", "1"))))
        while try !rig.checkpointStep(pages: 64) { rig.settle() }
        rig.pages.collect()
        // The byte is in the unused middle of each page.
        for page in 2...rig.pages.tipState.pageCount {
            let bytes = try rig.pages.bytes(of: page, at: rig.pages.tipState.index)
            UnsafeMutableRawPointer(mutating: bytes).storeBytes(
                of: 1, toByteOffset: 2000, as: UInt8.self)
        }
        #expect(isServed(rig.ask(.put("k", "2"))))
        #expect(try rig.content().keys["k"]?.value == "2")
    }
}
