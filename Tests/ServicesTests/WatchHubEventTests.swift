// WatchHubEventTests.swift: what is inside the responses of a watch, and what creation refuses.
// Belongs here: events, fragments, previous values, ids. Never here: who gets what when
// (WatchHubTests).
// Source: Rules.md W2, W3, W8-W13.

import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct WatchHubEventTests {
    @Test("events: all of one revision come in one response, filtered, in their order")
    func oneRevision() throws {
        let world = try WatchWorld()
        let stream = world.stream()
        try world.create(stream, key: "a", end: "z")
        try world.create(stream, key: "a", end: "z", filters: [0])
        try world.create(stream, key: "a", end: "z", filters: [1, 7])
        world.settle()
        world.put("d", "1")
        let txn = TxnRequest(success: [
            .put(PutRequest(key: "c", value: "2")), .put(PutRequest(key: "b", value: "2")),
            .deleteRange(DeleteRangeRequest(key: "d")),
        ])
        _ = world.rig.ask(.txn(txn))
        world.settle()
        let all = try stream.responses().filter { $0.watchID == 0 && !$0.created }
        #expect(all.map { $0.events.map(\.kv.key) } == [["d"], ["c", "b", "d"]])
        #expect(all.last?.sentHeader?.revision == 3)
        let deletes = try stream.responses().filter { $0.watchID == 1 && !$0.created }
        #expect(deletes.map { $0.events.map(\.type) } == [[1]])
        #expect(deletes.first?.events.first?.kv == WireKeyValue(key: "d", modRevision: 3))
        #expect(try stream.revisions(2) == [2, 3, 3])
    }

    // There are clients that look at the first event of a response only.
    @Test("events: revisions of one batch come in a response each, in order, with their own header")
    func revisionsOfOneBatch() throws {
        let world = try WatchWorld()
        let stream = world.stream()
        try world.create(stream, key: "a", end: "z")
        world.settle()
        world.rig.send(.put("a", "1"))
        let both = TxnRequest(success: [.put(PutRequest(key: "b")), .put(PutRequest(key: "c"))])
        world.rig.send(.txn(both))
        world.rig.send(.put("a", "2"))
        world.settle()
        #expect(world.rig.output.eventRevisions == [4], "one batch")
        let responses = try stream.responses().dropFirst()
        #expect(responses.map { $0.events.map(\.kv.key) } == [["a"], ["b", "c"], ["a"]])
        #expect(responses.map { $0.sentHeader?.revision } == [2, 3, 4])
    }

    // Some clients resume after the header's revision when their stream breaks.
    @Test("events: a catch-up step that ends early reports the last revision that it scanned")
    func unfinishedStep() throws {
        // Given more changes of other keys between two events than one step looks at
        let world = try WatchWorld()
        world.put("k", "1")
        let others = (0..<WatchLimits.catchUpChangesMax / 2).map {
            RequestOp.put(PutRequest(key: Bytes("other\($0)")))
        }
        for _ in 0..<2 { _ = world.rig.ask(.txn(TxnRequest(success: others))) }
        world.put("k", "2")
        let stream = world.stream()
        try world.create(stream, from: 2)
        world.settle()
        #expect(try stream.revisions() == [2, 5])
        let responses = try stream.responses().dropFirst()
        #expect(responses.map { $0.sentHeader?.revision } == [4, 5])
    }

    @Test("events: catch-up reports no revision that has not been delivered to the loop")
    func storeAhead() throws {
        let world = try WatchWorld()
        world.put("k", "1")
        let stream = world.stream()
        try world.create(stream, from: 2)
        world.forward()
        while world.relay() {}
        // Given a write between the subscription and the first step
        world.put("k", "2")
        while world.loop.runTurn() {}
        #expect(try stream.revisions() == [2])
        world.settle()
        #expect(try stream.revisions() == [2, 3])
        let responses = try stream.responses().dropFirst()
        #expect(responses.map { $0.sentHeader?.revision } == [2, 3])
    }

    @Test(
        "events: fragments keep order and flags, live and from history",
        arguments: [0, 2] as [Int64])
    func fragments(start: Int64) throws {
        let world = try WatchWorld(fragmentBytesMax: 2_000)
        let split = world.stream()
        let whole = world.stream()
        if start == 0 {
            try world.create(split, key: "a", end: "z", fragment: true)
            try world.create(whole, key: "a", end: "z")
            world.settle()
        }
        let value = String(repeating: "v", count: 700)
        let keys = (0..<7).map { "k\($0)" }
        _ = world.rig.ask(
            .txn(
                TxnRequest(
                    success: keys.map { .put(PutRequest(key: Bytes($0), value: Bytes(value))) })))
        if start != 0 {
            try world.create(split, key: "a", end: "z", from: start, fragment: true)
            try world.create(whole, key: "a", end: "z", from: start)
        }
        world.settle()
        let parts = try split.responses().dropFirst()
        #expect(parts.map(\.events.count) == [2, 2, 2, 1])
        #expect(parts.map(\.fragment) == [true, true, true, false])
        #expect(parts.flatMap(\.events).map(\.kv.key) == keys.map { Bytes($0) })
        #expect(try whole.responses().dropFirst().map(\.events.count) == [7])
        #expect(try whole.responses().dropFirst().map(\.fragment) == [false])
    }

    @Test(
        "events: the previous value is that before the revision, live and from history",
        arguments: [true, false])
    func previousValues(live: Bool) throws {
        // Given a key that is changed twice in one revision, in both orders
        let world = try WatchWorld()
        let stream = world.stream()
        if live {
            try world.create(stream, previous: true)
            world.settle()
        }
        world.put("k", "1")
        world.put("k", "2")
        let rest = DeleteRangeRequest(key: "k", rangeEnd: [0])
        _ = world.rig.ask(
            .txn(TxnRequest(success: [.put(PutRequest(key: "k", value: "3")), .deleteRange(rest)])))
        _ = world.rig.ask(
            .txn(TxnRequest(success: [.put(PutRequest(key: "k", value: "4")), .deleteRange(rest)])))
        world.put("k", "5")
        _ = world.rig.ask(
            .txn(TxnRequest(success: [.deleteRange(rest), .put(PutRequest(key: "k", value: "6"))])))
        _ = world.rig.ask(.delete("k"))
        if !live { try world.create(stream, from: 1, previous: true) }
        world.settle()
        let events = try stream.responses().flatMap(\.events)
        let seen = events.map { event in
            "\(event.type) \(event.kv.modRevision) \(event.prevKV?.text ?? "-")"
        }
        #expect(
            seen == [
                "0 2 -", "0 3 1@2", "0 4 2@3", "1 4 2@3", "0 5 -", "1 5 -", "0 6 -", "1 7 5@6",
                "0 7 -",
                "1 8 6@7",
            ])
    }

    @Test("events: a previous value that was compacted away is left out")
    func compactedPrevious() throws {
        let world = try WatchWorld()
        world.put("k", "1")
        world.put("k", "2")
        _ = world.rig.ask(.compact(CompactionRequest(revision: 3)))
        world.rig.settle(after: 1000)
        let stream = world.stream()
        try world.create(stream, from: 3, previous: true)
        world.put("k", "3")
        world.settle()
        let previous = try stream.responses().flatMap(\.events).map { $0.prevKV?.text }
        #expect(previous == [nil, "2@3"])
    }

    // MARK: requests

    @Test("create: IDs are assigned in sequence, skipping used ones; a duplicate ID is refused")
    func ids() throws {
        let world = try WatchWorld()
        let stream = world.stream()
        try world.create(stream, id: 1)
        try world.create(stream)
        try world.create(stream)
        try world.create(stream, id: 1)
        try world.create(stream, id: -7)
        #expect(try stream.responses().map(\.watchID) == [1, 0, 2, -1, -7])
        let refused = try stream.responses()[3]
        #expect(refused.created && refused.canceled)
        #expect(refused.cancelReason == WatchCancelReason.duplicateWatchID)
        #expect(world.hub.watcherCount == 4)
    }

    @Test("create: an empty range and a negative revision are refused, under no id")
    func refusals() throws {
        let world = try WatchWorld()
        let stream = world.stream()
        try world.create(stream, key: "b", end: "a")
        try world.create(stream, key: "b", end: "b")
        try world.create(stream, from: -1)
        let responses = try stream.responses()
        #expect(responses.map(\.watchID) == [-1, -1, -1])
        #expect(responses.allSatisfy { $0.created && $0.canceled })
        #expect(
            responses.map(\.cancelReason) == [
                WatchCancelReason.emptyRange, WatchCancelReason.emptyRange,
                WatchCancelReason.negativeRevision,
            ])
        #expect(world.loop.submitted.isEmpty)
    }

    @Test("create: an empty key is the key of one zero byte, or with an open end everything")
    func emptyKey() throws {
        let world = try WatchWorld()
        let stream = world.stream()
        try world.create(stream, key: "")
        try world.create(stream, key: "", end: "\0")
        world.settle()
        world.put("\0", "1")
        world.put("a", "1")
        world.settle()
        #expect(try stream.revisions(0) == [2])
        #expect(try stream.revisions(1) == [2, 3])
    }

    @Test("cancel: a known id is confirmed, an unknown one gets no response, and no event follows")
    func cancel() throws {
        let world = try WatchWorld()
        let stream = world.stream()
        try world.create(stream)
        world.settle()
        try world.hub.cancel(9, on: stream)
        #expect(try stream.responses().count == 1)
        try world.hub.cancel(0, on: stream)
        let last = try #require(try stream.responses().last)
        #expect(last.canceled && !last.created && last.watchID == 0 && last.compactRevision == 0)
        world.put("k", "1")
        world.settle()
        #expect(try stream.revisions().isEmpty)
        #expect(world.hub.watcherCount == 0)
    }
}
