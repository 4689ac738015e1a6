// ReplicaSpaceTests.swift: a follower that cannot accept what its leader sends.
// Belongs here: one follower, whose leader the test speaks for. Never here: several members (ClusterFaultTests.swift).
// Source: Docs.docc/Raft.md, "Bounds"; Replication.md, "Log replication and backpressure".

import Raft
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ReplicaSpaceTests {
    // The leader sends one more message at each heartbeat, however long the disk stalls. Without this, the follower
    // takes them all until its log's queue is full, which terminates the process.
    @Test(
        "disk: a follower whose log is not saved for long takes no more entries, and continues later"
    )
    func silentDisk() throws {
        let follower = try Follower()
        let rig = follower.rig
        let payload = [UInt8](repeating: 0, count: 8 << 20)
        for last in 0..<20 as Range<UInt64> { follower.append(payload, after: last) }
        #expect(rig.replica.failure == nil)
        let taken = rig.log.lastIndex
        #expect(taken < 8)
        rig.save()
        follower.append(payload, after: taken)
        #expect(rig.log.lastIndex == taken + 1)
    }

    // Without this, the leader sends them all again, as long as the disk is full.
    @Test("disk: a follower does not report missing entries while it has no space for them")
    func fullDisk() throws {
        // Given a log that finds no space
        let follower = try Follower()
        follower.append([1], after: 0)
        follower.rig.disk.inject(.full(written: 0), onNext: .write)
        #expect(!follower.rig.save())
        // When the leader sends another entry, and asks what became of it
        follower.append([2], after: 1)
        follower.append(nil, after: 2)
        // Then only the first has a response once there is space
        #expect(follower.rig.save())
        let before = try follower.takeResponses()
        #expect(before == [.appendAccepted(match: LogIndex(1))])
        // And so has the next probe
        follower.append(nil, after: 2)
        let first = EntryID(term: Term(1), index: LogIndex(1))
        let after = try follower.takeResponses()
        #expect(after == [.appendRejected(previous: LogIndex(2), hint: first)])
        follower.append([2], after: 1)
        #expect(follower.rig.log.lastIndex == 2)
    }
}

/// One of three members, which hears of a leader in term 1.
private struct Follower {
    let rig: ReplicaRig

    init() throws {
        let disk = SimulatedDisk()
        try ReplicaRig.prepareLog(disk, segmentBytes: 256 << 10)
        rig = try ReplicaRig(
            disk: disk, identity: Identity(clusterID: 0xc1, memberID: ClusterWorld.id(0)),
            initialMembers: (0..<3).map { ClusterWorld.row($0) })
        rig.start()
    }

    /// The leader sends an entry that follows on `last`; without a payload it asks whether `last` is there.
    func append(_ payload: [UInt8]?, after last: UInt64) {
        let previous = last == 0 ? EntryID.zero : EntryID(term: Term(1), index: LogIndex(last))
        var entries: [Entry] = []
        if let payload {
            let id = EntryID(term: Term(1), index: LogIndex(last + 1))
            entries.append(Entry(id: id, kind: .normal, payload: payload))
        }
        rig.replica.received(
            Message(
                from: MemberID(ClusterWorld.id(1)), to: rig.replica.node.id, term: Term(1),
                body: .append(previous: previous, entries: entries, commit: .zero)))
    }

    /// What it has said to the leader since the last time.
    func takeResponses() throws -> [Message.Body] {
        var responses: [Message.Body] = []
        for case (_, .message(let bytes)) in rig.output.takeTraffic() {
            let message = try RaftMessageFields(decoding: bytes).message
            responses.append(try #require(message).body)
        }
        return responses
    }
}
