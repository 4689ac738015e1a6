// ClusterTests.swift: three members in one process: replication, forwarding, failover, reads.
// Belongs here: what holds between members. Never here: one member's requests (ReplicaTests.swift).
// Source: Replication.md, "Request forwarding"; Rules.md G4, G7, G8, M9.

import Raft
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ClusterTests {
    private func cluster(_ count: Int = 3) throws -> ClusterWorld {
        let cluster = try ClusterWorld(count)
        _ = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 300)
        return cluster
    }

    private func expectEqual(_ cluster: ClusterWorld) throws {
        let hashes = cluster.rigs.compactMap { $0?.pages.committedState.databaseHash }
        #expect(Set(hashes).count == 1)
        for rig in cluster.rigs.compactMap({ $0 }) { #expect(try rig.integrity() == "ok") }
    }

    @Test("C6: periodic compaction keeps its pace though leaders change more often than it is due")
    func compactionUnderNewLeaders() throws {
        let cluster = try ClusterWorld(3) { $0.autoCompaction = .periodic(.seconds(4)) }
        _ = try #require(cluster.awaitLeader())
        for number in 0..<8 {
            let leader = try #require(cluster.leader)
            _ = cluster.ask(leader, .put("k", "\(number)"))
            _ = cluster.ask(leader, .moveLeader(to: ClusterWorld.member((leader + 1) % 3)))
            cluster.run(milliseconds: 1000)
        }
        #expect(try cluster[0].content().compacted > 1)
    }

    @Test("replication: a put on any member gets its response there and reaches all members")
    func replication() throws {
        let cluster = try cluster()
        for place in 0..<3 {
            guard case .response(let bytes)? = cluster.ask(place, .put("k\(place)", "v")) else {
                Issue.record("member \(place) did not respond")
                return
            }
            let header = try ReceivedHeaderResponse(decoding: bytes).header
            #expect(header.memberID == ClusterWorld.id(place))
        }
        cluster.run(milliseconds: 200)
        for place in 0..<3 {
            #expect(try cluster[place].content().keys.count == 3)
        }
        try expectEqual(cluster)
    }

    @Test("failover: a killed leader is replaced at once, and loses nothing acknowledged")
    func failover() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        let other = (leader + 1) % 3
        #expect(cluster.ask(other, .put("a", "1")) != nil)
        cluster.kill(leader)
        let before = cluster.now
        let next = try #require(cluster.awaitLeader(not: leader))
        #expect(cluster.now - before < 100)
        guard case .response? = cluster.ask(next, .put("b", "2")) else {
            Issue.record("the new leader did not respond")
            return
        }
        try cluster.start(leader, initialMembers: 3)
        cluster.run(milliseconds: 2000)
        for place in 0..<3 {
            #expect(try cluster[place].content().keys.keys.sorted() == ["a", "b"])
        }
        try expectEqual(cluster)
    }

    // Without this, a request to a dead leader stays pending for half a second, and everybody's reads wait behind
    // it.
    @Test("failover: reads pending at a dead leader resume as soon as another is elected")
    func readsGoOn() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        let follower = (leader + 1) % 3
        cluster.isolate(leader)
        let ticket = cluster[follower].send(.readIndex)
        cluster.settle()
        let before = cluster.now
        cluster.kill(leader)
        _ = try #require(cluster.awaitLeader(not: leader))
        cluster.run(milliseconds: 50)
        #expect(cluster[follower].output.isReadable(ticket))
        #expect(cluster.now - before < ReplicaLimits.readRetryMilliseconds / 2)
    }

    // Without this, the leader is deposed for its silence, and what it has done is aborted.
    @Test("failover: heartbeats prevent an election while one request changes many keys")
    func sendsHeartbeats() throws {
        let cluster = try cluster()
        let place = try #require(cluster.leader)
        let leader = cluster[place]
        _ = leader.output.takeTraffic()
        let puts = (0..<3 * ReplicaLimits.changesPerBatchMax).map {
            RequestOp.put(PutRequest(key: Bytes("k\($0)"), value: "v"))
        }
        leader.send(.txn(TxnRequest(success: puts)))
        leader.turn()
        var heartbeats = 0
        for case (_, .message(let bytes)) in leader.output.takeTraffic() {
            let message = try RaftMessageFields(decoding: bytes).message
            let body = try #require(message).body
            if case .append = body { break }
            if case .heartbeat = body { heartbeats += 1 }
        }
        #expect(heartbeats >= 2 * 3)
    }

    // Without this, it lies there until the leader has read all leases and logins: its first commit comes later by as
    // much.
    @Test("failover: a new leader sends its first entry before it opens its writer")
    func firstEntry() throws {
        // Given members that note what has left when one first speaks during a turn
        let cluster = try ClusterWorld(3)
        var first: (isOpen: Bool, isSaving: Bool, traffic: [RigTraffic])?
        for rig in cluster.rigs.compactMap({ $0 }) {
            rig.output.whenSentAtOnce = { [unowned rig] in
                guard first == nil else { return }
                first = (
                    rig.replica.isLeading, !rig.replica.saver.saves.isEmpty,
                    rig.output.traffic.map(\.traffic)
                )
            }
        }
        // When one of them is elected
        _ = try #require(cluster.awaitLeader())
        // Then it had no writer yet, but both others and its own log had the entry
        let found = try #require(first)
        #expect(!found.isOpen && found.isSaving)
        var count = 0
        for case .message(let bytes) in found.traffic {
            let message = try RaftMessageFields(decoding: bytes).message
            if case .append(_, let entries, _)? = message?.body, !entries.isEmpty { count += 1 }
        }
        #expect(count == 2)
    }

    // Without this, it transfers leadership after each long request, and blames its disk (ClusterDiskTests.swift).
    @Test("failover: a leader's disk latency is measured from the end of a long turn")
    func saveAfterLongTurn() throws {
        let cluster = try cluster()
        let place = try #require(cluster.leader)
        let leader = cluster[place]
        let timeout = leader.replica.settings.electionTimeoutMilliseconds
        leader.send(.put("k", "1"))
        leader.turn()
        let end = Tick(milliseconds: leader.now + 2 * timeout)
        #expect(leader.replica.endTurn(now: end))
        #expect(leader.replica.saver.saves.newestRequestedAt == end)
    }

    @Test("failover: requests that wait for a leader are executed by the next one")
    func waitingRequests() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        let other = (leader + 1) % 3
        cluster.isolate(leader)
        cluster.run(milliseconds: 50)
        let ticket = cluster[other].send(.put("w", "1"))
        cluster.run(milliseconds: 4000)
        guard case .response? = cluster[other].output.outcome(of: ticket) else {
            Issue.record("\(String(describing: cluster[other].output.outcome(of: ticket)))")
            return
        }
    }

    // Without this, it waits for another tick, though the one that leads now has refused nothing.
    @Test("failover: requests that the former leader refused go to the next leader at once")
    func lateRefusal() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        let asked = (leader + 1) % 3
        let next = (leader + 2) % 3
        cluster[asked].send(.put("k", "1"))
        cluster[asked].turn(at: cluster.now)
        let sent = cluster[asked].output.takeTraffic()
        _ = cluster.ask(leader, .moveLeader(to: ClusterWorld.member(next)))
        #expect(cluster.leader == next)
        for case (_, .requests(let bytes)) in sent {
            for request in try WireList<ForwardedRequestFields>(decoding: bytes).elements {
                cluster[asked].replica.receivedResponse(
                    ForwardedResponse(sequence: request.sequence, index: 0, content: .notTaken))
            }
        }
        cluster.settle()
        #expect(try cluster[next].content().keys["k"] != nil)
    }

    @Test(
        "a leader that lost its quorum steps down; the next one executes what it could not commit")
    func orphans() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        cluster.isolate(leader)
        let ticket = cluster[leader].send(.put("retried", "1"))
        let next = try #require(cluster.awaitLeader(not: leader))
        #expect(cluster[leader].output.outcome(of: ticket) == nil)
        guard case .response? = cluster.ask(next, .put("kept", "1")) else {
            Issue.record("no response")
            return
        }
        cluster.isolate(leader, false)
        cluster.run(milliseconds: 1000)
        guard case .response? = cluster[leader].output.outcome(of: ticket) else {
            Issue.record("no response")
            return
        }
        for place in 0..<3 {
            #expect(try cluster[place].content().keys.keys.sorted() == ["kept", "retried"])
        }
        try expectEqual(cluster)
    }

    @Test("G7: a linearizable read on a follower waits until it has what was acknowledged")
    func reads() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        let follower = (leader + 1) % 3
        cluster.cuts.insert(ClusterWorld.Link(from: leader, to: follower))
        #expect(cluster.ask(leader, .put("r", "1")) != nil)
        let ticket = cluster[follower].send(.readIndex)
        cluster.run(milliseconds: 100)
        #expect(!cluster[follower].output.isReadable(ticket))
        cluster.cuts = []
        cluster.run(milliseconds: 1500)
        #expect(cluster[follower].output.isReadable(ticket))
        #expect(try cluster[follower].content().keys["r"] != nil)
    }

    // Where the others are far away a request would else wait for a round trip before its own.
    @Test("window: a third batch starts after a delay even without a commit, up to a limit")
    func farQuorum() throws {
        // Given a leader that hears nothing from now on, and whose next heartbeat is not due soon
        let cluster = try ClusterWorld(3) { $0.fastFailover = false }
        let place = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 300)
        let leader = cluster[place]
        while leader.replica.node.ticksUntilDue < ReplicaSettings.ticksPerHeartbeat {
            leader.turn(after: leader.replica.settings.tickMilliseconds)
        }
        for number in 0..<3 {
            leader.send(.put("k", "\(number)"))
            leader.turn()
        }
        // Then the third request waits for that moment, and no longer
        #expect(leader.replica.pipeline.count == 2)
        let batchDelay = ReplicaLimits.extraBatchDelayMilliseconds
        #expect(leader.replica.nextWake == Tick(milliseconds: leader.now + batchDelay))
        leader.turn(after: batchDelay - 1)
        #expect(leader.replica.pipeline.count == 2)
        leader.turn(after: 1)
        #expect(leader.replica.pipeline.count == 3)
        // And at the limit it waits for a response
        for number in 0..<ReplicaLimits.batchesInFlightHighLatencyMax {
            leader.send(.put("k", "\(number)"))
            leader.turn(after: batchDelay)
        }
        #expect(leader.replica.pipeline.count == ReplicaLimits.batchesInFlightHighLatencyMax)
        #expect(leader.replica.backlog.count == 3)
        let wake = try #require(leader.replica.nextWake)
        #expect(wake > Tick(milliseconds: leader.now))
    }

    @Test("saves: a leader's own save wakes it only after a follower has acknowledged")
    func awaitedSaves() throws {
        // Given a leader that has begun a batch, whose disk is slow
        let cluster = try cluster()
        let place = try #require(cluster.leader)
        let other = (place + 1) % 3
        let leader = cluster[place]
        let ticket = leader.send(.put("k", "1"))
        leader.turn()
        #expect(!leader.replica.awaitsSaves)
        #expect(cluster[other].replica.awaitsSaves)
        // When a follower has the entry
        let node = leader.replica.node
        leader.replica.received(
            Message(
                from: MemberID(ClusterWorld.id(other)), to: node.id, term: node.term,
                body: .appendAccepted(match: node.last.index)))
        // Then the save commits it
        #expect(leader.replica.awaitsSaves)
        #expect(leader.output.outcome(of: ticket) == nil)
        leader.save()
        #expect(leader.output.outcome(of: ticket) != nil)
    }

    // Without this, followers show none, and the leader shows batches, however many requests are in them.
    @Test("pending proposals are counted once, by the member that received them")
    func pendingProposals() throws {
        // Given a leader whose messages reach no peer
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        let followers = [(leader + 1) % 3, (leader + 2) % 3]
        for follower in followers {
            cluster.cuts.insert(ClusterWorld.Link(from: leader, to: follower))
        }
        // When it is asked for two puts, and for three by another member
        for number in 0..<2 { cluster[leader].send(.put("l\(number)", "v")) }
        for number in 0..<3 { cluster[followers[0]].send(.put("f\(number)", "v")) }
        cluster.settle()
        // Then each shows its own, until they complete
        func pending() -> [Int] {
            [leader, followers[0], followers[1]].map { cluster[$0].status.replica.pendingProposals }
        }
        #expect(pending() == [2, 3, 0])
        cluster.cuts = []
        cluster.run(milliseconds: 1500)
        #expect(pending() == [0, 0, 0])
    }

    @Test("watches: a follower delivers the events of each revision, in order")
    func followerEvents() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        let follower = (leader + 1) % 3
        cluster[follower].send(.subscribe(true))
        cluster.settle()
        for number in 0..<20 { _ = cluster.ask(number % 3, .put("e\(number % 5)", "\(number)")) }
        cluster.run(milliseconds: 200)
        var values: [String] = []
        for case (_, .events(let batch)) in cluster[follower].output.messages {
            values += batch.events.map { String(decoding: $0.value.array, as: UTF8.self) }
        }
        #expect(values == (0..<20).map(String.init))
    }

    // Without this, a step of the compaction that runs takes the first of two changes away before followers have read
    // it.
    @Test("watches: a follower has the events of changes that their own batch compacts")
    func compactedEvents() throws {
        // Given a watch on a follower, and a compaction of which the last step is due soon
        let cluster = try ClusterWorld(3) { $0.compactionBatchLimit = 20 }
        let leader = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 300)
        let follower = cluster[(leader + 1) % 3]
        follower.send(.subscribe(true))
        cluster.settle()
        for number in 0..<30 { _ = cluster.ask(leader, .put("k", "\(number)")) }
        let revision = cluster[leader].status.published.revision
        _ = cluster.ask(leader, .compact(CompactionRequest(revision: revision)))
        let isDone = try cluster[leader].read { (reader, _) throws(StorageError) in
            try MetaTable(connection: reader.connection).hasRemovedRows(through: revision)
        }
        #expect(!isDone)
        // When two changes of a key come in one batch with a compaction of the first
        for value in ["a", "b"] { cluster[leader].send(.put("k", value)) }
        cluster[leader].send(.compact(CompactionRequest(revision: revision + 2)))
        cluster[leader].turn(after: 20)
        cluster.run(milliseconds: 200)
        // Then the follower reports both
        #expect(try cluster[leader].content().compacted == revision + 2)
        var revisions: [Int64] = []
        for case (_, .events(let batch)) in follower.output.messages {
            revisions += batch.events.map(\.record.revision.main)
        }
        #expect(revisions == Array(2...revision + 2))
    }

    @Test("M9: leadership moves to the requested member, and no write fails")
    func moveLeader() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        let target = (leader + 2) % 3
        let writes = (0..<3).map { place in (place, cluster[place].send(.put("m\(place)", "1"))) }
        let move = cluster[leader].send(.moveLeader(to: ClusterWorld.member(target)))
        cluster.run(milliseconds: 500)
        #expect(cluster[leader].output.outcome(of: move) == .response([]))
        #expect(cluster.leader == target)
        for (place, ticket) in writes {
            guard case .response? = cluster[place].output.outcome(of: ticket) else {
                Issue.record("member \(place): the write failed")
                continue
            }
        }
        #expect(
            cluster.ask(leader, .moveLeader(to: ClusterWorld.member(leader)))
                == .failure(EtcdError.notLeader.status))
        #expect(
            cluster.ask(target, .moveLeader(to: 77))
                == .failure(EtcdError.badLeaderTransferee.status))
    }

    // Without this, the second of two identical requests fails with a bad transferee error.
    @Test("M9: a request during a leadership transfer gets its result when the transfer ends")
    func movesTogether() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        let target = (leader + 1) % 3
        let other = (leader + 2) % 3
        let tickets = [target, target, other].map {
            cluster[leader].send(.moveLeader(to: ClusterWorld.member($0)))
        }
        cluster.run(milliseconds: 500)
        #expect(cluster.leader == target)
        let outcomes = tickets.map { cluster[leader].output.outcome(of: $0) }
        #expect(outcomes[0] == .response([]))
        #expect(outcomes[1] == .response([]))
        #expect(outcomes[2] == .failure(EtcdError.leaderTransferTimeout.status))
    }

    @Test("M9: a transfer to a voter that is down times out; it is not a bad transferee")
    func moveToDeadMember() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        let target = (leader + 1) % 3
        cluster.kill(target)
        cluster.run(milliseconds: 3000)
        #expect(
            cluster.ask(leader, .moveLeader(to: ClusterWorld.member(target)))
                == .failure(EtcdError.leaderTransferTimeout.status))
        #expect(cluster.leader == leader)
    }

    @Test("restart of all members at once: every acknowledged write is there")
    func restartOfAll() throws {
        let cluster = try cluster()
        for number in 0..<10 {
            guard case .response? = cluster.ask(number % 3, .put("k\(number)", "v")) else {
                Issue.record("no response")
                return
            }
        }
        for place in 0..<3 { cluster.kill(place) }
        for place in 0..<3 { try cluster.start(place, initialMembers: 3) }
        _ = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 500)
        for place in 0..<3 { #expect(try cluster[place].content().keys.count == 10) }
        try expectEqual(cluster)
    }
}
