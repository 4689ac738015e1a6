// MemberRegistryTests.swift: the members on the tip match the tables, and a removed member cannot return.
// Belongs here: the rules alone. Never here: which changes are allowed (ExecutorClusterTests.swift).
// Source: Rules.md K1, K5.

import Storage
import Testing

@testable import Member

@Suite struct MemberRegistryTests {
    private static func row(_ id: UInt64, _ name: String = "") -> MemberRow {
        MemberRow(id: id, name: name, peerURLs: [], clientURLs: [], role: .voter)
    }

    @Test("members: what is changed is stored, and everybody has to look at it")
    func changes() throws {
        let connection = try Connection(path: ":memory:")
        try Schema.create(on: connection)
        var roll = try MemberRegistry(connection: connection)
        #expect(roll.rows.isEmpty && !roll.hasChanged)
        for id in [3, 1, 2] as [UInt64] { try roll.set(Self.row(id)) }
        try roll.set(Self.row(2, "n2"))
        #expect(roll.rows == [Self.row(1), Self.row(2, "n2"), Self.row(3)] && roll.hasChanged)
        // When one leaves in the next batch
        roll.beginBatch()
        #expect(!roll.hasChanged)
        try roll.remove(1)
        #expect(roll.hasChanged && roll[1] == nil && roll[2]?.name == "n2")
        #expect(try roll.wasRemoved(1))
        #expect(try !roll.wasRemoved(2))
        let next = try MemberRegistry(connection: connection)
        #expect(next.rows == roll.rows && !next.hasChanged)
    }
}
