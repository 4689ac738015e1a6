// AuthRegistryTests.swift: cached permission checks for the keys of leases, and their invalidation.
// Belongs here: the rules alone. Never here: who may do what (AuthTests.swift, AuthRandomTests.swift).
// Source: Rules.md A2, A8.

import Storage
import Testing

@testable import Etcd
@testable import Member

@Suite struct AuthRegistryTests {
    private static let user = Array("u".utf8)
    private static let role = Array("r".utf8)

    /// A registry with a user who may write all keys from "a" to "b".
    private static func registry() throws -> AuthRegistry {
        let connection = try Connection(path: ":memory:")
        try Schema.create(on: connection)
        var registry = try AuthRegistry(connection: connection)
        try registry.write { (table) throws(StorageError) in
            try table.addRole(role)
            try table.setPermission(
                AuthPermissionRow(key: Array("a".utf8), rangeEnd: Array("b".utf8), kind: .write),
                of: role)
            try table.setUser(AuthUserRow(name: user, hash: [], roles: [role]))
        }
        return registry
    }

    @Test("auth: a change is read back, and counted unless it only switches checks on")
    func changes() throws {
        var registry = try Self.registry()
        #expect(
            registry.state.revision == 2 && registry.state.user(Self.user)?.roles == [Self.role])
        try registry.write(raisesRevision: false) { (table) throws(StorageError) in
            try table.setEnabled(true)
        }
        #expect(registry.state.revision == 2 && registry.state.isEnabled)
    }

    @Test("auth: a grant covers a lease until another user's key is attached, or it ends")
    func keys() throws {
        var registry = try Self.registry()
        let grant = try #require(registry.state.grant(of: Self.user))
        #expect(!registry.covers(7, grant))
        for lease in [7, 8] as [Int64] { registry.note(grant, covering: lease) }
        registry.attached("a1", to: 7)
        #expect(registry.covers(7, grant))
        registry.attached("b1", to: 7)
        #expect(!registry.covers(7, grant) && registry.covers(8, grant))
        registry.ended(8)
        #expect(!registry.covers(8, grant))
    }

    @Test("auth: cached lease permissions are invalidated when the users change")
    func users() throws {
        var registry = try Self.registry()
        let grant = try #require(registry.state.grant(of: Self.user))
        registry.note(grant, covering: 7)
        try registry.write { (table) throws(StorageError) in try table.removeRole(Self.role) }
        #expect(!registry.covers(7, grant))
    }
}
