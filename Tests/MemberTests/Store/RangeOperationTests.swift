// RangeOperationTests.swift: range requests of every shape, against a model that knows no indexes.
// Belongs here: RangeOperation and RangeCounter. Never here: readers, calls (RequestRouter), single tables
// (StorageTests).
// Source: Rules.md R1-R14.

import Storage
import Testing

@testable import Etcd
@testable import EtcdTestSupport
@testable import Member
@testable import MemberTestSupport

@Suite struct RangeOperationTests {
    /// What a request should give, and by what its rows are ordered.
    private struct Expected {
        var keys: [String]
        var sortKeys: [String]
        var more: Bool
        var count: Int64
    }

    /// A store with a history, and the model after each revision.
    private static func world(
        seed: UInt64, changes: Int = 60
    ) throws -> (rig: ExecutorRig, states: [ModelStore], random: WireRandom) {
        var random = WireRandom(seed: seed)
        let rig = try ExecutorRig()
        var states = [ModelStore(), ModelStore()]
        var model = ModelStore()
        for _ in 0..<changes {
            let key = "k\(Int.random(in: 0..<15, using: &random))"
            let body: ReplicaRequest.Body =
                random.chance(5)
                ? .delete(key)
                : .put(key, String(repeating: "v", count: Int.random(in: 0..<5, using: &random)))
            try rig.run(body)
            model.apply(body)
            if Int(model.revision) == states.count { states.append(model) }
        }
        return (rig, states, random)
    }

    private static func request(_ random: inout WireRandom, last: Int64) -> RangeRequest {
        func number(_ chance: Int) -> Int64 {
            random.chance(chance) ? .random(in: 1...last, using: &random) : 0
        }
        var request = RangeRequest(
            key: ["k0", "k1", "k14", "k5", [0], "x"][Int.random(in: 0..<6, using: &random)],
            rangeEnd: ["", [0], [0], "k3", "k9", "l"][Int.random(in: 0..<6, using: &random)])
        request.limit = random.chance(2) ? 0 : Int64.random(in: -1...8, using: &random)
        request.revision = number(2)
        if random.chance(2) {
            request.sortOrder = .init(rawValue: Int32.random(in: 0...2, using: &random))
            request.sortTarget = .init(rawValue: Int32.random(in: 0...4, using: &random))
        }
        request.keysOnly = random.chance(4)
        request.countOnly = random.chance(8)
        request.minModRevision = number(6)
        request.maxModRevision = number(6)
        request.minCreateRevision = number(6)
        request.maxCreateRevision = number(6)
        return request
    }

    private static func sortKey(_ request: RangeRequest, _ name: String, _ key: ModelKey) -> String
    {
        func padded(_ number: Int64) -> String {
            let digits = "\(number)"
            return String(repeating: "0", count: 20 - digits.count) + digits
        }
        return switch request.sortTarget {
        case .version: padded(key.version)
        case .create: padded(key.created)
        case .mod: padded(key.modified)
        case .value: key.value
        default: name
        }
    }

    private static func expected(_ request: RangeRequest, _ state: ModelStore) -> Expected {
        let all = state.keys.filter { request.bounds.contains(Bytes($0.key)) }
            .sorted { $0.key < $1.key }
        let count = Int64(all.count)
        if request.countOnly { return Expected(keys: [], sortKeys: [], more: false, count: count) }
        let hasFilters =
            [
                request.minModRevision, request.maxModRevision, request.minCreateRevision,
                request.maxCreateRevision,
            ].contains { $0 != 0 }
        var rows = all
        // R10: without an order the limit comes first.
        if request.limit > 0, request.sortOrder == .none, !hasFilters {
            rows = Array(rows.prefix(Int(request.limit) + 1))
        }
        rows = rows.filter { _, key in
            key.modified >= request.minModRevision && key.created >= request.minCreateRevision
                && (request.maxModRevision == 0 || key.modified <= request.maxModRevision)
                && (request.maxCreateRevision == 0 || key.created <= request.maxCreateRevision)
        }
        let isDescending = request.sortOrder == .descend
        var sorted = rows.map { (name: $0.key, sort: sortKey(request, $0.key, $0.value)) }
        sorted.sort { isDescending ? $0.sort > $1.sort : $0.sort < $1.sort }
        let more = request.limit > 0 && sorted.count > Int(request.limit)
        if more { sorted = Array(sorted.prefix(Int(request.limit))) }
        return Expected(
            keys: sorted.map(\.name), sortKeys: sorted.map(\.sort), more: more, count: count)
    }

