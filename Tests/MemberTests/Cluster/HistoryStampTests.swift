// HistoryStampTests.swift: when history stamps advance, and which stamps contradict each other.
// Belongs here: the schedule and the comparison. Never here: reverted disks (PeerAccidentTests.swift).
// Source: Replication.md, "Conflicting histories".

import Raft
import Storage
import Synchronization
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
        let before = try count(of: follower)
        let index = lastIndex
        _ = cluster.ask(leader, .put("key", "value"))
        cluster.run(milliseconds: 10_000)
        #expect(try count(of: follower) == before + 1)
        #expect(lastIndex == index + 1)
    }

    @Test("stamps: a series of writes gets one per second, and one more entry at its end")
    func series() throws {
        let before = try count(of: follower)
        let index = lastIndex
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
        let absent = try count(of: leader)
        let present = try count(of: follower)
        cluster.kill(leader)
        let next = try #require(cluster.awaitLeader(not: leader))
        cluster.run(milliseconds: 3000)
        _ = cluster.ask(next, .put("key", "value"))
        cluster.run(milliseconds: 3000)
        #expect(try count(of: leader, on: next) == absent)
        #expect(try count(of: follower, on: next) == present + 1)
    }

    private func crashAll() throws {
        for place in 0..<3 { cluster.kill(place) }
        for place in 0..<3 { try cluster.start(place, initialMembers: 3) }
    }

    @Test("stamps: a restart and an election leave the store unchanged")
    func election() throws {
        let before = try stamps(on: leader)
        try crashAll()
        _ = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 3000)
        #expect(try stamps(on: leader) == before)
    }

    @Test("stamps: a member that catches up under a new leader gets one without a write")
    func catchUpAfterElection() throws {
        cluster.isolate(follower)
        write(seconds: 2)
        let before = try count(of: follower)
        try crashAll()
        cluster.isolate(follower, false)
        _ = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 3000)
        #expect(try count(of: follower, on: follower) == before + 1)
    }

    @Test("stamps: after a crash, an idle member knows that its last one is committed")
    func durableCommit() throws {
        let before = try count(of: follower)
        _ = cluster.ask(leader, .put("key", "value"))
        cluster.run(milliseconds: 2000)
        try crashAll()
        for place in 0..<3 { #expect(try count(of: follower, on: place) == before + 1) }
    }

    @Test("stamps: without them, a revision that was created at another time is another history")
    func revisionTimes() throws {
        let rigs = try [1_800_000_000_000, 1_800_000_060_000].map { (wall: Int64) in
            try ReplicaRig.started { $0.readClocks = { ClockReading(wall: wall, monotonic: 0) } }
        }
        for rig in rigs { _ = rig.ask(.put("key", "value")) }
        let mark = try rigs[0].read { (reader, _) throws(StorageError) in
            try RevisionMark(on: reader.connection)
        }
        let verdicts = try rigs.map { rig in
            _ = rig.ask(.put("key", "later"))
            return try rig.read { (reader, _) throws(StorageError) in
                try mark.isContradicted(by: reader.connection)
            }
        }
        #expect(verdicts == [false, true])
    }

    @Test("stamps: without them, a revision whose time is missing is another history")
    func missingRevisionTime() throws {
        // After a step of the clock, the next revisions get no time.
        let rigs = try [0, 600_000].map { (step: Int64) in
            let clock = Mutex(ClockReading(wall: 1_800_000_000_000, monotonic: 0))
            let rig = try ReplicaRig.started { $0.readClocks = { clock.withLock { $0 } } }
            _ = rig.ask(.put("key", "common"))
            clock.withLock { $0 = ClockReading(wall: $0.wall + 5000 + step, monotonic: 5000) }
            _ = rig.ask(.put("key", "value"))
            return rig
        }
        let mark = try rigs[0].read { (reader, _) throws(StorageError) in
            try RevisionMark(on: reader.connection)
        }
        let (lastWithTime, isContradicted) = try rigs[1].read { (reader, _) throws(StorageError) in
            let span = try RevisionTimes(connection: reader.connection).span(atOrBefore: .max)
            return (span?.last, try mark.isContradicted(by: reader.connection))
        }
        #expect(lastWithTime == 2 && isContradicted)
    }

    @Test("stamps: a lower count, or the same count with another nonce, is another history")
    func contradictions() throws {
        let common = try stamps(on: leader)
        var own = common
        var other = common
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
