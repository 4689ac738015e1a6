// ClusterDiskSpaceTests.swift: when full disks stop a cluster, and when a follower stalls.
// Belongs here: the rules alone. Never here: disks that are full (ClusterDiskTests.swift, ReplicaSpaceTests.swift).

import Raft
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ClusterDiskSpaceTests {
    private static let members = (1...3).map { MemberID($0) }

    private static func diskSpace() -> ClusterDiskSpace {
        ClusterDiskSpace(of: members[0], DiskSpaceMonitor(disk: SimulatedDisk(), directory: "d"))
    }

    @Test("disk: a quorum needs voters with space; absent voters count once a disk is full")
    func quorum() {
        var diskSpace = Self.diskSpace()
        func canCommit(away: Int? = nil) -> Bool {
            _ = diskSpace.decide(by: Self.members) { $0.rawValue == away.map(UInt64.init) }
            #expect(diskSpace.isFull == !diskSpace.canCommit)
            return diskSpace.canCommit
        }
        #expect(canCommit(away: 2))
        diskSpace.note(Self.members[2], isFull: true)
        #expect(diskSpace.isFull(Self.members[2]) && !diskSpace.isLocalDiskFull)
        #expect(canCommit() && canCommit(away: 3) && !canCommit(away: 2))
        diskSpace.note(Self.members[1], isFull: true)
        #expect(!canCommit())
        for member in Self.members { diskSpace.note(member, isFull: false) }
        #expect(canCommit(away: 2))
    }

    @Test("disk: each decision is reported once")
    func decide() {
        var diskSpace = Self.diskSpace()
        let isNews = [0, 2, 2].map { fullCount in
            for member in Self.members.suffix(fullCount) { diskSpace.note(member, isFull: true) }
            return diskSpace.decide(by: Self.members) { _ in false }
        }
        #expect(isNews == [false, true, false] && diskSpace.isFull)
    }

    private static let entry = Entry(
        id: EntryID(term: Term(1), index: LogIndex(9)), kind: .normal, payload: [1, 2, 3])

    @Test("following: entries refused for lack of space count as missing until space is free")
    func refused() {
        var following = FollowerState()
        #expect(following.bytesNeeded(for: [], commit: LogIndex(9)) == 0)
        #expect(!following.lacksEntries(applied: 7))
        let bytes = following.bytesNeeded(for: [Self.entry], commit: LogIndex(9))
        #expect(bytes == Self.entry.byteCount && following.lacksEntries(applied: 7))
        // The next probe is about what was refused
        #expect(following.bytesNeeded(for: [], commit: LogIndex(9)) == bytes)
        // It has all that is committed
        #expect(!following.lacksEntries(applied: 9))
        following.noteAccepted()
        #expect(!following.lacksEntries(applied: 7))
    }

    @Test("following: fetching a snapshot counts as progress, unless the disk is full")
    func snapshot() {
        var following = FollowerState()
        following.noteSnapshotOffer(reaching: LogIndex(9), isDiskFull: false)
        #expect(!following.lacksEntries(applied: 1))
        following.noteSnapshotOffer(reaching: LogIndex(9), isDiskFull: true)
        #expect(following.lacksEntries(applied: 1))
    }

    @Test("stall: it is measured from the member's last progress")
    func stallDetector() {
        var stallDetector = StallDetector()
        func lasts(at time: UInt64, applied: LogIndex, isStalled: Bool = true) -> Bool {
            stallDetector.hasTimedOut(
                isStalled: isStalled, applied: applied, now: Tick(milliseconds: time),
                timeout: 100)
        }
        #expect(
            !lasts(at: 0, applied: 7) && !lasts(at: 99, applied: 7) && lasts(at: 100, applied: 7))
        // It has made progress
        #expect(!lasts(at: 100, applied: 8) && lasts(at: 200, applied: 8))
        // Nothing blocks it
        #expect(!lasts(at: 200, applied: 8, isStalled: false) && !lasts(at: 299, applied: 8))
        stallDetector.reset()
        #expect(!lasts(at: 400, applied: 8))
    }
}
