// StoreBuilderTests.swift: a directory that is being made: what a crash leaves, who may use it.
// Belongs here: StoreBuilder, NewCluster, RevisionBump on a disk that fails. Never here: sources of stores.

import Glibc
import Raft
import SimulationDisk
import Storage
import Testing

@testable import Bolt
@testable import EtcdTestSupport
@testable import Member
@testable import Offline

@Suite struct StoreBuilderTests {
    private static let cluster = NewCluster(
        members: [
            MemberRow(id: 7, name: "m1", peerURLs: ["http://h:1"], clientURLs: [], role: .voter),
            MemberRow(id: 8, name: "m2", peerURLs: ["http://h:2"], clientURLs: [], role: .voter),
        ], identity: Identity(clusterID: 99, memberID: 7))

    private static let segmentBytes = 64 << 10

    private func build(_ disk: SimulatedDisk, bump: RevisionBump = RevisionBump()) throws {
        let builder = try StoreBuilder(path: "data", disk: disk, segmentBytes: Self.segmentBytes)
        try builder.write { (connection) throws(StorageError) in
            try Schema.create(on: connection)
            let history = try HistoryWriter(connection: connection)
            for number in 1...50 {
                let key = Array("key-\(number % 7)".utf8)
                try key.withBoltBytes { (key) throws(StorageError) in
                    try history.put(
                        key,
                        KeyRecord(
                            revision: PackedRevision(main: Int64(number + 1)),
                            createRevision: Int64(number % 7 + 2), version: Int64(number / 7 + 1),
                            lease: 0), value: key)
                }
            }
        }
        try builder.write { (connection) throws(StorageError) in
            try Self.cluster.write(on: connection)
            try bump.write(on: connection)
        }
        try builder.finish(Self.cluster.stored, seed: 3)
    }

    /// The revision and the members of the store in a directory, as a server finds them.
    private func opened(_ disk: SimulatedDisk) throws -> (
        revision: Int64, members: [UInt64], compacted: Int64
    ) {
        let directory = try DataDirectory(path: "data", disk: disk)
        #expect(try directory.identity() == Self.cluster.stored)
        let store = try OpenedStore(
            directory: directory, disk: disk, seed: 1, segmentBytes: Self.segmentBytes)
        #expect(!store.isBlank)
        #expect(store.recovered.hardState.commit == store.pages.committedState.index)
        let header = store.pages.committedState.header
        let connection = try store.pages.openReader().connection
        #expect(try KeyReader(connection: connection).currentRevision() == header.revision)
        return (
            header.revision, try MemberTable(connection: connection).all().map(\.id),
            header.compactedRevision
        )
    }

    @Test("builder: the store has what was written, and its member continues from there")
    func whole() throws {
        let disk = SimulatedDisk()
        try build(disk)
        let found = try opened(disk)
        #expect(found.revision == 51 && found.members == [7, 8] && found.compacted == -1)
    }

    @Test("builder: a raised revision is the current one, and what lies before is compacted")
    func bumped() throws {
        let disk = SimulatedDisk()
        try build(disk, bump: RevisionBump(amount: 1000, marksCompacted: true))
        let found = try opened(disk)
        #expect(found.revision == 1051 && found.compacted == 1051)
    }

    @Test("builder: a directory with only the leftovers of a refused server is accepted")
    func refusedServer() throws {
        let disk = SimulatedDisk()
        for path in ["data", "data/log", "data/fixtures", "data/fixtures/client"] {
            try disk.createDirectory(path)
        }
        disk.plant("data/LOCK", [])
        disk.plant("data/REFUSED", [1])
        try build(disk)
        #expect(try opened(disk).revision == 51)
        // Its certificates stay, its refusal ends
        let names = try disk.list("data")
        #expect(names.contains("fixtures") && !names.contains("REFUSED"))
    }

    @Test(
        "builder: the log may have a disk of its own, with a lost+found", arguments: [false, true])
    func logOnOwnDisk(isInterrupted: Bool) throws {
        let disk = SimulatedDisk()
        for path in ["data", "data/log", "data/log/lost+found"] { try disk.createDirectory(path) }
        if isInterrupted { disk.plant("data/UNFINISHED", []) }
        try build(disk)
        #expect(try opened(disk).revision == 51)
        #expect(try disk.list("data/log").contains("lost+found"))
    }

