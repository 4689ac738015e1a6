// ClusterFaultTests.swift: what a restart, a stale leader, a cut log or hostile bytes must not bring about.
// Belongs here: regressions between members, each with its story. Never here: the usual course
// (ClusterTests.swift).
// Source: Architecture.md, "Invariants"; Rules.md G12, K9, L12; Docs.docc/Raft.md, "Bounds".

import Raft
import SimulationDisk
import Storage
import Testing
import Transport

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ClusterFaultTests {
    private func cluster(
        _ adjust: @escaping (inout ReplicaSettings) -> Void = { _ in }
    ) throws -> (ClusterWorld, leader: Int) {
        let cluster = try ClusterWorld(3, adjust)
        _ = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 300)
        return (cluster, try #require(cluster.leader))
    }

    private static func request(_ key: String) -> ReplicaRequest {
        ReplicaRequest(origin: .replica, body: .put(key, "1"), byteCount: 8)
    }

    // Two members may lose their disks while the third is down, and bootstrap again with the same flags: same ids
    // everywhere. Without this, the third one's data is "repaired" to theirs when it comes back.
    @Test("K10: a member with data accepts nothing from a cluster bootstrapped without it")
    func bootstrappedAgain() throws {
        let (cluster, _) = try cluster()
        for number in 0..<20 { #expect(cluster.ask(0, .put("old", "\(number)")) != nil) }
        cluster.run(milliseconds: 300)
        cluster.kill(2)
        for place in 0..<2 { try cluster.lose(place) }
        for place in 0..<2 { try cluster.start(place, initialMembers: 3) }
        _ = try #require(cluster.awaitLeader())
        #expect(cluster.ask(0, .put("new", "1")) != nil)
        // In a term that the third has never seen, they would win any election.
        for _ in 0..<3 {
            _ = cluster.ask(0, .moveLeader(to: ClusterWorld.member(1)))
            _ = cluster.ask(1, .moveLeader(to: ClusterWorld.member(0)))
        }
        cluster.run(milliseconds: 300)
        try cluster.start(2, initialMembers: 3)
        cluster.run(milliseconds: 5000)
        #expect(try cluster[2].content().keys.keys.sorted() == ["old"])
        #expect(try cluster[0].content().keys.keys.sorted() == ["new"])
        #expect(cluster.ask(1, .put("new", "2")) != nil)
        #expect(cluster.snapshotFetches.isEmpty)
        for place in 0..<3 {
            let reports = cluster[place].output.reports
            #expect(reports.contains { if case .otherIncarnation = $0 { true } else { false } })
            #expect(!reports.contains { if case .corrupt = $0 { true } else { false } })
        }
    }

    // Without this, a routine restart of the healthy leader makes the member with the full disk the leader, and nobody
    // can write.
    @Test(
        "disk full: a leader transfers leadership to a member with space, even right after a transfer"
    )
    func fullLeader() throws {
        let (cluster, leader) = try cluster()
        let full = (leader + 1) % 3
        let disk = cluster[full].disk
        disk.setCapacity(disk.usedBytes + DiskSpaceMonitor.reserveBytes - 1)
        cluster.run(milliseconds: 1000)
        _ = cluster.ask(leader, .moveLeader(to: ClusterWorld.member(full)))
        cluster.run(milliseconds: 3000)
        #expect(cluster.leader != full)
        #expect(cluster.ask(leader, .put("a", "1")) != .failure(EtcdError.noSpace.status))
        #expect(try cluster[leader].content().keys.keys.sorted() == ["a"])
    }

    // Without this, a leader that has space takes all that comes, until the others have no space for a deletion.
    @Test(
        "disk full: without a quorum that has space, any leader refuses writes but allows deletions"
    )
    func fullFollowers() throws {
        let (cluster, leader) = try cluster()
        _ = cluster.ask(leader, .put("a", "1"))
        for place in 0..<3 where place != leader {
            let disk = cluster[place].disk
            disk.setCapacity(disk.usedBytes + DiskSpaceMonitor.reserveBytes - 1)
        }
        cluster.run(milliseconds: 2000)
        #expect(cluster.leader == leader)
        #expect(cluster.ask(leader, .put("b", "1")) == .failure(EtcdError.noSpace.status))
        _ = cluster.ask(leader, .delete("a"))
        #expect(try cluster[leader].content().keys.isEmpty)
        #expect(cluster[leader].status.published.alarmKinds == 1 << 1)
        cluster[(leader + 1) % 3].disk.setCapacity(.max)
        cluster.run(milliseconds: 2000)
        #expect(cluster.ask(leader, .put("b", "1")) != .failure(EtcdError.noSpace.status))
        #expect(cluster[leader].status.published.alarmKinds == 0)
    }

    // Without this, a member that restarts counts its requests from 1 again, and the leader's late response to a
    // request from before the restart acknowledges another one, which has not been executed.
    @Test("forwarding: a response to a request from before a restart matches no new request")
    func sequences() {
        var before = ForwardTable(seed: 1)
        var after = ForwardTable(seed: 2)
        let old = before.add(Self.request("a"), leader: 1).sequence
        let new = after.add(Self.request("b"), leader: 1).sequence
        #expect(old != new)
        #expect(after.take(old) == nil)
        #expect(after.take(new) != nil)
        #expect(ForwardTable(seed: .max).count == 0)
    }

    // Without this, a leader serves renewals from memory as long as it takes itself for the leader. A client cut off
    // with it believes in a lease that the next leader revokes.
    @Test("L12: a partitioned leader does not acknowledge a lease renewal")
    func staleRenewal() throws {
        let (cluster, leader) = try cluster()
        let grant = ReplicaRequest.Body.leaseGrant(LeaseGrantRequest(ttl: 60, id: 5))
        guard case .response? = cluster.ask(leader, grant) else {
            Issue.record("no lease")
            return
        }
        let renewal = ReplicaRequest.Body.leaseKeepAlive(LeaseKeepAliveRequest(id: 5))
        guard case .response? = cluster.ask(leader, renewal) else {
            Issue.record("a leader that is heard did not renew the lease")
            return
        }
        cluster.isolate(leader)
        let ticket = cluster[leader].send(renewal)
        cluster.settle()
        #expect(cluster[leader].output.outcome(of: ticket) == nil)
        _ = try #require(cluster.awaitLeader(not: leader))
        cluster.run(milliseconds: 3000)
        #expect(cluster[leader].output.outcome(of: ticket) == nil)
    }

    @Test("L5: a partitioned leader lists leases from its local state")
    func ownLeases() throws {
        let (cluster, leader) = try cluster()
        #expect(cluster.ask(leader, .leaseGrant(LeaseGrantRequest(ttl: 60, id: 5))) != nil)
        cluster.isolate(leader)
        let ticket = cluster[leader].send(.leaseLeases)
        cluster.settle()
        guard case .response(let message)? = cluster[leader].output.outcome(of: ticket) else {
            Issue.record("no list")
            return
        }
        // Field 2 with the id 5 in it.
        #expect(message.suffix(4) == [0x12, 2, 8, 5])
    }

    @Test("coalescing: keep-alives that wait for a round of heartbeats are counted as reads are")
    func gatheredRenewals() throws {
        let (cluster, leader) = try cluster()
        for _ in 0..<20 {
            cluster[leader].send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
        }
        cluster.settle()
        #expect(cluster[leader].replica.reads.coalescer.lastGroupSize == 20)
    }

    // A follower's request proves that the leader led when it was sent. The leader may stall, and its response come
    // after another one was elected and has revoked the lease.
    @Test("L12: a response from a deposed leader is ignored")
    func lateRenewal() throws {
        let (cluster, leader) = try cluster()
        let grant = ReplicaRequest.Body.leaseGrant(LeaseGrantRequest(ttl: 60, id: 5))
        #expect(cluster.ask(leader, grant) != nil)
        let place = (leader + 1) % 3
        let follower = cluster[place]
        let renewal = ReplicaRequest.Body.leaseKeepAlive(LeaseKeepAliveRequest(id: 5))
        let ticket = follower.send(renewal)
        let late = try cluster.holdResponses(of: leader, to: place)
        #expect(late.count == 1, "the leader responds at once: the request proves that it leads")
        cluster.isolate(leader)
        _ = try #require(cluster.awaitLeader(not: leader))
        // The next leader was asked as well: its response is the only one.
        cluster.run(milliseconds: 100)
        #expect(follower.output.outcome(of: ticket) != nil)
        late.forEach(follower.replica.receivedResponse)
        follower.turn(at: cluster.now)
        #expect(follower.output.outcomes.count { $0.ticket == ticket } == 1)
    }

    // The leader's log is cut on disk, by another thread, before its core is notified. Without this, a leader that is
    // asked for entries that are gone asks the core again, which asks it again, until the stack is used up.
    @Test("lag: entries just truncated from the log are requested once, then a snapshot is")
    func cutLog() throws {
        let (cluster, leader) = try cluster()
        let behind = (leader + 1) % 3
        cluster.kill(behind)
        // More than the first segment of the log, of what can't be compressed.
        var generator = LeaseIDGenerator(seed: 1)
        for number in 0..<24 {
            let value = (0..<1024).map { _ in "\(generator.next())" }.joined()
            _ = cluster.ask(leader, .put("k\(number)", value))
        }
        // A member that restarts holds no applied entries in memory.
        for place in 0..<3 where place != behind { cluster.kill(place) }
        for place in 0..<3 where place != behind { try cluster.start(place, initialMembers: 3) }
        let next = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 300)
        let first = cluster[next].log.firstIndex
        while try !cluster[next].checkpointStep(pages: 1024) { cluster.settle() }
        #expect(cluster[next].log.firstIndex > first)
        try cluster.start(behind, initialMembers: 3)
        cluster.run(milliseconds: 1000)
        #expect(cluster.snapshotFetches.contains { $0.member == behind })
        #expect(cluster[next].replica.failure == nil)
    }

    // Without this, the leader's store stops, and its log, which is read from the beginning, keeps it from starting
    // again.
    @Test("lag: a corrupt entry before the checkpoint causes a snapshot, and the leader continues")
    func rottenLog() throws {
        let (cluster, leader) = try cluster()
        let behind = (leader + 1) % 3
        let others = (0..<3).filter { $0 != behind }
        cluster.kill(behind)
        for number in 0..<20 { _ = cluster.ask(leader, .put("k\(number)", "value")) }
        for place in others {
            while try !cluster[place].checkpointStep(pages: 1024) { cluster.settle() }
        }
        let path = "data/log/0000000000000001.wal"
        let ends = (0..<3).map { place in
            cluster.disk(of: place).contents(path).lastIndex { $0 != 0 } ?? 0
        }
        // A member that restarts holds no applied entries in memory.
        for place in others { cluster.kill(place) }
        for place in others { try cluster.start(place, initialMembers: 3) }
        let next = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 300)
        for offset in stride(from: 1024, to: ends[next], by: 100) {
            cluster.disk(of: next).flipBit(path, offset: offset)
        }
        try cluster.start(behind, initialMembers: 3)
        cluster.run(milliseconds: 1000)
        #expect(cluster.snapshotFetches.contains { $0.member == behind })
        #expect(cluster[next].replica.failure == nil)
        let isReported = cluster[next].output.reports.contains {
            if case .logCorrupt = $0 { true } else { false }
        }
        #expect(isReported)
    }

    // A reader may pin an old state for seconds, and each entry that is applied meanwhile brings new pages.
    @Test("memory: a follower whose reader keeps too many old pages takes no entries until it ends")
    func overlay() throws {
        let limit = 256 << 10
        let (cluster, leader) = try cluster { $0.overlayBytesMax = limit }
        let place = (leader + 1) % 3
        let store = LoopStore(pages: cluster[place].pages) { _ in }
        let reader = try #require(try store.checkOut())
        for number in 0..<60 {
            _ = cluster.ask(leader, .put("k\(number)", "value"))
            for member in 0..<3 {
                while try !cluster[member].checkpointStep(pages: 1024) { cluster.settle() }
            }
        }
        let last = cluster[leader].replica.node.commit
        #expect(cluster[place].replica.node.last.index < last)
        #expect(cluster[place].pages.overlayBytes < 2 * limit)
        store.checkIn(reader)
        cluster.run(milliseconds: 1000)
        #expect(cluster[place].replica.node.applied >= last)
    }

    // If what a checkpoint has yet to write is no reason to wait, it takes memory without end on a slow disk.
    @Test("memory: a follower accepts no entries while its checkpoint is stalled")
    func slowCheckpoint() throws {
        let limit = 256 << 10
        let (cluster, leader) = try cluster { $0.overlayBytesMax = limit }
        let place = (leader + 1) % 3
        func checkpoint(_ member: Int) throws {
            while try !cluster[member].checkpointStep(pages: 1024) { cluster.settle() }
        }
        for _ in 0..<2 {
            #expect(try !cluster[place].checkpointStep(pages: 1))
            cluster.settle()
        }
        // Five pages each, and little log
        let value = String(repeating: "x", count: 20_000)
        for number in 0..<40 {
            _ = cluster.ask(leader, .put("k\(number)", value))
            for member in 0..<3 where member != place && number % 10 == 0 { try checkpoint(member) }
        }
        let last = cluster[leader].replica.node.commit
        #expect(cluster[place].replica.node.last.index < last)
        #expect(cluster[place].pages.overlayBytes < 3 * limit)
        // What came since the first one began goes with the next
        for _ in 0..<3 {
            try checkpoint(place)
            cluster.run(milliseconds: 1000)
        }
        #expect(cluster[place].replica.node.applied >= last)
    }

    // Without this, such responses wait for entries that have nothing to do with them, until the client takes its lease
    // for lost.
    @Test(
        "lag: a lagging member confirms a live lease at once, but delays expiry and write responses"
    )
    func behind() throws {
        let (cluster, leader) = try cluster()
        let place = (leader + 1) % 3
        let follower = cluster[place]
        let renewal = follower.send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
        let late = follower.send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 6)))
        let write = follower.send(.put("k", "v"))
        func response(ttl: Int64) -> [UInt8] {
            var writer = ProtoWriter()
            writer.leaseKeepAliveResponse(.empty, id: 5, ttl: ttl)
            return writer.take()
        }
        var responses = [response(ttl: 60), response(ttl: 0), []].makeIterator()
        follower.turn(at: cluster.now)
        for case (_, .requests(let bytes)) in follower.output.takeTraffic() {
            for request in try WireList<ForwardedRequestFields>(decoding: bytes).elements {
                follower.replica.receivedResponse(
                    ForwardedResponse(
                        sequence: request.sequence,
                        index: follower.status.published.applied.advanced(by: 9),
                        content: .message(responses.next() ?? [])))
            }
        }
        #expect(follower.output.outcome(of: renewal) == .response(response(ttl: 60)))
        #expect(follower.output.outcome(of: late) == nil, "its keys are still here")
        #expect(follower.output.outcome(of: write) == nil)
    }

    // Without this, the keep-alives of a paused leader's followers hang until its connections count as lost.
    @Test("lease: the next leader serves a keep-alive that a paused leader left pending")
    func pausedLeader() throws {
        let (cluster, leader) = try cluster()
        _ = cluster.ask(leader, .leaseGrant(LeaseGrantRequest(ttl: 5, id: 5)))
        cluster.run(milliseconds: 300)
        cluster.isolate(leader)
        let asked = (leader + 1) % 3
        let renewal = cluster[asked].send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
        cluster.run(milliseconds: 3500)
        guard case .response(let bytes)? = cluster[asked].output.outcome(of: renewal) else {
            Issue.record("\(String(describing: cluster[asked].output.outcome(of: renewal)))")
            return
        }
        #expect(try ReceivedLeaseResponse(decoding: bytes).ttl == 5)
    }

    @Test("lag: deferred responses count as in flight until they expire")
    func ahead() {
        var table = ForwardTable(seed: 1)
        var request = Self.request("a")
        request.expires = Tick(milliseconds: 100)
        let sequence = table.add(request, leader: 1).sequence
        #expect(table.take(sequence) != nil)
        let bytes = [UInt8](repeating: 0, count: ReplicaLimits.forwardedBytesMax)
        table.hold(
            ForwardedResponse(sequence: sequence, index: 9, content: .message(bytes)), to: request)
        #expect(!table.admits(Self.request("b")))
        #expect(table.release(applied: 8).isEmpty)
        #expect(table.takeExpired(now: Tick(milliseconds: 99)).isEmpty)
        #expect(table.takeExpired(now: Tick(milliseconds: 100)).map(\.origin) == [.replica])
        #expect(table.admits(Self.request("b")))
    }

    // Without this, a member never publishes its name again once that has waited too long for the link to the leader,
    // and a new one never becomes a voter.
    @Test("K9: a member cut off from the leader publishes itself once the link is back")
    func latePublishing() throws {
        let cluster = try ClusterWorld(3)
        let leader = try #require(cluster.awaitLeader())
        cluster.run(milliseconds: 1000)
        let late = (leader + 1) % 3
        cluster.kill(late)
        // When it starts with another URL, and hears the leader but can't speak to it
        cluster.advertise(late, "http://127.0.0.1:9999")
        try cluster.start(late, initialMembers: 3)
        cluster.refusesRequests = true
        cluster.run(milliseconds: 9000)
        cluster.refusesRequests = false
        cluster.run(milliseconds: 1000)
        // Then it is known under the new one
        let row = cluster[leader].replica.members.published.rows.first {
            $0.id == ClusterWorld.id(late)
        }
        #expect(row?.clientURLs == ["http://127.0.0.1:9999"])
    }

    // No frame takes more than 20 MiB of requests or responses: without this, so much in one turn terminates the
    // process.
    @Test("G12: forwarded requests are split into frames, and a response may exceed the frame size")
    func frames() throws {
        let large = [UInt8](repeating: 7, count: 1 << 20)
        let requests = (UInt64(1)...30).map { number in
            var fields = ForwardedRequestFields()
            fields.sequence = number
            fields.kind = ForwardedRequestFields.Kind.put.rawValue
            fields.message = Bytes(large)
            return fields
        }
        let frames = ForwardFrames.frames(of: requests)
        #expect(frames.flatMap(\.sequences) == Array(1...30))
        #expect(frames.allSatisfy { $0.frame.payload.count < PeerLimits().frameBytesMax.forward })

        let huge = [UInt8](repeating: 9, count: 50 << 20)
        let responses = [huge, [1], large, [2]].enumerated().map { number, bytes in
            ForwardedResponse(sequence: UInt64(number), index: 1, content: .message(bytes))
        }
        let parts = ResponseAssembler()
        var found: [ForwardedResponseFields] = []
        for frame in ForwardFrames.frames(of: responses) {
            #expect(frame.payload.count < PeerLimits().frameBytesMax.forward)
            guard frame.kind == PeerFrame.responses.rawValue else {
                try parts.add(frame.payload)
                continue
            }
            found += try WireList<ForwardedResponseFields>(
                decoding: parts.join(frame.payload)
            ).elements
        }
        #expect(found == responses.map(ForwardedResponseFields.init))
        #expect(throws: WireError.tooManyItems) {
            for _ in 0...64 { try ResponseAssembler.full(parts, with: large) }
        }
    }

    // Without this, the connection is closed instead, and with it everything under way fails.
    @Test(
        "G12: when too many responses wait, a large one is dropped for an error, a small one is kept"
    )
    func shortened() {
        let sizes = [ClientMemory.smallBytesMax, ClientMemory.smallBytesMax + 1]
        let responses = sizes.map { size in
            ForwardedResponse(
                sequence: 7, index: 3, content: .message([UInt8](repeating: 1, count: size)))
        }.map(ForwardFrames.droppingIfLarge)
        #expect(responses[0].byteCount == sizes[0])
        guard case .failure(let status) = responses[1].content else {
            Issue.record("a large response was kept")
            return
        }
        #expect(status == EtcdError.responseDropped.status)
        #expect(responses[1].sequence == 7 && responses[1].index == 3)
    }

    @Test("codec: an older release decodes a commit notification as an append")
    func committed() throws {
        let last = EntryID(term: Term(2), index: LogIndex(7))
        let news = Message(
            from: MemberID(1), to: MemberID(2), term: Term(3), body: .committed(last: last))
        let bytes = RaftMessageFields(news, stamp: SenderStamp()).encoded()
        var fields = try RaftMessageFields(decoding: bytes)
        #expect(fields.message == news)
        // No earlier release has the flag for an append.
        fields.plain.flag = false
        #expect(
            fields.message?.body == .append(previous: last, entries: [], commit: LogIndex(7)))
    }

    @Test("codec: a message with counters that would overflow is rejected")
    func hostileNumbers() throws {
        for kind in 1...13 as ClosedRange<UInt64> {
            var fields = RaftMessageFields()
            fields.plain.kind = kind
            fields.plain.from = 1
            fields.plain.to = 2
            #expect(fields.message != nil)
            for path in [
                \MessageFields.term, \.index, \.indexTerm, \.commit,
            ] as [WritableKeyPath<MessageFields, UInt64>] {
                var hostile = fields
                hostile.plain[keyPath: path] = .max
                #expect(hostile.message == nil)
            }
        }
        var rejection = RaftMessageFields()
        rejection.plain.kind = MessageFields.Kind.appendRejected.rawValue
        rejection.plain.number = .max
        #expect(rejection.message == nil)
        var append = RaftMessageFields()
        append.plain.kind = MessageFields.Kind.append.rawValue
        append.entries = [RaftMessageFields.EntryFields(term: .max, kind: 0, payload: Bytes())]
        #expect(append.message == nil)
    }
}

extension ResponseAssembler {
    /// Adds a part many times over.
    fileprivate static func full(_ parts: ResponseAssembler, with part: [UInt8]) throws {
        for _ in 0..<8 { try parts.add(part) }
    }
}
