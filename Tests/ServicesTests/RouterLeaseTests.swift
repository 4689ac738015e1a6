// RouterLeaseTests.swift: the list of leases, as far as the member that is asked makes it.
// Belongs here: what is read where it is asked for, and who may. Never here: the order on a leader
// (Tests/Conformance/test_lease.py), keep-alives (SharedLeasesTests). Source: Rules.md L5, A8.

import Storage
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct RouterLeaseTests {
    /// How a list of these leases ends: each is a message in field 2, with its id in field 1.
    private static func list(_ ids: [UInt8]) -> [UInt8] { ids.flatMap { [0x12, 2, 8, $0] } }

    @Test("L5: without a leader, leases are listed locally, the shortest first")
    func withoutLeader() throws {
        let rig = try RouterRig()
        for (id, ttl) in [(5, 500), (6, 100), (7, 900)] as [(Int64, Int64)] {
            _ = rig.rig.ask(.leaseGrant(LeaseGrantRequest(ttl: ttl, id: id)))
        }
        rig.rig.status.raft.leader = nil
        let call = rig.call(.leaseLeases, [])
        #expect(call.status == .ok)
        #expect(call.messages.first?.suffix(12) == Self.list([6, 5, 7])[...])
        #expect(rig.loop.takeSubmitted().isEmpty)
    }

    @Test("A8: listing leases locally also requires read permission for all their keys")
    func access() throws {
        let rig = try GuardedRig.enabled()
        let root = try #require(rig.logIn("root", "r"))
        let user = try rig.make("u", [WirePermission(kind: 0, key: "a")], root: root)
        for (lease, key) in [(5, "a"), (6, "b")] as [(Int64, Bytes)] {
            rig.call(.leaseGrant, LeaseGrantRequest(ttl: 600, id: lease).encoded(), token: root)
            rig.call(.put, PutRequest(key: key, lease: lease).encoded(), token: root)
        }
        rig.rig.status.raft.leader = nil
        #expect(rig.call(.leaseLeases, []).status == EtcdError.userNameEmpty.status)
        #expect(
            rig.call(.leaseLeases, [], token: user).status == EtcdError.permissionDenied.status)
        let all = rig.call(.leaseLeases, [], token: root)
        #expect(all.messages.first?.suffix(8) == Self.list([5, 6])[...])
        // Without the other's key there is nothing left that the user may not see.
        rig.rig.status.raft.leader = ReplicaRig.identity.member
        rig.call(.deleteRange, DeleteRangeRequest(key: "b").encoded(), token: root)
        rig.rig.status.raft.leader = nil
        #expect(rig.call(.leaseLeases, [], token: user).status == .ok)
    }

    // Without this, the replica of the leader reads them all in one go, and is unresponsive meanwhile.
    @Test("A8: on a leader, too, the router checks the lease keys, in steps")
    func accessOnLeader() throws {
        // Given leases with more keys than one step looks at
        let rig = try GuardedRig.enabled()
        let root = try #require(rig.logIn("root", "r"))
        let permission = WirePermission(kind: 0, key: "k", rangeEnd: "l")
        let user = try rig.make("u", [permission], root: root)
        for id in 5...7 as ClosedRange<Int64> {
            let grant = LeaseGrantRequest(ttl: 100 * id, id: id)
            rig.call(.leaseGrant, grant.encoded(), token: root)
        }
        for group in 0..<50 {
            let lease: Int64 = group % 2 == 0 ? 5 : 6
            let puts = (0..<128).map { number in
                RequestOp.put(PutRequest(key: Bytes("k\(group)/\(number)"), lease: lease))
            }
            let call = rig.call(.txn, TxnRequest(success: puts).encoded(), token: root)
            #expect(call.status == .ok)
        }
        // When one who may read them all asks the leader
        let work = rig.rig.replica.tip?.executor.keys.reader.work
        let call = FakeCall()
        call.credentials = Credentials(token: user)
        rig.begin(call, .leaseLeases, [])
        let isAsked = rig.loop.submitted.contains {
            if case .leaseLeases = $0.body { true } else { false }
        }
        #expect(call.isOpen && !isAsked)
        rig.run()
        // Then the replica has read none of them
        #expect(call.status == .ok)
        #expect(call.messages.first?.suffix(12) == Self.list([5, 6, 7])[...])
        #expect(rig.rig.replica.tip?.executor.keys.reader.work == work)
        // One key that the caller may not read is enough, also if only the last step comes to it
        rig.call(.put, PutRequest(key: "a", lease: 7).encoded(), token: root)
        #expect(
            rig.call(.leaseLeases, [], token: user).status == EtcdError.permissionDenied.status)
    }
}
