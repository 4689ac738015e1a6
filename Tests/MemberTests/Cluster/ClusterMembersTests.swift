// ClusterMembersTests.swift: members that come, go, lag and are corrupt, in one process.
// Belongs here: what the replicas of a cluster do about it. Never here: rules of one request
// (ReplicaMembersTests.swift).
// Source: Rules.md K2-K6, K9; Raft paper §6; Replication.md, "Membership".

import Raft
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ClusterMembersTests {
    private static func settled(_ count: Int = 3) throws -> ClusterWorld {
        let cluster = try ClusterWorld(count)
        _ = try #require(cluster.awaitLeader())
        // Long enough for contacts to count in a membership change (K3).
        cluster.run(milliseconds: 6000)
        return cluster
    }

    /// Adds a member as the leader names it, and starts it.
    private static func add(
        _ cluster: ClusterWorld, isLearner: Bool
    ) throws -> (place: Int, id: UInt64) {
        let leader = try #require(cluster.leader)
        let place = cluster.rigs.count
        let request = MemberAddRequest(
            peerURLs: ClusterWorld.row(place).peerURLs, isLearner: isLearner)
        guard case .response(let bytes)? = cluster.ask(leader, .memberAdd(request, nonce: 9)) else {
            let seen = cluster[leader].output.outcomes.last
            throw StorageError.busy(what: "the member was not added: \(String(describing: seen))")
        }
        let added = try MemberAddResponse(decoding: bytes).added
        #expect(try cluster.join(id: added.id) == place)
        cluster.run(milliseconds: 1500)
        return (place, added.id)
    }

    private static func voters(_ rig: ReplicaRig) -> Int {
        rig.replica.node.membership.voters.count
    }

    @Test("K9: every member persists its own name and URLs")
    func publishing() throws {
        let cluster = try ClusterWorld(3)
        _ = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 1000)
        for rig in cluster.rigs.compactMap({ $0 }) {
            #expect(rig.replica.members.published.rows.count == 3)
            for (place, row) in rig.replica.members.published.rows.enumerated() {
                #expect(row.clientURLs == ["http://127.0.0.1:\(3380 + place)"])
            }
        }
    }

    @Test(
        "a single node remembers after a crash that its first peer started",
        arguments: [false, true])
    func firstPeerIsDurable(isLearner: Bool) throws {
        let cluster = try Self.settled(1)
        let (place, id) = try Self.add(cluster, isLearner: isLearner)
        cluster.kill(place)
        cluster.kill(0)
        let restarted = try ReplicaRig(disk: cluster.disk(of: 0))
        let rows = try restarted.read { (reader, _) throws(StorageError) in
            try MemberTable(connection: reader.connection).all()
        }
        #expect(rows.first { $0.id == id }?.clientURLs.isEmpty == false)
    }

    @Test("K10: a new leader marks its table stale until an entry of its own term commits")
    func tableOfNewLeader() throws {
        let cluster = try ClusterWorld(3)
        let old = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 1000)
        // Given an election after which the first entry takes a while
        for place in 0..<3 where place != old { cluster.writeMilliseconds[place] = 100 }
        cluster.kill(old)
        for _ in 0..<400 where cluster.leader == nil { cluster.run(milliseconds: 25) }
        let new = try #require(cluster.leader)
        let identity = Identity(clusterID: 0xc1, memberID: ClusterWorld.id(new))
        let rows = cluster[new].replica.members.published.rows
        let directory = PeerDirectory(
            rows, ownID: identity.member, isBootstrapping: false, status: cluster[new].status)
        directory.set(rows, removed: [])
        #expect(directory.respond(to: BootstrapRequest(), by: identity)?.mayBeStale == true)
        #expect(cluster.awaitLeader() == new)
        #expect(directory.respond(to: BootstrapRequest(), by: identity)?.mayBeStale == false)
    }

    @Test("K2, K6: a learner gets everything and has no vote, until it is promoted")
    func learner() throws {
        let cluster = try Self.settled()
        let leader = try #require(cluster.leader)
        guard case .response? = cluster.ask(leader, .put("before", "1")) else {
            Issue.record("no response")
            return
        }
        let (place, id) = try Self.add(cluster, isLearner: true)
        #expect(cluster[place].status.raft.isLearner)
        #expect(try cluster[place].content().keys["before"] != nil)
        #expect(Self.voters(cluster[place]) == 3)
        let outcome = cluster.ask((leader + 1) % 3, .memberPromote(MemberPromoteRequest(id: id)))
        guard case .response? = outcome else {
            Issue.record("the promotion failed: \(String(describing: outcome))")
            return
        }
        cluster.run(milliseconds: 300)
        #expect(!cluster[place].status.raft.isLearner)
        for rig in cluster.rigs.compactMap({ $0 }) { #expect(Self.voters(rig) == 4) }
    }

    @Test("K5: a removed member is notified, and the others continue without it")
    func removal() throws {
        let cluster = try Self.settled()
        let leader = try #require(cluster.leader)
        let gone = (leader + 1) % 3
        let request = MemberRemoveRequest(id: ClusterWorld.id(gone))
        guard case .response? = cluster.ask(leader, .memberRemove(request)) else {
            Issue.record("the removal failed")
            return
        }
        cluster.run(milliseconds: 500)
        #expect(cluster[gone].output.reports.contains(.removed))
        #expect(Self.voters(cluster[leader]) == 2)
        guard case .response? = cluster.ask(leader, .put("after", "1")) else {
            Issue.record("no response")
            return
        }
    }

    /// Has the leader transfer leadership to another member.
    private static func transferLeadership(_ cluster: ClusterWorld, to next: Int) throws {
        let leader = try #require(cluster.leader)
        _ = cluster.ask(leader, .moveLeader(to: ClusterWorld.member(next)))
        #expect(cluster.leader == next)
    }

    @Test("K3: a new leader knows which peers are connected, and keeps a voter that is needed")
    func removalUnderNewLeader() throws {
        let cluster = try Self.settled()
        let old = try #require(cluster.leader)
        cluster.kill((old + 1) % 3)
        let next = (old + 2) % 3
        try Self.transferLeadership(cluster, to: next)
        let remove = ReplicaRequest.Body.memberRemove(MemberRemoveRequest(id: ClusterWorld.id(old)))
        #expect(cluster.ask(next, remove) == .failure(EtcdError.unhealthy.status))
        guard case .response? = cluster.ask(next, .put("after", "1")) else {
            Issue.record("no response")
            return
        }
    }

    @Test("K3: a membership change is accepted right after a leadership transfer or a crash")
    func promptChanges() throws {
        let cluster = try Self.settled(4)
        let old = try #require(cluster.leader)
        let next = (old + 1) % 4
        try Self.transferLeadership(cluster, to: next)
        for gone in [(old + 2) % 4, old] {
            if gone == old { cluster.kill(old) }
            let request = MemberRemoveRequest(id: ClusterWorld.id(gone))
            guard case .response? = cluster.ask(next, .memberRemove(request)) else {
                Issue.record("\(cluster[next].output.outcomes)")
                return
            }
        }
    }

    @Test("K5: a removed leader is succeeded by another member")
    func removalOfTheLeader() throws {
        let cluster = try Self.settled()
        let leader = try #require(cluster.leader)
        let request = MemberRemoveRequest(id: ClusterWorld.id(leader))
        guard case .response? = cluster.ask((leader + 1) % 3, .memberRemove(request)) else {
            Issue.record("the removal failed")
            return
        }
        let next = try #require(cluster.awaitLeader(not: leader))
        #expect(Self.voters(cluster[next]) == 2)
        #expect(cluster[leader].output.reports.contains(.removed))
        guard case .response? = cluster.ask(next, .put("after", "1")) else {
            Issue.record("no response")
            return
        }
    }

    @Test("K4: a single node commits alone until the new voter has caught up, then needs its ack")
    func growing() throws {
        let cluster = try ClusterWorld(1)
        _ = try #require(cluster.awaitLeader())
        #expect(cluster[0].status.raft.leadsAsSoleVoter)
        let (place, _) = try Self.add(cluster, isLearner: false)
        cluster.run(milliseconds: 1000)
        #expect(!cluster[0].status.raft.leadsAsSoleVoter)
        #expect(Self.voters(cluster[place]) == 2)
        guard case .response? = cluster.ask(place, .put("two", "1")) else {
            Issue.record("no response")
            return
        }
        cluster.isolate(place)
        #expect(cluster.ask(0, .put("alone", "1"), within: 500) == nil)
    }

    @Test("K4: a voter that is added while another is gone needs no vote of its own to join")
    func growingWithoutOne() throws {
        let cluster = try ClusterWorld(3) { $0.executor.strictReconfigCheck = false }
        let leader = try #require(cluster.awaitLeader())
        cluster.kill((leader + 1) % 3)
        let request = MemberAddRequest(peerURLs: ClusterWorld.row(3).peerURLs)
        guard case .response(let bytes)? = cluster.ask(leader, .memberAdd(request, nonce: 9)),
            case .response? = cluster.ask(leader, .put("meanwhile", "1"))
        else {
            Issue.record("\(cluster[leader].output.outcomes)")
            return
        }
        let place = try cluster.join(id: MemberAddResponse(decoding: bytes).added.id)
        cluster.run(milliseconds: 3000)
        #expect(Self.voters(cluster[place]) == 4 && !cluster[place].status.raft.isLearner)
        #expect(try cluster[place].content().keys["meanwhile"] != nil)
    }

    @Test("rejoin: a member that lost its disk comes back under a fresh id and votes again")
    func replacement() throws {
        let cluster = try Self.settled()
        let leader = try #require(cluster.leader)
        let lost = (leader + 1) % 3
        _ = cluster.ask(leader, .put("kept", "1"))
        cluster.kill(lost)
        cluster.run(milliseconds: 4000)
        let request = MemberReplaceRequest(oldID: ClusterWorld.id(lost), name: "m\(lost)")
        guard case .response(let bytes)? = cluster.ask(leader, .memberReplace(request, nonce: 3))
        else {
            Issue.record("the replacement failed: \(cluster[leader].output.outcomes)")
            return
        }
        let added = try MemberAddResponse(decoding: bytes).added
        let place = try cluster.join(id: added.id)
        cluster.run(milliseconds: 4000)
        #expect(Self.voters(cluster[leader]) == 3)
        #expect(!cluster[place].status.raft.isLearner)
        #expect(try cluster[place].content().keys["kept"] != nil)
    }

    @Test("corruption: applying stops at a corrupt page, and a copy is requested")
    func corruption() throws {
        let cluster = try Self.settled()
        let leader = try #require(cluster.leader)
        let sick = (leader + 1) % 3
        for number in 0..<50 { _ = cluster.ask(leader, .put("k\(number)", "value")) }
        while try !cluster[sick].checkpointStep(pages: 64) { cluster.settle() }
        cluster.kill(sick)
        let pages = cluster.disk(of: sick).contents("data/db").count / 4096
        for page in 1..<pages { cluster.disk(of: sick).flipBit("data/db", offset: page * 4096 + 9) }
        try cluster.start(sick, initialMembers: 3)
        cluster.run(milliseconds: 500)
        for number in 0..<50 { _ = cluster.ask(leader, .put("k\(number)", "new")) }
        cluster.run(milliseconds: 1500)
        let rig = cluster[sick]
        guard case .pages(let found)? = rig.replica.corruption else {
            Issue.record("\(String(describing: rig.replica.corruption)), \(rig.output.reports)")
            return
        }
        #expect(!found.isEmpty)
        // An alarm of this member alone: CORRUPT would end the writes of all.
        #expect(rig.status.corruption.hasLocalCorruption && rig.status.published.alarmKinds == 0)
        #expect(!cluster[leader].status.corruption.hasLocalCorruption)
        #expect(rig.output.repairs.contains(.pages(found)))
        #expect(rig.replica.failure == nil)
        // The others are not held up.
        guard case .response? = cluster.ask(leader, .put("on", "1")) else {
            Issue.record("no response")
            return
        }
        // Applying the remaining entries requires a restart.
        rig.replica.pagesRepaired(Set(found), remaining: [])
        #expect(rig.output.reports.contains(.repaired(restarts: true)))
    }

    @Test("corruption: a member resumes once its pages are repaired")
    func repairedPages() throws {
        let cluster = try Self.settled()
        let leader = try #require(cluster.leader)
        let rig = cluster[(leader + 1) % 3]
        let error = StorageError.corruptPage(page: 3, reason: "test")
        rig.replica.integrity.noteCorruption(.pages([3, 9]), because: error)
        // 12 was found beside them, and the one asked had no good copy of it.
        rig.replica.pagesRepaired([9, 200], remaining: [3, 12])
        #expect(
            rig.replica.corruption == .pages([3, 12]) && rig.status.corruption.hasLocalCorruption)
        rig.replica.pagesRepaired([3, 12], remaining: [])
        #expect(rig.replica.corruption == nil && !rig.status.corruption.hasLocalCorruption)
        #expect(rig.output.reports.contains(.repaired(restarts: false)))
        let asked = rig.output.repairs.count
        cluster.run(milliseconds: 3000)
        #expect(rig.output.repairs.count == asked)
        // The location of the difference is unknown, so no single page repairs it.
        rig.replica.integrity.noteCorruption(.everything, because: error)
        rig.replica.pagesRepaired([3], remaining: [])
        #expect(rig.replica.corruption == .everything)
    }

    /// From scenario corruption, seed 8000056: without this, each second attempt comes too soon after the last to be
    /// begun, and so the third member is never asked; leadership alternates between the two that are corrupt.
    @Test("corruption: peers are asked in rotation, and an intact member becomes leader")
    func twoCorruptMembers() throws {
        let cluster = try Self.settled()
        let error = StorageError.corruptPage(page: 3, reason: "test")
        for place in 0..<2 {
            cluster[place].output.refusesRepairs = true
            cluster[place].replica.integrity.noteCorruption(.pages([3]), because: error)
        }
        cluster.run(milliseconds: 20_000)
        #expect(cluster.leader == 2)
        let rig = cluster[0]
        let transferCount = rig.output.reports.count {
            if case .transferringLeadership = $0 { true } else { false }
        }
        #expect(transferCount <= 2)
        // What was not begun is no attempt.
        #expect(rig.replica.integrity.repair.attempts == 0)
        rig.output.refusesRepairs = false
        cluster.run(milliseconds: 5000)
        #expect(rig.output.repairSources.starts(with: [2, 1, 2, 1].map(ClusterWorld.id)))
    }

    @Test("corruption: a single node has no peer to repair from, and raises CORRUPT")
    func corruptSingleNode() throws {
        let rig = try ReplicaRig.started()
        let error = StorageError.corruptPage(page: 3, reason: "test")
        rig.replica.integrity.noteCorruption(.pages([3]), because: error)
        rig.settle(after: 100)
        #expect(rig.output.reports.contains(.corrupt(error)))
        #expect(rig.status.corruption.hasLocalCorruption)
        #expect(rig.ask(.put("k", "v")) == .failure(EtcdError.corrupt.status))
    }

    @Test(
        "divergence: a member whose intact database does not fit its log stops, and repairs nothing"
    )
    func corruptionBeforeStart() throws {
        func checkpointed(_ value: String) throws -> ReplicaRig {
            let rig = try ReplicaRig.started()
            // A peer that may have an intact copy
            let learner = MemberAddRequest(peerURLs: ["http://x:1"], isLearner: true)
            _ = rig.ask(.memberAdd(learner, nonce: 1))
            _ = rig.ask(.put("a", value))
            while try !rig.checkpointStep(pages: 64) { rig.settle() }
            return rig
        }
        let rig = try checkpointed("1")
        let other = try checkpointed("2")
        let checkpoint = rig.pages.checkpointState
        try #require(checkpoint.index == other.pages.checkpointState.index)
        for number in 0..<3 { _ = rig.ask(.put("b", "\(number)")) }
        let disk = rig.disk.afterCrash(.everything)
        for name in ["db", "db.pages", "db.meta"] {
            disk.plant("data/\(name)", other.disk.contents("data/\(name)"))
        }
        let again = try ReplicaRig(disk: disk)
        #expect(again.store.recovered.hardState.commit > checkpoint.index)
        #expect(again.pages.committedState.index == checkpoint.index)
        again.start()
        again.settle()
        #expect("\(again.replica.failure as Any)".contains("log divergence"))
        #expect(again.replica.corruption == nil && again.output.repairs.isEmpty)
    }

    // Without this, it stalls, says that it is ready, and serves what was true at the last checkpoint.
    @Test("corruption: a single node that cannot replay its log exits, and names the page")
    func corruptionInRedo() throws {
        let rig = try ReplicaRig.started()
        let value = String(repeating: "v", count: 1000)
        for number in 0..<20 { _ = rig.ask(.put("k\(number)", value)) }
        while try !rig.checkpointStep(pages: 64) { rig.settle() }
        _ = rig.ask(.put("k7", "new"))
        var disk = rig.disk.afterCrash(.everything)
        let pages = disk.contents("data/db").count / 4096
        var ended = 0
        for page in 1..<pages {
            disk.flipBit("data/db", offset: page * 4096 + 9)
            let again = try ReplicaRig(disk: disk)
            again.start()
            again.settle()
            if let failure = again.replica.failure {
                ended += 1
                #expect("\(failure)".contains("page \(page + 1) of the database file"))
                #expect("\(failure)".contains("restore a backup"))
            }
            // A member that cannot read its member table assumes that it has peers
            #expect(
                !again.replica.integrity.repair.isStalled
                    || again.replica.node.membership.members.isEmpty)
            disk = disk.afterCrash(.everything)
            disk.flipBit("data/db", offset: page * 4096 + 9)
        }
        #expect(ended > 0)
    }

    @Test(
        "corruption: a follower that can't read events from its history continues, and is repaired")
    func corruptHistory() throws {
        let cluster = try Self.settled()
        let leader = try #require(cluster.leader)
        let sick = (leader + 1) % 3
        let value = String(repeating: "v", count: 1000)
        for number in 0..<40 { _ = cluster.ask(leader, .put("k\(number)", value)) }
        while try !cluster[sick].checkpointStep(pages: 64) { cluster.settle() }
        let pages = cluster.disk(of: sick).contents("data/db").count / 4096
        var found = 0
        for page in 1..<pages {
            cluster.kill(sick, .everything)
            cluster.disk(of: sick).flipBit("data/db", offset: page * 4096 + 9)
            try cluster.start(sick, initialMembers: 3)
            cluster[sick].send(.subscribe(true))
            cluster.run(milliseconds: 500)
            _ = cluster.ask(leader, .put("after", "\(page)"))
            cluster.run(milliseconds: 500)
            #expect(cluster[sick].replica.failure == nil, "page \(page + 1)")
            if let corruption = cluster[sick].replica.corruption {
                found += 1
                #expect(corruption == .pages([UInt32(page) + 1]))
            }
            cluster.disk(of: sick).flipBit("data/db", offset: page * 4096 + 9)
        }
        #expect(found > 0)
    }

    @Test("corruption: a corrupt page found while sending it to a peer is repaired too")
    func corruptionFoundBySender() throws {
        let cluster = try Self.settled()
        let leader = try #require(cluster.leader)
        let sick = (leader + 1) % 3
        for number in 0..<40 {
            _ = cluster.ask(leader, .put("k\(number)", String(repeating: "v", count: 1000)))
        }
        while try !cluster[sick].checkpointStep(pages: 64) { cluster.settle() }
        cluster.kill(sick, .everything)
        let page = UInt32(cluster.disk(of: sick).contents("data/db").count / 4096 - 2)
        cluster.disk(of: sick).flipBit("data/db", offset: Int(page - 1) * 4096 + 9)
        try cluster.start(sick, initialMembers: 3)
        cluster.run(milliseconds: 500)
        #expect(cluster[sick].replica.corruption == nil)
        let source = try cluster[sick].pages.openSnapshotSource(for: .empty)
        #expect(throws: StorageError.self) { while try source.next(bytesMax: 1 << 20) != nil {} }
        cluster.run(milliseconds: 500)
        #expect(cluster[sick].replica.corruption == .pages([page]))
        #expect(cluster[sick].output.repairs.contains(.pages([page])))
    }

    // From scenario corruption, seed 4007488: SQLite takes a free page without reading it. Without this, nothing
    // records that its old bytes are bad, and each batch that takes it fails until a scrub comes by.
    @Test("corruption: a corrupt free page is reported by the first batch that allocates it")
    func corruptFreePage() throws {
        let rig = try ReplicaRig.started()
        let value = String(repeating: "v", count: 3000)
        for number in 0..<20 { _ = rig.ask(.put("k\(number)", value)) }
        for number in 0..<20 {
            let key = Bytes(Array("k\(number)".utf8))
            _ = rig.ask(.deleteRange(DeleteRangeRequest(key: key)))
        }
        let revision = try rig.content().revision
        _ = rig.ask(.compact(CompactionRequest(revision: revision)))
        for _ in 0..<20 { rig.settle(after: 10) }
        while try !rig.checkpointStep(pages: 64) { rig.settle() }
        #expect(rig.pages.statistics().freePages > 10)
        var takenUnread = 0
        for page in 2...rig.pages.committedState.pageCount {
            let again = try rig.restarted(corrupting: page)
            guard again.replica.corruption == nil else { continue }
            let outcome = again.ask(.put("new", String(repeating: "n", count: 20_000)))
            guard outcome == .failure(EtcdError.corrupt.status) else { continue }
            let error = StorageError.corruptPage(
                page: page, reason: "the file's bytes do not match their checksum")
            #expect(again.replica.corruption == .pages([page]))
            #expect(again.output.reports.contains(.corrupt(error)))
            if again.output.reports.contains(.requestFailed(error)) { takenUnread += 1 }
        }
        #expect(takenUnread > 0)
    }
}
