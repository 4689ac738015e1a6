// SimulatedDiskTests.swift: what survives a loss of power on a simulated disk.
// Belongs here: the disk's promises. Never here: what the store makes of them.

import Storage
import Testing

@testable import Simulation

@Suite("simulated disk")
struct SimulatedDiskTests {
    private func disk(_ seed: UInt64 = 1) -> SimulatedDisk {
        SimulatedDisk(random: RandomStream(seed: seed, .disk), counter: FaultCounter())
    }

    private func contents(_ disk: SimulatedDisk, _ path: String) throws -> [UInt8] {
        let file = try disk.open(path, create: false)
        var bytes = [UInt8](repeating: 0, count: Int(try file.size()))
        _ = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
        return bytes
    }

    private func write(_ file: any DiskFile, _ byte: UInt8, _ range: Range<Int>) throws {
        let bytes = [UInt8](repeating: byte, count: range.count)
        try bytes.withUnsafeBytes { try file.write($0, at: UInt64(range.lowerBound)) }
    }

    @Test("disk: a loss of power keeps what was synced and takes what was not")
    func nothing() throws {
        let disk = disk()
        let file = try disk.open("a", create: true)
        try write(file, 1, 0..<1000)
        try file.sync()
        try disk.syncDirectory(".")
        try write(file, 2, 600..<2000)
        disk.powerLost(.nothing)
        #expect(try contents(disk, "a") == [UInt8](repeating: 1, count: 1000))
    }

    @Test("disk: a process that dies loses nothing, and its files are closed")
    func process() throws {
        let disk = disk()
        let file = try disk.open("a", create: true)
        try write(file, 1, 0..<700)
        disk.processEnded()
        #expect(throws: DiskError.self) { try write(file, 2, 0..<1) }
        #expect(try contents(disk, "a") == [UInt8](repeating: 1, count: 700))
    }

    @Test("disk: unsynced sectors survive whole or not at all")
    func torn() throws {
        var patterns: Set<[UInt8]> = []
        for seed in UInt64(1)...20 {
            let disk = disk(seed)
            let file = try disk.open("a", create: true)
            try write(file, 1, 0..<2048)
            try file.sync()
            try disk.syncDirectory(".")
            try write(file, 2, 0..<2048)
            disk.powerLost(.some)
            let bytes = try contents(disk, "a")
            for sector in 0..<4 {
                #expect(Set(bytes[sector * 512..<(sector + 1) * 512]).count == 1)
            }
            patterns.insert((0..<4).map { bytes[$0 * 512] })
        }
        #expect(patterns.count > 5)
    }

