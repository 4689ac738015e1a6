// WALCorruptionTests.swift: bad bytes: what is cut as torn, and what must be refused.
// Belongs here: files changed behind the log's back. Elsewhere: crashes (WALCrashTests).

import SimulationDisk
import Storage
import Testing

@Suite("log: torn or corrupt")
struct WALCorruptionTests {
    static let first = "wal/0000000000000001.wal"
    static let second = "wal/0000000000000002.wal"
    static let third = "wal/0000000000000003.wal"
    static let sector = 512

    /// Three segments: the first two full, the third with its head and four frames of one entry
    /// each.
    static func threeSegments() throws -> (disk: SimulatedDisk, found: WALFound) {
        let run = WALRun(disk: SimulatedDisk())
        try run.run([
            .vote(term: 1, vote: 2), .append(count: 4, bytes: 1400, term: 1), .flush,
            .append(count: 4, bytes: 1400, term: 1), .intent(bytes: 700), .flush,
            .append(count: 1, bytes: 1900, term: 1), .flush,
            .append(count: 1, bytes: 500, term: 2), .flush,
            .append(count: 1, bytes: 900, term: 2, commit: 4), .flush,
            .append(count: 1, bytes: 700, term: 2, commit: 9), .flush,
        ])
        let disk = run.disk.afterCrash(.nothing)
        let found = try WALFound(disk)
        #expect(found.recovered.lastIndex == 12)
        #expect(try disk.list("wal").count == 3)
        return (disk, found)
    }

    /// Where the last frame begins and ends; it has 28 + 8 + 28 + 700 + 32 bytes, so two sectors.
    static func lastFrame(_ disk: SimulatedDisk) -> Range<Int> {
        let bytes = disk.contents(third)
        let end = (bytes.lastIndex { $0 != 0 } ?? 0) / sector * sector + sector
        return end - 2 * sector..<end
    }

    static func reopened(_ disk: SimulatedDisk) -> Result<WALFound, StorageError> {
        Result { () throws(StorageError) in try WALFound(disk) }
    }

    @Test("a last record torn at any byte is cut off, whatever stands behind the tear")
    func tornAtEveryByte() throws {
        let (disk, whole) = try Self.threeSegments()
        let frame = Self.lastFrame(disk)
        let bytes = disk.contents(Self.third)
        for position in frame {
            for filler in [UInt8(0), 0xa5] {
                var torn = bytes
                for rest in position..<frame.upperBound { torn[rest] = filler }
                disk.plant(Self.third, torn)
                let found = try WALFound(disk)
                if torn[..<(frame.lowerBound + 796)] == bytes[..<(frame.lowerBound + 796)] {
                    #expect(found == whole, "byte \(position), \(filler)")
                } else {
                    #expect(found.recovered.lastIndex == 11, "byte \(position), \(filler)")
                    #expect(found.entries == Array(whole.entries.dropLast()))
                    #expect(found.recovered.hardState.commit == 4)
                }
            }
        }
    }

    @Test("a bad segment is given up, with those before it, if the database has all of its entries")
    func notNeeded() throws {
        let (disk, whole) = try Self.threeSegments()
        disk.flipBit(Self.second, offset: 3 * Self.sector)
        func open(_ settled: UInt64) throws(StorageError) -> (LogStore, RecoveredLog) {
            let opened = try LogStore.open(
                disk: disk, directory: "wal", options: WALRun.options, checkpointed: settled)
            return (opened.store, opened.recovered)
        }
        #expect(throws: StorageError.self) { try open(7) }
        let (store, recovered) = try open(8)
        #expect(recovered.firstIndex == 9)
        #expect(recovered.hardState == whole.recovered.hardState)
        #expect(recovered.checkpointIntent == whole.recovered.checkpointIntent)
        #expect(try WALFound.readAll(store, recovered) == Array(whole.entries.dropFirst(8)))
        guard case .corrupt(Self.second, _, _)? = recovered.corruption else {
            Issue.record("\(String(describing: recovered.corruption))")
            return
        }
        // Their files go, and then nothing is bad any more.
        try store.housekeep()
        #expect(try disk.list("wal").first == "0000000000000003.wal")
        #expect(try WALFound(disk).entries == Array(whole.entries.dropFirst(8)))
    }

