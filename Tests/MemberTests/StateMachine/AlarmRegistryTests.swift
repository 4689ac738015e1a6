// AlarmRegistryTests.swift: which alarms clear automatically, and which only an operator clears.
// Belongs here: the rules alone. Never here: what alarms forbid (ExecutorTests.swift), when a leader looks
// (ReplicaBackgroundTests.swift).
// Source: Rules.md M2-M4.

import Raft
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct AlarmRegistryTests {
    private static let own: MemberID = 7
    private static let ownRow = AlarmRow(member: own.rawValue, kind: 1)

    private static func store() throws -> Connection {
        let connection = try Connection(path: ":memory:")
        try Schema.create(on: connection)
        return connection
    }

    @Test(
        "alarms: one that the store raised for two causes clears once both are gone, under any leader"
    )
    func causes() throws {
        let connection = try Self.store()
        var registry = try AlarmRegistry(connection: connection, ownID: Self.own)
        try registry.raiseNoSpace(.disk)
        #expect(registry.rows == [Self.ownRow] && !registry.isRaisedByQuota)
        try registry.raiseNoSpace(.quota)
        // When another member leads
        var next = try AlarmRegistry(connection: connection, ownID: 8)
        #expect(next.isRaisedByQuota && next.isRaised(.noSpace) && next.kinds == 1 << 1)
        try next.clearNoSpace(.quota)
        #expect(next.rows == [Self.ownRow] && !next.isRaisedByQuota)
        try next.clearNoSpace(.disk)
        #expect(next.rows.isEmpty && next.kinds == 0)
    }

    @Test("alarms: one that an operator also raised must be cleared manually")
    func operators() throws {
        let connection = try Self.store()
        var registry = try AlarmRegistry(connection: connection, ownID: Self.own)
        try registry.raiseNoSpace(.quota)
        try registry.forgetNoSpaceCauses(of: Self.own)
        try registry.raise(Self.ownRow)
        #expect(!registry.isRaisedByQuota)
        // Then the store does not make it its own again
        try registry.raiseNoSpace(.quota)
        #expect(!registry.isRaisedByQuota)
        try registry.clearNoSpace(.quota)
        #expect(registry.rows == [Self.ownRow])
        try registry.clear(Self.ownRow)
        #expect(registry.rows.isEmpty)
    }

    @Test("alarms: the next leader inherits those that a failed leader raised")
    func leaders() throws {
        let connection = try Self.store()
        var registry = try AlarmRegistry(connection: connection, ownID: Self.own)
        try registry.raiseNoSpace(.disk)
        var next = try AlarmRegistry(connection: connection, ownID: 8)
        try next.raiseNoSpace(.disk)
        #expect(next.rows == [AlarmRow(member: 8, kind: 1)])
    }
}