    @Test(
        "builder: after a crash at any operation the directory is free, refused, or whole",
        arguments: [Survival.nothing, .everything, .evens, .odds, .random(seed: 4)])
    func crashes(survival: Survival) throws {
        var outcomes = Set<String>()
        var crashPoint = 0
        var isFinished = false
        while !isFinished {
            let disk = SimulatedDisk()
            disk.crash(afterOperation: crashPoint)
            do {
                try build(disk)
                isFinished = !disk.isCrashed
            } catch {
                #expect(disk.isCrashed, "\(error)")
            }
            let left = disk.afterCrash(survival)
            do {
                let directory = try DataDirectory(path: "data", disk: left)
                if try directory.identity() == nil {
                    outcomes.insert("free")
                    #expect(try left.list("data/log").isEmpty)
                    #expect(try !left.list("data").contains("db"))
                } else {
                    outcomes.insert("whole")
                }
            } catch StorageError.unfinished {
                outcomes.insert("refused")
            }
            if try !left.exists("data/identity") { try build(left) }
            #expect(try opened(left).revision == 51)
            crashPoint += 1 + crashPoint / 40
        }
        #expect(outcomes.isSuperset(of: ["refused", "whole"]), "\(outcomes)")
    }

    @Test(
        "builder: once the identity is written, the store is complete after any crash",
        arguments: [Survival.nothing, .everything, .evens, .odds, .random(seed: 6)])
    func crashesAtTheEnd(survival: Survival) throws {
        let whole = SimulatedDisk()
        try build(whole)
        let operations = whole.operations
        let renamed = try #require(operations.lastIndex { $0.path == "data/identity.new" })
        var owned = 0
        for count in renamed + 1...operations.count {
            let disk = SimulatedDisk()
            disk.crash(afterOperation: count)
            do {
                try build(disk)
            } catch {
                #expect(disk.isCrashed, "\(error)")
            }
            let left = disk.afterCrash(survival)
            guard try left.exists("data/identity") else { continue }
            owned += 1
            #expect(try opened(left).revision == 51)
        }
        #expect(owned > 0)
    }