    private static func response(
        _ request: RangeRequest, _ rig: ExecutorRig, at revision: Int64?, knownCount: Int64? = nil
    ) throws -> [UInt8] {
        try RangeOperation(
            request: request, reader: rig.executor.keys.reader, revision: revision,
            header: .inTxn(revision: 9), splits: false,
            knownCount: knownCount.map { KnownCount(count: $0) }
        ).run()
    }

    private static func expectRows(
        _ found: ReceivedRangeResponse, _ request: RangeRequest, _ state: ModelStore,
        _ what: Comment
    ) {
        let wanted = expected(request, state)
        let names = found.kvs.map { String(decoding: $0.key.array, as: UTF8.self) }
        #expect(found.count == wanted.count, what)
        #expect(found.more == wanted.more, what)
        #expect(Set(names).count == names.count, what)
        // Keys that tie may come in any order, and any of them may be cut.
        let sortKeys = names.map { name in
            state.keys[name].map { sortKey(request, name, $0) } ?? "missing"
        }
        #expect(sortKeys == wanted.sortKeys, what)
        if request.sortTarget == .key { #expect(names == wanted.keys, what) }
        for (name, kv) in zip(names, found.kvs) {
            let key = state.keys[name]
            #expect(kv.modRevision == key?.modified, what)
            #expect(kv.createRevision == key?.created, what)
            #expect(kv.version == key?.version, what)
            let value = request.keysOnly ? "" : key?.value
            #expect(String(decoding: kv.value.array, as: UTF8.self) == value, what)
        }
    }

    @Test(
        "range: any request gives what the model says, now and at any revision",
        arguments: 0..<25 as Range<UInt64>)
    func againstModel(seed: UInt64) throws {
        var (rig, states, random) = try Self.world(seed: seed)
        let last = Int64(states.count - 1)
        for _ in 0..<80 {
            let request = Self.request(&random, last: last)
            let revision = request.revision > 0 ? request.revision : nil
            let bytes = try Self.response(request, rig, at: revision)
            let state = states[Int(revision ?? last)]
            let what: Comment = "seed \(seed), \(request)"
            Self.expectRows(try ReceivedRangeResponse(decoding: bytes), request, state, what)
            // The newest state is the history at its revision
            if revision == nil {
                #expect(try Self.response(request, rig, at: last) == bytes, what)
            }
            // A count that is known need not be counted
            let known = Self.expected(request, state).count
            #expect(try Self.response(request, rig, at: revision, knownCount: known) == bytes, what)
        }
    }

    @Test(
        "range: pages provide the next page's count, whatever the page's size",
        arguments: 1...7 as ClosedRange<Int64>)
    func pages(limit: Int64) throws {
        let (rig, states, _) = try Self.world(seed: 77)
        let all = states[states.count - 1].keys.keys.sorted()
        var cache = CountCache()
        var seen: [String] = []
        var request = RangeRequest(key: "k", rangeEnd: "l", limit: limit)
        var hits = 0
        while true {
            let known = cache.count(revision: 1, bounds: request.bounds)
            if known != nil { hits += 1 }
            let operation = try RangeOperation(
                request: request, reader: rig.executor.keys.reader, revision: nil, header: .empty,
                splits: false, knownCount: known)
            let page = try ReceivedRangeResponse(decoding: operation.run())
            #expect(page.count == Int64(all.count - seen.count))
            seen += page.kvs.map { String(decoding: $0.key.array, as: UTF8.self) }
            guard page.more else { break }
            let continuation = try #require(operation.continuation)
            cache.insert(revision: 1, end: request.bounds.end, continuation)
            request.key = Bytes((seen.last ?? "") + "\0")
        }
        #expect(seen == all)
        #expect(hits == (all.count - 1) / Int(limit))
    }

    @Test(
        "range: a large response in parts has the bytes of one in a single message",
        arguments: [
            RangeRequest(key: [0], rangeEnd: [0]),
            RangeRequest(key: [0], rangeEnd: [0], limit: 250),
            RangeRequest(key: [0], rangeEnd: [0], limit: 250, sortOrder: .ascend),
            RangeRequest(key: [0], rangeEnd: [0], sortOrder: .descend),
            RangeRequest(
                key: [0], rangeEnd: [0], limit: 240, sortOrder: .ascend, sortTarget: .value),
            RangeRequest(key: [0], rangeEnd: [0], revision: 200, minModRevision: 3),
            RangeRequest(key: [0], rangeEnd: [0], sortTarget: .mod),
        ], [0, 1_300_000, .max])
    func parts(request: RangeRequest, encodedBytesMax: Int) throws {
        // Given a list of 1.5 MiB
        let rig = try ExecutorRig()
        for number in 0..<300 {
            try rig.run(
                .put("k\(number)", String(repeating: "\(number % 7)", count: 5_000 + number)))
        }
        var request = request
        if request.revision > 0 { request.revision = 290 }
        let revision = request.revision > 0 ? request.revision : nil
        let whole = try Self.response(request, rig, at: revision)
        // When it may be split
        let reader = rig.executor.keys.reader
        let operation = try RangeOperation(
            request: request, reader: reader, revision: revision,
            header: .inTxn(revision: 9), splits: true,
            partsBudget: PartsBudget(bytesMax: encodedBytesMax), knownCount: nil)
        var total = 0
        steps: while true {
            switch try operation.step() {
            case .more: continue
            case .message, .tooLarge: Issue.record("it did not come in parts")
            case .parts(let bytes): total = bytes
            }
            break steps
        }
        var bytes: [UInt8] = []
        while operation.hasParts {
            let part = try #require(try operation.nextPart(reader: reader))
            let isFirst = bytes.isEmpty
            #expect(
                part.count < RangeLimits.partBytes
                    + (isFirst ? RangeLimits.singleMessageBytesMax : RangeLimits.partBytes))
            bytes += part
        }
        // Then nothing but the cutting differs
        #expect(bytes == whole)
        #expect(total == whole.count)
    }

