// WatchIndexTests.swift: which watches a key concerns, against asking every one of them.
// Belongs here: WatchIndex and WatchRange alone. Never here: delivery (WatchHubTests).

import Glibc
import Testing

@testable import Etcd
@testable import EtcdTestSupport
@testable import MemberTestSupport
@testable import Services

@Suite struct WatchIndexTests {
    private static func watcher(_ id: Int64, _ key: [UInt8], _ end: [UInt8]) -> Watcher {
        Watcher(
            WatchCreateRequest(key: Bytes(key), rangeEnd: Bytes(end)), id: id,
            stream: WatchStream(call: FakeCall()), nextRevision: 1)
    }

    private static func found(_ index: WatchIndex, _ key: [UInt8]) -> [Int64] {
        var ids: [Int64] = []
        index.forEachWatcher(of: Bytes(key)) { ids.append($0.id) }
        return ids.sorted()
    }

    private static func seconds(_ work: () -> Void) -> Double {
        var began = timespec()
        var ended = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &began)
        work()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &ended)
        return Double(ended.tv_sec - began.tv_sec) + Double(ended.tv_nsec - began.tv_nsec) / 1e9
    }

    @Test("index: bounds are closed below and open above; an open end has none")
    func bounds() {
        let index = WatchIndex()
        index.insert(Self.watcher(1, [2], []))
        index.insert(Self.watcher(2, [2], [4]))
        index.insert(Self.watcher(3, [3], [0]))
        #expect(Self.found(index, [1, 9]) == [])
        #expect(Self.found(index, [2]) == [1, 2])
        #expect(Self.found(index, [2, 0]) == [2])
        #expect(Self.found(index, [3, 0xff]) == [2, 3])
        #expect(Self.found(index, [4]) == [3])
        #expect(Self.found(index, [0xff, 0xff]) == [3])
        #expect(index.count == 3)
    }

    @Test(
        "index: any insertions and removals find what a search of all would",
        arguments: 0..<30 as Range<UInt64>)
    func againstSearch(seed: UInt64) {
        // Given short keys of few bytes, so that ranges nest, touch and coincide
        var random = WireRandom(seed: seed)
        func key() -> [UInt8] {
            (0..<Int.random(in: 1...3, using: &random)).map { _ in
                [0, 1, 2, 0xff][Int.random(in: 0..<4, using: &random)]
            }
        }
        let index = WatchIndex()
        var all: [Watcher] = []
        for id in 0..<200 as Range<Int64> {
            if !all.isEmpty, random.chance(3) {
                index.remove(all.remove(at: Int.random(in: 0..<all.count, using: &random)))
            } else {
                let end: [UInt8] = random.chance(3) ? [] : random.chance(4) ? [0] : key()
                let watcher = Self.watcher(id, key(), end)
                index.insert(watcher)
                all.append(watcher)
            }
            #expect(index.count == all.count)
            let asked = key()
            let wanted = all.filter { watcher in
                asked.withUnsafeBytes { watcher.range.contains($0) }
            }.map(\.id).sorted()
            #expect(Self.found(index, asked) == wanted, "seed \(seed), key \(asked)")
        }
        for watcher in all { index.remove(watcher) }
        #expect(index.count == 0)
        #expect(Self.found(index, [1]).isEmpty)
    }

    @Test("index: a watch of everything does not make each key look at all ranges before it")
    func wideWatch() {
        func seconds(_ index: WatchIndex, _ keys: [Bytes]) -> Double {
            var found = 0
            let time = Self.seconds {
                for key in keys { index.forEachWatcher(of: key) { _ in found += 1 } }
            }
            #expect(found >= keys.count)
            return time
        }
        let index = WatchIndex()
        let places = 10_000..<20_000
        for place in places {
            index.insert(
                Self.watcher(Int64(place), Array("\(place)/".utf8), Array("\(place)0".utf8)))
        }
        let keys = places.suffix(1000).map { Bytes("\($0)/key") }
        let alone = seconds(index, keys)
        index.insert(Self.watcher(1, [0], [0]))
        // It was some thousand times as long.
        #expect(seconds(index, keys) < 50 * alone)
    }

    @Test(
        "index: inserting and removing a range is almost as fast among many as among few",
        arguments: [true, false])
    func manyRanges(ascending: Bool) {
        // A stream that closes takes its watches out in the order of their creation.
        func comeAndGo(_ watchers: ArraySlice<Watcher>) {
            let index = WatchIndex()
            for watcher in watchers { index.insert(watcher) }
            for watcher in watchers { index.remove(watcher) }
        }
        let places = 10_000..<14_000
        var watchers = places.map { place in
            Self.watcher(Int64(place), Array("\(place)/".utf8), Array("\(place)0".utf8))
        }
        if !ascending { watchers.reverse() }
        let few = Self.seconds {
            for start in stride(from: 0, to: watchers.count, by: 100) {
                comeAndGo(watchers[start..<start + 100])
            }
        }
        let many = Self.seconds { comeAndGo(watchers[...]) }
        // By the depth of the tree it is twice as long, by the number of ranges it would be forty times.
        #expect(many < 10 * few)
    }

    @Test("range: it is empty where no key can be in it, and only there")
    func emptyRanges() {
        func isEmpty(_ key: Bytes, _ end: Bytes) -> Bool {
            WatchCreateRequest(key: key, rangeEnd: end).isRangeEmpty
        }
        #expect(!isEmpty("a", ""))
        #expect(!isEmpty("a", [0]))
        #expect(!isEmpty("a", "b"))
        #expect(!isEmpty("a", [0x61, 0]))
        #expect(isEmpty("a", "a"))
        #expect(isEmpty("b", "a"))
        #expect(isEmpty("", [0, 0]) == false)
    }
}
