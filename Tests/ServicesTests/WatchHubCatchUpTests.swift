// WatchHubCatchUpTests.swift: many watches that are behind at once, and what they cost together.
// Belongs here: sharing the reading of the history. Never here: one watch alone (WatchHubTests), what many live ones
// cost (WatchHubLoadTests).
// Source: Rules.md W4, W6, W10, W19.

import SimulationDisk
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct WatchHubCatchUpTests {
    private static let last: Int64 = 3000

    /// A history in which each revision up to `last` changes the key named by its last digit.
    private static func world() throws -> WatchWorld {
        let world = try WatchWorld()
        for revision in 2...last {
            world.rig.send(.put("k\(revision % 10)", "v"))
            if revision.isMultiple(of: 500) { world.rig.settle() }
        }
        #expect(try world.rig.content().revision == last)
        return world
    }

    /// Subscribes the hub, so that its next turn is the first step of catching up.
    private static func subscribe(_ world: WatchWorld) {
        world.forward()
        while world.relay() {}
    }

    @Test(
        "catch-up: watches that begin anywhere get each of their events once, and share the reading"
    )
    func differentStarts() throws {
        // Given watches of one key and of all, with and without previous values, in no order of their starts
        let world = try Self.world()
        var asked: [(stream: WatchStream, start: Int64, digit: Int64?, previous: Bool)] = []
        for number in 0..<50 as Range<Int64> {
            let stream = world.stream()
            let start = 2 + (number * 1009) % 2900
            let digit: Int64? = number.isMultiple(of: 3) ? nil : number % 10
            let previous = number.isMultiple(of: 2)
            if let digit {
                try world.create(stream, key: "k\(digit)", from: start, previous: previous)
            } else {
                try world.create(stream, key: "k", end: "l", from: start, previous: previous)
            }
            asked.append((stream, start, digit, previous))
        }
        world.settle()
        for (stream, start, digit, previous) in asked {
            let events = try stream.responses().flatMap(\.events)
            let revisions = (start...Self.last).filter { digit == nil || $0 % 10 == digit }
            #expect(events.map { $0.kv.modRevision } == revisions, "from \(start)")
            // Each key is changed by every tenth revision, the first time by one of the first ten.
            let before: [Int64?] = revisions.map { previous && $0 > 11 ? $0 - 10 : nil }
            #expect(events.map { $0.prevKV?.modRevision } == before, "from \(start)")
        }
        // Then the history was read once, and a quarter of it for those who had waited longest
        let once = Int(Self.last - 1)
        #expect(world.hub.changesRead <= once * 5 / 4 + WatchLimits.catchUpChangesMax)
    }

    // Without this, 60 watches read 66,000 changes for themselves each, in 3.7 s.
    @Test("catch-up: fifty watches from one revision read the history once", arguments: [1, 50])
    func sameStart(count: Int) throws {
        let world = try Self.world()
        let stream = world.stream()
        for id in 0..<count { try world.create(stream, key: "k\(id % 10)", from: 2) }
        world.settle()
        let responses = try stream.responses()
        for id in 0..<Int64(count) {
            let events = responses.filter { $0.watchID == id }.flatMap(\.events)
            let revisions = (2...Self.last).filter { $0 % 10 == id % 10 }
            #expect(events.map { $0.kv.modRevision } == revisions, "watch \(id)")
        }
        #expect(world.hub.changesRead == Int(Self.last - 1))
    }

    // Without this, each change is read forty times where ten thousand are behind, and writes outrun them all.
    @Test("catch-up: more watches share a read if each matches few events")
    func manyWatches() throws {
        let world = try WatchWorld()
        for number in 0..<100 { world.put("k", "\(number)") }
        let stream = world.stream()
        for id in 0..<2_000 { try world.create(stream, key: "other\(id)", from: 2) }
        world.settle()
        #expect(stream.watchers.allSatisfy { $0.isLive })
        // For 256 of them, 512, 1024, and the rest
        #expect(world.hub.changesRead == 4 * 100)
    }

    @Test("catch-up: watches with many events share reads in limited groups, for larger responses")
    func manyWatchesOfAll() throws {
        let world = try WatchWorld()
        for _ in 0..<20 { world.put("k", String(repeating: "v", count: 1_000)) }
        let stream = world.stream()
        for _ in 0..<600 { try world.create(stream, from: 2) }
        world.settle()
        let counts = try stream.responses().map(\.events.count).filter { $0 > 0 }
        #expect(counts.reduce(0, +) == 600 * 20)
        // All of them together would get two at a time.
        #expect(counts.count < 600 * 20 / 3)
    }

    // Without this, it reads a thousand and more in one go, for a second or two where they are on a slow disk.
    @Test(
        "catch-up: a step reads a bounded number of pages, whichever watches need them",
        arguments: ["k", "other"])
    func coldHistory(key: String) throws {
        let world = try WatchWorld.cold(putting: Array(repeating: "k", count: 300))
        let stream = world.stream()
        try world.create(stream, key: key, from: 2, previous: true)
        Self.subscribe(world)
        let before = world.pageLoads
        var loads = before
        var most = 0
        while world.loop.runTurn() {
            most = max(most, world.pageLoads - loads)
            loads = world.pageLoads
        }
        #expect(loads - before > 250)
        #expect(most < 2 * RangeLimits.pageLoadsPerStep)
        let revisions: [Int64] = key == "k" ? Array(2...301) : []
        #expect(try stream.revisions() == revisions)
    }

    @Test("catch-up: a congested stream blocks no other stream, and nothing is read for it in vain")
    func congested() throws {
        let world = try Self.world()
        let slow = world.stream()
        let quick = world.stream()
        slow.buffer(WatchLimits.streamBufferedBytesMax + 1)
        try world.create(slow, key: "k", end: "l", from: 2)
        for _ in 0..<3 { try world.create(quick, key: "k", end: "l", from: 1000) }
        world.settle()
        world.hub.drained(slow)
        world.settle()
        #expect(try slow.revisions().isEmpty)
        for id in 0..<3 as Range<Int64> {
            #expect(try quick.revisions(id) == Array(1000...Self.last))
        }
        #expect(world.hub.changesRead == Int(Self.last - 999))
        slow.buffer(0)
        world.hub.drained(slow)
        world.settle()
        #expect(try slow.revisions() == Array(2...Self.last))
        #expect(world.hub.changesRead == Int(Self.last - 999 + Self.last - 1))
    }

    // Without this, one that is behind waits for as long as others of its stream have events.
    @Test("catch-up: a full stream gets nothing until it is drained, and then gets all events")
    func untilDrained() throws {
        // Given a watch that fell behind, and another one whose key changes while its client reads
        let world = try WatchWorld()
        let stream = world.stream()
        try world.create(stream, key: "a", progress: true)
        try world.create(stream, key: "b")
        world.settle()
        stream.buffer(WatchLimits.streamBufferedBytesMax + 1)
        world.put("b", "1")
        world.settle()
        stream.buffer(WatchLimits.streamBufferedBytesMax / 2)
        world.put("a", "1")
        world.settle()
        #expect(try stream.revisions(0).isEmpty)
        #expect(try stream.revisions(1).isEmpty)
        stream.buffer(0)
        world.hub.drained(stream)
        world.settle()
        #expect(try stream.revisions(0) == [3])
        #expect(try stream.revisions(1) == [2])
        // So it is when only a progress notice found it full, and no watch is behind.
        stream.buffer(WatchLimits.streamBufferedBytesMax + 1)
        for _ in 0..<2 { world.loop.pass(milliseconds: 1000) }
        stream.buffer(0)
        world.hub.drained(stream)
        world.put("a", "2")
        world.settle()
        #expect(try stream.revisions(0) == [3, 4])
    }

    @Test("catch-up: a watch that is nearly synced does not wait for one that is far behind")
    func nearlyThere() throws {
        let world = try Self.world()
        let far = world.stream()
        let near = world.stream()
        try world.create(far, key: "k", end: "l", from: 2)
        try world.create(near, key: "k", end: "l", from: Self.last - 5)
        Self.subscribe(world)
        for _ in 0..<2 { _ = world.loop.runTurn() }
        #expect(try near.revisions() == Array(Self.last - 5...Self.last))
        #expect(try far.revisions() == Array(2...1001))
        world.settle()
        #expect(try far.revisions() == Array(2...Self.last))
    }

    @Test("catch-up: compaction between two steps ends the watches that it overtakes, and no other")
    func compacted() throws {
        let world = try Self.world()
        let far = world.stream()
        let near = world.stream()
        try world.create(far, key: "k", end: "l", from: 2)
        try world.create(near, key: "k", end: "l", from: 2900)
        Self.subscribe(world)
        _ = world.loop.runTurn()
        _ = world.rig.ask(.compact(CompactionRequest(revision: 2500)))
        world.settle()
        #expect(try far.revisions() == Array(2...1001))
        let end = try #require(try far.responses().last)
        #expect(end.canceled && end.compactRevision == 2500)
        #expect(try near.revisions() == Array(2900...Self.last))
        #expect(world.hub.watcherCount == 1)
    }

    @Test("catch-up: the watches that compaction overtakes end together")
    func compactedTogether() throws {
        let world = try WatchWorld()
        for number in 0..<5 { world.put("k", "\(number)") }
        _ = world.rig.ask(.compact(CompactionRequest(revision: 4)))
        let stream = world.stream()
        for _ in 0..<20 { try world.create(stream, from: 2) }
        world.settle()
        let ends = try stream.responses().filter(\.canceled)
        #expect(ends.map(\.compactRevision) == Array(repeating: 4, count: 20))
        #expect(world.hub.sweepCount == 1)
    }

    @Test("catch-up: a large revision that many watches match is sent in several turns")
    func largeRevision() throws {
        let world = try WatchWorld()
        world.put("k", String(repeating: "v", count: 60_000))
        world.put("k", "small")
        let streams = (0..<60).map { _ in world.stream() }
        for stream in streams { try world.create(stream, from: 2) }
        Self.subscribe(world)
        _ = world.loop.runTurn()
        let served = try streams.count { try !$0.revisions().isEmpty }
        #expect((1..<60).contains(served))
        world.settle()
        for stream in streams { #expect(try stream.revisions() == [2, 3]) }
    }

    // Without this, the watch ends without them, also if the two are too much only together.
    @Test(
        "catch-up: what comes before a large revision is sent, also if that one is too large",
        arguments: [(20_000, [2, 3, 4, 4, 4, 4, 4]), (10_000, [2, 3])] as [(Int, [Int64])])
    func beforeLargeRevision(bytesMax: Int, sent: [Int64]) throws {
        let world = try WatchWorld()
        world.hub.limits.stepBytesMax = 10_000
        world.hub.limits.revisionBytesMax = bytesMax
        for _ in 0..<2 { world.put("k", String(repeating: "v", count: 500)) }
        let value = Bytes(String(repeating: "v", count: 3_000))
        let puts = (0..<5).map { RequestOp.put(PutRequest(key: Bytes("k\($0)"), value: value)) }
        _ = world.rig.ask(.txn(TxnRequest(success: puts)))
        let stream = world.stream()
        try world.create(stream, end: "l", from: 2)
        world.settle()
        #expect(try stream.revisions() == sent)
        let responses = try stream.responses()
        let first = responses.first { !$0.events.isEmpty }
        #expect(first?.sentHeader?.revision == 3)
        let reason = sent.contains(4) ? "" : EtcdError.responseTooLarge.rawValue
        #expect(responses.last?.cancelReason == reason)
    }

    // Without this, each of them reads it again.
    @Test(
        "catch-up: a large revision is read once, unless too many watches match it",
        arguments: [true, false])
    func largeRevisionOnce(hasCapacity: Bool) throws {
        // Given a deletion of more keys than a step reads, and of more bytes than a turn sends to all
        let world = try WatchWorld()
        let count = WatchLimits.catchUpChangesMax + 500
        let deleted = try world.deleteKeys(count)
        if !hasCapacity { world.hub.limits.catchUpMatchesMax = 4 * count }
        let streams = (0..<30).map { _ in world.stream() }
        for stream in streams { try world.create(stream, key: "k", end: "l", from: deleted) }
        world.settle()
        for stream in streams {
            #expect(try stream.revisions() == Array(repeating: deleted, count: count))
        }
        let isReadOnce = world.hub.changesRead == count
        #expect(isReadOnce == hasCapacity)
    }

    // Without this, all of them are read in one go, while every other client of the loop waits.
    @Test(
        "catch-up: previous values of a large deletion are read in steps, and sent together",
        arguments: [true, false])
    func coldDeletion(isLive: Bool) throws {
        let world = try WatchWorld.cold(putting: (100..<400).map { "k\($0)" })
        let stream = world.stream()
        if isLive {
            try world.create(stream, key: "k", end: "l", previous: true)
            world.settle()
        }
        _ = world.rig.ask(.delete("k", end: "l"))
        if !isLive { try world.create(stream, key: "k", end: "l", from: 302, previous: true) }
        let before = world.pageLoads
        var loads = before
        var most = 0
        // For a live watch the first of them are read when it is handed the deletion.
        Self.subscribe(world)
        repeat {
            most = max(most, world.pageLoads - loads)
            loads = world.pageLoads
        } while world.loop.runTurn()
        #expect(loads - before > 250)
        #expect(most < 2 * RangeLimits.pageLoadsPerStep)
        let sent = try stream.responses().filter { !$0.events.isEmpty }
        #expect(sent.map(\.events.count) == [300])
        #expect(sent.flatMap(\.events).compactMap { $0.prevKV?.modRevision } == Array(2...301))
    }

    @Test(
        "catch-up: a watch may be canceled or compacted while a large revision is read for it",
        arguments: [true, false])
    func endsWithinRevision(isCompacted: Bool) throws {
        // Given a deletion that takes three turns, after the first one
        let world = try WatchWorld()
        let count = 2 * WatchLimits.catchUpChangesMax + 500
        let deleted = try world.deleteKeys(count)
        let gone = world.stream()
        let left = world.stream()
        for stream in [gone, left] {
            try world.create(stream, key: "k", end: "l", from: deleted, previous: true)
        }
        Self.subscribe(world)
        _ = world.loop.runTurn()
        #expect(world.hub.changesRead < count)
        #expect(try left.revisions().isEmpty)
        // When one client goes, and perhaps the revision
        world.hub.close(gone)
        if isCompacted {
            world.put("other", "1")
            _ = world.rig.ask(.compact(CompactionRequest(revision: deleted + 1)))
        }
        world.settle()
        // Then the other one has all of it or nothing
        #expect(try gone.responses().count == 1)
        let events = try left.responses().flatMap(\.events)
        #expect(events.count == (isCompacted ? 0 : count))
        #expect(events.allSatisfy { $0.prevKV != nil })
        let compacted = try left.responses().last?.compactRevision
        #expect(compacted == (isCompacted ? deleted + 1 : 0))
        #expect(world.hub.pausedStep == nil)
    }

    @Test("catch-up: events waiting for a full stream survive compaction and block no other stream")
    func keptStep() throws {
        // Given a revision that is too much for one turn, and watches that still wait for it
        let world = try WatchWorld()
        world.put("k", String(repeating: "v", count: 60_000))
        world.put("k", "small")
        let full = world.stream()
        let other = world.stream()
        for _ in 0..<60 { try world.create(full, from: 2) }
        Self.subscribe(world)
        _ = world.loop.runTurn()
        let waiting = full.watchers.filter { !$0.pending.isEmpty }
        #expect((2..<60).contains(waiting.count))
        // When their stream is full, one is canceled, and the revision is compacted
        full.buffer(WatchLimits.streamBufferedBytesMax + 1)
        try world.hub.cancel(waiting[0].id, on: full)
        _ = world.rig.ask(.compact(CompactionRequest(revision: 3)))
        try world.create(other, from: 3)
        world.settle()
        #expect(try other.revisions() == [3])
        full.buffer(0)
        world.hub.drained(full)
        world.settle()
        // Then the others have all of their events, once
        let responses = try full.responses()
        for id in 0..<60 as Range<Int64> {
            let events = responses.filter { $0.watchID == id }.flatMap(\.events)
            let revisions: [Int64] = id == waiting[0].id ? [] : [2, 3]
            #expect(events.map { $0.kv.modRevision } == revisions, "watch \(id)")
        }
    }

    @Test("catch-up: an unreadable page blocks the watches that need it until it is repaired")
    func corruptPage() throws {
        // Given a database of which the page with revision 20 is corrupted
        let before = try ReplicaRig.started()
        for revision in 2...40 {
            _ = before.ask(.put("k", String(repeating: "\(revision)|", count: 300)))
        }
        while try !before.checkpointStep(pages: 64) { before.settle() }
        let disk = before.disk.afterCrash(.everything)
        let bytes = disk.contents("data/db")
        let pages = stride(from: 0, to: bytes.count, by: 4096).filter { start in
            let page = bytes[start..<min(start + 4096, bytes.count)]
            return String(decoding: page, as: UTF8.self).contains("|20|20|20|")
        }
        #expect(!pages.isEmpty)
        for start in pages { disk.flipBit("data/db", offset: start + 9) }
        let rig = try ReplicaRig(disk: disk)
        rig.start()
        rig.settle()
        var failures = 0
        let world = try WatchWorld(on: rig, report: { _ in failures += 1 })
        let far = world.stream()
        let near = world.stream()
        try world.create(far, from: 2)
        try world.create(near, from: 35)
        world.settle()
        #expect(failures == 1)
        #expect(try far.revisions().isEmpty)
        #expect(try near.revisions() == Array(35...40))
        for start in pages { disk.flipBit("data/db", offset: start + 9) }
        world.loop.pass(milliseconds: WatchLimits.failedReadPauseMilliseconds)
        world.settle()
        #expect(try far.revisions() == Array(2...40))
    }
}
