// SimulatedDiskTests.swift: the simulated disk loses, tears and fails as the other tests assume.
// Belongs here: its scripted and seeded faults. Never here: what the store makes of them.

import Glibc
import SimulationDisk
import Storage
import Testing

@Suite("simulated disk")
struct SimulatedDiskTests {
    static func bytes(_ value: UInt8, _ count: Int) -> [UInt8] {
        [UInt8](repeating: value, count: count)
    }

    static func seeded(_ seed: UInt64 = 1, report: @escaping (DiskFaultKind) -> Void = { _ in })
        -> SimulatedDisk
    {
        var random = SeededNumbers(state: seed)
        return SimulatedDisk(random: { random.next(below: $0) }, report: report)
    }

    /// A file "f" of `count` ones that is durable, name and all.
    static func durableFile(_ count: Int = 2048, on disk: SimulatedDisk = SimulatedDisk()) throws
        -> (disk: SimulatedDisk, file: any DiskFile)
    {
        let file = try disk.open("f", create: true)
        try file.write(bytes(1, count), at: 0)
        try file.sync()
        try disk.syncDirectory(".")
        return (disk, file)
    }

    @Test("what was not synced is lost, kept or torn by sectors, as asked")
    func tears() throws {
        let (disk, file) = try Self.durableFile()
        try file.write(Self.bytes(2, 1536), at: 512)
        let after: (Survival) -> [UInt8] = { disk.afterCrash($0).contents("f") }
        #expect(after(.nothing) == Self.bytes(1, 2048))
        #expect(after(.everything) == Self.bytes(1, 512) + Self.bytes(2, 1536))
        #expect(
            after(.evens) == Self.bytes(1, 512) + Self.bytes(2, 512) + Self.bytes(1, 512)
                + Self.bytes(2, 512))
        #expect(
            after(.odds) == Self.bytes(1, 1024) + Self.bytes(2, 512) + Self.bytes(1, 512))
        #expect(after(.random(seed: 3)) == after(.random(seed: 3)))
        let outcomes = Set((1...40).map { after(.random(seed: $0)) })
        #expect(outcomes.count == 8)
    }

    @Test("a sync makes contents durable, but not the name")
    func namesNeedTheirOwnSync() throws {
        let disk = SimulatedDisk()
        let file = try disk.open("f", create: true)
        try file.write(Self.bytes(1, 10), at: 0)
        try file.sync()
        #expect(try disk.afterCrash(.nothing).list(".") == [])
        #expect(disk.afterCrash(.everything).contents("f") == Self.bytes(1, 10))
    }

    @Test("a rename that was not synced is undone whole, or done whole")
    func renames() throws {
        let (disk, _) = try Self.durableFile()
        try disk.rename("f", to: "g")
        #expect(try disk.list(".") == ["g"])
        #expect(try disk.afterCrash(.nothing).list(".") == ["f"])
        #expect(try disk.afterCrash(.everything).list(".") == ["g"])
    }

    @Test("a directory that was not synced takes its files with it")
    func directories() throws {
        let disk = SimulatedDisk()
        #expect(throws: DiskError.notFound(path: "d/f")) { try disk.open("d/f", create: true) }
        try disk.createDirectory("d")
        let file = try disk.open("d/f", create: true)
        try file.sync()
        try disk.syncDirectory("d")
        #expect(try !disk.afterCrash(.nothing).exists("d/f"))
        let (other, _) = try Self.durableFile()
        try other.createDirectory("d")
        try other.syncDirectory(".")
        #expect(try other.afterCrash(.nothing).exists("d"))
    }

    @Test("the machine stops after the operation asked for, and everything fails from then on")
    func crashPoint() throws {
        let (disk, file) = try Self.durableFile()
        let done = disk.operations.count
        disk.crash(afterOperation: done + 1)
        try file.write(Self.bytes(3, 4), at: 0)
        #expect(throws: DiskError.self) { try file.write(Self.bytes(4, 4), at: 0) }
        #expect(throws: DiskError.self) { try file.size() }
        #expect(disk.isCrashed)
        #expect(disk.operations.count == done + 1)
        #expect(disk.afterCrash(.everything).contents("f").first == 3)
    }

    @Test("a failed sync never makes durable what it was asked for, not even when called again")
    func failedSync() throws {
        let (disk, file) = try Self.durableFile()
        try file.write(Self.bytes(2, 512), at: 0)
        disk.inject(.ioError, onNext: .sync)
        #expect(throws: DiskError.failed(path: "f", operation: "fdatasync", code: EIO)) {
            try file.sync()
        }
        try file.sync()
        #expect(disk.contents("f").first == 2)
        #expect(disk.afterCrash(.everything).contents("f").first == 1)
    }

    @Test("a full disk takes what it was told to, then refuses")
    func fullDisk() throws {
        let (disk, file) = try Self.durableFile()
        disk.setCapacity(2100)
        #expect(try disk.freeBytes(".") == 52)
        try file.write(Self.bytes(2, 2048), at: 0)
        #expect(throws: DiskError.full(path: "f")) {
            try file.write(Self.bytes(3, 100), at: 2048)
        }
        disk.inject(.full(written: 7), atOperation: disk.operations.count + 1)
        #expect(throws: DiskError.full(path: "f")) {
            try file.write(Self.bytes(4, 100), at: 0)
        }
        #expect(disk.contents("f")[..<9] == [4, 4, 4, 4, 4, 4, 4, 2, 2])
        #expect(disk.usedBytes == 2048)
    }

    @Test("copied on write, a full disk refuses what lies over other bytes too")
    func copyOnWrite() throws {
        let (disk, file) = try Self.durableFile()
        disk.copyOnWrite()
        disk.setCapacity(2100)
        try file.write(Self.bytes(2, 52), at: 0)
        #expect(throws: DiskError.full(path: "f")) {
            try file.write(Self.bytes(3, 53), at: 0)
        }
    }

    @Test("what a failed sync left is gone once the memory of it is")
    func forgotten() throws {
        let (disk, file) = try Self.durableFile()
        try file.write(Self.bytes(2, 512), at: 0)
        file.dropCache()
        #expect(disk.contents("f").first == 2)
        disk.inject(.ioError, onNext: .sync)
        #expect(throws: DiskError.self) { try file.sync() }
        #expect(disk.contents("f").first == 2)
        file.dropCache()
        #expect(disk.contents("f").first == 1)
    }

    @Test("a flipped bit stays flipped through a crash")
    func bitFlip() throws {
        let (disk, _) = try Self.durableFile()
        disk.flipBit("f", offset: 9, bit: 4)
        #expect(disk.contents("f")[9] == 17)
        #expect(disk.afterCrash(.nothing).contents("f")[9] == 17)
    }

    @Test("a block that can't be read can't be written in part, and is mended as a whole")
    func spoiltBlock() throws {
        let disk = SimulatedDisk()
        disk.plant("f", Self.bytes(1, 12288))
        let file = try disk.open("f", create: false)
        disk.spoil("f", 5000..<5001)
        func read(_ offset: UInt64, _ count: Int) throws(DiskError) -> [UInt8] {
            var bytes = Self.bytes(0, count)
            try file.read(into: &bytes, at: offset)
            return bytes
        }
        #expect(try read(0, 4096) == Self.bytes(1, 4096))
        #expect(try read(8192, 4096) == Self.bytes(1, 4096))
        for place in [0, 4096, 8191] as [UInt64] {
            #expect(throws: DiskError.failed(path: "f", operation: "read", code: EIO)) {
                try read(place, 4097)
            }
        }
        #expect(throws: DiskError.failed(path: "f", operation: "write", code: EIO)) {
            try file.write(Self.bytes(2, 4095), at: 4096)
        }
        try file.write(Self.bytes(2, 4096), at: 4096)
        #expect(try read(4096, 4097) == Self.bytes(2, 4096) + [1])
    }

    @Test("a shortened file may come back whole until it is synced")
    func truncation() throws {
        let (disk, file) = try Self.durableFile()
        try file.truncate(to: 600)
        #expect(disk.contents("f").count == 600)
        #expect(disk.afterCrash(.nothing).contents("f") == Self.bytes(1, 2048))
        #expect(disk.afterCrash(.everything).contents("f") == Self.bytes(1, 600))
        let (other, synced) = try Self.durableFile()
        try synced.truncate(to: 600)
        try synced.sync()
        #expect(other.afterCrash(.nothing).contents("f") == Self.bytes(1, 600))
    }

    @Test("the lock goes with its holder")
    func locks() throws {
        let disk = SimulatedDisk()
        var held: (any DiskLock)? = try disk.lock("LOCK")
        #expect(throws: DiskError.locked(path: "LOCK")) { try disk.lock("LOCK") }
        withExtendedLifetime(held) {}
        held = nil
        _ = try disk.lock("LOCK")
    }

    @Test("a torn append may end at any sector, and an undone truncation restores the whole tail")
    func tornSizes() throws {
        let (disk, file) = try Self.durableFile()
        func outcomes() -> Set<[UInt8]> {
            Set((1...100).map { disk.copy(.random(seed: $0)).contents("f") })
        }
        try file.write(Self.bytes(1, 1100), at: 2048)
        #expect(Set(outcomes().map(\.count)) == [2048, 2560, 3072, 3148])
        try file.sync()
        try file.truncate(to: 600)
        #expect(outcomes() == [Self.bytes(1, 600), Self.bytes(1, 3148)])
        disk.inject(.ioError, onNext: .sync)
        #expect(throws: DiskError.self) { try file.sync() }
        #expect(outcomes() == [Self.bytes(1, 600), Self.bytes(1, 3148)])
    }

    @Test("seeded: a loss of power keeps what was synced and takes what was not")
    func nothing() throws {
        let (disk, file) = try Self.durableFile(1000, on: Self.seeded())
        try file.write(Self.bytes(2, 1400), at: 600)
        disk.powerLost(.nothing)
        #expect(disk.contents("f") == Self.bytes(1, 1000))
    }

    @Test("seeded: a process that dies loses nothing, and its files are closed")
    func process() throws {
        let disk = Self.seeded()
        let file = try disk.open("f", create: true)
        try file.write(Self.bytes(1, 700), at: 0)
        disk.processEnded()
        #expect(throws: DiskError.self) { try file.write(Self.bytes(2, 1), at: 0) }
        #expect(disk.contents("f") == Self.bytes(1, 700))
    }

    @Test("seeded: unsynced sectors survive whole or not at all")
    func torn() throws {
        var patterns: Set<[UInt8]> = []
        for seed in UInt64(1)...20 {
            let (disk, file) = try Self.durableFile(2048, on: Self.seeded(seed))
            try file.write(Self.bytes(2, 2048), at: 0)
            disk.powerLost(.some)
            let bytes = disk.contents("f")
            for sector in 0..<4 {
                #expect(Set(bytes[sector * 512..<(sector + 1) * 512]).count == 1)
            }
            patterns.insert((0..<4).map { bytes[$0 * 512] })
        }
        #expect(patterns.count > 5)
    }

    @Test("seeded: what a sync failed to save stays unsaved until it is written again")
    func rewriteAfterFailedSync() throws {
        for isWrittenAgain in [false, true] {
            let (disk, file) = try Self.durableFile(1024, on: Self.seeded())
            disk.faults.syncErrors = 1_000_000
            try file.write(Self.bytes(2, 1536), at: 0)
            #expect(throws: DiskError.self) { try file.sync() }
            disk.faults.syncErrors = 0
            // Programs read it all the same, whether they die meanwhile or not.
            #expect(disk.contents("f") == Self.bytes(2, 1536))
            if isWrittenAgain { try file.write(Self.bytes(2, 1536), at: 0) }
            try file.sync()
            disk.powerLost(.nothing)
            let saved = isWrittenAgain ? 1536 : 0
            #expect(
                disk.contents("f")
                    == Self.bytes(2, saved)
                    + Self.bytes(1, max(0, 1024 - saved))
                    + Self.bytes(0, saved == 0 ? 512 : 0))
        }
    }

    @Test("seeded: a file is damaged until what was damaged is written again and saved")
    func corruption() throws {
        let (disk, file) = try Self.durableFile(1024, on: Self.seeded())
        #expect(disk.flipBit(in: ["f"]))
        #expect(disk.corruptFiles == ["f"])
        // A loss of power takes what was written over it.
        try file.write(Self.bytes(2, 1024), at: 0)
        #expect(disk.corruptFiles.isEmpty)
        disk.powerLost(.nothing)
        #expect(disk.corruptFiles == ["f"])
        let again = try disk.open("f", create: false)
        try again.write(Self.bytes(2, 1024), at: 0)
        try again.sync()
        disk.powerLost(.nothing)
        #expect(disk.corruptFiles.isEmpty)
    }

    @Test("seeded: a name that was not synced with its directory is lost")
    func names() throws {
        let disk = Self.seeded()
        let file = try disk.open("f", create: true)
        try file.sync()
        disk.powerLost(.nothing)
        #expect(try disk.exists("f") == false)
    }

    @Test("seeded: what lies in a directory goes with it if its own name was not synced")
    func parents() throws {
        for isSynced in [false, true] {
            let disk = Self.seeded()
            try disk.createDirectory("data")
            try disk.createDirectory("data/log")
            if isSynced { try disk.syncDirectory(".") }
            _ = try disk.open("data/log/1", create: true)
            try disk.syncDirectory("data/log")
            try disk.syncDirectory("data")
            disk.powerLost(.nothing)
            #expect(try disk.exists("data/log/1") == isSynced)
            #expect(try disk.exists("data") == isSynced)
        }
    }

    @Test("seeded: a cut that was not synced is undone")
    func undoneTruncation() throws {
        let (disk, file) = try Self.durableFile(1500, on: Self.seeded())
        try file.truncate(to: 100)
        #expect(disk.contents("f").count == 100)
        disk.powerLost(.nothing)
        #expect(disk.contents("f") == Self.bytes(1, 1500))
    }

    @Test("seeded: once the power is going, only so many operations happen")
    func midway() throws {
        let disk = Self.seeded()
        let file = try disk.open("f", create: true)
        disk.operationsLeft = 1
        try file.write(Self.bytes(1, 10), at: 0)
        #expect(throws: DiskError.self) { try file.sync() }
    }

    @Test("seeded: names, lengths and directories fail as contents do, and stay as they were")
    func failingNames() throws {
        var reported: [DiskFaultKind] = []
        let disk = Self.seeded { reported.append($0) }
        let file = try disk.open("f", create: true)
        try file.write(Self.bytes(1, 100), at: 0)
        disk.faults.writeErrors = 1_000_000
        disk.faults.syncErrors = 1_000_000
        let changes: [() throws -> Void] = [
            { _ = try disk.open("g", create: true) }, { try disk.createDirectory("g") },
            { try disk.rename("f", to: "g") }, { try disk.remove("f") },
            { try file.truncate(to: 0) }, { try disk.syncDirectory(".") },
        ]
        for change in changes { #expect(throws: DiskError.self) { try change() } }
        #expect(reported == Array(repeating: .writeError, count: 5) + [.syncError])
        disk.faults = DiskFaults()
        #expect(try disk.exists("g") == false)
        #expect(disk.contents("f").count == 100)
        disk.powerLost(.nothing)
        #expect(try disk.exists("f") == false)
    }

    @Test("seeded: a full one may have no room for another name")
    func fullOfNames() throws {
        let disk = Self.seeded()
        let file = try disk.open("f", create: true)
        try file.write(Self.bytes(1, 1000), at: 0)
        disk.faults.capacityBytes = 1000
        var refused = 0
        for number in 0..<40 {
            do throws(DiskError) {
                _ = try disk.open("\(number)", create: true)
            } catch {
                #expect(error == .full(path: "\(number)"))
                refused += 1
            }
        }
        #expect(refused > 0 && refused < 40)
        // What is there already can be changed and removed.
        _ = try disk.open("f", create: true)
        try disk.remove("f")
    }

    @Test("seeded: a full one takes no more")
    func full() throws {
        let disk = Self.seeded()
        let file = try disk.open("f", create: true)
        disk.faults.capacityBytes = 1000
        try file.write(Self.bytes(1, 1000), at: 0)
        #expect(throws: DiskError.full(path: "f")) { try file.write(Self.bytes(1, 1), at: 1000) }
        try file.write(Self.bytes(2, 1000), at: 0)
        #expect(try disk.freeBytes(".") == 0)
    }
}
