// ClusterAuthTests.swift: users and logins of three members in one process, under time of the test's own.
// Belongs here: what travels with a forwarded request, deadlines, failover. Never here: rules of one (AuthTests).
// Source: Rules.md A4, A5; invariant: all members hold the same bytes.

import Raft
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ClusterAuthTests {
    private static let digest = Bytes([UInt8](repeating: 7, count: AuthLimits.digestBytes))

    private func user(_ name: String, _ revision: UInt64 = 99) -> Principal {
        .user(Caller(name: Array(name.utf8), revision: revision))
    }

    private func hasResponse(_ outcome: Outcome?) -> Bool {
        if case .response? = outcome { return true }
        return false
    }

    /// Three members with auth on, whose user "u" may write b"u".
    private func guarded() throws -> ClusterWorld {
        let cluster = try ClusterWorld(3) { $0.executor.tokenTTLSeconds = 10 }
        let leader = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 300)
        let commands: [AuthCommand] = [
            .addUser(AuthUserAddRequest(name: "root")),
            .grantRole(AuthUserRoleRequest(user: "root", role: "root")),
            .addUser(AuthUserAddRequest(name: "u")), .addRole(AuthNameRequest(name: "r")),
            .grantPermission(
                AuthRoleGrantPermissionRequest(
                    role: "r", permission: WirePermission(kind: 1, key: "u"))),
            .grantRole(AuthUserRoleRequest(user: "u", role: "r")), .enable,
        ]
        // From every member in turn: what changes users is forwarded as everything else is.
        for (number, command) in commands.enumerated() {
            let outcome = cluster.ask((leader + number) % 3, .auth(command))
            #expect(hasResponse(outcome), "\(command)")
        }
        cluster.run(milliseconds: 200)
        return cluster
    }

    private func expectEqual(_ cluster: ClusterWorld) {
        let hashes = cluster.rigs.compactMap { $0?.pages.committedState.databaseHash }
        #expect(Set(hashes).count == 1)
        let marks = cluster.rigs.compactMap { $0?.status.published.authMark.rawValue }
        #expect(Set(marks).count == 1 && marks.first.map { $0 & 1 } == 1)
    }

    @Test("forwarding: the caller's user is forwarded with the request, from any member")
    func identity() throws {
        let cluster = try guarded()
        let denied = Outcome.failure(EtcdError.permissionDenied.status)
        for place in 0..<3 {
            #expect(hasResponse(cluster.ask(place, .put("u", "1"), by: user("u"))))
            #expect(cluster.ask(place, .put("v", "1"), by: user("u")) == denied)
            #expect(hasResponse(cluster.ask(place, .put("v", "1"), by: user("root"))))
            #expect(
                cluster.ask(place, .put("u", "1"))
                    == .failure(EtcdError.userNameEmpty.status))
            #expect(
                cluster.ask(place, .put("u", "1"), by: user("u", 3))
                    == .failure(EtcdError.authRevisionOld.status))
            #expect(
                cluster.ask(place, .leaseLeases) == .failure(EtcdError.userNameEmpty.status))
        }
        cluster.run(milliseconds: 200)
        expectEqual(cluster)
    }

    @Test(
        "failover: a new leader enforces the same permissions, and so does the former one on return"
    )
    func failover() throws {
        let cluster = try guarded()
        let leader = try #require(cluster.leader)
        cluster.kill(leader)
        let next = try #require(cluster.awaitLeader(not: leader))
        #expect(hasResponse(cluster.ask(next, .put("u", "2"), by: user("u"))))
        #expect(cluster.ask(next, .put("u", "2")) == .failure(EtcdError.userNameEmpty.status))
        let command = AuthCommand.revokeRole(AuthUserRoleRequest(user: "u", role: "r"))
        #expect(hasResponse(cluster.ask(next, .auth(command), by: user("root"))))
        try cluster.start(leader, initialMembers: 3)
        cluster.run(milliseconds: 2000)
        #expect(
            cluster.ask(leader, .put("u", "3"), by: user("u"))
                == .failure(EtcdError.permissionDenied.status))
        expectEqual(cluster)
    }

    /// Logins that a member knows of.
    private func logins(_ cluster: ClusterWorld, _ place: Int) throws -> Int {
        try cluster[place].read { (reader, _) throws(StorageError) in
            try AuthTokenTable(connection: reader.connection).all().count
        }
    }

    @Test(
        "logins: use on any member renews a login, also after failover; it then expires everywhere")
    func logins() throws {
        let cluster = try guarded()
        let leader = try #require(cluster.leader)
        let login = LoginRequest(name: "u", hash: Bytes(), digest: Self.digest)
        let response = cluster.ask((leader + 1) % 3, .auth(.login(login)))
        guard case .response(let bytes)? = response else {
            Issue.record("\(response as Any)")
            return
        }
        let index = try ReceivedAuthenticateResponse(decoding: bytes).token
        cluster.run(milliseconds: 200)
        for place in 0..<3 {
            let row = try cluster[place].read { (reader, _) throws(StorageError) in
                try AuthTokenTable(connection: reader.connection).row(digest: Self.digest.array)
            }
            #expect(row?.index == UInt64(index) && row?.user == Array("u".utf8))
        }
        let used = ReplicaRequest.Body.loginUsed(LoginUsedRequest(digest: Self.digest))
        for _ in 0..<4 {
            cluster.run(milliseconds: 6000)
            #expect(hasResponse(cluster.ask((leader + 2) % 3, used)))
        }
        #expect(try logins(cluster, leader) == 1)
        cluster.kill(leader)
        let next = try #require(cluster.awaitLeader(not: leader))
        // Its TTL restarts, because the new leader cannot know when it was last used.
        cluster.run(milliseconds: 9000)
        #expect(try logins(cluster, next) == 1)
        try cluster.start(leader, initialMembers: 3)
        cluster.run(milliseconds: 5000)
        for place in 0..<3 { #expect(try logins(cluster, place) == 0) }
        expectEqual(cluster)
    }
}
