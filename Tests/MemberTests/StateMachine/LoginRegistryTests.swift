// LoginRegistryTests.swift: a login is removed from the table and the clock together.
// Belongs here: the rule alone. Never here: deadlines (LoginClockTests.swift), tokens (AuthTests.swift).
// Source: Rules.md A4.

import Storage
import Testing

@testable import Etcd
@testable import Member

@Suite struct LoginRegistryTests {
    private static func row(_ digest: UInt8, of user: UInt8) -> AuthTokenRow {
        AuthTokenRow(digest: [digest], user: [user], index: 0)
    }

    private static func registry(on connection: Connection, at time: UInt64) throws -> LoginRegistry
    {
        try LoginRegistry(
            connection: connection, lifetimeMilliseconds: 100, now: Tick(milliseconds: time))
    }

    @Test("logins: only unexpired logins are stored, also for the next leader")
    func rows() throws {
        let connection = try Connection(path: ":memory:")
        try Schema.create(on: connection)
        func digests() throws -> [[UInt8]] {
            try AuthTokenTable(connection: connection).all().map(\.digest)
        }
        var registry = try Self.registry(on: connection, at: 0)
        for (digest, user) in [(1, 7), (2, 7), (3, 8), (4, 8)] as [(UInt8, UInt8)] {
            try registry.add(Self.row(digest, of: user), now: Tick(milliseconds: 0))
        }
        try registry.removeAll(of: [7])
        try registry.remove([[3], [9]])
        #expect(try digests() == [[4]])
        #expect(registry.clock.count == 1)
        // When another leads, which does not know when it was used
        var next = try Self.registry(on: connection, at: 50)
        #expect(next.clock.nextDeadline == Tick(milliseconds: 150))
        next.keepDeadlines(of: registry.clock)
        #expect(next.clock.nextDeadline == Tick(milliseconds: 100))
        try next.removeAll()
        #expect(try digests().isEmpty)
        #expect(next.clock.count == 0)
    }
}
