// MemberRegistryTests.swift: the members on the tip match the tables, and a removed member cannot return.
// Belongs here: the rules alone. Never here: which changes are allowed (ExecutorClusterTests.swift).
// Source: Rules.md K1, K5.

import Raft
import Storage
import Testing

@testable import Member
@testable import MemberTestSupport

@Suite struct MemberRegistryTests {
    private static func row(_ id: UInt64, _ name: String = "") -> MemberRow {
        MemberRow(id: id, name: name, peerURLs: [], clientURLs: [], role: .voter)
    }

    @Test("members: changes are persisted, and flagged until the next batch")
    func changes() throws {
        let connection = try Connection(path: ":memory:")
        try Schema.create(on: connection)
        var registry = try MemberRegistry(connection: connection)
        #expect(registry.rows.isEmpty && !registry.hasChanged)
        for id in [3, 1, 2] as [UInt64] { try registry.set(Self.row(id)) }
        try registry.set(Self.row(2, "n2"))
        #expect(
            registry.rows == [Self.row(1), Self.row(2, "n2"), Self.row(3)] && registry.hasChanged)
        // When one leaves in the next batch
        registry.beginBatch()
        #expect(!registry.hasChanged)
        try registry.remove(1)
        #expect(registry.hasChanged && registry[1] == nil && registry[2]?.name == "n2")
        #expect(try registry.wasRemoved(1))
        #expect(try !registry.wasRemoved(2))
        let next = try MemberRegistry(connection: connection)
        #expect(next.rows == registry.rows && !next.hasChanged)
    }
}
