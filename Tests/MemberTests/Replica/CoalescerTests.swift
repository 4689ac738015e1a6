// CoalescerTests.swift: reads that wait to share one read index request, and for how long.
// Belongs here: the rule and the batcher by themselves. Never here: replicas (ReplicaTests.swift).

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite("read coalescing")
struct CoalescerTests {
    private func tick(_ milliseconds: UInt64) -> Tick { Tick(milliseconds: milliseconds) }

    @Test("few readers never wait for others")
    func few() {
        var gather = Coalescer()
        gather.sent(begun: ReplicaLimits.coalescingMin - 1)
        gather.responseReceived(begun: ReplicaLimits.coalescingMin - 1, now: tick(10))
        #expect(!gather.delays(begun: ReplicaLimits.coalescingMin - 1, now: tick(10)))
    }

    @Test("a large group waits until three quarters have arrived, or until the timeout")
    func many() {
        var gather = Coalescer()
        gather.sent(begun: 20)
        #expect(!gather.delays(begun: 21, now: tick(10)), "nothing was served yet")
        gather.responseReceived(begun: 20, now: tick(10))
        #expect(gather.delays(begun: 34, now: tick(10)))
        #expect(!gather.delays(begun: 35, now: tick(10)))
        #expect(!gather.delays(begun: 21, now: tick(10 + ReplicaLimits.coalescingMilliseconds)))
    }

    @Test("requests that arrive while a group is in flight count too, so that groups merge")
    func growing() {
        var gather = Coalescer()
        gather.sent(begun: 10)
        // Ten more are waiting already: they do not go alone.
        gather.responseReceived(begun: 20, now: tick(10))
        #expect(gather.delays(begun: 24, now: tick(10)))
        #expect(!gather.delays(begun: 25, now: tick(10)))
        gather.sent(begun: 25)
        gather.responseReceived(begun: 30, now: tick(11))
        #expect(gather.target == 25 + 15)
    }

    @Test("a group that timed out is small, and the next one does not wait")
    func fewer() {
        var gather = Coalescer()
        gather.sent(begun: 20)
        gather.responseReceived(begun: 20, now: tick(10))
        gather.sent(begun: 21)
        gather.responseReceived(begun: 21, now: tick(12))
        #expect(!gather.delays(begun: 22, now: tick(12)))
    }

