// ReplicaMembersTests.swift: membership requests on their way through batches, commits and restarts.
// Belongs here: one member stepped by hand. Never here: what a request checks (ExecutorClusterTests).
// Source: Rules.md K5; Replication.md, "Membership"; Schema.upgrade.

import Raft
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ReplicaMembersTests {
    private func members(_ rig: ReplicaRig) throws -> [MemberRow] {
        try rig.read { (reader, _) throws(StorageError) in
            try MemberTable(connection: reader.connection).all()
        }
    }

    private static let addLearner = ReplicaRequest.Body.memberAdd(
        MemberAddRequest(peerURLs: ["http://x:1"], isLearner: true), nonce: 1)

    @Test("change: it is published with its response, and is there after a restart")
    func lasting() throws {
        let rig = try ReplicaRig.started()
        rig.send(Self.addLearner)
        rig.turn()
        #expect(try members(rig).count == 1)
        rig.settle()
        #expect(try members(rig).count == 2)
        let again = try ReplicaRig(disk: rig.disk.afterCrash(.nothing))
        again.start()
        again.settle()
        #expect(try members(again) == members(rig))
        #expect(again.replica.tip?.executor.members == (try members(rig)))
    }

    @Test("change: a refused one does not affect the rest of its batch")
    func refused() throws {
        let rig = try ReplicaRig.started()
        let put = rig.send(.put("a", "1"))
        let remove = rig.send(
            .memberRemove(MemberRemoveRequest(id: ReplicaRig.identity.member.rawValue)))
        let add = rig.send(Self.addLearner)
        rig.settle()
        guard case .response? = rig.output.outcome(of: put),
            case .response? = rig.output.outcome(of: add)
        else {
            Issue.record("\(rig.output.outcomes)")
            return
        }
        #expect(
            rig.output.outcome(of: remove)
                == .failure(EtcdError.notEnoughStartedMembers.status))
        #expect(try members(rig).count == 2)
    }

    // If each is a batch of its own, more of them in a row than the stack has space for end the process.
    @Test("change: unauthorized requests cost no batch, however many there are")
    func unauthorized() throws {
        let rig = try ReplicaRig.started()
        let commands: [AuthCommand] = [
            .addUser(AuthUserAddRequest(name: "root")),
            .grantRole(AuthUserRoleRequest(user: "root", role: "root")), .enable,
        ]
        for command in commands { _ = rig.ask(.auth(command)) }
        let before = rig.log.lastIndex
        let changes = (0..<10_000).map { _ in rig.send(Self.addLearner) }
        let root = Principal.user(Caller(name: AuthState.root, revision: 99))
        let put = rig.send(.put("a", "1"), by: root)
        rig.turn()
        #expect(rig.replica.pipeline.count == 1)
        rig.settle()
        #expect(rig.log.lastIndex == before + 1)
        let refused = Outcome.failure(EtcdError.userNameEmpty.status)
        #expect(rig.output.outcome(of: changes[0]) == refused)
        #expect(rig.output.outcomes.count { $0.outcome == refused } == changes.count)
        guard case .response? = rig.output.outcome(of: put) else {
            Issue.record("the put was not taken")
            return
        }
    }

    @Test("upgrade: an older release's store is upgraded before any request is executed")
    func upgrade() throws {
        // Given a store without the table of revision times
        let old = try ReplicaRig.started()
        try #require(old.replica.tip).connection.execute(
            "BEGIN; DROP TABLE revision_time; COMMIT")
        _ = old.ask(.put("a", "1"))
        // Saved with a record that the one before is committed: this release finds the store without the table.
        _ = old.ask(.put("b", "1"))
        _ = try old.read { (reader, _) throws(StorageError) in
            #expect(try !Schema.isCurrent(on: reader.connection))
        }
        // When this release opens it
        let new = try ReplicaRig(disk: old.disk.afterCrash(.nothing))
        #expect(new.pages.committedState.header.revision == 2)
        new.start()
        #expect(new.replica.failure == nil)
        new.settle()
        // Then the table is there, at the revision the store had, and works
        _ = try new.read { (reader, state) throws(StorageError) in
            #expect(try Schema.isCurrent(on: reader.connection))
            #expect((state.revision, state.compacted) == (3, -1))
        }
        #expect(try new.content().keys["a"]?.value == "1")
        guard case .response? = new.ask(Self.addLearner) else {
            Issue.record("\(new.output.outcomes)")
            return
        }
        #expect(try new.integrity() == "ok")
    }
}
