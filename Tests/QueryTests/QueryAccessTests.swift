// QueryAccessTests.swift: SQL checks permissions on the state that it reads.
// Belongs here: auth that changes while a query waits. Never here: what SQL may read (QueryTests.swift).

import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct QueryAccessTests {
    /// Starts a query that waits for a read index, as on a lagging follower, while `change` runs.
    private func query(_ rig: GuardedRig, token: String?, during change: () -> Void) -> FakeCall {
        let call = FakeCall()
        call.credentials = Credentials(token: token, commonName: nil)
        rig.rig.status.raft.leadsAsSoleVoter = false
        rig.begin(call, .query, QueryRequest.with { $0.sql = "SELECT * FROM keys" }.encoded())
        rig.rig.status.raft.leadsAsSoleVoter = true
        let held = rig.loop.takeSubmitted()
        #expect(call.isOpen)
        change()
        for request in held { rig.rig.take(request) }
        rig.run()
        return call
    }

    @Test("SQL: an anonymous query is refused if auth was enabled while it waited")
    func enabledMeanwhile() throws {
        let rig = try GuardedRig()
        rig.call(.userAdd, AuthUserAddRequest(name: "root", password: "r").encoded())
        rig.call(.userGrantRole, AuthUserRoleRequest(user: "root", role: "root").encoded())
        let call = query(rig, token: nil) { rig.call(.authEnable, []) }
        #expect(call.status == EtcdError.userNameEmpty.status && call.messages.isEmpty)
    }

    @Test("SQL: a query is refused if its user lost the root role while it waited")
    func revokedMeanwhile() throws {
        let rig = try GuardedRig.enabled()
        let root = try #require(rig.logIn("root", "r"))
        let token = try rig.make("ann", [], root: root)
        let role = AuthUserRoleRequest(user: "ann", role: "root").encoded()
        rig.call(.userGrantRole, role, token: root)
        #expect(query(rig, token: token) {}.status == .ok)
        let call = query(rig, token: token) { rig.call(.userRevokeRole, role, token: root) }
        #expect(call.status == EtcdError.permissionDenied.status && call.messages.isEmpty)
    }
}
