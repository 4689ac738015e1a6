// WALBoundTests.swift: the stored bound lets recovery read less, and never changes its result.
// Belongs here: comparisons with the full scan. Elsewhere: what that scan must find (WALCorruptionTests).

import Glibc
import SimulationDisk
import Testing

@testable import Storage

@Suite("log: the bound")
struct WALBoundTests {
    private static let path = "wal/prepare.tmp"
    private static let segmentBytes = 64 << 10

    /// A log with zones of one block, and frames of two sectors.
    private struct Log {
        let disk: SimulatedDisk
        let store: LogStore

        static let options = LogOptions(salt: 7, segmentBytes: segmentBytes)

        init(_ disk: SimulatedDisk = SimulatedDisk(), recordsBound: Bool = true) throws {
            var options = Self.options
            options.recordsBound = recordsBound
            self.disk = disk
            store = try LogStore.open(disk: disk, directory: "wal", options: options).store
        }

        /// Returns a log with one segment in use and two recycled spares.
        static func recycled() throws -> Log {
            let log = try Log()
            for count in [130, 126, 70] {
                try log.append(count)
                log.store.release(through: log.store.lastIndex)
                try log.store.housekeep()
            }
            return log
        }

        var active: String { store.path(store.segments.active?.sequence ?? 0) }
        var end: Int { store.segments.active?.end ?? 0 }

        func append(_ count: Int, housekeeps: Bool = true) throws {
            for _ in 0..<count {
                _ = try store.append([WALRun.entry(store.lastIndex + 1, term: 1, bytes: 500)])
                _ = try store.flush()
                guard housekeeps, store.isHousekeepingRequested else { continue }
                store.isHousekeepingRequested = false
                try store.housekeep()
            }
        }
    }

    /// Opens copies of a disk with and without its bound, and expects the same result; returns whether they opened.
    private func opensLikeFullScan(_ disk: SimulatedDisk, _ note: Comment? = nil) throws -> Bool {
        let disks = [disk.copy(.everything), disk.copy(.everything)]
        try disks[1].remove(Self.path)
        let results = disks.map { disk in
            Result { () throws(StorageError) in
                try LogStore.open(disk: disk, directory: "wal", options: Log.options).recovered
            }
        }
        #expect(results[0] == results[1], note)
        guard case .success = results[0] else { return false }
        return true
    }

    /// Checks the invariant itself, by looking at every sector beyond the bound.
    private func expectNoFrameBeyondBound(_ disk: SimulatedDisk, _ note: Comment? = nil) throws {
        guard let zone = LogBound.read(disk, "wal")?.value.zone else { return }
        for name in try disk.list("wal") {
            guard let sequence = LogSegment.sequence(ofName: name) else { continue }
            disk.contents("wal/\(name)").withUnsafeBytes { bytes in
                for offset in stride(from: 0, to: bytes.count, by: 512) {
                    let frame = LogFrameHeader(
                        bytes, at: offset, segmentOffset: offset, sequence: sequence)
                    guard let frame else { continue }
                    let part = (offset + 32 + frame.bodyBytes) * 16 / bytes.count
                    if sequence * 16 + UInt64(part) >= zone { Issue.record(note) }
                }
            }
        }
    }

    private func zero(_ range: Range<Int>, of path: String, on disk: SimulatedDisk) throws {
        try disk.open(path, create: false).write(
            [UInt8](repeating: 0, count: range.count), at: UInt64(range.lowerBound))
    }

    @Test("opening reads the log in use and a quarter of a segment", arguments: [false, true])
    func bytesRead(isSealed: Bool) throws {
        let log = try Log.recycled()
        try #require(log.store.segments.spares.count == 2)
        if isSealed { try log.store.seal() }
        var disk = log.disk
        // The second start follows one that wrote nothing.
        for _ in 0..<2 {
            disk = disk.copy(.nothing)
            #expect(try Log(disk).store.lastIndex == log.store.lastIndex)
            // Three headers, the bound, and the block that is rewritten.
            #expect(disk.bytesRead <= log.end + Self.segmentBytes / 4 + 8192)
        }
        disk = disk.copy(.nothing)
        try disk.remove(Self.path)
        _ = try Log(disk)
        #expect(disk.bytesRead > 3 * Self.segmentBytes)
    }

