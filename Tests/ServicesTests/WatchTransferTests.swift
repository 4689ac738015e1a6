// WatchTransferTests.swift: revisions that are too large for memory, and watches that find no memory.
// Belongs here: streaming, flow control and interruption. Never here: small revisions (WatchHubTests.swift).

import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct WatchTransferTests {
    private static let value = String(repeating: "v", count: 3_000)

    /// Twenty keys in revisions 2 to 21, of which a step holds three.
    private func filled() throws -> WatchWorld {
        let world = try WatchWorld(fragmentBytesMax: 8_000)
        world.hub.limits.stepBytesMax = 10_000
        for number in 10..<30 { world.put("k\(number)", Self.value) }
        return world
    }

    /// Runs a deletion of all keys until the first part is sent, and the client reads no more.
    private func stallInDeletion(_ world: WatchWorld, _ stream: WatchStream) throws {
        try world.create(stream, key: "k", end: "l", previous: true)
        world.settle()
        _ = world.rig.ask(.delete("k", end: "l"))
        for _ in 0..<100 where stream.transfer?.hasBegun != true {
            world.forward()
            while world.relay() {}
            _ = world.loop.runTurn()
        }
        try #require(stream.transfer?.hasBegun == true)
        stream.buffer(1 << 30)
        world.settle()
    }

    private func drain(_ world: WatchWorld, _ stream: WatchStream) {
        stream.buffer(0)
        world.hub.drained(stream)
        world.settle()
    }

    @Test(
        "a large revision arrives whole: as one message, or in fragments",
        arguments: [false, true], [false, true])
    func whole(isLive: Bool, fragment: Bool) throws {
        let world = try filled()
        let stream = world.stream()
        if !isLive { _ = world.rig.ask(.delete("k", end: "l")) }
        try world.create(stream, key: "k", end: "l", from: 22, previous: true, fragment: fragment)
        world.settle()
        if isLive { _ = world.rig.ask(.delete("k", end: "l")) }
        world.put("k", "after")
        world.settle()

        #expect(try stream.revisions() == Array(repeating: 22, count: 20) + [23])
        let parts = try stream.responses().filter { $0.events.first?.kv.modRevision == 22 }
        #expect(parts.map(\.fragment) == Array(repeating: true, count: fragment ? 9 : 0) + [false])
        #expect(parts.flatMap(\.events).allSatisfy { $0.prevKV?.value.count == 3_000 })
    }

    @Test("nothing is read for a client that does not read, and other responses wait their turn")
    func flowControl() throws {
        let world = try filled()
        let stream = world.stream()
        try stallInDeletion(world, stream)
        try world.create(stream, key: "other")
        world.settle()
        let call = try #require(stream.call as? FakeCall)
        #expect(call.messages.count == 2 && call.messages[1].count < 12_000)

        drain(world, stream)
        #expect(try stream.responses().map(\.events.count) == [0, 20, 0])
        #expect(try stream.responses().last?.created == true)
    }

    @Test("a compaction that overtakes a revision resets the stream")
    func compacted() throws {
        let world = try filled()
        let stream = world.stream()
        try stallInDeletion(world, stream)
        world.put("k", "after")
        _ = world.rig.ask(.compact(CompactionRequest(revision: 23)))
        drain(world, stream)
        #expect((stream.call as? FakeCall)?.status == WatchHub.transferInterrupted)
    }

    @Test("a step that leaves out the only watch of its first revision still advances another")
    func leftOut() throws {
        let world = try WatchWorld()
        world.hub.limits.stepBytesMax = 5_000
        world.hub.limits.catchUpMatchesMax = 2
        world.put("a", "v")
        let puts = ["b", "a", "b1", "b2", "b3"].map {
            RequestOp.put(PutRequest(key: Bytes($0), value: Bytes(Self.value)))
        }
        _ = world.rig.ask(.txn(TxnRequest(success: puts)))
        let early = world.stream()
        let late = world.stream()
        try world.create(early, key: "a", from: 2)
        try world.create(late, key: "b", end: "c", from: 3)
        for _ in 0..<200 {
            world.forward()
            while world.relay() {}
            _ = world.loop.runTurn()
        }
        #expect(try early.revisions() == [2, 3] && late.revisions() == [3, 3, 3, 3])
    }

    @Test("an event that takes most of the memory is sent")
    func hugeEvent() throws {
        let world = try WatchWorld(memory: ClientMemory(capacity: 100_000))
        world.put("k", String(repeating: "v", count: 90_000))
        let stream = world.stream()
        try world.create(stream, from: 2)
        world.settle()
        #expect(try stream.revisions() == [2])
    }

    @Test("large events wait for memory, small ones pass, and none is lost")
    func waitsForMemory() throws {
        let world = try WatchWorld(memory: ClientMemory(capacity: 10 << 20))
        let large = world.stream()
        let small = world.stream()
        try world.create(large, key: "large")
        try world.create(small, key: "small")
        world.settle()
        world.hub.memory.charge(8_500 << 10)
        world.put("large", String(repeating: "v", count: 50_000))
        world.put("small", "v")
        world.settle()
        #expect(try large.revisions() == [] && small.revisions() == [3])
        #expect(world.hub.memory.shared.count(of: .responseQueued) > 0)

        world.hub.memory.charge(-8_500 << 10)
        world.loop.pass(milliseconds: 200)
        world.settle()
        #expect(try large.revisions() == [2])
    }
}