    @Test("after a round with many readers, the next round waits for their next reads")
    func rounds() throws {
        var reads = ReadRequests(seed: 1)
        reads.add(.reader(.replica))
        let asked = reads.beginRound(begun: 8, now: tick(5))
        let first = try #require(asked)
        reads.add(.reader(.replica))
        #expect(reads.beginRound(begun: 9, now: tick(5)) == nil, "one round at a time")
        reads.resolve(first, index: 3, begun: 9, now: tick(6))
        #expect(
            reads.beginRound(begun: 9, now: tick(6)) == nil, "those of the first round will be back"
        )
        #expect(reads.beginRound(begun: 14, now: tick(6)) != nil)
        #expect(reads.release(applied: 3).count == 1)
    }

    /// The batch's acknowledgements may be older than the request: that it is committed proves nothing.
    @Test(
        "L12: a response that depends on a batch in flight needs a round of its own and that batch")
    func dependentResponse() throws {
        var reads = ReadRequests(seed: 1)
        let response = ProposedBatch.Response(to: .nobody, .message([]))
        reads.add(.response(response, after: 9))
        reads.add(.reader(.replica))
        #expect(reads.release(applied: 9).isEmpty)
        let asked = reads.beginRound(begun: 1, now: tick(5))
        let context = try #require(asked)
        #expect(reads.release(applied: 9).isEmpty)
        reads.resolve(context, index: 3, begun: 1, now: tick(6))
        #expect(reads.release(applied: 8).count == 1, "the read, which depends on no batch")
        #expect(reads.release(applied: 9).count == 1)
    }

    @Test("a delayed round starts at its timeout, however few readers have arrived")
    func late() throws {
        var reads = ReadRequests(seed: 1)
        reads.add(.reader(.replica))
        let asked = reads.beginRound(begun: 8, now: tick(5))
        reads.resolve(try #require(asked), index: 3, begun: 8, now: tick(6))
        reads.add(.reader(.replica))
        #expect(reads.beginRound(begun: 9, now: tick(6)) == nil)
        #expect(reads.beginRound(begun: 9, now: reads.coalescer.until) != nil)
    }

    // The response may just be slow: if every request times out too soon, none ever succeeds.
    @Test("the read index timeout doubles with each retry, until a response arrives")
    func retryTimeout() throws {
        var reads = ReadRequests(seed: 1)
        reads.add(.reader(.replica))
        let first = ReplicaLimits.readRetryMilliseconds
        var now: UInt64 = 0
        for number in 0..<5 {
            let retryTimeout = min(first << number, ReplicaLimits.readRetryMillisecondsMax)
            #expect(reads.beginRound(begun: 1, now: tick(now)) != nil)
            now += retryTimeout
            #expect(reads.nextRetry == tick(now))
            reads.expireRounds(now: tick(now - 1))
            #expect(reads.waitingCount == 0)
            reads.expireRounds(now: tick(now))
            #expect(reads.waitingCount == 1)
        }
        let asked = reads.beginRound(begun: 1, now: tick(now))
        reads.resolve(try #require(asked), index: 3, begun: 1, now: tick(now))
        reads.add(.reader(.replica))
        #expect(reads.beginRound(begun: 1, now: tick(now)) != nil)
        #expect(reads.nextRetry == tick(now + first))
    }

    @Test("reads of one turn share a read index request, and those of the next have their own")
    func batcher() throws {
        var batcher = ReadBatcher(loop: 3)
        func read() -> ReadBatcher.Read {
            ReadBatcher.Read(call: FakeCall(), run: {}, deadline: tick(100))
        }
        let asked = batcher.add(read(), turn: 1)
        let first = try #require(asked)
        #expect(batcher.add(read(), turn: 1) == nil)
        let next = batcher.add(read(), turn: 2)
        let second = try #require(next)
        #expect(batcher.count == 3)
        #expect(batcher.take(second).count == 1)
        #expect(batcher.take(first).count == 2)
        #expect(batcher.take(first).isEmpty, "a response counts once")
        #expect(batcher.count == 0)
    }

    @Test("an overdue read times out, and a late response matches no read")
    func overdue() throws {
        var batcher = ReadBatcher(loop: 3)
        let asked = batcher.add(
            ReadBatcher.Read(call: FakeCall(), run: {}, deadline: tick(100)), turn: 1)
        let ticket = try #require(asked)
        #expect(batcher.takeExpired(now: tick(99)).isEmpty)
        #expect(batcher.takeExpired(now: tick(100)).count == 1)
        #expect(batcher.count == 0)
        #expect(batcher.take(ticket).isEmpty)
        #expect(
            batcher.add(
                ReadBatcher.Read(call: FakeCall(), run: {}, deadline: tick(200)), turn: 1) != nil)
    }

    @Test("a loop limits its pending read index requests, and later reads share the next one")
    func bound() throws {
        var batcher = ReadBatcher(loop: 3)
        var asked: [CallTicket] = []
        for turn in 1...200 {
            let read = ReadBatcher.Read(
                call: FakeCall(), run: {}, deadline: tick(UInt64(turn)))
            if let ticket = batcher.add(read, turn: UInt64(turn)) { asked.append(ticket) }
        }
        #expect(asked.count == ReadBatcher.requestsMax)
        // A request without waiters does not free its slot: the replica still has it.
        #expect(batcher.takeExpired(now: tick(100)).count == 100)
        #expect(batcher.next(turn: 201) == nil)
        #expect(batcher.take(asked[0]).isEmpty)
        let next = batcher.next(turn: 201)
        let last = try #require(next)
        #expect(batcher.next(turn: 201) == nil)
        #expect(batcher.take(last).count == 100)
        #expect(batcher.count == 0)
    }

    @Test("no read index is requested once all the reads waiting for it are gone")
    func noReadsLeft() throws {
        var batcher = ReadBatcher(loop: 3)
        var asked: [CallTicket] = []
        for turn in 1...100 {
            let read = ReadBatcher.Read(call: FakeCall(), run: {}, deadline: tick(1))
            if let ticket = batcher.add(read, turn: UInt64(turn)) { asked.append(ticket) }
        }
        #expect(batcher.takeExpired(now: tick(1)).count == 100)
        #expect(batcher.take(asked[0]).isEmpty)
        #expect(batcher.next(turn: 101) == nil)
        let read = ReadBatcher.Read(call: FakeCall(), run: {}, deadline: tick(9))
        #expect(batcher.add(read, turn: 102) != nil)
    }
}
