// RouterListTests.swift: lists that are sent in parts, to clients that are slow, or many; reads that take long.
// Belongs here: what is kept for them, for how long, and who has a turn meanwhile.
// Never here: the bytes of a response (RangeOperationTests.swift).

import SimulationDisk
import Storage
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct RouterListTests {
    private static let keys = 300

    /// A store with a list of 1.5 MiB.
    private func filled(limits: RouterLimits = RouterLimits()) throws -> RouterRig {
        let rig = try RouterRig(limits: limits)
        write(rig, String(repeating: "v", count: 5000))
        return rig
    }

    private func write(_ rig: RouterRig, _ value: String) {
        for number in 0..<Self.keys { _ = rig.rig.ask(.put("k\(number)", value)) }
    }

    /// Asks for all keys, as a client that reads nothing yet.
    private func stalled(_ rig: RouterRig) -> FakeCall {
        let call = FakeCall()
        call.bufferedBytes = 1 << 30
        rig.router.start(call, .range)
        rig.router.receive(call, .range, RangeRequest(key: [0], rangeEnd: [0]).encoded())
        rig.settle()
        return call
    }

    /// Lets the client take all there is, and expects the list of the first values.
    private func expectWhole(_ call: FakeCall, _ rig: RouterRig) throws {
        call.bufferedBytes = 0
        let sent = call.messages.map(\.count)
        rig.router.drained(call.work)
        // Otherwise a fast reader would monopolize the event loop.
        #expect(call.messages.map(\.count) == sent)
        rig.settle()
        #expect(call.status == .ok)
        let response = try ReceivedRangeResponse(decoding: try #require(call.messages.first))
        #expect(response.kvs.count == Self.keys)
        #expect(response.kvs.allSatisfy { $0.value.count == 5000 })
    }

    private func hasReader(_ call: FakeCall) -> Bool {
        if case .read(let read) = call.work { read.isSendingWithReader } else { false }
    }

    // kube-apiserver asks for keys that are not there to learn whether the server lives, and waits two seconds.
    @Test("a read of a missing key is served at once, however many lists are being read")
    func absent() throws {
        let rig = try filled()
        let lists = (0..<20).map { _ in
            rig.call(.range, RangeRequest(key: [0], rangeEnd: [0]).encoded())
        }
        #expect(lists.contains { $0.isOpen })
        let call = rig.call(.range, RangeRequest(key: "/registry/health").encoded())
        #expect(call.status == .ok)
        let response = try ReceivedRangeResponse(decoding: try #require(call.messages.first))
        #expect(response.kvs.isEmpty && response.header.revision == Int64(Self.keys + 1))
    }

    @Test("a compaction that passes a list while it is sent does not cut it short")
    func compacted() throws {
        let rig = try filled()
        let call = stalled(rig)
        write(rig, "new")
        let newest = Int64(2 * Self.keys + 1)
        _ = rig.rig.ask(.compact(CompactionRequest(revision: newest)))
        for _ in 0..<20 { rig.rig.settle(after: 100) }
        let isRemoved = try rig.rig.read { (reader, _) throws(StorageError) in
            try MetaTable(connection: reader.connection).hasRemovedRows(through: newest)
        }
        #expect(isRemoved)
        try expectWhole(call, rig)
        rig.loop.forget()
    }

    // Without this, all clients of the loop wait for seconds where a leader's key has been renewed for a year.
    @Test("an old revision of a key that changed often is looked for in steps, and found")
    func changedOften() throws {
        let rig = try RouterRig()
        _ = rig.rig.ask(.put("k", "first"))
        for _ in 0..<5 {
            for _ in 0..<1000 { rig.rig.send(.put("k", "later")) }
            rig.rig.settle()
        }
        let newest: Int64 = 5002
        // When its first revision is asked for, and compacted before it is found
        let old = rig.call(.range, RangeRequest(key: "k", revision: 2).encoded())
        #expect(old.isOpen)
        _ = rig.rig.ask(.compact(CompactionRequest(revision: newest)))
        for _ in 0..<20 { rig.rig.settle(after: 100) }
        let isRemoved = try rig.rig.read { (reader, _) throws(StorageError) in
            try MetaTable(connection: reader.connection).hasRemovedRows(through: newest)
        }
        #expect(isRemoved)
        // Then others are served in between
        var responseCount = 0
        while old.isOpen, rig.loop.runTurn() {
            #expect(rig.call(.range, RangeRequest(key: "k").encoded()).status == .ok)
            responseCount += 1
        }
        #expect(responseCount > 1)
        #expect(old.status == .ok)
        let response = try ReceivedRangeResponse(decoding: try #require(old.messages.first))
        #expect(response.kvs.map(\.text) == ["first@2"])
    }

    /// A store with 6,000 keys in two revisions.
    private func rewritten(limits: RouterLimits = RouterLimits()) throws -> RouterRig {
        let rig = try RouterRig(limits: limits)
        for value in ["old", "new"] as [Bytes] { rewrite(rig, value) }
        return rig
    }

    /// Gives all of them another value, in one revision.
    private func rewrite(_ rig: RouterRig, _ value: Bytes) {
        let puts = (0..<6_000).map {
            RequestOp.put(PutRequest(key: Bytes("k\($0)"), value: value))
        }
        _ = rig.rig.ask(.txn(TxnRequest(success: puts)))
    }

    /// Deletes all keys between the first two steps of a read, and changes some again and again between all others.
    private func finish(_ call: FakeCall, _ rig: RouterRig) throws {
        #expect(call.isOpen)
        _ = rig.rig.ask(.delete("k", end: "l"))
        repeat {
            for number in 0..<10 {
                _ = rig.rig.ask(.put("k\(number)", "later"))
                while try !rig.rig.checkpointStep(pages: 1024) { rig.rig.settle() }
            }
            #expect(rig.rig.pages.retiredBytes <= 8 * 4300)
        } while rig.loop.runTurn() && call.isOpen
        #expect(call.status == .ok)
    }

    // Without this, pages that change meanwhile are not used again before its end: 84 MB a second on a busy leader.
    @Test(
        "a list in several steps pins no old pages between them, and stays at its revision",
        arguments: [
            RangeRequest(key: "k", rangeEnd: "l", revision: 2),
            RangeRequest(key: "k", rangeEnd: "l", limit: 2_000, revision: 2),
            RangeRequest(key: "k", rangeEnd: "l", revision: 2, sortOrder: .descend),
            RangeRequest(key: "k", rangeEnd: "l", revision: 2, countOnly: true),
            RangeRequest(key: "k", rangeEnd: "l", sortOrder: .descend),
        ])
    func steps(request: RangeRequest) throws {
        let rig = try rewritten()
        let wanted = try rig.rig.read { (reader, view) throws(StorageError) -> [UInt8] in
            let operation = try RangeOperation(
                request: request, reader: reader,
                revision: request.revision > 0 ? request.revision : nil,
                header: rig.router.context.header(revision: view.revision), splits: true,
                knownCount: nil)
            var progress = try operation.step()
            while case .more = progress { progress = try operation.step() }
            guard case .message(let bytes) = progress else { return [] }
            return bytes
        }
        let call = rig.call(.range, request.encoded())
        try finish(call, rig)
        #expect(call.messages == [wanted])
    }

    @Test(
        "a hash that takes several steps keeps no old pages between them either",
        arguments: [0, 2] as [Int64])
    func hashSteps(revision: Int64) throws {
        let rig = try rewritten()
        // So that it has to look for what replaced a change, and may stop on the way
        _ = rig.rig.ask(.compact(CompactionRequest(revision: 2)))
        let wanted = try rig.rig.hashKV(at: revision)
        let call = rig.call(.hashKV, HashKVRequest(revision: revision).encoded())
        try finish(call, rig)
        let message = try #require(call.messages.first)
        #expect(try DecodedHashKV(decoding: message) == wanted)
    }

    // Without this, each page that changes meanwhile keeps an old version, until a follower takes no entries any more.
    @Test(
        "a long-running read is canceled once it pins too much memory",
        arguments: [true, false])
    func tooMuchKept(isHash: Bool) throws {
        // Given a read between two steps
        var limits = RouterLimits()
        limits.snapshotOverlayBytesMax = 64 << 10
        let rig = try rewritten(limits: limits)
        let call =
            isHash
            ? rig.call(.hashKV, HashKVRequest().encoded())
            : rig.call(
                .range, RangeRequest(key: "k", rangeEnd: "l", sortOrder: .descend).encoded())
        #expect(call.isOpen)
        // When all keys change, and a checkpoint writes that
        rewrite(rig, "newer")
        while try !rig.rig.checkpointStep(pages: 1024) { rig.rig.settle() }
        #expect(rig.rig.pages.overlayBytes > limits.snapshotOverlayBytesMax)
        rig.loop.pass(milliseconds: 1000)
        #expect(rig.loop.runTurn())
        // Then it is canceled, and releases its pages
        #expect(call.status == LongReads.readTooSlow)
        rig.rig.pages.collect()
        #expect(rig.rig.pages.overlayBytes < limits.snapshotOverlayBytesMax)
        rig.loop.forget()
    }

    // kube-apiserver spreads the pages of a list over its connections: without this, each member counts all that
    // follows for each.
    @Test(
        "pages of an old revision, requested alternately, make each router read every key about once"
    )
    func byTurns() throws {
        let rig = try rewritten()
        _ = rig.rig.ask(.put("x", "later"))
        let routers = [rig, RouterRig(beside: rig.rig)]
        var key: Bytes = "k"
        var pageCount = 0
        var left: Int64 = 6_000
        while left > 0 {
            let router = routers[pageCount % 2]
            let request = RangeRequest(key: key, rangeEnd: "l", limit: 100, revision: 3)
            let call = router.call(.range, request.encoded())
            while call.isOpen, router.loop.runTurn() {}
            let response = try ReceivedRangeResponse(decoding: try #require(call.messages.first))
            #expect(response.count == left)
            let last = try #require(response.kvs.last)
            key = Bytes(last.key.array + [0])
            left -= Int64(response.kvs.count)
            pageCount += 1
        }
        #expect(pageCount == 60)
        let readers = routers.flatMap { $0.router.context.store.idle }
        #expect(readers.reduce(0) { $0 + $1.keys.work } < 6_000 * 100)
    }

    // Counting takes 50 ms where there are 200,000 keys: without this, a thousand transactions that come together keep
    // all others of their loop waiting for a minute.
    @Test(
        "transactions that read ranges wait for steps, and others have their turn in between",
        arguments: [
            RangeRequest(key: "k", rangeEnd: "l", serializable: true, countOnly: true),
            RangeRequest(key: "k", rangeEnd: "l", countOnly: true),
            RangeRequest(key: "k", revision: 2, serializable: true),
        ])
    func txnsInSteps(request: RangeRequest) throws {
        let rig = try RouterRig()
        _ = rig.call(.put, PutRequest(key: "k").encoded())
        rig.settle()
        let txn = TxnRequest(success: [.range(request)]).encoded()
        let txns = (0..<250).map { _ in rig.call(.txn, txn) }
        let put = rig.call(.put, PutRequest(key: "a").encoded())
        var responseCount = 0
        while rig.step() {
            #expect(put.status == .ok)
            let former = responseCount
            responseCount = txns.count(where: { !$0.isOpen })
            #expect(responseCount <= former + 100)
            #expect(txns.prefix(responseCount).allSatisfy { $0.status == .ok })
        }
        #expect(responseCount == txns.count)
        let response = try ReceivedTxnResponse(decoding: try #require(txns.last?.messages.first))
        #expect(response.succeeded && response.header.revision == 3)
    }

    // Without this, one list keeps all other clients of its loop waiting for seconds where the database is large and
    // the disk slow.
    @Test("a list is read in several steps if its pages come from the disk, and in one if not")
    func coldPages() throws {
        let before = try filled().rig
        while try !before.checkpointStep(pages: 1024) { before.settle() }
        let member = try ReplicaRig(disk: before.disk.afterCrash(.everything), seed: 8)
        member.start()
        member.settle()
        let rig = RouterRig(beside: member)
        let request = RangeRequest(key: "k", rangeEnd: "l", limit: 200, serializable: true)
            .encoded()
        let cold = rig.call(.range, request)
        var turnCount = 0
        while cold.isOpen, rig.loop.runTurn() { turnCount += 1 }
        #expect(turnCount >= 2)
        #expect(cold.status == .ok)
        let warm = rig.call(.range, request)
        #expect(warm.status == .ok)
        #expect(warm.messages == cold.messages)
    }

    @Test("clients that stop reading their lists block no other reader, and can resume")
    func manySlow() throws {
        let rig = try filled()
        let calls = (0..<12).map { _ in stalled(rig) }
        #expect(calls.allSatisfy { $0.isOpen })
        #expect(!hasReader(calls[0]) && hasReader(calls[11]))
        let other = rig.call(
            .range, RangeRequest(key: "k1", rangeEnd: "k2", sortOrder: .descend).encoded())
        rig.settle()
        #expect(other.status == .ok)
        for call in calls { try expectWhole(call, rig) }
        rig.loop.forget()
    }

    @Test(
        "a list unpins its state if its client stalls, or if it pins too much memory",
        arguments: [(256 << 20, 31), (128 << 10, 1)])
    func lettingGo(bytes: Int, seconds: Int) throws {
        var limits = RouterLimits()
        limits.snapshotOverlayBytesMax = bytes
        let rig = try filled(limits: limits)
        let call = stalled(rig)
        write(rig, "new")
        while try !rig.rig.checkpointStep(pages: 64) { rig.rig.settle() }
        for _ in 0..<seconds {
            #expect(hasReader(call))
            rig.loop.pass(milliseconds: 1000)
        }
        #expect(!hasReader(call))
        // Only their places are known: but nothing was compacted.
        try expectWhole(call, rig)
        rig.loop.forget()
    }

    @Test("a list that waits for memory reclaims it from a stalled client")
    func waiting() throws {
        var limits = RouterLimits()
        limits.partsHeldBytesMax = 1
        limits.partsEncodedBytesMax = 0
        let rig = try filled(limits: limits)
        let first = stalled(rig)
        let second = stalled(rig)
        for _ in 0..<30 { rig.loop.pass(milliseconds: 1000) }
        rig.settle()
        #expect(first.isOpen && !hasReader(second))
        rig.loop.pass(milliseconds: 1000)
        #expect(first.status == EtcdError.tooManyRequests.status)
        rig.settle()
        try expectWhole(second, rig)
        rig.loop.forget()
    }
}
