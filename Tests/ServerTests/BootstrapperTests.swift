// BootstrapperTests.swift: what a member without data does when members do not respond, or respond oddly.
// Belongs here: asking, and asking again. Never here: decisions (BootstrapPlanTests).
// Source: Rules.md K10; Replication.md, "Membership": an id whose data was lost must not be used again.

import Logging
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Server
@testable import SettingsTestSupport

@Suite struct BootstrapperTests {
    /// A cluster that replaces members, and whose first response to that is lost.
    private final class Cluster {
        private var id: UInt64 = 2
        private(set) var requestCount = 0

        func respond(_ kind: PeerFrame, _ bytes: [UInt8]) -> [UInt8]? {
            guard kind == .replaceRequest else { return members.encoded() }
            requestCount += 1
            guard MemberReplaceRequest(valid: bytes)?.oldID == id else {
                return ForwardedResponseFields(
                    ForwardedResponse(
                        sequence: 0, index: 0, content: .failure(EtcdError.memberNotFound.status))
                ).encoded()
            }
            id = 7
            return nil
        }

        private var members: BootstrapResponse {
            var response = BootstrapResponse(clusterID: 0xc1, responderID: 1)
            response.members = [
                WireMember(id: 1, name: "a", peerURLs: ["http://a:1"], clientURLs: ["http://a:2"]),
                WireMember(
                    id: id, name: "b", peerURLs: ["http://b:1"],
                    clientURLs: id == 2 ? ["http://b:2"] : []),
            ]
            return response
        }
    }

