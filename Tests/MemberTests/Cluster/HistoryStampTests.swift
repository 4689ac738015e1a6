// HistoryStampTests.swift: when history stamps advance, and which stamps contradict each other.
// Belongs here: the schedule and the comparison. Never here: reverted disks (PeerAccidentTests.swift).
// Source: Replication.md, "Conflicting histories".

import Raft
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct HistoryStampTests {
    private let cluster: ClusterWorld
    private let leader: Int
    private var follower: Int { (leader + 1) % 3 }

    init() throws {
        let cluster = try ClusterWorld(3)
        leader = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 6000)
        self.cluster = cluster
    }

    private func stamps(on place: Int) throws -> HistoryStamps {
        try cluster[place].read { (reader, _) throws(StorageError) in
            try HistoryStamps(storedOn: reader.connection)
        }
    }

    private func count(of place: Int, on holder: Int? = nil) throws -> UInt64 {
        try #require(try stamps(on: holder ?? leader)[ClusterWorld.member(place)]).count
    }

    private var lastIndex: UInt64 { cluster[leader].replica.node.last.index.rawValue }

    private func write(seconds: Int) {
        for _ in 0..<10 * seconds {
            _ = cluster.ask(leader, .put("key", "value"))
            cluster.run(milliseconds: 100)
        }
    }

    @Test("stamps: a single write carries its stamp, and an idle cluster writes none")
    func singleWrite() throws {
        let (before, index) = (try count(of: follower), lastIndex)
        _ = cluster.ask(leader, .put("key", "value"))
        cluster.run(milliseconds: 10_000)
        #expect(try count(of: follower) == before + 1)
        #expect(lastIndex == index + 1)
    }

    @Test("stamps: a series of writes gets one per second, and one more entry at its end")
    func series() throws {
        let (before, index) = (try count(of: follower), lastIndex)
        write(seconds: 3)
        cluster.run(milliseconds: 10_000)
        #expect(try count(of: follower) == before + 4)
        #expect(lastIndex == index + 31)
    }

    @Test("stamps: that of an absent member advances once, and again when it has caught up")
    func absentMember() throws {
        let before = try count(of: follower)
        cluster.isolate(follower)
        write(seconds: 3)
        cluster.run(milliseconds: 3000)
        #expect(try count(of: follower) == before + 1)
        #expect(try !stamps(on: follower).isContradicted(by: stamps(on: leader)))
        cluster.isolate(follower, false)
        cluster.run(milliseconds: 3000)
        #expect(try count(of: follower, on: follower) == before + 2)
    }

    @Test("stamps: a new leader does not advance that of a member that it has not reached")
    func newLeader() throws {
        let (absent, present) = (try count(of: leader), try count(of: follower))
        cluster.kill(leader)
        let next = try #require(cluster.awaitLeader(not: leader))
        cluster.run(milliseconds: 3000)
        #expect(try count(of: leader, on: next) == absent)
        #expect(try count(of: follower, on: next) == present + 1)
    }

    @Test("stamps: a lower count, or the same count with another nonce, is another history")
    func contradictions() throws {
        let common = try stamps(on: leader)
        var (own, other) = (common, common)
        own.advance([ClusterWorld.member(follower)], nonce: 1)
        other.advance([ClusterWorld.member(follower)], nonce: 2)
        #expect(own.isContradicted(by: common))
        #expect(own.isContradicted(by: other))
        #expect(!own.isContradicted(by: own))
        #expect(!common.isContradicted(by: own))
    }

    @Test("stamps: a missing stamp is a contradiction unless its member was removed")
    func missingStamps() throws {
        let own = try stamps(on: leader)
        let connection = try Connection(path: ":memory:")
        try Schema.create(on: connection)
        #expect(try !own.isContradicted(by: HistoryStamps(storedOn: connection)))
        try MemberTable(connection: connection).set(ClusterWorld.row(follower))
        #expect(try own.isContradicted(by: HistoryStamps(storedOn: connection)))
    }
}
