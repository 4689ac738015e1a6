// ConfigurationIdentityTests.swift: ids as etcd computes them.
// Belongs here: test vectors. Never here: who may use an id (BootstrapPlanTests).
// Source: the ids were printed by etcd 3.5.16 for the same settings (Rules.md G17).

import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Settings
@testable import SettingsTestSupport

@Suite struct ConfigurationIdentityTests {
    /// The ids with which an initial member fills an empty directory.
    private func bootstrapIdentity(_ configuration: Configuration) throws -> Identity {
        let plan = try BootstrapPlan.decide(configuration, running: nil)
        guard case .bootstrap(let identity, _) = plan else {
            preconditionFailure("the test expected an initial member, not \(plan)")
        }
        return identity
    }

    @Test("ids: the defaults give etcd's well-known ids")
    func defaultIDs() throws {
        let identity = try bootstrapIdentity(loadConfiguration().configuration)
        #expect(identity.member == 0x8e9e_05c5_2164_694d)
        #expect(identity.clusterID == 0xcdf8_1819_4e3a_8c32)
    }

    @Test("ids: two URLs and another token give what etcd gave, whatever the order")
    func twoURLs() throws {
        let a = "http://127.0.0.1:31002"
        let b = "http://10.0.0.1:31002"
        for (first, second) in [(a, b), (b, a)] {
            let identity = try bootstrapIdentity(
                loadConfiguration(
                    "--name=a", "--initial-advertise-peer-urls=\(a),\(b)",
                    "--initial-cluster=a=\(first),a=\(second)", "--initial-cluster-token=tkn"
                ).configuration)
            #expect(identity.member == 0x6d59_e59f_633a_a59b)
            #expect(identity.clusterID == 0x752d_26db_9cd2_478b)
        }
    }

    @Test(
        "ids: a member added later gets another one for each nonce, whatever the URLs' order (G18)")
    func addedIDs() {
        let urls = ["http://b:1", "http://a:1"]
        let ids = (1...100).map { ClusterIdentity.addedMemberID(peerURLs: urls, nonce: $0) }
        #expect(Set(ids).count == 100)
        #expect(ClusterIdentity.addedMemberID(peerURLs: urls.reversed(), nonce: 1) == ids[0])
        #expect(ClusterIdentity.addedMemberID(peerURLs: ["http://a:1"], nonce: 1) != ids[0])
    }
}