    @Test("range: the buffered part of a large response is read once, and the rest twice")
    func heldParts() throws {
        let rig = try ExecutorRig()
        for number in 0..<400 {
            try rig.run(.put("k\(number)", String(repeating: "v", count: 10_000)))
        }
        let reader = rig.executor.keys.reader
        var works: [Int] = []
        for encodedBytesMax in [0, 2 << 20, 8 << 20] {
            let before = reader.work
            let budget = PartsBudget(bytesMax: encodedBytesMax)
            let operation = try RangeOperation(
                request: RangeRequest(key: "k", rangeEnd: "l"), reader: reader, revision: nil,
                header: .empty, splits: true, partsBudget: budget, knownCount: nil)
            var progress = try operation.step()
            while case .more = progress { progress = try operation.step() }
            guard case .parts(let total) = progress else {
                Issue.record("it did not come in parts")
                return
            }
            #expect(budget.bytes < max(encodedBytesMax, 1 << 20) + 300_000)
            var sent = 0
            while operation.hasParts {
                sent += try #require(try operation.nextPart(reader: reader)).count
            }
            #expect(sent == total && budget.bytes == 0)
            works.append(reader.work - before)
        }
        #expect(works[0] > works[1])
        #expect(works[1] > works[2])
    }

    // Without this, all the rest of such a list is read for each page of it.
    @Test("range: an explicit ascending key order adds no cost to a large page")
    func askedOrder() throws {
        // Given a page of 2 MiB and many keys behind it
        let rig = try ExecutorRig()
        try rig.run(.put("kz", "v"))
        try insertKeys(20_000, version: "ver", into: rig)
        for number in 0..<400 {
            try rig.run(.put("k0\(number)", String(repeating: "v", count: 5_500)))
        }
        let reader = rig.executor.keys.reader
        var works: [Int] = []
        for order in [RangeRequest.SortOrder.none, .ascend] {
            let before = reader.work
            let operation = try RangeOperation(
                request: RangeRequest(key: "k", rangeEnd: "l", limit: 400, sortOrder: order),
                reader: reader, revision: nil, header: .empty, splits: true,
                knownCount: KnownCount(count: 20_401))
            var progress = try operation.step()
            while case .more = progress { progress = try operation.step() }
            guard case .parts(let total) = progress else {
                Issue.record("it did not come in parts")
                return
            }
            #expect(total > 2 << 20)
            works.append(reader.work - before)
        }
        #expect(works[1] < works[0] * 11 / 10)
    }