    @Test("a bad segment is needed all the same if the one after it has lost its head")
    func headIsNeeded() throws {
        let run = WALRun(disk: SimulatedDisk())
        try run.run([.vote(term: 1, vote: 2), .append(count: 3, bytes: 1900, term: 1), .flush])
        try run.run([.append(count: 1, bytes: 1900, term: 1), .flush])
        let disk = run.disk
        disk.plant(
            Self.second,
            Array(disk.contents(Self.second).prefix(Self.sector))
                + [UInt8](repeating: 0, count: (8 << 10) - Self.sector))
        disk.flipBit(Self.first, offset: 3 * Self.sector)
        #expect(throws: StorageError.self) {
            try LogStore.open(
                disk: disk, directory: "wal", options: WALRun.options, checkpointed: 3)
        }
    }

    @Test("a torn tail is reported once, with its place, and then gone")
    func tornTailIsReported() throws {
        let (disk, _) = try Self.threeSegments()
        let frame = Self.lastFrame(disk)
        disk.flipBit(Self.third, offset: frame.lowerBound + 600)
        let opened = try LogStore.open(disk: disk, directory: "wal", options: WALRun.options)
        let torn = try #require(opened.recovered.tornTail)
        #expect(torn.file == Self.third)
        #expect(torn.offset == UInt64(frame.lowerBound))
        #expect(torn.bytes == UInt64(frame.count))
        let again = try LogStore.open(disk: disk, directory: "wal", options: WALRun.options)
        #expect(again.recovered.tornTail == nil)
        #expect(again.recovered.lastIndex == 11)
    }

    @Test("a truncated last segment is refused, wherever it was cut")
    func shortenedFile() throws {
        let (disk, _) = try Self.threeSegments()
        let frame = Self.lastFrame(disk)
        let bytes = disk.contents(Self.third)
        for count in [0, 63, 64, frame.lowerBound, frame.upperBound - 300, bytes.count - 1] {
            disk.plant(Self.third, Array(bytes[..<count]))
            guard case .failure(.corrupt(let file, _, let reason)) = Self.reopened(disk) else {
                Issue.record("opened with \(count) bytes")
                continue
            }
            #expect(file == Self.third && reason.hasPrefix("the segment is truncated"))
        }
    }

    @Test(
        "the loss of the newest segments shows by the record of the last one, and no crash looks like it"
    )
    func missingNewestSegments() throws {
        var options = WALRun.options
        options.recordsLastSegment = true
        func fill(_ disk: SimulatedDisk) throws(StorageError) {
            let store = try LogStore.open(disk: disk, directory: "wal", options: options).store
            for index in UInt64(1)...9 {
                _ = try store.append([WALRun.entry(index, term: 1, bytes: 1900)])
                _ = try store.flush()
                try store.housekeep()
            }
        }
        let whole = SimulatedDisk()
        try fill(whole)
        for count in 0..<whole.operations.count {
            let disk = SimulatedDisk()
            disk.crash(afterOperation: count)
            _ = Result { () throws(StorageError) in try fill(disk) }
            for survival in [Survival.nothing, .everything, .evens, .odds] {
                _ = try WALFound(disk.afterCrash(survival))
            }
        }
        for name in try whole.list("wal")
        where LogStore.isSegment(name) && "wal/\(name)" > Self.first {
            try whole.remove("wal/\(name)")
        }
        guard case .failure(.corrupt(_, _, let reason)) = Self.reopened(whole) else {
            Issue.record("opened")
            return
        }
        #expect(reason.hasSuffix("was in use, and is missing"))
    }

    @Test("the loss of the last segment in use shows by the prepared one behind it")
    func missingLastSegment() throws {
        let (disk, _) = try Self.threeSegments()
        try LogStore.open(disk: disk, directory: "wal", options: WALRun.options).store.housekeep()
        for path in [Self.third, Self.second, Self.first] {
            try disk.remove(path)
            guard case .failure(.corrupt(_, _, let reason)) = Self.reopened(disk) else {
                Issue.record("opened without \(path)")
                continue
            }
            #expect(reason == "the segment before it is missing")
        }
    }

    @Test(
        "a flipped bit anywhere before the last frame is refused, or was in bytes without meaning")
    func corruptAnywhere() throws {
        let (disk, whole) = try Self.threeSegments()
        let lastFrame = Self.lastFrame(disk).lowerBound
        var refused = 0
        for path in [Self.first, Self.second, Self.third] {
            let bytes = disk.contents(path)
            let end = path == Self.third ? lastFrame : bytes.count
            for position in stride(from: 0, to: end, by: 7) {
                var bad = bytes
                bad[position] ^= UInt8(1) << UInt8(position % 8)
                disk.plant(path, bad)
                switch Self.reopened(disk) {
                case .success(let found): #expect(found == whole, "\(path), byte \(position)")
                case .failure(.corrupt(let file, let offset, _)):
                    refused += 1
                    #expect(file == path && offset <= UInt64(position), "byte \(position)")
                case .failure(let error): Issue.record("byte \(position): \(error)")
                }
            }
            disk.plant(path, bytes)
        }
        #expect(refused > 1500)
    }

    @Test("every record in the middle is guarded: one byte of each payload changed is refused")
    func corruptPayloads() throws {
        let (disk, whole) = try Self.threeSegments()
        for entry in whole.entries.dropLast() {
            let path = [Self.first, Self.second, Self.third].first { path in
                disk.contents(path).firstRange(of: entry.payload) != nil
            }
            let file = try #require(path)
            let place = try #require(disk.contents(file).firstRange(of: entry.payload))
            disk.flipBit(file, offset: place.lowerBound + entry.payload.count / 2)
            #expect(throws: StorageError.self, "entry \(entry.index)") { try WALFound(disk) }
            disk.flipBit(file, offset: place.lowerBound + entry.payload.count / 2)
        }
        #expect(try WALFound(disk) == whole)
    }

    @Test("opening a corrupt log changes nothing, so that people can look at it")
    func refusalChangesNothing() throws {
        let (disk, _) = try Self.threeSegments()
        disk.flipBit(Self.third, offset: 3000)
        let before = disk.contents(Self.third)
        #expect(throws: StorageError.self) { try WALFound(disk) }
        #expect(disk.contents(Self.third) == before)
        #expect(throws: StorageError.self) { try WALFound(disk) }
    }

    @Test("after a sealed end even the last entry is guarded, and a lost seal costs nothing")
    func sealed() throws {
        let run = WALRun(disk: SimulatedDisk())
        try run.run([.vote(term: 3, vote: 2), .append(count: 3, bytes: 400, term: 3)])
        try #require(run.store).seal()
        let whole = try WALFound(run.disk)
        #expect(whole.recovered.lastIndex == 3)
        #expect(whole.recovered.hardState.vote == 2)
        let bytes = run.disk.contents(Self.first)
        let seal = (bytes.lastIndex { $0 != 0 } ?? 0) / Self.sector * Self.sector
        let last = try #require(bytes.firstRange(of: whole.entries[2].payload))
        run.disk.flipBit(Self.first, offset: last.lowerBound)
        #expect(throws: StorageError.self) { try WALFound(run.disk) }
        run.disk.flipBit(Self.first, offset: last.lowerBound)
        run.disk.flipBit(Self.first, offset: seal + 1)
        #expect(try WALFound(run.disk) == whole)
    }

    @Test("a larger intent than the new segments take is named, not tried")
    func intentTooLarge() throws {
        let disk = SimulatedDisk()
        let large = LogOptions(salt: 1, segmentBytes: 64 << 10)
        let store = try LogStore.open(disk: disk, directory: "wal", options: large).store
        _ = try store.append(checkpointIntent: Array(repeating: 1, count: 10_000))
        _ = try store.flush()
        guard case .failure(.incompatible(let file, _)) = Self.reopened(disk) else {
            Issue.record("opened with smaller segments")
            return
        }
        #expect(file == "wal")
    }

    @Test("a missing segment in the middle is refused")
    func missingSegment() throws {
        let (disk, _) = try Self.threeSegments()
        try disk.remove(Self.second)
        guard case .failure(.corrupt(let file, _, let reason)) = Self.reopened(disk) else {
            Issue.record("opened")
            return
        }
        #expect(file == Self.first)
        #expect(reason == "the next segment is missing")
    }

    @Test("a segment of another log is refused")
    func foreignSegment() throws {
        let (disk, _) = try Self.threeSegments()
        let other = SimulatedDisk()
        let store = try LogStore.open(
            disk: other, directory: "wal", options: LogOptions(salt: 77, segmentBytes: 8 << 10)
        ).store
        for index in UInt64(1)...12 {
            _ = try store.append([WALRun.entry(index, term: 1, bytes: 1400)])
        }
        _ = try store.flush()
        disk.plant(Self.second, other.contents(Self.second))
        #expect(throws: StorageError.self) { try WALFound(disk) }
    }

    @Test("a newer format is named as such, not as corruption")
    func newerFormat() throws {
        let (disk, _) = try Self.threeSegments()
        var bytes = disk.contents(Self.first)
        // Version 2 with the CRC that belongs to it: computed bit by bit, apart from the product's
        // code.
        bytes[8] = 2
        Self.put(Self.slowChecksum(Array(bytes[0..<12] + bytes[16..<64])), in: &bytes, at: 12)
        disk.plant(Self.first, bytes)
        let expected = StorageError.incompatible(file: Self.first, found: "log format 2")
        #expect(Self.reopened(disk) == .failure(expected))
    }

    // Without this, it is cut off as an interrupted write, with what it has acknowledged.
    @Test(
        "a whole last frame with an unknown record is a newer version's: it is refused, and stays",
        arguments: [(77, 1), (2, 2)] as [(UInt8, UInt8)])
    func newerRecord(type: UInt8, version: UInt8) throws {
        let (disk, _) = try Self.threeSegments()
        let frame = Self.lastFrame(disk).lowerBound
        // Given another hard state, and its checksum, the one over both records' and the frame's
        var bytes = disk.contents(Self.third)
        let entry = frame + 32
        let state = entry + 28 + 700
        bytes[state + 8] = type
        bytes[state + 10] = version
        Self.put(Self.slowChecksum(Array(bytes[state + 4..<state + 36])), in: &bytes, at: state)
        let sums = Array(bytes[entry..<entry + 4] + bytes[state..<state + 4])
        Self.put(Self.slowChecksum(sums), in: &bytes, at: frame + 4)
        let place = UInt32(frame / Self.sector)
        Self.put(
            Self.slowChecksum(Array(bytes[frame + 4..<entry]), after: place), in: &bytes, at: frame)
        disk.plant(Self.third, bytes)

        let expected = StorageError.incompatible(
            file: Self.third, found: "a record of type \(type), version \(version)")
        #expect(Self.reopened(disk) == .failure(expected))
        #expect(disk.contents(Self.third) == bytes)
    }

    static func put(_ checksum: UInt32, in bytes: inout [UInt8], at offset: Int) {
        for byte in 0..<4 {
            bytes[offset + byte] = UInt8(truncatingIfNeeded: checksum >> (8 * UInt32(byte)))
        }
    }

    static func slowChecksum(_ bytes: [UInt8], after start: UInt32 = 0) -> UInt32 {
        var crc = ~start
        for byte in bytes {
            crc ^= UInt32(byte)
            for _ in 0..<8 { crc = crc & 1 == 1 ? crc >> 1 ^ 0x82f6_3b78 : crc >> 1 }
        }
        return ~crc
    }

    @Test("an entry that went bad after opening is not handed out")
    func badOnReading() throws {
        let (disk, whole) = try Self.threeSegments()
        let (store, _) = try LogStore.open(disk: disk, directory: "wal", options: WALRun.options)
        let place = try #require(disk.contents(Self.first).firstRange(of: whole.entries[2].payload))
        disk.flipBit(Self.first, offset: place.lowerBound + 1)
        #expect(try store.entries(from: 1, through: 2, maxBytes: 9999)?.count == 2)
        let header = UInt64(place.lowerBound - 28)
        let expected = StorageError.corrupt(file: Self.first, offset: header, reason: "entry 3")
        #expect(throws: expected) { try store.entries(from: 2, through: 4, maxBytes: 9999) }
    }

    @Test("an entry that carries a copy of a frame does not pass for one")
    func frameInsideAnEntry() throws {
        // Given a frame at sector 3, and an entry after it which holds that frame's bytes at a
        // sector's start.
        let run = WALRun(disk: SimulatedDisk())
        try run.run([.append(count: 1, bytes: 100, term: 1), .flush])
        let frame = Array(run.disk.contents(Self.first)[2 * 512..<3 * 512])
        let store = try #require(run.store)
        let payload = [UInt8](repeating: 9, count: 512 - 60) + frame + frame
        _ = try store.append([LogEntry(index: 2, term: 1, kind: 0, payload: payload)])
        _ = try store.flush()
        // When the head of the frame that holds the entry is lost.
        let disk = run.disk
        disk.flipBit(Self.first, offset: 3 * 512)
        // Then that was a torn tail, and nothing in it proves otherwise.
        #expect(try WALFound(disk).recovered.lastIndex == 1)
    }
}
