// RevisionTimesTests.swift: the map from revisions to times under clocks that jump, and cutting the history.
// Belongs here: these tables on a database in memory. Never here: whole servers (Tests/Conformance/test_undo.py).

import Testing

@testable import Storage

@Suite struct RevisionTimesTests {
    private static let start = RevisionClock.plausibleSeconds.lowerBound + 1_000_000

    private final class Rig {
        let connection: Connection
        let keys: KeyWriter
        let writer: RevisionTimeWriter
        var clock = RevisionClock()

        init(encodes: Bool = false) throws {
            connection = try Connection(path: ":memory:")
            try Schema.create(on: connection)
            if encodes { try FormatTable(connection: connection).change(to: .encodedValues) }
            keys = try KeyWriter(connection: connection, encodedBytesMin: 64)
            writer = try RevisionTimeWriter(connection: connection)
        }

        /// Makes one revision, at a second after `start`; nil records no time, and `error` shifts the wall clock.
        func put(
            _ key: String = "k", _ value: String = "", lease: Int64 = 0, at second: Int64?,
            error: Int64 = 0, peerErrors: [Int64] = [], compacted: Int64 = 0
        ) throws {
            try Array(key.utf8).withUnsafeBytes { key in
                try Array(value.utf8).withUnsafeBytes {
                    _ = try keys.put(key, value: $0, lease: lease)
                }
            }
            keys.finishRequest()
            guard let second else { return }
            let reading = ClockReading(
                wall: 1000 * (start + second + error), monotonic: 1000 * second,
                peerOffsets: peerErrors.map { 1000 * (start + $0) })
            try writer.record(
                keys.revision...keys.revision, reading, by: &clock, compacted: compacted)
        }

        func revisions(at second: Int64) throws -> ClosedRange<Int64> {
            try RevisionTimes(connection: connection).lookUp(start + second).revisions
        }

        func seconds() throws -> [Int64?] {
            let times = try RevisionTimes(connection: connection)
            return try (2...keys.revision).map { try times.second(of: $0).map { $0 - start } }
        }
    }

    @Test("times: a second stands for the revision before its changes, and takes one row")
    func lookup() throws {
        let rig = try Rig()
        for second: Int64 in [10, 10, 10, 11, 20] { try rig.put(at: second) }
        let found = try [0, 10, 11, 12, 20, 21].map(rig.revisions)
        #expect(found == [0...1, 0...1, 4...4, 5...5, 5...5, 6...6])
        #expect(try rig.connection.integer("SELECT count(*) FROM revision_time") == 3)
    }

    @Test("times: revisions of an older leader have none, and make the times around them uncertain")
    func untimed() throws {
        let rig = try Rig()
        for second: Int64? in [10, nil, nil, 10, 30, nil] { try rig.put(at: second) }
        #expect(try rig.seconds() == [10, nil, nil, 10, 30, nil])
        #expect(try [20, 31].map(rig.revisions) == [5...5, 6...7])
    }

    @Test(
        "times: a clock that is wrong for a moment labels nothing",
        arguments: [3000, -3000, -1_000_000_000])
    func transientJump(error: Int64) throws {
        let rig = try Rig()
        try rig.put(at: 10)
        try rig.put(at: 20, error: error)
        for second: Int64 in [30, 40] { try rig.put(at: second) }
        #expect(try rig.seconds() == [10, nil, 30, 40])
        #expect(try [15, 25, 35].map(rig.revisions) == [2...3, 2...3, 4...4])
    }

    @Test("times: a jump that lasts makes the times around it uncertain by its distance")
    func lastingJump() throws {
        let rig = try Rig()
        for second: Int64 in [0, 100, 200] { try rig.put(at: second) }
        for second: Int64 in [300, 400, 500] { try rig.put(at: second, error: 10) }
        #expect(try rig.seconds() == [0, 100, 200, nil, 410, 510])
        #expect(
            try [50, 95, 105, 405, 415].map(rig.revisions) == [2...2, 2...3, 2...3, 4...5, 6...6])
        let lookup = try RevisionTimes(connection: rig.connection).lookUp(Self.start + 105)
        #expect(lookup.labeled == 3)
    }

    @Test(
        "times: those of an earlier process that was far ahead are in doubt at once, and later removed"
    )
    func earlierProcessAhead() throws {
        let rig = try Rig()
        try rig.put(at: 0)
        rig.clock = RevisionClock()
        try rig.put(at: 10, error: 900_000)
        rig.clock = RevisionClock()
        try rig.put(at: 20)
        #expect(try rig.revisions(at: 30) == 0...4)
        try rig.put(at: 90)
        #expect(try rig.seconds() == [0, nil, nil, 90])
    }

    @Test(
        "times: a member labels nothing unless a majority of the known clocks agrees with its own"
    )
    func witnesses() throws {
        let rig = try Rig()
        try rig.put(at: 0, error: 3000, peerErrors: [0, 0])
        try rig.put(at: 10, peerErrors: [0, 3000])
        try rig.put(at: 20, peerErrors: [3000])
        #expect(try rig.seconds() == [nil, 10, nil])
        #expect(try RevisionTimes(connection: rig.connection).jumps().isEmpty)
    }

    @Test("times: the list of jumps is bounded, and keeps their uncertainty")
    func manyJumps() throws {
        let rig = try Rig()
        for round: Int64 in 0..<100 {
            for second in [200 * round, 200 * round + 100] {
                try rig.put(at: second, error: 5 * round)
            }
        }
        let jumps = try RevisionTimes(connection: rig.connection).jumps()
        #expect(jumps.count == 64 && jumps.labels(at: Self.start).upperBound == Self.start + 5 * 99)
    }

    @Test("times: rows go once they are compacted and a day old")
    func bounded() throws {
        let rig = try Rig()
        for second: Int64 in [0, 1, 2] { try rig.put(at: second) }
        try rig.put(at: 1000, compacted: 4)
        #expect(try rig.seconds() == [0, 1, 2, 1000])
        try rig.put(at: 90_000, compacted: 4)
        #expect(try rig.seconds() == [nil, nil, 2, 1000, 90_000])
    }

    @Test("cut: keys, bases, times and leases are those of the revision")
    func cut() throws {
        let rig = try Rig(encodes: true)
        let first = (0..<200).map { "field \($0 * 7919)" }.joined()
        let other = String(repeating: "z", count: 900)
        try rig.put("a", first, lease: 7, at: 1)
        try rig.put("b", first, lease: 8, at: 1)
        try rig.put("a", first + "2", at: 1)
        try rig.put("b", "small", at: 2)
        try rig.put("c", other, at: 2)
        #expect(try rig.connection.integer("SELECT count(*) FROM value_base") == 3)
        let lease = LeaseRow(id: 7, timeToLive: 500, remaining: 400)
        try HistoryTruncation(connection: rig.connection).run(to: 3, leases: [lease])
        let reader = KeyReader(connection: rig.connection)
        let values = try ["a", "b", "c"].map { key in
            try Array(key.utf8).withUnsafeBytes {
                try reader.withLiveKey($0) { String(decoding: $1, as: UTF8.self) }
            }
        }
        #expect(values == [first, first, nil])
        #expect(try reader.currentRevision() == 3)
        #expect(try StoreCheck(connection: rig.connection).verifyValues() == 0)
        #expect(try rig.seconds() == [1, 1, nil, nil, nil])
        let unknown = LeaseRow(id: 8, timeToLive: 60, remaining: 60)
        #expect(try LeaseTable(connection: rig.connection).all() == [lease, unknown])
    }
}
