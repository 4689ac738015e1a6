// V2ReleaseTests.swift: members that know API v2 beside members that do not.
// Belongs here: what an older release gets to see. Never here: one release in isolation (V2TreeTests.swift).

import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services
@testable import V2Store

@Suite struct V2ReleaseTests {
    private static func command() -> V2Command {
        var command = V2Command(.put, path: V2Path(.keys, text: "/a/b".utf8))
        command.value = "value"
        command.previousExists = false
        command.timeToLive = 0
        return command
    }

    @Test("API v2: an older leader decodes a change as a revocation of the nonexistent lease 0")
    func oldLeader() throws {
        var table = ForwardTable(seed: 1)
        let request = ReplicaRequest(origin: .replica, body: .v2(Self.command()), byteCount: 9)
        var fields = try #require(ForwardedRequestFields(table.add(request, leader: 1)))
        guard case .v2(let received) = try fields.body() else {
            Issue.record("it is no change of API v2 any more")
            return
        }
        #expect(received == Self.command())
        // It skips unknown fields.
        fields.extendedKind = nil
        guard case .leaseRevoke(let revoked) = try fields.body() else {
            Issue.record("an older release can't read it")
            return
        }
        #expect(revoked.id == 0)
    }

    @Test("API v2: nothing is changed while a member of an older release is connected")
    func oldMember() throws {
        let router = try RouterRig()
        var results: [Result<V2Response, RPCStatus>] = []
        let client = V2Client(credentials: Credentials(), load: nil)
        func change() {
            _ = router.router.changeV2(Self.command(), by: client) { results.append($0) }
            router.settle()
        }
        router.rig.status.peers.hasMemberWithoutV2 = true
        change()
        #expect(throws: RPCStatus.self) { try results.last?.get() }
        router.rig.status.peers.hasMemberWithoutV2 = false
        change()
        #expect(try results.last?.get().isCreated == true)
    }
}
