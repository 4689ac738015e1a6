// WatchHubLoadTests.swift: events that many watches want at once, and what they may take together.
// Belongs here: the bounds of a loop. Never here: one watch alone (WatchHubTests), sharing the reading of the history
// (WatchHubCatchUpTests).
// Source: Rules.md W4, W10, W19.

import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

extension WatchWorld {
    /// Deletes as many keys, from "k" on, in one revision, which it returns.
    func deleteKeys(_ count: Int) throws -> Int64 {
        let rest = String(repeating: "-", count: 40)
        let puts = (0..<count).map { RequestOp.put(PutRequest(key: Bytes("k\($0)\(rest)"))) }
        for start in stride(from: 0, to: count, by: 1000) {
            let some = Array(puts[start..<min(start + 1000, count)])
            _ = rig.ask(.txn(TxnRequest(success: some)))
        }
        _ = rig.ask(.delete("k", end: "l"))
        return try rig.content().revision
    }
}

@Suite struct WatchHubLoadTests {
    /// Creates a live watch of one key on each stream.
    private static func begin(_ world: WatchWorld, _ streams: [WatchStream]) throws {
        for stream in streams { try world.create(stream) }
        world.settle()
    }

    /// Hands the hub what was written, without a turn after it.
    private static func deliver(_ world: WatchWorld) {
        while world.relay() {}
    }

    private static func served(_ streams: [WatchStream]) throws -> Int {
        try streams.count { try !$0.revisions().isEmpty }
    }

