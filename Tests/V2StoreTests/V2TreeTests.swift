// V2TreeTests.swift: what changes of API v2 leave in the store, step by step.
// Belongs here: what no client can see, or not without waiting. Never here: responses that a client can compare with
// etcd's (Tests/Conformance/test_v2_random.py).

import Formatting
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import V2Store

/// The tree on an executor of its own, with a clock that the test holds.
private struct TreeRig {
    let rig: ExecutorRig
    private var milliseconds: UInt64 = 0

    init(changesPerRequestMax: Int = 1000) throws {
        var settings = ExecutorSettings()
        settings.changesPerRequestMax = changesPerRequestMax
        rig = try ExecutorRig(settings: settings)
    }

    var reader: V2Reader { V2Reader(rig.executor.keys.reader.tree) }

    func run(
        _ action: V2Command.Action, _ path: String, _ adjust: (inout V2Command) -> Void = { _ in }
    )
        throws -> V2Response
    {
        var command = V2Command(action, path: V2Path(.keys, text: path.utf8))
        command.time = 1_000_000_000_000
        adjust(&command)
        return try V2Response(decoding: rig.run(.v2(command)))
    }

    mutating func pass(seconds: UInt64) {
        milliseconds += seconds * 1000
        rig.executor.beginBatch(
            now: Tick(milliseconds: milliseconds), term: 3, bytesInUse: 0, isDiskFull: false)
    }

    func list(_ path: String = "/") throws -> String {
        let response = try reader.response(
            at: V2Path(.keys, text: path.utf8), isRecursive: true, now: 1_000_000_000_000)
        return String(decoding: response.body.array, as: UTF8.self)
    }

    func rows(_ table: String) throws -> Int64 {
        try rig.connection.integer("SELECT count(*) FROM \(table)") ?? -1
    }
}

@Suite struct V2TreeTests {
    @Test("API v2: its tables are created by the first v2 write")
    func tables() throws {
        let tree = try TreeRig()
        let tables = "sqlite_schema WHERE name LIKE 'v2_%'"
        #expect(try tree.run(.delete, "/a").error?.code == .keyNotFound)
        #expect(try tree.run(.expire, "/").error == nil)
        #expect(try tree.list() == "{\"action\":\"get\",\"node\":{\"dir\":true}}\n")
        #expect(try tree.rows(tables) == 0)
        #expect(try tree.run(.put, "/a").index == 4)
        #expect(try tree.rows(tables) > 0)
    }

    @Test("API v2: a thousand events are kept, whatever happens")
    func events() throws {
        let tree = try TreeRig()
        for _ in 0..<1010 { _ = try tree.run(.put, "/a") }
        #expect(try tree.rows("v2_event") == 1000)
    }

    @Test("API v2: large events evict earlier ones, and a request for those fails")
    func largeEvents() throws {
        let tree = try TreeRig()
        _ = try tree.run(.put, "/a")
        let tables = tree.rig.executor.keys.reader.tree
        try tables.add(
            TreeEvent(
                index: 5, path: [], body: [UInt8](repeating: 0, count: V2Limits.eventBytesMax)))
        // The next leader counts them again.
        let next = V2Tree(tables, removalsMax: 1000)
        let response = try next.run(
            V2Command(.put, path: V2Path(.keys, text: "/b".utf8)), now: Tick(milliseconds: 0))
        #expect(response.index == 6)
        #expect(try tree.rows("v2_event") == 1)
        #expect(throws: V2Failure.self) { try tree.reader.forEachEvent(from: 5) { _ in true } }
        var indexes: [Int64] = []
        try tree.reader.forEachEvent(from: 6) { event in
            indexes.append(event.index)
            return true
        }
        #expect(indexes == [6])
    }

    @Test("API v2: a list ends, whatever hidden names there are, and shows what comes after them")
    func hiddenNames() throws {
        let tree = try TreeRig()
        _ = try tree.run(.put, "/z")
        for number in 0..<(2 * V2Limits.rowsPerRead) {
            let name = [UInt8(ascii: "_"), 0xff, 0xff, 0xff, 0xff] + Array(String(number).utf8)
            try tree.rig.executor.keys.reader.tree.set(
                TreeNode(
                    parent: V2Path.Root.keys.rawValue, name: name, createdIndex: 4,
                    modifiedIndex: 4))
        }
        #expect(try tree.list().contains("\"/z\""))
    }

