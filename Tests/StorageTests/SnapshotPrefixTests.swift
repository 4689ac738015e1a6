// SnapshotPrefixTests.swift: a new member writes the pages of its snapshot once.
// Belongs here: renaming the staged prefix into place. Elsewhere: crashes (SnapshotCrashTests).

import SimulationDisk
import Storage
import Testing

@Suite struct SnapshotPrefixTests {
    private let leader: PageRig
    private let member: SnapshotMember

    init() throws {
        leader = try PageRig()
        try leader.fill(rows: 0..<40)
        member = try SnapshotMember()
    }

    private func databaseWrites(of disk: SimulatedDisk) -> Int {
        disk.operations.count { $0.kind == .write && $0.path == "data/db" }
    }

    private func stage() throws {
        let staging = try member.staging()
        #expect(try staging.receive(leader.store))
        _ = try staging.finish()
    }

    @Test("a full snapshot becomes the database without a second write or the space for one")
    func renamed() throws {
        try stage()
        let disk = try member.disk.memberCopy()
        disk.setCapacity(disk.usedBytes + UInt64(SnapshotMember.logOptions.segmentBytes) + 4096)
        let again = try SnapshotMember(disk: disk)
        #expect(again.installation == .installed(leader.store.committedState))
        #expect(databaseWrites(of: disk) == 0)
        #expect(try again.pages.image() == leader.store.image())
        #expect(try disk.list("data/incoming").isEmpty)
    }

    @Test("after an interruption, only the pages that were sent again are written twice")
    func resumed() throws {
        let first = try member.staging()
        #expect(try !first.receive(leader.store, pieces: 1))
        try first.save()
        try leader.commit("UPDATE t SET b = 'changed' WHERE a = 1")
        try stage()
        #expect((1...3).contains(member.disk.contents("data/incoming/pages").count / 4120))
        let again = try SnapshotMember(disk: member.disk)
        #expect(try again.pages.image() == leader.store.image())
    }

    @Test("a page that was corrupted before the rename is never served")
    func corruptPage() throws {
        try stage()
        member.disk.flipBit("data/incoming/db", offset: 6 * 4096 + 100)
        let again = try SnapshotMember(disk: member.disk)
        #expect(try again.pages.scrub(from: 1, count: 100).corruptPages == [7])
        #expect(throws: StorageError.self) { try again.pages.image() }
    }

    @Test("a lost or truncated prefix discards the snapshot", arguments: [true, false])
    func lost(isRemoved: Bool) throws {
        try stage()
        if isRemoved {
            try member.disk.remove("data/incoming/db")
        } else {
            try member.disk.open("data/incoming/db", create: false).truncate(to: 8192)
        }
        let again = try SnapshotMember(disk: member.disk)
        #expect(
            again.installation == .discarded(reason: "staged pages do not match their checksums"))
        #expect(again.pages.committedState == .empty)
    }

    @Test(
        "a corrupt prefix does not replace an old database",
        arguments: [("db", 5000), ("db.pages", 0), ("db.pages", 9)])
    func corruptBesideOldDatabase(name: String, offset: Int) throws {
        try member.follow(leader, through: 20)
        #expect(try member.checkpoint())
        let old = try member.pages.image()
        let staging = try SnapshotStaging.open(disk: member.disk, directory: "data", base: .empty)
        #expect(try staging.receive(leader.store))
        _ = try staging.finish()
        member.disk.flipBit("data/incoming/\(name)", offset: offset)
        #expect(try SnapshotMember(disk: member.disk).pages.image() == old)
    }

    @Test("a member with a database needs space for its growth and a WAL segment too")
    func spaceBesideOldDatabase() throws {
        try member.follow(leader, through: 20)
        #expect(try member.checkpoint())
        member.disk.setCapacity(member.disk.usedBytes + UInt64(LogLimits.segmentBytes))
        #expect(throws: StorageError.disk(.full(path: "data/incoming"))) { try stage() }
    }

    @Test("an old database is not taken for a prefix that was lost")
    func lostBesideOldDatabase() throws {
        try member.follow(leader, through: leader.lastIndex)
        #expect(try member.checkpoint())
        let old = try member.pages.image()
        try leader.commit("UPDATE t SET b = randomblob(1400)")
        let staging = try SnapshotStaging.open(disk: member.disk, directory: "data", base: .empty)
        #expect(try staging.receive(leader.store))
        _ = try staging.finish()
        try member.disk.remove("data/incoming/db")
        #expect(try SnapshotMember(disk: member.disk).pages.image() == old)
    }
}
