// ClusterSearchTests.swift: a member without data: what it persists, and where it asks to join.
// Belongs here: ClusterSearch.swift on a disk in memory. Never here: which order is taken
// (BootstrapParticipantTests.swift).

import Calls
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ClusterSearchTests {
    private let disk = SimulatedDisk()

    private func search(_ directory: DataDirectory) throws -> ClusterSearch? {
        try ClusterSearch(name: "n1", peerURLs: ["http://n1:1"], processNonce: 7, in: directory)
    }

    private func response(_ state: ParticipantResponse.State, cluster: UInt64 = 0)
        -> ParticipantResponse
    {
        .with {
            $0.state = state
            $0.name = "n2"
            $0.clusterID = cluster
        }
    }

    private let order = BootstrapProposal.with {
        $0.processNonce = 7
        $0.members = [2, 1].map { (id: UInt64) in
            .with {
                $0.id = id
                $0.name = "n\(id)"
                $0.peerURLs = ["http://n\(id):1"]
            }
        }
    }

    @Test("search: an accepted bootstrap request is persisted, and ends the search permanently")
    func initialMember() throws {
        let directory = try DataDirectory(path: "data", disk: disk)
        var member = try #require(try search(directory))
        #expect(member.accept(order) != nil, "it has not looked for the others yet")
        #expect(try directory.identity() == nil)
        #expect(member.evaluate(at: [("n2", response(.waiting)), ("n3", nil)]).running.isEmpty)
        #expect(member.accept(order) == nil)
        #expect(member.isInitialMember)
        let stored = try #require(try directory.identity())
        #expect(stored.identity.member == 1)
        #expect(stored.initialMembers.map(\.id) == [1, 2])
        #expect(try search(directory) == nil)
    }

    @Test("search: a removed member never bootstraps, and starts over once it is admitted")
    func removed() throws {
        let directory = try DataDirectory(path: "data", disk: disk)
        let former = StoredIdentity(Identity(clusterID: 3, memberID: 4))
        try directory.setIdentity(former)
        #expect(try search(directory) == nil)
        try directory.noteRemoval()
        var member = try #require(try search(directory))
        #expect(member.response(challenge: Bytes())?.state == .lost)
        _ = member.evaluate(at: [])
        #expect(member.accept(order) != nil)
        var writer = ProtoWriter()
        writer.memberAddResponse(.empty, added: .with { $0.id = 5 }, members: [])
        let reply = ClusterSearch.JoinOutcome(
            .message(writer.take()), of: response(.running, cluster: 3))
        let stored = StoredIdentity(Identity(clusterID: 3, memberID: 5))
        #expect(reply == .joined(stored))
        let own = member.end()
        #expect(member.response(challenge: Bytes()) == nil)
        #expect(member.accept(order) == "n1 belongs to a cluster")
        try own.initialize(as: stored)
        #expect(try directory.identity() == stored)
        #expect(try !directory.wasRemoved())
    }

    @Test("search: no join request is sent if two clusters are seen, or the cluster is complete")
    func sight() throws {
        var member = try #require(try search(DataDirectory(path: "data", disk: disk)))
        let running = response(.running, cluster: 3)
        #expect(
            member.evaluate(at: [("a", nil), ("b", running), ("c", running)]).running == [1, 2])
        let other = response(.running, cluster: 4)
        #expect(member.evaluate(at: [("b", running), ("c", other)]).running.isEmpty)
        let full = RPCStatus(.failedPrecondition, EtcdError.notCapable.rawValue)
        #expect(ClusterSearch.JoinOutcome(.failure(full), of: running) == .full)
        let reply = ClusterSearch.JoinOutcome(.notTaken, of: running)
        #expect(reply == .refused("n2: the cluster has no leader"))
    }
}
