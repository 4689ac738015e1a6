// RouterCancellationTests.swift: calls that the server cancels, and the state that must be released.
// Belongs here: bad messages, no leader, full queues. Never here: what a method returns (the services' own tests).
// Source: Rules.md G9, W13; Architecture.md, "Invariants", 11.

import Raft
import Storage
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct RouterCancellationTests {
    private func watch(_ rig: RouterRig, key: Bytes, needsLeader: Bool = false) -> FakeCall {
        let call = FakeCall()
        rig.router.start(call, .watch, needsLeader: needsLeader)
        var request = WatchCreateRequest()
        request.key = key
        rig.router.receive(call, .watch, WatchRequest.create(request).encoded())
        return call
    }

    private func put(_ rig: RouterRig, _ key: Bytes, _ value: Bytes) {
        var request = PutRequest()
        request.key = key
        request.value = value
        let call = rig.call(.put, request.encoded())
        rig.settle()
        #expect(call.status == .ok)
    }

    @Test("reads that waited together are served in batches, between which clients can read")
    func manyWaitingReads() throws {
        let rig = try RouterRig()
        put(rig, "k", Bytes([UInt8](repeating: 1, count: 1_000_000)))
        rig.rig.status.raft.leadsAsSoleVoter = false
        let calls = (0..<100).map { _ in rig.call(.range, RangeRequest(key: "k").encoded()) }
        guard case .call(let ticket)? = rig.loop.takeSubmitted().first?.origin else {
            Issue.record("no request was submitted")
            return
        }

        rig.router.take(.readable(ticket))

        func responseCount() -> Int { calls.count { $0.status == .ok } }
        #expect(responseCount() == 17)
        #expect(rig.loop.runTurn() && responseCount() == 34)
        while rig.loop.runTurn() {}
        #expect(responseCount() == 100)
    }

    @Test("a malformed message closes a watch stream and its watches")
    func badMessage() throws {
        let rig = try RouterRig()
        let call = watch(rig, key: "k")
        rig.settle()
        #expect(rig.rig.status.counts.watchers.now == 1)
        rig.router.receive(call, .watch, [0xff])
        #expect(call.status?.code == .internal)
        #expect(call.work.isNone)
        #expect(rig.rig.status.counts.watchers.now == 0)
        #expect(rig.rig.status.counts.watchStreams.now == 0)
        put(rig, "k", "v")
        #expect(call.messages.count == 1)
    }

    // Go's client sends again what ends by "context deadline exceeded": without this, a write that a leader has taken
    // before it loses its quorum can be executed twice.
    @Test("G8: deadline exceeded is returned only if no leader can have accepted the request")
    func overdue() throws {
        let rig = try RouterRig()
        var request = PutRequest()
        request.key = "k"
        let leader = rig.rig.status.raft.leader
        let taken = rig.call(.put, request.encoded())
        rig.rig.status.raft.leader = nil
        let untaken = rig.call(.put, request.encoded())
        let late = rig.call(.put, request.encoded())
        for _ in 0..<8 { rig.loop.pass(milliseconds: 1000) }
        #expect(taken.status == EtcdError.timeout.status)
        #expect(untaken.status == EtcdError.contextDeadlineExceeded.status)
        #expect(late.status == EtcdError.contextDeadlineExceeded.status)
        // There was a leader meanwhile
        let unsure = rig.call(.put, request.encoded())
        rig.rig.status.raft.leader = leader
        rig.rig.status.raft.leader = nil
        for _ in 0..<8 { rig.loop.pass(milliseconds: 1000) }
        #expect(unsure.status == EtcdError.timeout.status)
    }

    @Test("G20: a write that timed out without a leader is not sent to the next leader")
    func deadlineWithoutLeader() throws {
        let cluster = try ClusterWorld(3)
        let leader = try #require(cluster.awaitLeader())
        let place = (leader + 1) % 3
        // Given an isolated member
        cluster.isolate(place)
        cluster.run(milliseconds: 3000)
        #expect(cluster[place].status.raft.leader == nil)
        let rig = RouterRig(beside: cluster[place])
        rig.loop.pass(milliseconds: cluster.now)
        // When clients call it with timeouts of half a second and a minute
        for (key, patience) in [("a", 500), ("b", 60_000), ("c", 500)] as [(Bytes, UInt64)] {
            let call = FakeCall()
            call.expires = rig.loop.now.advanced(milliseconds: patience)
            rig.router.receive(call, .put, PutRequest(key: key).encoded())
        }
        rig.loop.takeSubmitted().forEach(cluster[place].take)
        cluster.run(milliseconds: 1000)
        cluster.isolate(place, false)
        cluster.run(milliseconds: 3000)
        #expect(try cluster[place].content().keys.keys.sorted() == ["b"])
    }

    @Test("G20: only calls that change nothing fail with an error that Go's client retries")
    func deadlines() {
        let changes: [Etcd.Method] = [.put, .txn, .leaseGrant, .memberAdd, .userAdd, .unlock]
        #expect(changes.allSatisfy { $0.deadlineError == .timeout })
        let others: [Etcd.Method] = [.range, .memberList, .lock, .watch, .leaseKeepAlive]
        #expect(others.allSatisfy { $0.deadlineError == .contextDeadlineExceeded })
    }

    @Test("a write that fails for lack of a leader or a quorum is a failed proposal, once")
    func failedProposals() throws {
        let rig = try RouterRig()
        let status = rig.rig.status
        func fail(with error: EtcdError) {
            for request in rig.loop.takeSubmitted() {
                guard case .call(let ticket) = request.origin else { continue }
                rig.router.take(.failure(ticket, error.status))
            }
        }
        // Given a write that gets no response in time, and a query, which is not a proposal
        _ = rig.call(.put, PutRequest(key: "k").encoded())
        _ = rig.call(.leaseTimeToLive, LeaseTimeToLiveRequest(id: 1).encoded())
        for _ in 0..<8 { rig.loop.pass(milliseconds: 1000) }
        #expect(status.requests.failedProposals == 1)
        // When its outcome is reported afterwards
        fail(with: .timeoutLeaderFailure)
        #expect(status.requests.failedProposals == 1)
        // When one is lost with its leader, and one is refused
        _ = rig.call(.put, PutRequest(key: "k").encoded())
        fail(with: .timeoutLeaderFailure)
        #expect(status.requests.failedProposals == 2)
        _ = rig.call(.leaseGrant, LeaseGrantRequest(ttl: 60, id: 7).encoded())
        fail(with: .leaseExists)
        #expect(status.requests.failedProposals == 2)
    }

    @Test("reads that time out waiting for a read index count as one failure")
    func missedReadIndex() throws {
        let rig = try RouterRig()
        rig.rig.status.raft.leadsAsSoleVoter = false
        let calls = (0..<3).map { _ in rig.call(.range, RangeRequest(key: "k").encoded()) }
        for _ in 0..<8 { rig.loop.pass(milliseconds: 1000) }
        #expect(calls.allSatisfy { $0.status == EtcdError.timeout.status })
        let counts = rig.rig.status.counts
        #expect((counts.failedReadIndexes.now, counts.slowReadIndexes.now) == (1, 1))
        #expect(rig.rig.status.requests.failedProposals == 0)
    }

    @Test("G9: without a leader, streams that require one are closed and their state is freed")
    func noLeader() throws {
        let rig = try RouterRig()
        let watching = watch(rig, key: "k", needsLeader: true)
        let observing = FakeCall()
        rig.router.start(observing, .observe, needsLeader: true)
        rig.router.receive(observing, .observe, LeaderRequest(name: "e").encoded())
        rig.settle()
        #expect(rig.rig.status.counts.watchers.now == 2)
        let leader = rig.rig.status.raft.leader
        rig.rig.status.raft.leader = nil
        for _ in 0..<6 { rig.loop.pass(milliseconds: 1000) }
        #expect(watching.status == EtcdError.noLeader.status)
        #expect(observing.status == EtcdError.noLeader.status)
        #expect(rig.rig.status.counts.watchers.now == 0)
        rig.rig.status.raft.leader = leader
        // Nothing is said on either any more: the calls would notice.
        put(rig, "k", "v")
        put(rig, "e/1", "v")
    }

    @Test("G9: new streams are accepted during an election, and refused after an election timeout")
    func arrivalBetweenLeaders() throws {
        let rig = try RouterRig()
        rig.rig.status.raft.leaderLostAt = rig.loop.now
        rig.rig.status.raft.leader = nil
        let early = watch(rig, key: "k", needsLeader: true)
        #expect(early.isOpen)
        rig.loop.pass(milliseconds: 1000)
        let late = FakeCall()
        rig.router.start(late, .watch, needsLeader: true)
        #expect(late.status == EtcdError.noLeader.status)
        #expect(early.isOpen)
    }

    @Test("G9: a leader loss while no stream was open does not affect later streams")
    func formerLoss() throws {
        let rig = try RouterRig()
        let leader = rig.rig.status.raft.leader
        // Given a stream that its client ended while there was no leader
        let former = watch(rig, key: "k", needsLeader: true)
        rig.rig.status.raft.leader = nil
        rig.loop.pass(milliseconds: 1000)
        rig.router.cancel(former.work)
        former.isOpen = false
        rig.loop.pass(milliseconds: 1000)
        // When there is one again, and it is lost much later
        rig.rig.status.raft.leader = leader
        rig.loop.pass(milliseconds: 60_000)
        let later = watch(rig, key: "k", needsLeader: true)
        rig.rig.status.raft.leader = nil
        // Then a stream opened since has three election timeouts from there
        for _ in 0..<3 {
            rig.loop.pass(milliseconds: 1000)
            #expect(later.isOpen)
        }
        rig.loop.pass(milliseconds: 1000)
        #expect(later.status == EtcdError.noLeader.status)
    }

    // MARK: physical compactions

    /// A store with a history that goes very slowly once it is compacted, and a call that waits for it.
    private func compacting() throws -> (rig: RouterRig, call: FakeCall) {
        let rig = try RouterRig {
            $0.compactionBatchLimit = 4
            $0.compactionSleepMilliseconds = 1000
        }
        for number in 0..<20 { put(rig, "k", Bytes(Array("\(number)".utf8))) }
        let call = rig.call(.compact, CompactionRequest(revision: 20, physical: true).encoded())
        rig.settle()
        return (rig, call)
    }

    @Test(
        "C4: a physical compaction may take longer than any request, and ends once its rows are gone"
    )
    func physicalCompaction() throws {
        let (rig, call) = try compacting()
        let plain = rig.call(.compact, CompactionRequest(revision: 21).encoded())
        rig.settle()
        #expect(plain.status == .ok)
        for _ in 0..<20 { rig.loop.pass(milliseconds: 1000) }
        #expect(call.isOpen)
        for _ in 0..<8 { rig.rig.settle(after: 1000) }
        #expect(call.isOpen)
        rig.loop.pass(milliseconds: 1000)
        #expect(call.status == .ok)
        #expect(call.messages.count == 1)
    }

    @Test("C4: a physical compaction that no leader continues ends with an error")
    func leaderlessCompaction() throws {
        let (rig, call) = try compacting()
        rig.rig.status.raft.leader = nil
        for _ in 0..<6 { rig.loop.pass(milliseconds: 1000) }
        #expect(call.status == EtcdError.noLeader.status)
    }

    @Test("C4, M4: a physical compaction that the alarm CORRUPT holds up ends with an error")
    func corruptCompaction() throws {
        let (rig, call) = try compacting()
        rig.rig.status.published.alarmKinds = 1 << 2
        rig.loop.pass(milliseconds: 1000)
        #expect(call.status == EtcdError.corrupt.status)
    }

    // Without this, leaders among the other clients lose their leases to one that does not wait for its responses.
    @Test("G14: a connection that has filled the replica's queue is refused, and others are not")
    func flood() throws {
        let rig = try RouterRig()
        let flooding = ConnectionLoad()
        let other = ConnectionLoad()
        // Returns how many were refused.
        func send(_ count: Int, on load: ConnectionLoad) -> Int {
            for _ in 0..<count {
                let call = FakeCall()
                call.load = load
                rig.router.receive(call, .put, PutRequest(key: "k").encoded())
            }
            rig.rig.output.clear()
            rig.rig.replica.enqueue(
                rig.loop.takeSubmitted(), now: Tick(milliseconds: rig.rig.now))
            let refusals = rig.rig.output.messages
            for (_, message) in refusals { rig.router.take(message) }
            return refusals.count
        }
        let countMax = ReplicaLimits.queuedRequestsMax
        #expect(send(countMax + 1, on: flooding) == 1)
        #expect(send(1, on: flooding) == 1)
        #expect(send(1, on: other) == 0)
        #expect((flooding.requestCount, other.requestCount) == (countMax, 1))
        for _ in 0..<8 { rig.loop.pass(milliseconds: 1000) }
        #expect((flooding.requestCount, flooding.byteCount) == (0, 0))
        #expect((other.requestCount, other.byteCount) == (0, 0))
    }

    @Test("a subscription that the replica's full queue refuses is retried")
    func subscription() throws {
        let rig = try RouterRig()
        rig.loop.isQueueFull = true
        let call = watch(rig, key: "k")
        rig.settle()
        rig.loop.isQueueFull = false
        put(rig, "k", "v")
        #expect(call.messages.count == 1)
        rig.loop.pass(milliseconds: WatchLimits.subscribeRetryMilliseconds)
        rig.settle()
        #expect(call.messages.count == 2)
        #expect(call.isOpen)
    }

    @Test("reads that wait for an index send the next request once one completes or is refused")
    func queries() throws {
        let rig = try RouterRig()
        rig.rig.status.raft.leadsAsSoleVoter = false
        var request = RangeRequest()
        request.key = "k"
        var calls: [FakeCall] = []
        var queries: [CallTicket] = []
        for _ in 0..<100 {
            calls.append(rig.call(.range, request.encoded()))
            for asked in rig.loop.takeSubmitted() {
                if case .call(let ticket) = asked.origin { queries.append(ticket) }
            }
        }
        #expect(queries.count == ReadBatcher.requestsMax)
        rig.router.take(.failure(queries[0], EtcdError.timeout.status))
        #expect(calls[0].status == EtcdError.timeout.status)
        let more = rig.loop.takeSubmitted()
        #expect(more.count == 1)
        guard case .call(let last)? = more.first?.origin else {
            Issue.record("nothing was asked")
            return
        }
        for ticket in queries.dropFirst() + [last] { rig.router.take(.readable(ticket)) }
        #expect(calls.dropFirst().allSatisfy { $0.status == .ok })
    }

    @Test(
        "long reads are bounded also where short reads between their steps have made more readers")
    func longReadsMax() throws {
        let rig = try RouterRig()
        let store = rig.router.context.store
        var readers: [LoopReader] = []
        while readers.count < 100, let reader = try store.checkOut() {
            readers.append(reader)
            _ = try store.state()
        }
        #expect(readers.count == 8)
        readers.forEach(store.checkIn)
        #expect(try store.checkOut() != nil)
    }

    /// A half-closed stream whose messages waited for a token, and were dispatched then.
    private func resumed(_ method: Method, _ messages: [[UInt8]]) throws -> FakeCall {
        let rig = try GuardedRig.enabled()
        let token = try #require(rig.logIn("root", "r"))
        rig.call(.leaseGrant, LeaseGrantRequest(ttl: 60, id: 7).encoded(), token: token)
        // The login of this token has yet to come here.
        rig.rig.status.raft.leadsAsSoleVoter = false
        let call = FakeCall()
        call.credentials = Credentials(
            token: "abcdefghijklmnop.\(rig.rig.status.published.applied.rawValue + 1000)")
        rig.router.start(call, method)
        for message in messages { rig.router.receive(call, method, message) }
        rig.router.halfClose(call.work)
        #expect(call.isOpen)
        guard case .call(let query)? = rig.loop.takeSubmitted().first?.origin else {
            Issue.record("no request was submitted")
            return call
        }
        // Without auth any token will do.
        rig.rig.status.raft.leadsAsSoleVoter = true
        #expect(rig.call(.authDisable, [], token: token).status == .ok)
        #expect(call.isOpen && call.messages.isEmpty)
        rig.router.take(.readable(query))
        rig.run()
        return call
    }

    @Test("a keep-alive that waits for its token is served before its stream ends")
    func keepAliveWithEarlyToken() throws {
        let call = try resumed(.leaseKeepAlive, [LeaseKeepAliveRequest(id: 7).encoded()])
        #expect(call.messages.count == 1)
        #expect(call.status == .ok)
    }

    @Test("a watch whose cancellation waits for its token is canceled before its stream ends")
    func cancellationWithEarlyToken() throws {
        let create = WatchRequest.create(WatchCreateRequest(key: "k"))
        let cancel = WatchRequest.cancel(WatchCancelRequest(watchID: 0))
        let call = try resumed(.watch, [create.encoded(), cancel.encoded()])
        #expect(call.messages.count == 2)
        #expect(call.status == EtcdError.watchCanceled.status)
    }

    // jetcd has a stream for each watch, and closes it so: without this, 16,384 of them fill a connection.
    @Test("W17: a half-closed watch stream ends only if its last watch was canceled")
    func leftWatchStream() throws {
        let rig = try RouterRig()
        for _ in 0..<3 { put(rig, "k", "v") }
        let compaction = rig.call(.compact, CompactionRequest(revision: 3).encoded())
        rig.settle()
        #expect(compaction.status == .ok)
        func halfClosed(after requests: [WatchRequest]) -> FakeCall {
            let call = FakeCall()
            rig.router.start(call, .watch)
            for request in requests {
                rig.router.receive(call, .watch, request.encoded())
                rig.settle()
            }
            rig.router.halfClose(call.work)
            return call
        }
        let create = WatchRequest.create(WatchCreateRequest(key: "k"))
        let cancel = WatchRequest.cancel(WatchCancelRequest(watchID: 0))
        let refused = WatchRequest.create(WatchCreateRequest(key: "k", rangeEnd: "a"))
        let compacted = WatchRequest.create(WatchCreateRequest(key: "k", startRevision: 1))

        // Canceled by the client, by the server, and by both.
        for requests in [[create, cancel], [compacted], [compacted, cancel]] {
            let call = halfClosed(after: requests)
            #expect(call.status == EtcdError.watchCanceled.status, "\(requests)")
            #expect(call.messages.count == 2, "\(requests)")
            #expect(call.work.isNone, "\(requests)")
        }

        // Watches that continue, and such as the server refused.
        let others: [(requests: [WatchRequest], answers: Int)] = [
            ([create], 1), ([create, create, cancel], 3), ([create, compacted], 3), ([refused], 1),
            ([create, cancel, refused], 3), ([compacted, refused], 3),
        ]
        for (requests, responses) in others {
            let call = halfClosed(after: requests)
            #expect(call.isOpen, "\(requests)")
            #expect(call.messages.count == responses, "\(requests)")
        }
    }

    @Test("L3: keep-alives of a lease get responses in order, whichever completes first")
    func keepAliveOrder() throws {
        let rig = try RouterRig()
        let call = FakeCall()
        rig.router.start(call, .leaseKeepAlive)
        for id in [1, 1, 2] as [Int64] {
            rig.router.receive(call, .leaseKeepAlive, LeaseKeepAliveRequest(id: id).encoded())
        }
        rig.router.halfClose(call.work)
        let tickets = rig.loop.takeSubmitted().compactMap { request in
            if case .call(let ticket) = request.origin { ticket } else { nil }
        }
        #expect(tickets.count == 3)
        for place in [1, 0, 2] {
            #expect(call.isOpen && call.messages.count == (place == 2 ? 2 : 0))
            rig.router.take(.response(tickets[place], [UInt8(place)]))
        }
        #expect(call.messages == [[0], [1], [2]])
        #expect(call.status == .ok)
    }

    @Test("a read that is canceled as it gets a reader passes the reader to the next one")
    func readerForwarded() throws {
        let rig = try RouterRig()
        put(rig, "k", "v")
        let store = rig.router.context.store
        var readers: [LoopReader] = []
        while let reader = try store.checkOut() { readers.append(reader) }
        var request = RangeRequest()
        request.key = "a"
        request.rangeEnd = "z"
        request.sortOrder = .descend
        let first = rig.call(.range, request.encoded())
        let second = rig.call(.range, request.encoded())
        #expect(first.isOpen && second.isOpen)
        store.checkIn(readers.removeLast())
        // It takes the reader at once, and hands it to the first that waits.
        #expect(rig.call(.range, request.encoded()).status == .ok)
        let work = first.work
        first.isOpen = false
        rig.router.cancel(work)
        rig.settle()
        #expect(second.status == .ok)
        readers.forEach(store.checkIn)
    }
}
