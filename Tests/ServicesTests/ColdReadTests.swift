// ColdReadTests.swift: reads of a store whose file is not cached.
// Belongs here: their results, their progress, and who waits for the disk. Never here: real disks (test_cold_cache.py).

import SimulationDisk
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services
@testable import Storage

/// A store with history, deleted keys, long keys and values of all kinds, behind a model of the kernel's page cache.
private final class ColdRig {
    let rig: RouterRig
    private var cached: Set<UInt64> = []
    private(set) var misses = 0
    private(set) var waitsOnLoop = 0
    /// Every so many reads that do not wait find their page evicted.
    var evictionPeriod = Int.max
    private var probes = 0

    static let keys = 90
    static func key(_ number: Int) -> String {
        "k\(100 + number)" + String(repeating: "-", count: 300)
    }

    init(listBytesMax: Int = .max) throws {
        var limits = RouterLimits()
        limits.listBytesMax = listBytesMax
        limits.partsEncodedBytesMax = 0
        let first = try ReplicaRig.started()
        for number in 0..<2 * Self.keys {
            let key = Self.key(number * 37 % Self.keys)
            let value = (0..<number % 7 * 200).map { "\($0 * 7919 &* (number + 1))" }.joined()
            _ = first.ask(number % 11 == 0 ? .delete(key) : .put(key, value))
        }
        while try !first.checkpointStep(pages: 1000) { first.settle() }
        let member = try ReplicaRig(
            disk: first.disk.afterCrash(.everything),
            options: PageStoreOptions(cacheBytes: 16 * 4096))
        member.start()
        member.settle()
        rig = RouterRig(beside: member, limits: limits)
    }

    /// Evicts all but the first pages, which have the schema and the small tables.
    func cool() {
        cached = Set((0..<24).map { $0 * 4096 })
        misses = 0
        waitsOnLoop = 0
        rig.rig.pages.fileCache.state = .partial
        rig.rig.disk.isCached = { [weak self] path, offset, waits in
            guard let self, path == "data/db" else { return true }
            if waits {
                if cached.insert(offset).inserted, !rig.loop.isOnOtherThread { waitsOnLoop += 1 }
                return true
            }
            probes += 1
            if probes % evictionPeriod == 0 { cached.remove(offset) }
            if !cached.contains(offset) { misses += 1 }
            return cached.contains(offset)
        }
    }

    /// What a call returns, regardless of where a stream's messages are cut.
    func result(_ method: Method, _ message: [UInt8]) throws -> [UInt8] {
        let call = rig.call(method, message)
        rig.settle()
        #expect(call.status == (method == .watch ? nil : .ok))
        switch method {
        case .watch:
            rig.router.cancel(call.work)
            let events = try call.messages.flatMap {
                try ReceivedWatchResponse(decoding: $0).events
            }
            #expect(events.count > Self.keys)
            return events.flatMap { [$0.kv, $0.prevKV] }.compactMap { $0 }.flatMap {
                $0.key.array + $0.value.array
            }
        case .rangeStream:
            // Each message is a tag, a length, and a piece of one response.
            let joined = call.messages.flatMap { $0.dropFirst().drop { $0 >= 0x80 }.dropFirst() }
            return try ReceivedRangeResponse(decoding: joined).kvs.flatMap {
                $0.key.array + $0.value.array
            }
        default: return Array(call.messages.joined())
        }
    }
}

@Suite struct ColdReadTests {
    private static func list(_ adjust: (inout RangeRequest) -> Void = { _ in }) -> RangeRequest {
        var request = RangeRequest(key: [0], rangeEnd: [0])
        adjust(&request)
        return request
    }

    private static var get: RangeRequest {
        RangeRequest(key: Bytes(ColdRig.key(37 * 6 % ColdRig.keys)))
    }

    private static var calls: [(Method, [UInt8])] {
        let ranges = [
            get, list(), list { $0.limit = 20 }, list { $0.revision = 100 },
            list {
                $0.revision = 100
                $0.limit = 20
            },
            list {
                $0.revision = 100
                $0.countOnly = true
            },
            list {
                $0.sortTarget = .value
                $0.sortOrder = .descend
                $0.limit = 30
            },
            list { $0.minModRevision = 120 },
        ]
        let future = list { $0.revision = 1 << 62 }
        let watch = WatchCreateRequest(key: [0], rangeEnd: [0], startRevision: 1, prevKV: true)
        let others: [(Method, [UInt8])] = [
            (.rangeStream, list().encoded()),
            (
                .txn,
                TxnRequest(success: [.range(list()), .range(get)], failure: [.range(future)])
                    .encoded()
            ),
            (.hashKV, HashKVRequest().encoded()), (.snapshot, []),
            (.watch, WatchRequest.create(watch).encoded()),
        ]
        return ranges.map { (Method.range, $0.encoded()) } + others
    }