    @Test("load: output per turn is bounded; skipped watches read from the store, once")
    func fullTurn() throws {
        let world = try WatchWorld()
        world.hub.limits.turnBytesMax = 100_000
        let streams = (0..<50).map { _ in world.stream() }
        try Self.begin(world, streams)
        let value = String(repeating: "v", count: 10_000)
        world.put("k", value)
        world.put("k", value)
        Self.deliver(world)
        let first = try Self.served(streams)
        #expect((1..<15).contains(first))
        world.settle()
        for stream in streams { #expect(try stream.revisions() == [2, 3]) }
        // The next turn has the same budget again.
        world.put("k", value)
        Self.deliver(world)
        let next = try streams.count { try $0.revisions().last == 4 }
        #expect((1..<15).contains(next))
        world.settle()
        for stream in streams { #expect(try stream.revisions() == [2, 3, 4]) }
    }

    // Without this, ten thousand watches are sent sixty small events each before any client is heard again.
    @Test("load: small responses also fill a turn, and connections are polled before the next")
    func manyResponses() throws {
        let world = try WatchWorld()
        world.hub.limits.turnBytesMax = 100 * WatchLimits.responseBytesMin
        let stream = world.stream()
        for _ in 0..<300 { try world.create(stream) }
        world.settle()
        // Given a loop that is kept from its connections
        world.loop.heldSteps = []
        for value in ["1", "2"] {
            world.put("k", value)
            Self.deliver(world)
            while world.loop.runTurn() {}
        }
        let sent = try stream.responses().count { !$0.events.isEmpty }
        #expect((1...101).contains(sent))
        let steps = world.loop.heldSteps ?? []
        world.loop.heldSteps = nil
        steps.forEach { $0() }
        world.settle()
        let revisions = try stream.responses().flatMap(\.events).map { $0.kv.modRevision }
        #expect(revisions.count { $0 == 2 } == 300)
        #expect(revisions.count { $0 == 3 } == 300)
    }

    // Without this, those of a whole batch are read in one go.
    @Test(
        "load: reads of previous values per batch are bounded; watches that need more fall behind")
    func coldFormerValues() throws {
        let keys = (0..<200).map { "k\($0)" }
        let world = try WatchWorld.cold(putting: keys)
        let streams = (0..<3).map { _ in world.stream() }
        for stream in streams { try world.create(stream, key: "k", end: "l", previous: true) }
        world.settle()
        let before = world.pageLoads
        for key in keys { world.rig.send(.put(key, "new")) }
        world.rig.settle()
        Self.deliver(world)
        #expect(world.pageLoads - before < 2 * RangeLimits.pageLoadsPerStep)
        // What was read for one is there for all
        let counts = try streams.map { try $0.revisions().count }
        #expect((1..<200).contains(counts[0]))
        #expect(counts.allSatisfy { $0 == counts[0] })
        world.settle()
        for stream in streams {
            let events = try stream.responses().flatMap(\.events)
            #expect(events.map { $0.kv.modRevision } == Array(202...401))
            #expect(events.compactMap { $0.prevKV?.modRevision } == Array(2...201))
        }
    }

    // Without this, each looks at all others, and at all watches that are behind.
    @Test("load: closing a stream scans neither other streams nor lagging watches")
    func closing() throws {
        let world = try WatchWorld()
        let streams = (0..<5).map { _ in world.stream() }
        try Self.begin(world, streams)
        streams[4].buffer(WatchLimits.streamBufferedBytesMax + 1)
        world.put("k", "1")
        world.settle()
        #expect(world.hub.behind.count == 1)
        for stream in streams[..<2] { world.hub.close(stream) }
        #expect(world.hub.sweepCount == 0)
        // The last one takes the place of one that goes
        let left = world.hub.streams.map { stream in streams.firstIndex { $0 === stream } }
        #expect(left == [4, 3, 2])
        world.hub.close(streams[4])
        _ = world.loop.runTurn()
        #expect(world.hub.sweepCount == 1)
        #expect(world.hub.behind.isEmpty)
        world.put("k", "2")
        world.settle()
        #expect(try streams[2].revisions() == [2, 3])
        #expect(try streams[3].revisions() == [2, 3])
    }

    // Without this, each looks through all others, however many end with one connection.
    @Test(
        "load: lagging watches are canceled in a single scan",
        arguments: [true, false])
    func endingBehind(isClosed: Bool) throws {
        // Given full streams whose clients wait for a progress notification
        let world = try WatchWorld()
        let streams = (0..<20).map { _ in world.stream() }
        try Self.begin(world, streams)
        for stream in streams { stream.buffer(WatchLimits.streamBufferedBytesMax + 1) }
        world.put("k", "1")
        world.settle()
        for stream in streams { try world.hub.progress(on: stream) }
        #expect(world.rig.status.counts.slowWatchers.now == 20)
        // When all but one end in a turn
        for stream in streams[1...] {
            if isClosed { world.hub.close(stream) } else { try world.hub.cancel(0, on: stream) }
        }
        #expect(world.hub.sweepCount == 0)
        world.settle()
        #expect(world.hub.sweepCount == 1)
        #expect(world.rig.status.counts.slowWatchers.now == 1)
        // Then that one continues, and no other hears anything more
        for stream in streams {
            stream.buffer(0)
            world.hub.drained(stream)
        }
        world.settle()
        #expect(try streams[0].responses().map(\.watchID) == [0, 0, -1])
        #expect(try streams[0].revisions() == [2])
        for stream in streams[1...] {
            #expect(try stream.responses().map(\.canceled) == (isClosed ? [false] : [false, true]))
        }
    }

    @Test("load: while clients have a large backlog, lagging watches are throttled")
    func muchUntaken() throws {
        // Given streams of which none is full, but which together are too much
        let world = try WatchWorld()
        world.hub.limits.unreadBytesMax = 1 << 20
        world.put("k", String(repeating: "v", count: 60_000))
        let streams = (0..<60).map { _ in world.stream() }
        for stream in streams {
            try world.create(stream, from: 2)
            stream.buffer(60_000)
        }
        world.settle()
        let served = try Self.served(streams)
        #expect((1..<60).contains(served))
        // Then those that are left have their turn later, whether the others read or not
        world.loop.pass(milliseconds: WatchLimits.unreadPauseMilliseconds)
        world.settle()
        for stream in streams { #expect(try stream.revisions() == [2]) }
    }

    @Test("load: a large revision is read without a pause even while clients have a backlog")
    func muchUntakenWithinRevision() throws {
        let world = try WatchWorld()
        world.hub.limits.unreadBytesMax = 100
        let count = 3 * WatchLimits.catchUpChangesMax
        let deleted = try world.deleteKeys(count)
        let stream = world.stream()
        try world.create(stream, key: "k", end: "l", from: deleted)
        stream.buffer(60_000)
        world.hub.unreadBytes = 60_000
        world.settle()
        #expect(try stream.revisions().isEmpty)
        world.loop.pass(milliseconds: WatchLimits.unreadPauseMilliseconds)
        world.settle()
        #expect(try stream.revisions().count == count)
    }

    @Test("load: small events go out at once even while clients have a large backlog")
    func smallEvents() throws {
        let world = try WatchWorld()
        world.hub.limits.unreadBytesMax = 100
        let streams = (0..<50).map { _ in world.stream() }
        try Self.begin(world, streams)
        for stream in streams { stream.buffer(60_000) }
        for number in 0..<5 { world.put("k", "\(number)") }
        Self.deliver(world)
        for stream in streams { #expect(try stream.revisions() == [2, 3, 4, 5, 6]) }
    }

    // Without this, it is sent, and dropped by Transport; the client asks for it again, forever.
    @Test(
        "load: a revision too large for one message ends the watch without fragments, and no other",
        arguments: [true, false])
    func tooLargeRevision(isLive: Bool) throws {
        // Given two watches with previous values, and one without
        let world = try WatchWorld(fragmentBytesMax: 4_000)
        world.hub.limits.stepBytesMax = 10_000
        world.hub.limits.revisionBytesMax = 10_000
        let value = String(repeating: "v", count: 3_000)
        for number in 0..<5 { world.put("k\(number)", value) }
        let stream = world.stream()
        try world.create(stream, key: "k", end: "l", previous: true)
        try world.create(stream, key: "k", end: "l", previous: true, fragment: true)
        try world.create(stream, key: "k", end: "l")
        if isLive { world.settle() }
        // When all keys are deleted, and the client requests a progress notification
        _ = world.rig.ask(.delete("k", end: "l"))
        try world.create(stream, key: "other")
        try world.hub.progress(on: stream)
        world.settle()
        let responses = try stream.responses()
        let reported = responses.filter { $0.watchID == 0 && !$0.created }
        #expect(reported.map(\.cancelReason) == [EtcdError.responseTooLarge.rawValue])
        #expect(reported.allSatisfy { $0.canceled && $0.events.isEmpty })
        #expect(try stream.revisions(1) == [7, 7, 7, 7, 7])
        #expect(try stream.revisions(2) == [7, 7, 7, 7, 7])
        // Then the notification follows all of this
        #expect(responses.last?.watchID == -1)
    }

    @Test("load: the matches of a large deletion are bounded, and their memory is freed")
    func largeDeletion() throws {
        let world = try WatchWorld()
        world.hub.limits.matchesMax = 5_000
        let stream = world.stream()
        for _ in 0..<20 { try world.create(stream, key: "k", end: "l", filters: [0]) }
        world.settle()
        let deleted = try world.deleteKeys(1_000)
        Self.deliver(world)
        let live = try stream.responses().count { !$0.events.isEmpty }
        #expect((1..<20).contains(live))
        #expect(
            stream.watchers.allSatisfy { $0.pending.capacity <= WatchLimits.retainedMatchesMax })
        // Then the others read it from the store
        world.settle()
        let responses = try stream.responses()
        for id in 0..<20 as Range<Int64> {
            let events = responses.filter { $0.watchID == id }.flatMap(\.events)
            let revisions = Array(repeating: deleted, count: 1_000)
            #expect(events.map { $0.kv.modRevision } == revisions, "watch \(id)")
        }
        #expect(
            stream.watchers.allSatisfy { $0.pending.capacity <= WatchLimits.retainedMatchesMax })
    }
}