    @Test("API v2: large values are read, and expire, a few at a time")
    func largeValues() throws {
        var tree = try TreeRig()
        for name in ["/a", "/b", "/c"] {
            _ = try tree.run(.put, name) {
                $0.value = Bytes([UInt8](repeating: 0x61, count: 600_000))
                $0.timeToLive = 10
            }
        }
        let rows = try tree.rig.executor.keys.reader.tree.children(
            of: V2Path.Root.keys.rawValue, limit: V2Limits.rowsPerRead)
        #expect(rows.count == 2)
        #expect(try tree.list().contains("\"/c\""))
        tree.pass(seconds: 11)
        for left in [2, 1, 0] {
            _ = try tree.run(.expire, "/")
            #expect(try tree.rows("v2_node") == Int64(left))
        }
    }

    @Test("API v2: a key never expires if its deadline is near or beyond the maximum date")
    func farEnds() throws {
        let tree = try TreeRig()
        _ = try tree.run(.put, "/a") { $0.timeToLive = 9_223_371_000 }
        #expect(try !tree.list().contains("expiration"))
        _ = try tree.run(.put, "/a") { $0.timeToLive = 2_000_000_000 }
        #expect(try tree.list().contains("expiration"))
    }

    @Test("API v2: a step of the wall clock cannot make a distant expiration overflow")
    func farEndAfterStep() throws {
        let tree = try TreeRig()
        _ = try tree.run(.put, "/a") { $0.timeToLive = 8_000_000_000 }
        _ = try tree.run(.expire, "/") { $0.time = 1_800_000_000_000_000_000 }
        #expect(try tree.list().contains("\"expiration\":\"2262-"))
    }

    @Test("API v2: an expired directory's keys are deleted with it, in steps if there are many")
    func expiry() throws {
        var tree = try TreeRig()
        _ = try tree.run(.put, "/dir") {
            $0.isDirectory = true
            $0.timeToLive = 10
        }
        let count = V2Limits.removalsPerExpiryMax + 500
        for number in 0..<count { _ = try tree.run(.put, "/dir/\(number % 7)/\(number)") }
        tree.pass(seconds: 9)
        _ = try tree.run(.expire, "/")
        #expect(try tree.rows("v2_node") == Int64(count) + 8)
        tree.pass(seconds: 2)
        _ = try tree.run(.expire, "/")
        #expect(try tree.rows("v2_node") > 400)
        #expect(try tree.list() == "{\"action\":\"get\",\"node\":{\"dir\":true}}\n")
        #expect(try tree.reader.firstExpiry()?.end != nil)
        _ = try tree.run(.expire, "/")
        #expect(try tree.rows("v2_node") == 0)
        #expect(try tree.reader.expiredCount() == 1)
        #expect(try tree.reader.firstExpiry()?.end == nil)
    }

    @Test("API v2: a key that expires together with its directory has no event of its own")
    func endTogether() throws {
        var tree = try TreeRig()
        _ = try tree.run(.put, "/dir") {
            $0.isDirectory = true
            $0.timeToLive = 10
        }
        _ = try tree.run(.put, "/dir/a") { $0.timeToLive = 10 }
        tree.pass(seconds: 11)
        #expect(try tree.run(.expire, "/").index == 6)
        #expect(try tree.rows("v2_node") == 0)
    }

    @Test("API v2: the TTL clock keeps running after an aborted batch")
    func nextWriter() throws {
        var tree = try TreeRig()
        tree.pass(seconds: 1)
        _ = try tree.run(.put, "/a") { $0.timeToLive = 100 }
        let next = V2Tree(tree.rig.executor.keys.reader.tree, removalsMax: 1000)
        next.clock.resume(from: tree.rig.executor.v2.clock)
        let command = V2Command(.expire, path: V2Path(.keys, names: []))
        for (seconds, isThere) in [(100, true), (102, false)] {
            _ = try next.run(command, now: Tick(milliseconds: UInt64(seconds) * 1000))
            #expect(try tree.list().contains("/a") == isThere, "after \(seconds) s")
        }
    }