    // Without this, it asks for the old id a hundred times, of which the cluster knows nothing any more, and gives up.
    @Test("rejoin: a member whose new identity was lost in transit finds it, and starts")
    func lostResponse() throws {
        let cluster = Cluster()
        let configuration = try loadConfiguration(
            "--name=b", "--initial-cluster-state=existing",
            "--initial-advertise-peer-urls=http://b:1",
            "--initial-cluster=a=http://a:1,b=http://b:1"
        ).configuration
        let bootstrapper = Bootstrapper(
            configuration: configuration,
            directory: try DataDirectory(path: "data", disk: SimulatedDisk()),
            sendRequest: { _, kind, bytes in cluster.respond(kind, bytes) },
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        let stored = try bootstrapper.claim()
        #expect(stored.identity == Identity(clusterID: 0xc1, memberID: 7))
        #expect(cluster.requestCount == 2)
    }

    // Without this, it takes the first response, of a member that has been away since before this one first started,
    // and votes once more under its old id.
    @Test("rejoin: a member that lost its disk ignores stale responses and waits for the leader's")
    func staleResponse() throws {
        func response(isOld: Bool) -> [UInt8] {
            let members = ["a", "b", "c"].enumerated().map { (place, name) in
                WireMember(
                    id: UInt64(place + 1), name: name, peerURLs: ["http://\(name):1"],
                    clientURLs: isOld && name == "b" ? [] : ["http://\(name):2"])
            }
            return BootstrapResponse(
                clusterID: 0xc1, responderID: 1, members: members, mayBeStale: isOld
            ).encoded()
        }
        var writer = ProtoWriter()
        writer.memberAddResponse(.empty, added: WireMember(id: 7), members: [])
        let replaced = ForwardedResponseFields(
            ForwardedResponse(sequence: 0, index: 0, content: .message(writer.take()))
        ).encoded()
        var rounds = 0
        let bootstrapper = Bootstrapper(
            configuration: try loadConfiguration(
                "--name=b", "--initial-cluster-state=existing",
                "--initial-advertise-peer-urls=http://b:1",
                "--initial-cluster=a=http://a:1,b=http://b:1,c=http://c:1"
            ).configuration, directory: try DataDirectory(path: "data", disk: SimulatedDisk()),
            sendRequest: { url, kind, _ in
                guard kind == .bootstrapRequest else { return replaced }
                if url.host == "a" {
                    rounds += 1
                    return response(isOld: true)
                }
                // The leader is elected meanwhile.
                return rounds == 1 ? nil : response(isOld: false)
            },
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        let stored = try bootstrapper.claim()
        #expect(stored.identity == Identity(clusterID: 0xc1, memberID: 7))
        #expect(rounds == 2)
    }

    /// Starts member b; by default no peer responds.
    private func claim(
        _ state: String, in directory: DataDirectory,
        cluster: String = "a=http://a:1,b=http://b:1",
        ask: @escaping (PeerFrame, [UInt8]) -> [UInt8]? = { _, _ in nil }
    ) throws -> StoredIdentity {
        try Bootstrapper(
            configuration: loadConfiguration(
                "--name=b", "--initial-cluster-state=\(state)",
                "--initial-advertise-peer-urls=http://b:1", "--initial-cluster=\(cluster)"
            ).configuration, directory: directory,
            sendRequest: { _, kind, bytes in ask(kind, bytes) },
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        ).claim()
    }

    // Without this, it waits for other initial members forever, whatever its flags say.
    @Test(
        "bootstrap: new settings apply after a failed bootstrap, but not once the member has data")
    func initialMemberStartsOver() throws {
        let disk = SimulatedDisk()
        let directory = try DataDirectory(path: "data", disk: disk)
        // Given one that was given a wrong URL, and keeps using it
        let wrong = "a=http://z:1,b=http://b:1"
        let stuck = try claim("new", in: directory, cluster: wrong)
        #expect(try claim("new", in: directory, cluster: wrong) == stuck)
        // Then the right one counts, but not settings that name nobody else, as those without the flag do
        #expect(try claim("new", in: directory, cluster: "b=http://b:1") == stuck)
        let initialMember = try claim("new", in: directory)
        #expect(
            Set(initialMember.initialMembers.flatMap(\.peerURLs)) == ["http://a:1", "http://b:1"])
        #expect(initialMember.identity.clusterID != stuck.identity.clusterID)
        let joined = try claim("existing", in: directory, ask: Cluster().respond)
        #expect(joined.identity == Identity(clusterID: 0xc1, memberID: 7))
        // With data it stays what it is
        try directory.setIdentity(initialMember)
        disk.plant("data/db", [1])
        #expect(try claim("new", in: directory, cluster: wrong) == initialMember)
        #expect(try claim("existing", in: directory) == initialMember)
    }

    // Without this, two that have lost their disks bootstrap an empty cluster as soon as the third, which refuses them,
    // is stopped.
    @Test("bootstrap: a refused initial member does not bootstrap later when no peer is reachable")
    func refusalStays() throws {
        let disk = SimulatedDisk()
        let cluster = Cluster()
        let words = "has already been bootstrapped"
        let refused = try DataDirectory(path: "data", disk: disk)
        let refusal = #expect(throws: NodeError.self) {
            try claim("new", in: refused, ask: cluster.respond)
        }
        #expect(refusal?.description.contains(words) == true)
        #expect(String(decoding: disk.contents("data/REFUSED"), as: UTF8.self).contains(words))
        // When the power fails, and then no peer responds
        let directory = try DataDirectory(path: "data", disk: disk.afterCrash(.nothing))
        let again = #expect(throws: NodeError.self) { try claim("new", in: directory) }
        #expect(again?.description.contains("(data/REFUSED)") == true)
        #expect(try directory.identity() == nil)
        // Then it can still rejoin, and that ends it
        let joined = try claim("existing", in: directory, ask: cluster.respond)
        #expect(joined.identity == Identity(clusterID: 0xc1, memberID: 7))
        #expect(try !directory.wasBootstrapRefused())
    }

    @Test(
        "bootstrap: a refusal counts also if a crash has left the initial member's identity beside it"
    )
    func interruptedRefusal() throws {
        let disk = SimulatedDisk()
        let directory = try DataDirectory(path: "data", disk: disk)
        _ = try claim("new", in: directory)
        disk.plant("data/REFUSED", [])
        #expect(throws: NodeError.self) { try claim("new", in: directory) }
        #expect(try directory.identity() == nil)
    }

    // Without this, it rejoins on top of the data, under a fresh identity.
    @Test("bootstrap: data without an identity file is refused before any peer is queried")
    func identityMissing() throws {
        let disk = SimulatedDisk()
        let directory = try DataDirectory(path: "data", disk: disk)
        disk.plant("data/db", [1])
        var requestCount = 0
        let bootstrapper = Bootstrapper(
            configuration: try loadConfiguration().configuration, directory: directory,
            sendRequest: { _, _, _ in
                requestCount += 1
                return nil
            },
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        let error = #expect(throws: NodeError.self) { try bootstrapper.claim() }
        #expect(error?.description.contains("its identity file is missing") == true)
        #expect(try directory.identity() == nil && requestCount == 0)
    }
}
