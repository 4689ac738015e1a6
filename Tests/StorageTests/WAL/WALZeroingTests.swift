// WALZeroingTests.swift: the zeros that the log writes ahead of its small frames.
// Belongs here: when they are written, and that they destroy nothing. Elsewhere: other crashes (WALCrashTests).

import SimulationDisk
import Storage
import Testing

@Suite("log: zeros ahead of the frames")
struct WALZeroingTests {
    /// Saves one entry per size; returns the number of writes to the log that were not frames.
    private func save(
        _ sizes: [Int], on disk: SimulatedDisk = SimulatedDisk(), segmentBytes: Int = 4 << 20
    ) throws -> Int {
        let options = LogOptions(salt: 7, segmentBytes: segmentBytes)
        let log = try LogStore.open(disk: disk, directory: "wal", options: options).store
        for bytes in sizes {
            _ = try log.append([WALRun.entry(log.lastIndex + 1, term: 1, bytes: bytes)])
            _ = try log.flush()
        }
        let kinds = disk.operations.filter { $0.path.hasSuffix(".wal") }.map(\.kind)
        return kinds.count { $0 == .write } - kinds.count { $0 == .sync }
    }

    @Test("small frames zero 256 KiB at a time, without a sync of its own")
    func smallFrames() throws {
        #expect(try save(Array(repeating: 4000, count: 200)) == 4)
    }

    @Test("a bulk load writes no zeros, even with a few small frames in between")
    func largeFrames() throws {
        #expect(try save((0..<40).map { $0 % 3 == 0 ? 100_000 : 300 }) == 0)
    }

    @Test("a file system that cannot reserve space gets its zeros once, in advance")
    func withoutReservation() throws {
        let disk = SimulatedDisk(reservesSpace: false)
        #expect(try save(Array(repeating: 4000, count: 20), on: disk) == 0)
        #expect(disk.contents("wal/0000000000000001.wal").count == 4 << 20)
    }

    @Test("a crash at any operation loses no saved entry", arguments: WALCrashTests.survivals)
    func crashes(survival: Survival) throws {
        let options = LogOptions(salt: 7, segmentBytes: 64 << 10)
        for count in 0..<100 {
            let disk = SimulatedDisk()
            let log = try LogStore.open(disk: disk, directory: "wal", options: options).store
            disk.crash(afterOperation: disk.operations.count + count)
            var saved: [LogEntry] = []
            while !disk.isCrashed {
                let entry = WALRun.entry(UInt64(saved.count + 1), term: 1, bytes: 1900)
                _ = try log.append([entry])
                if case .success = Result(catching: log.flush) { saved.append(entry) }
            }
            let found = try LogStore.open(
                disk: disk.afterCrash(survival), directory: "wal", options: options
            ).store
            for entry in saved {
                #expect(
                    try found.entries(from: entry.index, through: entry.index, maxBytes: 1)
                        == [entry])
            }
        }
    }
}