    @Test(
        "API v2: a key keeps its remaining time under the next leader, whose clock restarts"
    )
    func nextLeader() throws {
        var tree = try TreeRig()
        _ = try tree.run(.put, "/a") { $0.timeToLive = 100 }
        tree.pass(seconds: 60)
        _ = try tree.run(.put, "/b")
        let next = V2Tree(tree.rig.executor.keys.reader.tree, removalsMax: 1000)
        var command = V2Command(.expire, path: V2Path(.keys, names: []))
        // Its wall clock is an hour late.
        command.time = 1_000_000_000_000 - 3_600_000_000_000
        for (seconds, isThere) in [(0, true), (39, true), (41, false)] {
            _ = try next.run(command, now: Tick(milliseconds: UInt64(seconds) * 1000))
            #expect(try tree.list().contains("/a") == isThere, "after \(seconds) s")
        }
    }

    @Test("API v2: a directory that is too large for one entry of the log is not removed at once")
    func largeDirectory() throws {
        let tree = try TreeRig(changesPerRequestMax: 10)
        for number in 0..<11 { _ = try tree.run(.put, "/dir/\(number % 2)/\(number)") }
        let refusal = try tree.run(.delete, "/dir") { $0.isRecursive = true }.error
        #expect(refusal?.code == .raftInternal)
        #expect(try tree.run(.delete, "/dir/1") { $0.isRecursive = true }.error == nil)
        #expect(try tree.run(.delete, "/dir") { $0.isRecursive = true }.error == nil)
        #expect(try tree.rows("v2_node") == 0)
    }

    @Test("API v2: times are written as RFC 3339 has them")
    func times() {
        let cases: [(Int64, String)] = [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_400_500_000_000, "2000-02-29T00:00:00.5Z"),
            (4_102_444_799_000_000_001, "2099-12-31T23:59:59.000000001Z"),
            (-1, "1969-12-31T23:59:59.999999999Z"),
        ]
        for (nanoseconds, text) in cases {
            #expect(UTCTime(nanoseconds: nanoseconds).description == text)
        }
    }

    @Test(
        "API v2: a single query reads a key as the general path does, and leaves it the complex cases"
    )
    func plainResponse() throws {
        let tree = try TreeRig()
        let part = Array("é<\u{2028}\"🎈\n".utf8) + [0xe2, 0x80, 0xff]
        let deepest = "/1/2/3/4/5/6/7/8"
        let tooDeep = "/2/2/3/4/5/6/7/8/9"
        let plain = ["/a", "/b/c", deepest]
        for path in plain + [tooDeep, "/ends"] {
            _ = try tree.run(.put, path) {
                $0.value = Bytes(Array(repeatElement(part, count: 400).joined()))
                $0.timeToLive = path == "/ends" ? 100 : nil
            }
        }
        func response(_ path: String, isCurrent: Bool = true) throws -> V2Response? {
            try tree.reader.fastPathResponse(at: V2Path(.keys, text: path.utf8)) { isCurrent }
        }
        for path in plain {
            #expect(
                try response(path)
                    == tree.reader.response(
                        at: V2Path(.keys, text: path.utf8), isRecursive: false, now: 0))
        }
        let escaped = #"é\u003c\u2028\"🎈\n\ufffd\ufffd\ufffd"#
        let value = "\"value\":\"\(String(repeating: escaped, count: 400))\""
        #expect(
            String(decoding: try #require(try response("/a")).body.array, as: UTF8.self).contains(
                value))
        for path in [tooDeep, "/ends", "/", "/b", "/none", "/b/none", "/a/b"] {
            #expect(try response(path) == nil, "\(path)")
        }
        #expect(try response("/a", isCurrent: false) == nil)
    }

    @Test("the escaped length is exact wherever a scalar begins", arguments: 0..<12)
    func escapedLength(offset: Int) {
        let unit = Array("🎈<\u{2028}".utf8) + [0x80, 0x80, 0x80]
        let text = Array(repeating: 0x61, count: offset) + repeatElement(unit, count: 900).joined()
        #expect(V2JSON.escapedCount(text) == offset + 900 * (4 + 5 * 6))
    }
}
