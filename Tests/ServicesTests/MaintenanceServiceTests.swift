// MaintenanceServiceTests.swift: the short responses of the Maintenance and Health services.
// Belongs here: what they say by themselves. Never here: long reads (RouterListTests, RouterSnapshotTests).
// Source: Rules.md G16, M7, M9, M10.

import Storage
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct MaintenanceServiceTests {
    @Test("M9: only the leader transfers leadership")
    func moveLeader() throws {
        let rig = try RouterRig()
        let request = MoveLeaderRequest.with { $0.targetID = 7 }.encoded()
        #expect(rig.call(.moveLeader, request).isOpen)
        guard case .moveLeader(to: 7)? = rig.loop.takeSubmitted().first?.body else {
            Issue.record("the replica was not asked")
            return
        }
        rig.rig.status.raft.leader = 7
        #expect(rig.call(.moveLeader, request).status == EtcdError.notLeader.status)
        #expect(rig.loop.takeSubmitted().isEmpty)
    }

    @Test("M7: the hash of the database is the same until it changes")
    func hash() throws {
        let rig = try RouterRig()
        _ = rig.rig.ask(.put("k", "1"))
        let before = rig.call(.hash, []).messages
        #expect(before.count == 1 && rig.call(.hash, []).messages == before)
        _ = rig.rig.ask(.put("k", "2"))
        #expect(rig.call(.hash, []).messages != before)
    }

    @Test(
        "M10: every downgrade target is refused",
        arguments: [
            ("3.5", EtcdError.invalidDowngradeVersion), ("3.5.1", .invalidDowngradeVersion),
            ("3", .wrongDowngradeVersionFormat), ("three", .wrongDowngradeVersionFormat),
        ])
    func downgrade(version: String, error: EtcdError) throws {
        let rig = try RouterRig()
        let request = DowngradeRequest.with {
            $0.action = .enable
            $0.version = version
        }
        #expect(rig.call(.downgrade, request.encoded()).status == error.status)
    }

    @Test("G16: the health check reports the whole server as serving, and knows no named service")
    func health() throws {
        let rig = try RouterRig()
        #expect(rig.call(.healthCheck, []).messages == [[8, 1]])
        let named = HealthCheckRequest.with { $0.service = "etcdserverpb.KV" }.encoded()
        #expect(rig.call(.healthCheck, named).status == EtcdError.unknownHealthService.status)
        let watch = rig.call(.healthWatch, named)
        #expect(watch.isOpen && watch.messages == [[8, 3]])
    }
}