    @Test("the housekeeper renews the bound every three zones, and the writer never has to")
    func renewals() throws {
        let log = try Log()
        try log.append(1)
        func syncs() -> Int {
            log.disk.operations.count { $0.path == Self.path && $0.kind == .sync }
        }
        for _ in 0..<190 {
            let before = syncs()
            try log.append(1, housekeeps: false)
            #expect(syncs() == before)
            try log.store.housekeep()
        }
        #expect(syncs() == 17)
    }

    @Test("a run of zeroed or outdated sectors of any length is judged as by the full scan")
    func lostRuns() throws {
        let log = try Log.recycled()
        let path = log.store.path((log.store.segments.active?.sequence ?? 0) + 1)
        var versions = [[UInt8](repeating: 0, count: Self.segmentBytes), log.disk.contents(path)]
        while log.active != path { try log.append(1) }
        versions.append(log.disk.contents(path))
        try log.append(36)
        let edges = [0, 512, 1024, 4096, 20480, log.end - 1024, log.end - 512, log.end]
        for (number, old) in versions.enumerated() {
            for from in edges {
                for to in edges where to > from {
                    let disk = log.disk.copy(.nothing)
                    try disk.open(path, create: false).write(
                        Array(old[from..<to]), at: UInt64(from))
                    let note: Comment = "version \(number), \(from)..<\(to)"
                    let opens = try opensLikeFullScan(disk, note)
                    if to > 1024, to <= log.end - 1024 { #expect(!opens, note) }
                }
            }
        }
    }

    @Test(
        "an invalid bound hides no frame",
        arguments: ["outdated", "flipped", "unreadable", "foreign", "empty"])
    func invalidBound(kind: String) throws {
        let log = try Log()
        try log.append(1)
        let old = log.disk.contents(Self.path)
        try log.append(40)
        switch kind {
        case "outdated": try log.disk.open(Self.path, create: false).write(old, at: 0)
        case "flipped": log.disk.flipBit(Self.path, offset: 16, bit: 3)
        case "unreadable": log.disk.spoil(Self.path, 0..<1)
        case "foreign": log.disk.plant(Self.path, LogBound(salt: 8, zone: 17).encoded)
        default: log.disk.plant(Self.path, [])
        }
        let intact = try Log(log.disk.copy(.everything))
        try intact.store.housekeep()
        #expect(LogBound.read(intact.disk, "wal")?.value == LogBound(salt: 7, zone: 30))
        try zero(2048..<log.end - 1024, of: log.active, on: log.disk)
        #expect(try !opensLikeFullScan(log.disk))
    }

    @Test("a bound that the frames have passed is discarded", arguments: [40, 100])
    func passedBound(frames: Int) throws {
        let log = try Log()
        try log.append(1)
        let old = log.disk.contents(Self.path)
        try log.append(frames)
        log.disk.plant(Self.path, old)
        let copy = try Log(log.disk.copy(.nothing))
        #expect(copy.store.wasBoundWrong && copy.store.lastIndex == log.store.lastIndex)
        #expect(try !copy.disk.copy(.nothing).exists(Self.path))
        for range in [20480..<log.end - 1024, 0..<4096] {
            try zero(range, of: log.active, on: log.disk)
            #expect(try !opensLikeFullScan(log.disk))
        }
    }

    @Test("an unreadable block is judged as by the full scan, and later frames overwrite it")
    func unreadableBlocks() throws {
        let log = try Log()
        try log.append(9)
        for path in [log.store.path(1), log.store.path(2)] {
            for block in [0, 1, 2, 3, 4, 15] {
                let disk = log.disk.copy(.nothing)
                disk.spoil(path, block * 4096..<block * 4096 + 1)
                let opens = try opensLikeFullScan(disk, "\(path), block \(block)")
                #expect(opens == (block > (path == log.active ? 2 : 0)))
                guard opens else { continue }
                try Log(disk).append(120)
                #expect(
                    try WALFound(disk.copy(.nothing), options: Log.options).entries.count == 129)
            }
        }
    }

