// WatchedQueryTests.swift: a watched query is always current, and runs only when its pages have changed.
// Belongs here: random batches against direct reads. Never here: who is woken (test_threads.py).

import Storage
import Synchronization
import Testing

@Suite struct WatchedQueryTests {
    private static let schema = [
        "CREATE TABLE small(name INT PRIMARY KEY, value BLOB) WITHOUT ROWID",
        "CREATE TABLE large(id INTEGER PRIMARY KEY, value BLOB)",
    ]

    private static func rows(_ connection: Connection) throws(StorageError) -> [[UInt8]] {
        let select = connection.statement("SELECT value FROM small WHERE name % 5 = 0")
        defer { select.reset() }
        var rows: [[UInt8]] = []
        while try select.step() { rows.append(Array(select.bytes(0))) }
        return rows
    }

    @Test(
        "no change is missed, through splits, overflow pages and vacuums",
        arguments: 1...5 as ClosedRange<UInt64>)
    func randomBatches(seed: UInt64) throws {
        let rig = try PageRig()
        let query = WatchedQuery(of: rig.store, empty: [], Self.rows)
        let isNotified = Atomic(false)
        query.onChange { isNotified.store(true, ordering: .relaxed) }
        var known = try query.current()
        try rig.commit(Self.schema[0], Self.schema[1])
        var numbers = SeededNumbers(state: seed)
        for round in 0..<400 {
            let name = numbers.next() % 20
            // The last bytes of a value of the same length are overwritten in an overflow page alone.
            let value =
                "CAST(hex(zeroblob(\([10, 450, 4500][Int(name % 3)]))) || \(1000 + round) AS BLOB)"
            switch numbers.next() % 6 {
            case 0, 1: try rig.commit("INSERT OR REPLACE INTO small VALUES(\(name), \(value))")
            case 2: try rig.commit("UPDATE small SET value = \(value) WHERE name = \(name)")
            case 3: try rig.commit("DELETE FROM small WHERE name = \(name)")
            case 4: try rig.commit("INSERT OR REPLACE INTO large VALUES(\(name), zeroblob(20000))")
            default:
                try rig.commit("DELETE FROM large WHERE id < \(name)", "PRAGMA incremental_vacuum")
            }
            while isNotified.exchange(false, ordering: .relaxed) { known = try query.current() }
            try #require(known == (try Self.rows(rig.store.openReader().connection)), "\(round)")
        }
    }

    @Test("writes to another table, and unpublished ones, run no query")
    func otherTable() throws {
        let rig = try PageRig()
        try rig.commit(Self.schema[0], Self.schema[1], "INSERT INTO small VALUES(0, x'01')")
        var runs = 0
        let query = WatchedQuery(of: rig.store, empty: [[UInt8]]()) {
            (connection) throws(StorageError) in
            runs += 1
            return try Self.rows(connection)
        }
        _ = try (query.current(), query.current())
        for id in 0..<50 {
            try rig.commit("INSERT INTO large VALUES(\(id), zeroblob(3000))")
            #expect(try query.current() == [[1]])
        }
        try rig.seal("UPDATE small SET value = x'02'")
        #expect(try query.current() == [[1]] && runs == 1)
        rig.publish()
        #expect(try query.current() == [[2]] && runs == 2)
    }
}