    @Test("disk: what a sync failed to save stays unsaved until it is written again")
    func failedSync() throws {
        for isWrittenAgain in [false, true] {
            let disk = disk()
            let file = try disk.open("a", create: true)
            try write(file, 1, 0..<1024)
            try file.sync()
            try disk.syncDirectory(".")
            disk.faults.syncErrors = 1_000_000
            try write(file, 2, 0..<1536)
            #expect(throws: DiskError.self) { try file.sync() }
            disk.faults.syncErrors = 0
            // Programs read it all the same, whether they die meanwhile or not.
            #expect(try contents(disk, "a") == [UInt8](repeating: 2, count: 1536))
            if isWrittenAgain { try write(file, 2, 0..<1536) }
            try file.sync()
            disk.powerLost(.nothing)
            let saved = isWrittenAgain ? 1536 : 0
            #expect(
                try contents(disk, "a")
                    == [UInt8](repeating: 2, count: saved)
                    + [UInt8](repeating: 1, count: max(0, 1024 - saved))
                    + [UInt8](repeating: 0, count: saved == 0 ? 512 : 0))
        }
    }

    @Test("disk: a file is damaged until what was damaged is written again and saved")
    func corruption() throws {
        let disk = disk()
        let file = try disk.open("a", create: true)
        try write(file, 1, 0..<1024)
        try file.sync()
        try disk.syncDirectory(".")
        #expect(disk.flipBit(in: ["a"]))
        #expect(disk.corruptFiles == ["a"])
        // A loss of power takes what was written over it.
        try write(file, 2, 0..<1024)
        #expect(disk.corruptFiles.isEmpty)
        disk.powerLost(.nothing)
        #expect(disk.corruptFiles == ["a"])
        let again = try disk.open("a", create: false)
        try write(again, 2, 0..<1024)
        try again.sync()
        disk.powerLost(.nothing)
        #expect(disk.corruptFiles.isEmpty)
    }

    @Test("disk: a name that was not synced with its directory is lost")
    func names() throws {
        let disk = disk()
        let file = try disk.open("a", create: true)
        try file.sync()
        disk.powerLost(.nothing)
        #expect(try disk.exists("a") == false)
    }

    @Test("disk: what lies in a directory goes with it if its own name was not synced")
    func parents() throws {
        for isSynced in [false, true] {
            let disk = disk()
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

    @Test("disk: a cut that was not synced is undone")
    func truncation() throws {
        let disk = disk()
        let file = try disk.open("a", create: true)
        try write(file, 1, 0..<1500)
        try file.sync()
        try disk.syncDirectory(".")
        try file.truncate(to: 100)
        #expect(try contents(disk, "a").count == 100)
        disk.powerLost(.nothing)
        #expect(try contents(disk, "a") == [UInt8](repeating: 1, count: 1500))
    }

    @Test("disk: once the power is going, only so many operations happen")
    func midway() throws {
        let disk = disk()
        let file = try disk.open("a", create: true)
        disk.operationsLeft = 1
        try write(file, 1, 0..<10)
        #expect(throws: DiskError.self) { try file.sync() }
    }

    @Test("disk: names, lengths and directories fail as contents do, and stay as they were")
    func failingNames() throws {
        let disk = disk()
        let file = try disk.open("a", create: true)
        try write(file, 1, 0..<100)
        disk.faults.writeErrors = 1_000_000
        disk.faults.syncErrors = 1_000_000
        let changes: [() throws -> Void] = [
            { _ = try disk.open("b", create: true) }, { try disk.createDirectory("b") },
            { try disk.rename("a", to: "b") }, { try disk.remove("a") },
            { try file.truncate(to: 0) }, { try disk.syncDirectory(".") },
        ]
        for change in changes { #expect(throws: DiskError.self) { try change() } }
        #expect(disk.counter.counts[FaultKind.writeError.rawValue] == 5)
        #expect(disk.counter.counts[FaultKind.syncError.rawValue] == 1)
        disk.faults = DiskFaults()
        #expect(try disk.exists("b") == false)
        #expect(try contents(disk, "a").count == 100)
        disk.powerLost(.nothing)
        #expect(try disk.exists("a") == false)
    }

    @Test("disk: a full one may have no room for another name")
    func fullOfNames() throws {
        let disk = disk()
        let file = try disk.open("a", create: true)
        try write(file, 1, 0..<1000)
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
        _ = try disk.open("a", create: true)
        try disk.remove("a")
    }

    @Test("disk: a fault is counted when it strikes, and not before")
    func counted() throws {
        let disk = disk()
        let file = try disk.open("data/db", create: true)
        try write(file, 1, 0..<5 * 4096)
        typealias Setting = WritableKeyPath<DiskFaults, UInt64>
        let strikes: [(FaultKind, Setting, UInt64, () throws -> Void)] = [
            (.readError, \.readErrors, 1_000_000, { _ = try contents(disk, "data/db") }),
            (.writeError, \.writeErrors, 1_000_000, { try write(file, 2, 0..<1) }),
            (.syncError, \.syncErrors, 1_000_000, { try file.sync() }),
            (.diskFull, \.capacityBytes, 4096, { try write(file, 2, 5 * 4096..<6 * 4096) }),
        ]
        for (kind, setting, value, operation) in strikes {
            disk.faults[keyPath: setting] = value
            #expect(disk.counter.counts[kind.rawValue] == 0)
            #expect(throws: DiskError.self) { try operation() }
            #expect(disk.counter.counts[kind.rawValue] == 1)
            disk.faults = DiskFaults()
        }
    }

    @Test("disk: a full one takes no more")
    func full() throws {
        let disk = disk()
        let file = try disk.open("a", create: true)
        disk.faults.capacityBytes = 1000
        try write(file, 1, 0..<1000)
        #expect(throws: DiskError.full(path: "a")) { try write(file, 1, 1000..<1001) }
        try write(file, 2, 0..<1000)
        #expect(try disk.freeBytes(".") == 0)
    }
}