    @Test("every kind of read has its warm result, and only other threads wait for the disk")
    func results() throws {
        let cold = try ColdRig()
        let expected = try Self.calls.map { try cold.result($0, $1) }
        for (index, (method, message)) in Self.calls.enumerated() {
            cold.cool()
            let isEqual = try cold.result(method, message) == expected[index]
            #expect(isEqual && cold.misses > 0, "call \(index), \(cold.misses) misses")
            #expect(cold.waitsOnLoop == 0, "call \(index)")
        }
        #expect(cold.rig.rig.pages.takeFailures().isEmpty)
    }

    @Test(
        "reads end although their pages are evicted again, or no thread is free",
        arguments: [1, 7, Int.max])
    func progress(evictionPeriod: Int) throws {
        let cold = try ColdRig()
        let expected = try Self.calls.map { try cold.result($0, $1) }
        cold.evictionPeriod = evictionPeriod
        cold.rig.loop.isComputeFull = evictionPeriod == .max
        for (index, (method, message)) in Self.calls.enumerated() {
            cold.cool()
            let isEqual = try cold.result(method, message) == expected[index]
            #expect(isEqual, "call \(index)")
        }
        #expect(cold.rig.rig.pages.takeFailures().isEmpty)
    }

    @Test(
        "a list that is sent in parts, and scans its rows again, loses and repeats none",
        arguments: [3, 5, 13])
    func parts(evictionPeriod: Int) throws {
        let cold = try ColdRig(listBytesMax: 1024)
        let expected = try cold.result(.range, Self.list().encoded())
        cold.cool()
        cold.evictionPeriod = evictionPeriod
        let isEqual = try cold.result(.range, Self.list().encoded()) == expected
        #expect(isEqual && cold.misses > 0)
    }

    @Test("a list keeps its state while it waits, and reads ahead instead of stopping at each page")
    func isolation() throws {
        let cold = try ColdRig()
        let expected = try cold.result(.range, Self.list().encoded())
        cold.cool()
        let call = cold.rig.call(.range, Self.list().encoded())
        #expect(call.isOpen)
        _ = cold.rig.rig.ask(.put(ColdRig.key(ColdRig.keys - 1), "newer"))
        var turns = 0
        while cold.rig.step() { turns += 1 }
        let isEqual = call.messages == [expected]
        #expect(isEqual)
        #expect(turns < cold.misses / 2)
    }

    @Test(
        "a canceled read frees its reader, but not while another thread uses it",
        arguments: [Method.range, .hashKV])
    func cancel(method: Method) throws {
        let cold = try ColdRig()
        cold.cool()
        let call = cold.rig.call(method, method == .range ? Self.list().encoded() : [])
        cold.rig.router.cancel(call.work)
        #expect(cold.rig.rig.status.counts.openReads.now == (method == .range ? 0 : 1))
        cold.rig.settle()
        #expect(cold.rig.rig.status.counts.openReads.now == 0)
        #expect(call.messages.isEmpty)
    }

    @Test(
        "a long list pauses for a short preload, but not forever, and a get or a transaction does not",
        arguments: [true, false])
    func preload(ends: Bool) throws {
        let cold = try ColdRig()
        cold.cool()
        let cache = cold.rig.rig.pages.fileCache
        cache.state = .preloading
        cache.millisecondsLeft = 100
        _ = try cold.result(.txn, TxnRequest(success: [.range(Self.list())]).encoded())
        cold.cool()
        cache.state = .preloading
        cache.millisecondsLeft = 100
        let list = cold.rig.call(.range, Self.list().encoded())
        _ = try cold.result(.range, Self.get.encoded())
        #expect(list.isOpen)
        if ends { cache.millisecondsLeft = 0 }
        for _ in 0..<(ends ? 1 : 150) { cold.rig.loop.pass(milliseconds: 20) }
        cold.rig.settle()
        #expect(list.status == .ok)
    }

    @Test("a fetch that fails is left to the read itself")
    func failedFetch() throws {
        let cold = try ColdRig()
        cold.cool()
        let call = cold.rig.call(.range, Self.get.encoded())
        cold.rig.rig.disk.inject(.ioError, onNext: .read)
        cold.rig.settle()
        #expect(call.status == .ok && cold.waitsOnLoop > 0)
        #expect(cold.rig.rig.pages.takeFailures().isEmpty)
    }
}