    @Test("range: what follows a large page is counted in steps too")
    func countInSteps() throws {
        let rig = try ExecutorRig()
        for number in 0..<3 * RangeLimits.rowsPerStep { try rig.run(.put("k\(number)", "")) }
        for revision in [nil, 3 * Int64(RangeLimits.rowsPerStep)] {
            let operation = try RangeOperation(
                request: RangeRequest(key: [0], rangeEnd: [0], limit: 1),
                reader: rig.executor.keys.reader, revision: revision, header: .empty, splits: true,
                streams: true, knownCount: nil)
            var steps = 1
            while case .more = try operation.step() {
                steps += 1
                if steps % 2 == 0 { operation.suspend() }
            }
            #expect(steps >= 4)
            let chunk = try #require(try operation.nextChunk(reader: rig.executor.keys.reader))
            var reader = ProtoReader(chunk)
            var range = ReceivedRangeResponse()
            try reader.message(try #require(try reader.nextField()), into: &range)
            #expect(range.count == revision.map { $0 - 1 } ?? Int64(3 * RangeLimits.rowsPerStep))
        }
    }

    /// Steps to the end, with a rest before every other step; how many steps it took, and the response.
    private func finish(_ operation: RangeOperation) throws -> (
        steps: Int, response: ReceivedRangeResponse
    ) {
        var steps = 1
        while true {
            switch try operation.step() {
            case .more: break
            case .message(let bytes): return (steps, try ReceivedRangeResponse(decoding: bytes))
            case .parts, .tooLarge:
                Issue.record("it is not one message")
                return (steps, ReceivedRangeResponse())
            }
            steps += 1
            if steps % 2 == 0 { operation.suspend() }
        }
    }

    @Test(
        "range: at an old revision the keys that came later are skipped in steps",
        arguments: [
            RangeRequest(key: "k", rangeEnd: "l", revision: 2),
            RangeRequest(key: "k", rangeEnd: "l", revision: 2, sortOrder: .descend),
            RangeRequest(key: "k", rangeEnd: "l", revision: 2, countOnly: true),
        ])
    func laterKeys(request: RangeRequest) throws {
        // Given one key that was there among many that were not
        let rig = try ExecutorRig()
        try rig.run(.put("k3", "old"))
        for number in 0..<5_000 { try rig.run(.put("k\(number)", "new")) }
        let operation = try RangeOperation(
            request: request, reader: rig.executor.keys.reader, revision: request.revision,
            header: .empty, splits: false, knownCount: nil)
        let (steps, found) = try finish(operation)
        #expect(steps > 2)
        #expect(found.count == 1)
        #expect(found.kvs.map(\.text) == (request.countOnly ? [] : ["old@2"]))
    }

    // Without this, a list beside keys that were deleted keeps all other clients of its loop waiting, until they are
    // compacted.
    @Test(
        "range: deleted keys are skipped in steps, too",
        arguments: [
            RangeRequest(key: "k", rangeEnd: "l"),
            RangeRequest(key: "k", rangeEnd: "l", limit: 1, revision: 2),
            RangeRequest(key: "k", rangeEnd: "l", sortOrder: .descend, keysOnly: true),
            RangeRequest(key: "k", rangeEnd: "l", countOnly: true),
            RangeRequest(key: "k", rangeEnd: "l", revision: 2, countOnly: true),
        ])
    func deletedKeys(request: RangeRequest) throws {
        // Given one key behind many that are gone
        let rig = try ExecutorRig()
        try rig.run(.put("kz", "v"))
        try insertKeys(100_000, version: "ver - 1", into: rig)
        let operation = try RangeOperation(
            request: request, reader: rig.executor.keys.reader,
            revision: request.revision > 0 ? request.revision : nil, header: .empty, splits: true,
            knownCount: nil)
        let (steps, found) = try finish(operation)
        #expect(steps > 4)
        #expect(found.count == 1)
        #expect(found.kvs.count == (request.countOnly ? 0 : 1))
    }

    /// Adds the keys k1000001 and so on, each with the newest change of another key.
    private func insertKeys(_ count: Int, version: String, into rig: ExecutorRig) throws {
        try rig.connection.execute(
            """
            WITH RECURSIVE place(number) AS \
            (SELECT 1 UNION ALL SELECT number + 1 FROM place WHERE number < \(count)) \
            INSERT INTO cur SELECT CAST('k' || (1000000 + number) AS BLOB), rev, crev, \
            \(version), lease FROM place CROSS JOIN log
            """)
    }

    @Test(
        "range: the count cached from an earlier page is used, unless it is far away",
        arguments: [(1, 2_000), (1_000, 2_007)] as [(Int64, Int64)])
    func countedBefore(limit: Int64, count: Int64) throws {
        // Given 15,000 keys between an earlier page and the next, and 2,000 from there on
        let rig = try ExecutorRig()
        try rig.run(.put("k", "v"))
        try insertKeys(17_000, version: "ver", into: rig)
        let request = RangeRequest(key: "k1015001", rangeEnd: "l", limit: limit)
        // The cached count is seven too high, which shows whether it was used
        let known = KnownCount(
            count: 17_007, gap: KeyBounds(start: "k1000001", end: .before(request.key)))
        let operation = try RangeOperation(
            request: request, reader: rig.executor.keys.reader, revision: nil, header: .empty,
            splits: false, knownCount: known)
        #expect(try ReceivedRangeResponse(decoding: operation.run()).count == count)
        #expect(operation.continuation?.count == count - limit)
    }

    // A leader that reads for so long loses its leadership.
    @Test("range: a transaction that goes too far back in the history is refused before it writes")
    func farBackInTxn() throws {
        // Given a key with one change in revision 2, and so many in revision 3
        let rig = try ExecutorRig()
        for _ in 0..<2 { try rig.run(.put("k", "v")) }
        let first = PackedRevision(main: 3).rawValue
        let last = first + Int64(RangeLimits.txnWorkMax / 60)
        try rig.connection.execute(
            """
            WITH RECURSIVE place(rev) AS \
            (SELECT \(first + 1) UNION ALL SELECT rev + 1 FROM place WHERE rev < \(last)) \
            INSERT INTO log SELECT place.rev, key, place.rev - 1, crev, ver, lease, val \
            FROM place CROSS JOIN log ON log.rev = \(first); \
            UPDATE cur SET rev = \(last)
            """)
        let old = RequestOp.range(RangeRequest(key: "k", revision: 2))
        let put = RequestOp.put(PutRequest(key: "a", value: ""))
        for operations in [[old], [put, old]] {
            let txn = TxnRequest(success: operations)
            #expect(rig.refusal(.txn(txn)) == .refused(.requestTooLarge))
            #expect(!rig.executor.hasChangedKeys)
        }
    }

    @Test("range: a response in parts fails if its rows are compacted meanwhile")
    func partsOvertaken() throws {
        let rig = try ExecutorRig()
        for number in 0..<300 {
            try rig.run(.put("k\(number)", String(repeating: "x", count: 5_000)))
        }
        let reader = rig.executor.keys.reader
        let operation = try RangeOperation(
            request: RangeRequest(key: [0], rangeEnd: [0]), reader: reader, revision: nil,
            header: .empty, splits: true, knownCount: nil)
        while case .more = try operation.step() {}
        #expect(try operation.nextPart(reader: reader) != nil)
        for number in 0..<300 { try rig.run(.put("k\(number)", "new")) }
        try rig.run(.compact(CompactionRequest(revision: 601)))
        while try rig.executor.compactor.step(limit: 1000) {}
        #expect(try operation.nextPart(reader: reader) == nil)
    }

    @Test("range: a small response is one message even where it might be split")
    func small() throws {
        let (rig, _, _) = try Self.world(seed: 5)
        for request in [
            RangeRequest(key: [0], rangeEnd: [0]),
            RangeRequest(key: [0], rangeEnd: [0], sortOrder: .descend),
            RangeRequest(key: [0], rangeEnd: [0], countOnly: true),
        ] {
            let operation = try RangeOperation(
                request: request, reader: rig.executor.keys.reader, revision: nil,
                header: .inTxn(revision: 9), splits: true, knownCount: nil)
            guard case .message(let bytes) = try operation.step() else {
                Issue.record("\(request)")
                continue
            }
            #expect(bytes == (try Self.response(request, rig, at: nil)))
        }
    }
}
