// KineImporterTests.swift: what a store has that was made of k8s-dqlite's keys.
// Belongs here: the tables. Never here: sources (KineDatabaseTests.swift, DqliteDirectoryTests.swift).

import SimulationDisk
import Storage
import Testing

@testable import Member
@testable import Offline

@Suite struct KineImporterTests {
    /// Imports a database of these rows; returns the new store, and the digest of its content.
    private func imported(keepsHistory: Bool) throws -> (store: StoreBuilder, content: UInt64) {
        let folder = try KineFolder()
        try folder.make(
            "state.db",
            [
                KineTable.create, KineTable.make("compact_rev_key", "", previous: 2),
                KineTable.make("/a", "1"), KineTable.make("/b", "1", lease: 3600),
                KineTable.update("/a", "2", made: 2, previous: 2),
                KineTable.make("/c", "1", lease: 15), KineTable.delete("/c", made: 5, previous: 5),
            ])
        let source = try #require(try folder.open())
        let builder = try StoreBuilder(path: "data", disk: SimulatedDisk(), segmentBytes: 64 << 10)
        let importer = KineImporter(source.content, into: builder, keepsHistory: keepsHistory)
        return (builder, try importer.run())
    }

    /// Changes a value on its way to the disk.
    private final class Spoiling: TableTarget {
        private let store: StoreBuilder
        let path = "data"

        init(_ store: StoreBuilder) { self.store = store }

        func openConnection() throws(StorageError) -> Connection { try store.openConnection() }
        func begin() throws(CommandError) { try store.begin() }
        func commit() throws(CommandError) {
            do throws(StorageError) {
                try store.openConnection().execute("UPDATE log SET val = x'21' WHERE val = x'32'")
            } catch {
                Issue.record(error)
            }
            try store.commit()
        }
    }

    @Test("import: what the new store holds is compared with the source")
    func compared() throws {
        let folder = try KineFolder()
        try folder.make("state.db", [KineTable.create, KineTable.make("/a", "2")])
        let source = try #require(try folder.open())
        let builder = try StoreBuilder(path: "data", disk: SimulatedDisk(), segmentBytes: 64 << 10)
        let importer = KineImporter(source.content, into: Spoiling(builder), keepsHistory: false)
        #expect(throws: CommandError.self) { try importer.run() }
    }

    private func record(_ key: String, _ connection: Connection) throws -> KeyRecord? {
        try Array(key.utf8).withUnsafeBytes {
            try KeyReader(connection: connection).record(of: $0)
        }
    }

    private static func live(
        _ revision: Int64, made: Int64, version: Int64, lease: Int64 = 0
    ) -> KeyRecord {
        KeyRecord(
            revision: PackedRevision(main: revision), createRevision: made, version: version,
            lease: lease)
    }

    @Test("import: keys keep their revisions and leases, and all revisions before are compacted")
    func keys() throws {
        let store = try imported(keepsHistory: false).store
        let connection = try store.openConnection()
        #expect(try record("/a", connection) == Self.live(4, made: 2, version: 2))
        #expect(try record("/b", connection) == Self.live(3, made: 3, version: 1, lease: 3600))
        #expect(try record("/c", connection) == nil)
        #expect(try KeyReader(connection: connection).currentRevision() == 6)
        #expect(try MetaTable(connection: connection).value(.compacted) == 6)
        let leases = try LeaseTable(connection: connection).all()
        #expect(leases == [LeaseRow(id: 3600, timeToLive: 3600, remaining: 3600)])
        #expect(try connection.integer("SELECT count(*) FROM log") == 3)
    }

    @Test("import: with the history every change is there, and what the source had compacted")
    func history() throws {
        let store = try imported(keepsHistory: true).store
        let connection = try store.openConnection()
        #expect(try record("/a", connection) == Self.live(4, made: 2, version: 2))
        #expect(try record("/c", connection)?.isLive == false)
        #expect(try connection.integer("SELECT count(*) FROM log") == 6)
        #expect(try MetaTable(connection: connection).value(.compacted) == 2)
    }

    @Test("import: each member of a new cluster gets the same content")
    func content() throws {
        let contents = try [false, false, true].map { try imported(keepsHistory: $0).content }
        #expect(contents[0] == contents[1] && contents[0] != contents[2])
    }
}
