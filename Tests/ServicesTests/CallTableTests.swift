// CallTableTests.swift: tickets of calls: a response reaches its own call or is dropped.
// Belongs here: CallTable alone. Never here: what a response does (RequestRouter).

import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct CallTableTests {
    private static func tick(_ milliseconds: UInt64) -> Tick { Tick(milliseconds: milliseconds) }

    @Test("tickets: a response finds its call once")
    func once() {
        var table = CallTable(loop: 3)
        let first = FakeCall()
        let second = FakeCall()
        let one = table.insert(first, .unary, deadline: Self.tick(1))
        let two = table.insert(
            second, .stream(KeepAliveStream(call: second), requestNumber: 0), deadline: Self.tick(1)
        )
        #expect(one.loop == 3 && one != two)
        #expect(table.count == 2)
        let found = table.take(two)
        #expect(found?.call === second)
        guard case .stream? = found?.purpose else {
            Issue.record("\(String(describing: found))")
            return
        }
        #expect(table.take(two) == nil)
        #expect(table.take(one)?.call === first)
        #expect(table.count == 0)
    }

    @Test("L3: responses for one lease keep their order, and do not block other leases")
    func keepAliveOrder() {
        let stream = KeepAliveStream(call: FakeCall())
        let numbers = [7, 8, 7, 8].map { stream.addRequest($0) }
        #expect(stream.complete([2], to: numbers[2]) == [])
        #expect(stream.complete([1], to: numbers[1]) == [[1]])
        #expect(stream.pendingCount == 4)
        #expect(stream.complete([0], to: numbers[0]) == [[0], [2]])
        #expect(stream.pendingCount == 1)
        #expect(stream.complete([3], to: numbers[3]) == [[3]])
        #expect(stream.pendingCount == 0)
    }

    @Test("tickets: a late response does not reach the next call in the same slot")
    func generations() {
        var table = CallTable(loop: 0)
        let first = FakeCall()
        let second = FakeCall()
        let old = table.insert(first, .unary, deadline: Self.tick(1))
        #expect(table.takeExpired(now: Self.tick(1)).map { $0.call === first } == [true])
        let new = table.insert(second, .unary, deadline: Self.tick(9))
        #expect(new.slot == old.slot && new.generation != old.generation)
        #expect(table.take(old) == nil)
        #expect(table.take(new)?.call === second)
    }

    @Test("a connection's requests count until they complete or time out, each once")
    func load() {
        var table = CallTable(loop: 0)
        let load = ConnectionLoad()
        func insert(_ byteCount: Int) -> CallTicket {
            table.insert(
                FakeCall(), .unary, deadline: Self.tick(1), load: load, byteCount: byteCount)
        }
        let first = insert(10)
        _ = insert(20)
        #expect((load.requestCount, load.byteCount) == (2, 30))
        for _ in 0..<2 {
            _ = table.take(first)
            #expect((load.requestCount, load.byteCount) == (1, 20))
        }
        // The slot is used again, for a call that does not count.
        let uncounted = table.insert(FakeCall(), .unary, deadline: Self.tick(9))
        #expect(uncounted.slot == first.slot)
        #expect(table.take(uncounted) != nil)
        #expect(table.takeExpired(now: Self.tick(1)).count == 1)
        #expect((load.requestCount, load.byteCount) == (0, 0))
    }

    @Test("tickets: a ticket for a nonexistent slot matches no call")
    func unknown() {
        var table = CallTable(loop: 0)
        #expect(table.take(CallTicket(loop: 0, slot: 0, generation: 0)) == nil)
    }

    @Test("time: only calls whose deadline has come are overdue, and all of those")
    func overdue() {
        var table = CallTable(loop: 0)
        let calls = (0..<6).map { _ in FakeCall() }
        let tickets = calls.enumerated().map { place, call in
            table.insert(call, .unary, deadline: Self.tick(UInt64(place * 10)))
        }
        #expect(table.take(tickets[1])?.call === calls[1])
        let overdue = table.takeExpired(now: Self.tick(30))
        #expect(overdue.map { found in calls.firstIndex { $0 === found.call } } == [0, 2, 3])
        #expect(table.count == 2)
        #expect(table.takeExpired(now: Self.tick(39)).isEmpty)
    }
}