    // If a restore is given up, and the old files are moved back beside its marker, the next attempt wipes them without
    // this.
    @Test("builder: a complete store with a stale UNFINISHED marker is kept, and opens")
    func putBack() throws {
        let disk = SimulatedDisk()
        try build(disk)
        disk.plant("data/UNFINISHED", [])
        let names = try disk.list("data")
        #expect(throws: CommandError.store(.occupied(directory: "data"), directory: "data")) {
            try build(disk)
        }
        #expect(try disk.list("data") == names)
        #expect(try opened(disk).revision == 51)
        #expect(try !disk.exists("data/UNFINISHED"))
    }

    @Test("builder: a directory that holds anything is left alone")
    func occupied() throws {
        let disk = SimulatedDisk()
        try disk.createDirectory("data")
        disk.plant("data/notes", [1])
        #expect(throws: CommandError.store(.occupied(directory: "data"), directory: "data")) {
            try build(disk)
        }
        #expect(try disk.list("data") == ["notes"])
        let other = SimulatedDisk()
        try build(other)
        #expect(throws: CommandError.self) { try build(other) }
        #expect(try opened(other).revision == 51)
    }

    @Test("store: a log that is gone is an error that names it, not a trap")
    func lostLog() throws {
        let disk = SimulatedDisk()
        try build(disk)
        for name in try disk.list("data/log") { try disk.remove("data/log/\(name)") }
        let directory = try DataDirectory(path: "data", disk: disk)
        #expect(
            throws: StorageError.corrupt(
                file: "data/log", offset: 0,
                reason: "it is empty, but the database is at entry 2 (is its disk mounted?)")
        ) { try OpenedStore(directory: directory, disk: disk, seed: 1) }
    }

    // The slot before the newest says that the store is empty. Without this, the file is cut to nothing, and only then
    // is it found that the log does not begin there.
    @Test(
        "store: if its newest state is lost it is refused, and the database stays as it is",
        arguments: [true, false])
    func lostState(isReadable: Bool) throws {
        let disk = SimulatedDisk()
        try build(disk)
        let database = disk.contents("data/db")
        if isReadable {
            disk.flipBit("data/db.meta", offset: 4096 + 30)
        } else {
            disk.spoil("data/db.meta", 4096..<4097)
        }
        let directory = try DataDirectory(path: "data", disk: disk)
        #expect(throws: StorageError.self) {
            try OpenedStore(directory: directory, disk: disk, seed: 1)
        }
        #expect(!database.isEmpty && disk.contents("data/db") == database)
    }

    // Without this, each start goes well, and minutes later the first checkpoint ends the node.
    @Test("store: startup fails if a slot of db.meta can be neither read nor written")
    func lostSlot() throws {
        // Given a disk that cannot read the older slot
        let disk = SimulatedDisk()
        try build(disk)
        disk.spoil("data/db.meta", 0..<1)
        let directory = try DataDirectory(path: "data", disk: disk)
        let store = try OpenedStore(
            directory: directory, disk: disk, seed: 1, segmentBytes: Self.segmentBytes)
        let settings = ReplicaSettings(
            identity: Self.cluster.identity, member: Self.cluster.members[0])
        disk.inject(.ioError, onNext: .write)
        let expected = StorageError.disk(
            .failed(path: "data/db.meta", operation: "write", code: EIO))
        #expect(throws: expected) { try store.restore(settings) }
        // Once the disk takes it, all is well
        _ = try store.restore(settings)
        #expect(store.pages.unreadableSlot == nil)
    }

    // Without this, it is taken for one of the usual kind.
    @Test("store: an entry of an unknown kind is attributed to a newer version")
    func newerEntry() throws {
        let disk = SimulatedDisk()
        try build(disk)
        let directory = try DataDirectory(path: "data", disk: disk)
        let log = try OpenedStore(
            directory: directory, disk: disk, seed: 1, segmentBytes: Self.segmentBytes
        ).log
        let index = log.lastIndex + 1
        _ = try log.append([LogEntry(index: index, term: 1, kind: 9, payload: [])])
        _ = try log.flush()
        let expected = StorageError.incompatible(
            file: "log", found: "entry \(index) is of kind 9")
        #expect(throws: expected) {
            try OpenedStore(
                directory: directory, disk: disk, seed: 1, segmentBytes: Self.segmentBytes)
        }
    }

    @Test("store: only a directory with a member's data has data, regardless of its owner")
    func hasData() throws {
        // Given an initial member that was refused before it took part in anything
        let blank = SimulatedDisk()
        let directory = try DataDirectory(path: "data", disk: blank)
        #expect(try !directory.hasData())
        try directory.setIdentity(Self.cluster.stored)
        let store = try OpenedStore(
            directory: directory, disk: blank, seed: 1, segmentBytes: Self.segmentBytes)
        _ = try store.log.append([], hardState: LogHardState())
        _ = try store.log.flush()
        try directory.removeIdentity()
        // Then its files are no data; those of a member are, the log or the database alone too
        #expect(try !blank.list("data/log").isEmpty && !directory.hasData())
        for lost in ["db", "log"] {
            let disk = SimulatedDisk()
            try build(disk)
            try disk.remove("data/identity")
            for name in try disk.list("data/log") where lost == "log" {
                try disk.remove("data/log/\(name)")
            }
            if lost == "db" { try disk.remove("data/db") }
            #expect(try DataDirectory(path: "data", disk: disk).hasData(), "without \(lost)")
        }
    }

    @Test("builder: it fails on a full disk, and can restart once there is space")
    func full() throws {
        let disk = SimulatedDisk()
        disk.setCapacity(20_000)
        #expect(throws: CommandError.self) { try build(disk) }
        disk.setCapacity(1 << 30)
        try build(disk)
        #expect(try opened(disk).revision == 51)
    }
}
