// RangeCursorTests.swift: what a pass over keys has to read, and where it pauses.
// Belongs here: what it costs. Never here: what it finds (MVCCHistoryTests).

import SimulationDisk
import Storage
import Testing

@Suite struct RangeCursorTests {
    private static let valueBytes = 100_000

    /// Ten keys with two values each, of 25 pages, and nothing of them in memory.
    private func coldStore() throws -> PageStore {
        let rig = try PageRig()
        try rig.writer.execute("BEGIN")
        try Schema.create(on: rig.writer)
        let store = try MVCCStore(connection: rig.writer)
        for value in 1...2 as ClosedRange<UInt8> {
            for key in 0..<10 as Range<UInt8> {
                try store.put([key], [UInt8](repeating: value, count: Self.valueBytes))
            }
            store.writer.finishRequest()
        }
        try rig.writer.execute("COMMIT")
        try rig.commit()
        #expect(try rig.checkpoint())
        return try PageRig.recover(
            rig.disk.afterCrash(.everything), log: rig.log, intent: rig.intent)
    }

    private func pass(
        _ reader: KeyReader, at revision: Int64?, _ values: ValueNeed
    ) throws(StorageError) -> RangeCursor {
        try RangeCursor(
            reader: reader, from: UnsafeRawBufferPointer(start: nil, count: 0), to: .unbounded,
            at: revision, values: values)
    }

    // Without this, each page of a list at an old revision reads the values of all keys behind it, to count them.
    @Test("passes: a value is read only where it is asked for", arguments: [nil, 2, 3] as [Int64?])
    func unwantedValues(revision: Int64?) throws {
        let connection = try coldStore().openReader().connection
        let reader = KeyReader(connection: connection)
        let lengthsByNeed: [(ValueNeed, Int)] = [(.none, 0), (.length, Self.valueBytes)]
        for (values, length) in lengthsByNeed {
            let cursor = try pass(reader, at: revision, values)
            var lengths: [Int] = []
            while try cursor.next() { lengths.append(cursor.valueCount) }
            #expect(lengths == Array(repeating: length, count: 10))
        }
        #expect(connection.pageLoads < 100)
    }

    @Test(
        "passes: they pause where much has to be read from the disk, and go on from there",
        arguments: [nil, 2, 3] as [Int64?])
    func coldPages(revision: Int64?) throws {
        let connection = try coldStore().openReader().connection
        let reader = KeyReader(connection: connection)
        try connection.execute("BEGIN")
        let cursor = try pass(reader, at: revision, .full)
        var keys: [[UInt8]] = []
        var pauseCount = 0
        var bound = ReadBudget(of: reader, work: 1_000_000, pageLoads: 30)
        var move = try cursor.move(until: bound)
        while move != .end {
            if move == .key {
                keys.append(Array(cursor.key))
                #expect(try cursor.withValue { $0.count } == Self.valueBytes)
            } else {
                pauseCount += 1
                cursor.suspend()
                bound = ReadBudget(of: reader, work: 1_000_000, pageLoads: 30)
            }
            move = try cursor.move(until: bound)
        }
        #expect(keys == (0..<10 as Range<UInt8>).map { [$0] })
        #expect(pauseCount >= 4)
    }
}
