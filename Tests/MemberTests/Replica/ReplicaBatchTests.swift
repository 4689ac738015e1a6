// ReplicaBatchTests.swift: batch size limits, aborted batches, and when no batch may start.
// Belongs here: many changes, large entries, leases with many keys, work that fails beside requests. Never here: what a
// request does (ExecutorTests).
// Source: Compatibility.md, "Limits"; Architecture.md, "The write path", 3.

import Raft
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ReplicaBatchTests {
    /// A transaction with so many puts.
    private static func puts(
        _ count: Int, prefix: String = "k", lease: Int64 = 0
    ) -> ReplicaRequest.Body {
        .txn(
            TxnRequest(
                success: (0..<count).map { number in
                    .put(PutRequest(key: Bytes("\(prefix)\(number)"), value: "v", lease: lease))
                }))
    }

    /// A value that no compression makes smaller.
    private static func noise(_ count: Int) -> Bytes {
        var state: UInt64 = 1
        return Bytes(
            [UInt8](unsafeUninitializedCapacity: count) { bytes, filled in
                for place in 0..<count {
                    state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                    bytes[place] = UInt8(truncatingIfNeeded: state >> 56)
                }
                filled = count
            })
    }

    private static func isTaken(_ outcome: Outcome?) -> Bool {
        if case .response? = outcome { true } else { false }
    }

    @Test("batch: it ends once it has changed many keys; the rest follows in order, a turn later")
    func changes() throws {
        let rig = try ReplicaRig.started()
        rig.output.clear()
        let each = ReplicaLimits.changesPerBatchMax / 4
        let tickets = (0..<7).map { _ in rig.send(Self.puts(each)) }
        rig.turn()
        #expect(rig.replica.pipeline.responseCounts == [4])
        #expect(rig.replica.backlog.count == 3)
        rig.settle()
        #expect(rig.output.outcomes.map(\.ticket) == tickets)
        #expect(rig.output.outcomes.allSatisfy { Self.isTaken($0.outcome) })
        #expect(try rig.content().revision == 8)
    }

    // Without this, 512 puts take as many reads of the disk after a start of the machine, and another leader is elected
    // meanwhile.
    @Test("batch: it ends once it has read many pages of the database file; the rest follows")
    func coldPages() throws {
        // Given keys that are long enough for a page each, none of them in memory
        let rig = try ReplicaRig.started(segmentBytes: 8 << 20)
        let padding = String(repeating: "k", count: 3_000)
        let keys = (0..<300).map { Bytes("\($0)" + padding) }
        for key in keys { _ = rig.ask(.put(PutRequest(key: key, value: "1"))) }
        while try !rig.checkpointStep(pages: 4096) { rig.settle() }
        let cold = try ReplicaRig(disk: rig.disk.afterCrash(.everything))
        cold.start()
        cold.settle()
        // When all of them are put at once
        for key in keys { cold.send(.put(PutRequest(key: key, value: "2"))) }
        cold.turn()
        // Then the first batch has but some of them
        #expect(cold.replica.pipeline.count == 1)
        #expect(cold.replica.backlog.count > 100)
        // And the second has the rest, for those pages loaded instantly: the system had them in memory
        #expect(!cold.replica.endTurn(now: Tick(milliseconds: cold.now + 1)))
        cold.turn()
        #expect(cold.replica.pipeline.count == 2)
        #expect(cold.replica.backlog.isEmpty)
        cold.settle()
        #expect(try cold.content().keys.values.allSatisfy { $0.version == 2 })
    }

    // Without this, hundreds of puts wait where the database is larger than the cache, and 100 go with each sync.
    @Test("batch: the cost of a page load is estimated from the last turn with many loads")
    func pageLoadCost() {
        let cold = ReplicaLimits.changesPerPageLoad
        let quick = ReplicaLimits.changesPerCachedPageLoad
        var cost = PageLoadCost(loads: 7)
        #expect(cost.changesPerLoad == cold)
        let turns: [(milliseconds: UInt64, count: Int, expected: Int)] = [
            (0, 10, cold), (3, 100, quick), (500, 10, quick), (60, 600, quick), (61, 600, cold),
            (1, 0, cold), (10, 100, quick), (100, 100, cold),
        ]
        var loads = 7
        for turn in turns {
            loads += turn.count
            cost.turnEnded(after: turn.milliseconds, loads: loads)
            #expect(cost.changesPerLoad == turn.expected, "\(turn)")
        }
    }

    // Without this, transactions that read much keep the leader from its heartbeats until another is elected.
    @Test("batch: it ends once it has read many keys, or long values; the rest follows in order")
    func reading() throws {
        let rig = try ReplicaRig.started()
        _ = rig.ask(Self.puts(ReplicaLimits.changesPerBatchMax))
        _ = rig.ask(.put(PutRequest(key: "long", value: Self.noise(1 << 20))))
        let count = RangeRequest(key: "k", rangeEnd: "l", countOnly: true)
        for range in [count, RangeRequest(key: "long")] {
            rig.output.clear()
            let tickets = (0..<30).map { number in
                let put = RequestOp.put(PutRequest(key: "p", value: Bytes("\(number)")))
                return rig.send(.txn(TxnRequest(success: [put, .range(range)])))
            }
            rig.turn()
            #expect(rig.replica.pipeline.count == 1)
            #expect((10..<25).contains(rig.replica.backlog.count))
            rig.settle()
            #expect(rig.output.outcomes.map(\.ticket) == tickets)
            #expect(rig.output.outcomes.allSatisfy { Self.isTaken($0.outcome) })
        }
    }

    @Test("batch: an oversized request is refused without affecting other requests or lease expiry")
    func refusedAlone() throws {
        // Given a lease whose time is over in the same turn
        let rig = try ReplicaRig.started()
        _ = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 5, id: 5)))
        _ = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 1000, id: 6)))
        _ = rig.ask(.put("leased", "v", lease: 5))
        let before = rig.send(.put("before", "v"))
        let large = rig.send(.put(PutRequest(key: "large", value: Self.noise(17 << 20))))
        let after = rig.send(.put("after", "v", lease: 6))
        rig.settle(after: 5_000)
        #expect(Self.isTaken(rig.output.outcome(of: before)))
        #expect(Self.isTaken(rig.output.outcome(of: after)))
        #expect(rig.output.outcome(of: large) == Self.tooLarge)
        // Then the aborted batch did not extend the lease
        #expect(try rig.content().keys.keys.sorted() == ["after", "before"])
        #expect(try rig.content().leases == [6: 1000])
        rig.settle(after: 994_900)
        #expect(try rig.content().leases == [6: 1000])
        rig.settle(after: 100)
        #expect(try rig.content().leases.isEmpty)
    }

    // Without this, the holder of the first of two leases with one id keeps the second one alive, or revokes it.
    @Test("aborted batch: lease IDs are not reused, and remaining TTLs are persisted on time")
    func outlived() throws {
        let rig = try ReplicaRig.started()
        _ = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 3600, id: 5)))
        let large = PutRequest(key: "large", value: Self.noise(17 << 20))
        var ids: [Int64] = []
        for _ in 0..<3 {
            guard case .response(let bytes)? = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 10)))
            else {
                Issue.record("no lease")
                return
            }
            let id = try ReceivedLeaseResponse(decoding: bytes).id
            _ = rig.ask(.leaseRevoke(LeaseRevokeRequest(id: id)))
            ids.append(id)
            #expect(rig.ask(.put(large), after: 140_000) == Self.tooLarge)
        }
        #expect(Set(ids).count == ids.count)
        rig.settle(after: ReplicaLimits.failedWorkPauseMilliseconds)
        let lease = try #require(rig.replica.tip?.executor.leases[5])
        #expect((3100...3200).contains(lease.persistedTimeToLive))
    }

    // Without this, they are refused for a page that they do not need; on a single node again with each attempt to
    // compact.
    @Test("aborted batch: if compaction hits a corrupt page, other requests are executed once")
    func badHistory() throws {
        // Given a bad page with old revisions, and a compaction on its way there
        let before = try ReplicaRig.started()
        for revision in 2...40 {
            _ = before.ask(.put("k", String(repeating: "\(revision)|", count: 300)))
        }
        while try !before.checkpointStep(pages: 64) { before.settle() }
        let disk = before.disk.afterCrash(.everything)
        let bytes = disk.contents("data/db")
        for start in stride(from: 0, to: bytes.count, by: 4096) {
            let page = String(decoding: bytes[start...].prefix(4096), as: UTF8.self)
            if page.contains("|20|20|20|") { disk.flipBit("data/db", offset: start + 9) }
        }
        let rig = try ReplicaRig(disk: disk) { $0.compactionBatchLimit = 4 }
        rig.start()
        rig.settle()
        #expect(Self.isTaken(rig.ask(.compact(CompactionRequest(revision: 40)))))
        var count = 0
        func put(after milliseconds: UInt64) {
            count += 1
            #expect(Self.isTaken(rig.ask(.put("new", "\(count)"), after: milliseconds)))
        }
        // When each of its steps shares a batch with a put
        while rig.replica.corruption == nil, count < 20 { put(after: 10) }
        // Then none fails, and the corruption is reported
        #expect(rig.replica.corruption != nil)
        let pause = ReplicaLimits.failedWorkPauseMilliseconds
        rig.settle(after: pause)
        #expect(rig.status.published.isCorrupt)
        // And neither does any where an operator has ended the alarm, and compaction tries again
        let alarm = AlarmRequest(
            action: .deactivate, memberID: ReplicaRig.identity.member.rawValue, alarm: .corrupt)
        #expect(Self.isTaken(rig.ask(.alarm(alarm))))
        for _ in 0..<3 { put(after: pause) }
        let failures = rig.output.reports.count {
            if case .requestFailed = $0 { true } else { false }
        }
        #expect(failures > 3)
        #expect(try rig.content().keys["new"]?.version == Int64(count))
    }

    // Without this, it waits forever: its outcome is never checked again.
    @Test(
        "aborted batch: the previous batch completes, although a corrupt page blocks the next writer"
    )
    func badTip() throws {
        // Given leases on a page that is no longer cached
        let before = try ReplicaRig.started()
        _ = before.ask(.leaseGrant(LeaseGrantRequest(ttl: 3600, id: 5)))
        let value = Self.noise(3000)
        let puts = (0..<100).map {
            RequestOp.put(PutRequest(key: Bytes("k\($0)"), value: value))
        }
        #expect(Self.isTaken(before.ask(.txn(TxnRequest(success: puts)))))
        while try !before.checkpointStep(pages: 64) { before.settle() }
        let rig = try ReplicaRig(
            disk: before.disk.afterCrash(.everything),
            options: PageStoreOptions(cacheBytes: 16 * 4096))
        rig.start()
        rig.settle()
        let page = try rig.read { (reader, _) throws(StorageError) in
            try reader.connection.integer("SELECT rootpage FROM sqlite_master WHERE name = 'lease'")
        }
        let number = try #require(page)
        rig.disk.flipBit("data/db", offset: Int(number - 1) * 4096 + 9)
        _ = try rig.read { (reader, _) throws(StorageError) in
            try reader.connection.integer("SELECT sum(length(key) + length(val)) FROM log")
        }
        // When a batch is aborted while another one waits for its commit
        let first = rig.send(.put("a", "1"))
        rig.turn()
        let second = rig.send(.put(PutRequest(key: "large", value: Self.noise(17 << 20))))
        rig.turn()
        #expect(rig.output.outcome(of: second) == Self.tooLarge)
        #expect(rig.replica.corruption == .pages([UInt32(number)]))
        #expect(rig.replica.tip == nil && rig.output.outcome(of: first) == nil)
        // Then the log shows that it is committed
        rig.settle()
        #expect(Self.isTaken(rig.output.outcome(of: first)))
    }

    private static let tooLarge = Outcome.failure(EtcdError.requestTooLarge.status)

    // Without this, several such requests in one turn keep the leader from its heartbeats until another is elected.
    @Test("batch: a large aborted batch ends the turn, and the next turn follows soon")
    func manyVoid() throws {
        let rig = try ReplicaRig.started()
        let large = RequestOp.put(PutRequest(key: "large", value: Self.noise(17 << 20)))
        let puts = (0..<ReplicaLimits.changesPerBatchMax).map {
            RequestOp.put(PutRequest(key: Bytes("k\($0)"), value: "v"))
        }
        let tickets = (0..<2).map { _ in rig.send(.txn(TxnRequest(success: puts + [large]))) }
        rig.turn()
        #expect(tickets.map { rig.output.outcome(of: $0) } == [Self.tooLarge, nil])
        let soon = rig.replica.settings.tickMilliseconds
        #expect(rig.replica.nextWake == Tick(milliseconds: rig.now + soon))
        // The new writer looks for pages to reclaim first.
        for _ in 0..<2 { rig.turn(after: soon) }
        #expect(tickets.map { rig.output.outcome(of: $0) } == [Self.tooLarge, Self.tooLarge])
    }

    @Test("disk full: a deletion larger than the log's free space does not stop the store")
    func diskFull() throws {
        // Given long keys, and a log without a next segment that has space for small batches
        let rig = try ReplicaRig.started(segmentBytes: 64 << 20)
        let noise = Self.noise(1 << 20)
        let filler = Self.noise(1 << 18)
        for number in 0..<7 as Range<UInt8> {
            let key = Bytes([number] + noise.array)
            #expect(Self.isTaken(rig.ask(.put(PutRequest(key: key, value: "v")))))
        }
        while rig.log.space.preparedBytes > ReplicaLimits.logReserveBytes + 1 << 20 {
            _ = rig.ask(.put(PutRequest(key: "filler", value: filler)))
        }
        rig.disk.setCapacity(rig.disk.usedBytes)
        #expect(throws: StorageError.self) { try rig.log.housekeep() }
        #expect(rig.log.space.preparedBytes >= ReplicaLimits.logReserveBytes)
        // When all are deleted at once, in one turn with another deletion
        let all = DeleteRangeRequest(key: Bytes([0]), rangeEnd: Bytes([7]))
        let large = rig.send(.deleteRange(all))
        let small = rig.send(.delete("filler"))
        rig.settle()
        rig.settle(after: rig.replica.settings.tickMilliseconds)
        // Then that is refused, and the other is not
        #expect(rig.replica.failure == nil)
        #expect(rig.output.outcome(of: large) == .failure(EtcdError.noSpace.status))
        #expect(Self.isTaken(rig.output.outcome(of: small)))
    }

    // Nothing else bounds what a read that never ends keeps from being reused.
    @Test("memory: no batch starts until a reader that pins too many old pages is gone")
    func heldUp() throws {
        let limit = 64 << 10
        let rig = try ReplicaRig.started { $0.overlayBytesMax = limit }
        _ = rig.ask(.put("k", "v"))
        let store = LoopStore(pages: rig.pages) { _ in }
        let reader = try #require(try store.checkOut())
        var ticket: CallTicket
        var rounds = 0
        repeat {
            while try !rig.checkpointStep(pages: 1024) { rig.settle() }
            ticket = rig.send(.put("k", "v"))
            rig.settle()
            rounds += 1
        } while rig.output.outcome(of: ticket) != nil && rounds < 100
        #expect(rig.output.outcome(of: ticket) == nil)
        #expect(rig.pages.retiredBytes < 2 * limit)
        store.checkIn(reader)
        rig.settle()
        #expect(Self.isTaken(rig.output.outcome(of: ticket)))
    }

    @Test("batch: the largest request that may be configured fits into the log")
    func maximum() throws {
        let rig = try ReplicaRig.started()
        let value = Self.noise(ReplicaLimits.requestBytesMax)
        #expect(Self.isTaken(rig.ask(.put(PutRequest(key: "large", value: value)))))
    }

    @Test("lease: one with very many keys can be revoked, in one revision")
    func revocation() throws {
        let rig = try ReplicaRig.started()
        _ = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 1000, id: 5)))
        let count = ReplicaLimits.changesPerExpiryMax + 1
        #expect(Self.isTaken(rig.ask(Self.puts(count, lease: 5))))
        #expect(Self.isTaken(rig.ask(.leaseRevoke(LeaseRevokeRequest(id: 5)))))
        #expect(try rig.content().keys.isEmpty)
        #expect(try rig.content().revision == 3)
    }

    @Test("lease: many keys that expire together go in several batches, without a pause")
    func expiry() throws {
        let rig = try ReplicaRig.started()
        let each = ReplicaLimits.changesPerBatchMax / 2
        for id in 1...5 as ClosedRange<Int64> {
            _ = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 5, id: id)))
            _ = rig.ask(Self.puts(each, prefix: "k\(id)/", lease: id))
        }
        rig.turn(after: 5_000)
        #expect(rig.replica.pipeline.count == 1)
        rig.save()
        #expect(try rig.content().leases.count == 3)
        rig.settle()
        #expect(try rig.content().leases.isEmpty)
        #expect(try rig.content().keys.isEmpty)
    }

    // Without this, the next leader gives it its full TTL again, and its client can keep it alive with what is left.
    @Test("lease: a partly revoked lease is also expired under the next leader")
    func endedInPart() throws {
        // Given a process that ends between the two batches that end a lease
        let rig = try ReplicaRig.started()
        _ = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 1000, id: 5)))
        #expect(Self.isTaken(rig.ask(Self.puts(ReplicaLimits.changesPerExpiryMax + 1, lease: 5))))
        rig.turn(after: 1_000_000)
        rig.save()
        #expect(try rig.content().keys.count == 1)
        let again = try ReplicaRig(disk: rig.disk.afterCrash(.nothing), now: 0)
        again.start()
        again.settle()
        // When the lease is kept alive
        again.send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
        again.settle(after: ReplicaLimits.leaseCheckMilliseconds)
        // Then it ends all the same
        again.settle(after: ReplicaLimits.leaseCheckMilliseconds)
        #expect(try again.content().keys.isEmpty)
        #expect(try again.content().leases.isEmpty)
    }

    // Without this, the second of two does not fit into the entry that the first has begun.
    @Test("lease: the log has space for the most that expires in one batch, at 300 bytes a key")
    func expirySum() {
        let changes = ReplicaLimits.changesPerBatchMax + ReplicaLimits.changesPerExpiryMax
        let capacity = LogLimits.payloadBytesMax(segmentBytes: LogLimits.segmentBytes)
        #expect(changes * 300 <= capacity)
    }

    @Test("lease: a revocation that does not fit into one entry is split across several")
    func longKeys() throws {
        let rig = try ReplicaRig.started()
        _ = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 60, id: 5)))
        let size = 1 << 20
        let noise = Self.noise(size).array
        for number in 0..<18 as Range<UInt8> {
            let key = Bytes([number] + noise)
            #expect(Self.isTaken(rig.ask(.put(PutRequest(key: key, value: "v", lease: 5)))))
        }
        rig.settle(after: 60_000)
        #expect(try rig.content().keys.isEmpty)
        #expect(try rig.content().leases.isEmpty)
    }
}