    @Test("a writer without the option or a housekeeper still respects a bound that it found")
    func foundBound() throws {
        let first = try Log()
        try first.append(1)
        let log = try Log(first.disk, recordsBound: false)
        try log.append(70, housekeeps: false)
        #expect(LogBound.read(log.disk, "wal") != nil)
        try expectNoFrameBeyondBound(log.disk.copy(.nothing))
    }

    @Test("a bound whose sync failed is written again before it is relied on")
    func failedSync() throws {
        let first = try Log()
        try first.append(1)
        try first.append(11, housekeeps: false)
        first.disk.inject(.ioError, onNext: .sync)
        #expect(throws: StorageError.self) { try first.store.housekeep() }
        let operations = first.disk.operations
        #expect(operations.last?.path == Self.path)
        #expect(throws: StorageError.self) { try first.store.housekeep() }
        #expect(first.disk.operations == operations)
        try Log(first.disk).append(6, housekeeps: false)
        #expect(LogBound.read(first.disk.copy(.nothing), "wal")?.value.zone == 23)
    }

    @Test("a frame waits while a full disk lets the bound neither move nor be withdrawn")
    func immovableBound() throws {
        let first = try Log()
        try first.append(1)
        let log = try Log(first.disk)
        // The second attempt follows the deletion of the spare.
        log.disk.inject(.full(written: 0), onNext: .write, count: 2)
        log.disk.inject(.full(written: 0), onNext: .truncate, count: 2)
        #expect(throws: StorageError.disk(.full(path: "wal"))) { try log.append(1) }
        #expect(try log.store.flush() == LogTicket(1))
    }

    @Test("the writer respects a first bound while the housekeeper is still writing it")
    func renewalInFlight() {
        var progress = BoundProgress(RecoveredState(), isRecorded: true)
        _ = progress.advance(to: 16)
        let zone = progress.beginRenewal()
        #expect(zone == 20 && progress.allowsWrite)
        _ = progress.advance(to: 20)
        #expect(!progress.allowsWrite)
        progress.finishRenewal(20, isStored: true)
        #expect(!progress.allowsWrite && progress.isRenewalDue)
    }

    @Test("the file shrinks when its size wraps around")
    func sizeWraps() throws {
        let first = try Log()
        try first.append(1)
        first.disk.plant(Self.path, LogBound(salt: 7, zone: 4068).encoded)
        #expect(first.disk.contents(Self.path).count == 4096)
        try Log(first.disk).append(1)
        #expect(LogBound.read(first.disk.copy(.nothing), "wal")?.value.zone == 20)
    }

    private func scriptOperations() throws -> [DiskOperation] {
        let run = WALRun(disk: SimulatedDisk(), recordsBound: true)
        try run.run(WALScripts.everything)
        try #require(run.disk.operations.count { $0.path == Self.path } > 20)
        return run.disk.operations
    }

    @Test("a crash at any operation leaves no frame beyond the bound, and loses nothing")
    func crashes() throws {
        for count in try scriptOperations().indices {
            let run = WALRun(disk: SimulatedDisk(), recordsBound: true)
            run.disk.crash(afterOperation: count)
            #expect(throws: StorageError.self) { try run.run(WALScripts.everything) }
            for survival in WALCrashTests.survivals {
                let disk = run.disk.afterCrash(survival)
                let note: Comment = "operation \(count), \(survival)"
                try expectNoFrameBeyondBound(disk, note)
                let found = try WALFound(disk)
                #expect(
                    found.matches(run.states, from: run.acknowledged, released: run.released)
                        != nil, note)
            }
        }
    }

    @Test("without space or a descriptor for the bound, writes continue, and it returns later")
    func withdrawal() throws {
        for (position, operation) in try scriptOperations().enumerated().dropLast(20)
        where operation.path == Self.path && operation.kind != .sync {
            let run = WALRun(disk: SimulatedDisk(), recordsBound: true)
            let fault: ScriptedFault =
                operation.kind == .create ? .failed(code: EMFILE) : .full(written: 0)
            run.disk.inject(fault, atOperation: position + 1)
            for step in WALScripts.everything + [.housekeep] {
                try run.run([step])
                try expectNoFrameBeyondBound(run.disk.copy(.nothing), "operation \(position)")
            }
            #expect(LogBound.read(run.disk, "wal") != nil)
        }
    }
}
