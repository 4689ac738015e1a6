// ReaderPrecedenceTests.swift: bulk background work yields to snapshots and long lists on any member.
// Belongs here: when it yields, and for how long. Never here: the work itself (ReplicaBackgroundTests.swift).

import Raft
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Storage

@Suite struct ReaderPrecedenceTests {
    private static let budget = MemoryBudget(limitBytes: 128 << 20)
    private static let compaction = ReplicaRequest.Body.compact(CompactionRequest(revision: 21))

    /// A cluster with 20 versions of a key.
    private func cluster() throws -> (ClusterWorld, leader: Int) {
        let cluster = try ClusterWorld(3) { $0.constrain(to: Self.budget) }
        let leader = try #require(cluster.awaitLeader())
        for number in 0..<20 { _ = cluster.ask(leader, .put("k", "\(number)")) }
        return (cluster, leader)
    }

    private func isCompacted(_ rig: ReplicaRig) -> Bool {
        rig.output.reports.contains(.compacted(revision: 21))
    }

    @Test("compaction waits for a snapshot on any member, and writes do not", arguments: [0, 1])
    func snapshot(offset: Int) throws {
        let (cluster, leader) = try cluster()
        let snapshot = try cluster[(leader + offset) % 3].pages.openSnapshot()
        cluster.run(milliseconds: 200)
        _ = cluster.ask(leader, Self.compaction)
        _ = cluster.ask(leader, .put("other", "v"))
        cluster.run(milliseconds: 3000)
        #expect(try cluster[leader].content().compacted == 21)
        #expect(try cluster[leader].content().keys["other"] != nil)
        #expect(!isCompacted(cluster[leader]))
        #expect(snapshot.revokePin())
        cluster.run(milliseconds: 500)
        #expect(isCompacted(cluster[leader]))
    }

    @Test("a member that fails during its snapshot does not hold up compaction")
    func failedMember() throws {
        let (cluster, leader) = try cluster()
        let follower = (leader + 1) % 3
        let snapshot = try cluster[follower].pages.openSnapshot()
        cluster.run(milliseconds: 200)
        cluster.isolate(follower)
        _ = cluster.ask(leader, Self.compaction)
        cluster.run(milliseconds: 200)
        #expect(!isCompacted(cluster[leader]))
        cluster.run(milliseconds: 2000)
        withExtendedLifetime(snapshot) { #expect(isCompacted(cluster[leader])) }
    }

    @Test("a read counts as long from its first pause until its end")
    func list() throws {
        let rig = try ReplicaRig.started()
        let reader = try rig.pages.openReader()
        for _ in 0..<2 {
            try reader.connection.execute("BEGIN; SELECT 1 FROM meta LIMIT 1")
            #expect(!rig.pages.hasLongReader)
            reader.suspend()
            reader.resume()
            #expect(rig.pages.hasLongReader)
            try reader.connection.execute("COMMIT")
            #expect(!rig.pages.hasLongReader)
        }
    }

    @Test(
        "compaction does not wait if memory is plentiful or the quota is nearly used up",
        arguments: [false, true])
    func exemptions(isNearQuota: Bool) throws {
        func filled(_ adjust: (inout ReplicaSettings) -> Void) throws -> ReplicaRig {
            let rig = try ReplicaRig.started(adjust)
            for number in 0..<20 { _ = rig.ask(.put("k", "\(number)")) }
            return rig
        }
        var rig = try filled { _ in }
        if isNearQuota {
            let quota = rig.status.published.bytesInUse * 108 / 100
            rig = try filled {
                $0.constrain(to: Self.budget)
                $0.executor.quotaBytes = quota
            }
        }
        let snapshot = try rig.pages.openSnapshot()
        _ = rig.ask(Self.compaction)
        for _ in 0..<10 { rig.settle(after: 25) }
        #expect(rig.status.published.alarmKinds == 0)
        withExtendedLifetime(snapshot) { #expect(isCompacted(rig)) }
    }

    @Test("a stalled reader holds up the work for ten minutes, and a later reader does so again")
    func stalledReader() {
        var readers = ReaderPrecedence()
        var now = Tick(milliseconds: 0)
        func secondsYielded(of seconds: Int, hasReader: Bool) -> Int {
            (0..<seconds).count { _ in
                now = now.advanced(milliseconds: 1000)
                readers.update(hasLocalReader: hasReader, now: now)
                return readers.yields
            }
        }
        #expect(secondsYielded(of: 3600, hasReader: true) == 600)
        // A short gap between two readers earns only a short wait.
        #expect(secondsYielded(of: 5, hasReader: false) == 0)
        #expect(secondsYielded(of: 3600, hasReader: true) == 5)
        #expect(secondsYielded(of: 3600, hasReader: false) == 0)
        #expect(secondsYielded(of: 3600, hasReader: true) == 600)
    }
}
