// EtcdV2KeysTests.swift: importing the tree of etcd's API v2 with etcd's semantics.
// Belongs here: what its JSON and its log say, corrupted and hostile too. Never here: directories of etcd
// (Tests/Conformance/test_migrate_v2.py).
// Source: as in EtcdV2Snapshot.swift and EtcdV2Request.swift.

import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import Offline
@testable import V2Store

@Suite struct EtcdV2KeysTests {
    private static let never = "\"ExpireTime\":\"0001-01-01T00:00:00Z\""
    private static let saved = """
        {"Root":{"Path":"/","CreatedIndex":0,"ModifiedIndex":0,\(never),"Value":"",
        "Children":{"0":{"Path":"/0","Value":"","Children":{"version":{"Path":"/0/version","Value":"3.5.0",
        "Children":null}}},"1":{"Path":"/1","CreatedIndex":0,"ModifiedIndex":0,"Value":"","Children":{
        "a":{"Path":"/1/a","CreatedIndex":4,"ModifiedIndex":4,\(never),"Value":"one",
        "Children":null},"dir":{"Path":"/1/dir","CreatedIndex":5,"ModifiedIndex":5,"Value":"","Children":{"b":{
        "Path":"/1/dir/b","CreatedIndex":5,"ModifiedIndex":6,
        "ExpireTime":"2026-01-01T02:00:00.5+02:00","Value":"","Children":null}}},
        "none":{"Path":"/1/none","CreatedIndex":7,"ModifiedIndex":7,"Value":"","Children":{}}}},
        "2":{"Path":"/2","Value":"","Children":{"enabled":{"CreatedIndex":3,"ModifiedIndex":3,"Value":"true",
        "Children":null}}}}},
        "WatcherHub":{"EventHistory":{"Queue":{"Events":[null]}}},"CurrentIndex":7,"Stats":{},"CurrentVersion":2}
        """
    /// 2026-01-01T00:00:00.5Z, when b ends.
    private static let end: Int64 = 1_767_225_600_500_000_000

    /// A store with the keys of a snapshot and of requests behind it, as clients read it.
    private final class Store {
        let builder: StoreBuilder
        let count: Int

        init(_ json: String, _ requests: [EtcdV2Request] = []) throws {
            builder = try StoreBuilder(path: "data", disk: SimulatedDisk(), segmentBytes: 64 << 10)
            try builder.write { (connection) throws(StorageError) in
                try Schema.create(on: connection)
            }
            let keys = EtcdV2Keys(
                try EtcdV2Snapshot(json: Array(json.utf8)),
                steps: requests.enumerated().map { (UInt64($0.offset), .request($0.element)) })
            count = try keys.write(to: builder)
        }

        func tables() throws -> TreeTables {
            try KeyReader(connection: builder.openConnection()).tree
        }

        func response(_ path: String = "/", _ root: V2Path.Root = .keys) throws -> V2Response {
            try V2Reader(tables()).response(
                at: V2Path(root, text: path.utf8), isRecursive: true,
                now: EtcdV2KeysTests.end - 1_500_000_000)
        }

        func read(_ path: String = "/", _ root: V2Path.Root = .keys) throws -> String {
            let response = try response(path, root)
            return "\(response.index) "
                + String(decoding: response.body.array.dropFirst(23).dropLast(2), as: UTF8.self)
        }
    }

    private func request(
        _ method: String, _ path: String = "", _ change: (inout EtcdV2Request) -> Void = { _ in }
    ) -> EtcdV2Request {
        var request = EtcdV2Request()
        request.method = method
        request.path = Bytes(Array(path.utf8))
        change(&request)
        return request
    }

    @Test("v2 from etcd: a snapshot's tree is what clients had, with its indexes, times and users")
    func snapshot() throws {
        let store = try Store(Self.saved)
        #expect(store.count == 2)
        #expect(
            try store.read() == """
                7 {"dir":true,"nodes":[\
                {"key":"/a","value":"one","modifiedIndex":4,"createdIndex":4},\
                {"key":"/dir","dir":true,"nodes":[{"key":"/dir/b","value":"",\
                "expiration":"2026-01-01T00:00:00.5Z","ttl":2,"modifiedIndex":6,"createdIndex":5}],\
                "modifiedIndex":5,"createdIndex":5},\
                {"key":"/none","dir":true,"modifiedIndex":7,"createdIndex":7}]}
                """)
        #expect(try store.read("/enabled", .auth).contains("\"value\":\"true\""))
        #expect(EtcdV2Snapshot().nodes == nil)
    }

    @Test("v2 from etcd: requests behind the snapshot are executed or refused as by etcd")
    func requests() throws {
        let steps: [(EtcdV2Request, Int)] = [
            (request("PUT", "/1/c/d/e") { $0.value = "new" }, 3),
            (request("PUT", "/1/a") { $0.value = "two" }, 3),
            // A directory stays one, and a key has nothing below it.
            (request("PUT", "/1/dir") { $0.value = "x" }, 3),
            (request("PUT", "/1/a/below") { $0.value = "x" }, 3),
            (request("PUT", "/1/a") { $0.previousExists = false }, 3),
            (request("PUT", "/1/missing") { $0.previousExists = true }, 3),
            (request("POST", "/1/queue"), 4),
            (request("POST", "/1/queue"), 5),
            (request("DELETE", "/1/a") { $0.previousValue = "one" }, 5),
            (request("DELETE", "/1/a") { $0.previousValue = "two" }, 4),
            // The first change here was the eighth.
            (request("DELETE", "/1/c/d/e") { $0.previousIndex = 9 }, 4),
            (request("DELETE", "/1/c/d/e") { $0.previousIndex = 8 }, 3),
            (request("DELETE", "/1/queue"), 3),
            (request("DELETE", "/1/queue") { $0.isDirectory = true }, 3),
            (request("DELETE", "/1/queue") { $0.isRecursive = true }, 1),
            (request("QGET", "/1/dir/b"), 1),
            (request("PUT", "/0/members/1/attributes") { $0.value = "{}" }, 1),
            // etcd fails on that, and changes nothing.
            (
                request("PUT", "/1/dir") {
                    $0.previousExists = true
                    $0.expiration = 1
                }, 1
            ),
            (request("SYNC") { $0.time = Self.end - 1 }, 1),
            (request("SYNC") { $0.time = Self.end }, 0),
        ]
        for count in 1...steps.count {
            let store = try Store(Self.saved, steps.prefix(count).map(\.0))
            #expect(store.count == steps[count - 1].1, "step \(count)")
        }
        #expect(try Store(Self.saved, steps.map(\.0)).read("/none").hasPrefix("16 "))
    }

    @Test("v2 from etcd: up to 3.4 a directory got another time to live, which uses up an index")
    func directoryUpdate() throws {
        let update = request("PUT", "/1/dir") {
            $0.previousExists = true
            $0.isDirectory = true
            $0.expiration = Self.end
        }
        let older = Self.saved.replacing("3.5.0", with: "3.4.0")
        let dir = "{\"key\":\"/dir\",\"dir\":true,"
        // A request without any effect still sets the time from which TTLs continue.
        let failing = request("PUT", "/1/missing") {
            $0.previousExists = true
            $0.expiration = Self.end
        }
        #expect(try Store(Self.saved, [update]).read() == Store(Self.saved, [failing]).read())
        let text = try Store(older, [update]).read()
        #expect(
            text.hasPrefix("8 ") && text.contains(dir + "\"expiration\":\"2026-01-01T00:00:00.5Z\"")
        )
        #expect(text.contains("],\"modifiedIndex\":5,\"createdIndex\":5}"))
        let upgrade = request("PUT", "/0/version") { $0.value = "3.5.0" }
        #expect(try Store(older, [upgrade, update]).response().index == 8)
    }

    @Test("v2 from etcd: the directory that etcd makes before its first user uses up one index")
    func firstUser() throws {
        let none = "{\"Root\":{\"Children\":{\"1\":{\"Children\":{}}}},\"CurrentIndex\":7}"
        func makes(_ path: String) -> EtcdV2Request {
            request("PUT", path) {
                $0.isDirectory = true
                $0.previousExists = false
            }
        }
        let steps = ["/2", "/2/users", "/2/roles", "/2", "/2/users", "/1/a"].map(makes)
        #expect(try Store(none, steps).response("/a").index == 11)
        #expect(try Store(Self.saved, [makes("/2")]).response().index == 7)
    }

    @Test("v2 from etcd: an overflowed TTL is ignored for new keys, and expires existing ones")
    func overflow() throws {
        let steps = [
            request("PUT", "/1/new") { $0.expiration = -1 },
            request("PUT", "/1/created") {
                $0.previousExists = false
                $0.expiration = -1
            },
            request("PUT", "/1/a") {
                $0.previousExists = true
                $0.expiration = -1
            },
            request("SYNC") { $0.time = Self.end - 1 },
        ]
        let text = try Store(Self.saved, steps).read()
        #expect(text.contains("/new") && text.contains("/created") && !text.contains("\"/a\""))
    }

    @Test("v2 from etcd: a member publishes its attributes in etcd's own part of the tree alone")
    func memberAttributes() throws {
        let json = #"""
            {"Root":{"Children":{"0":{"Children":{"members":{"Children":{"7":{"Children":{
            "raftAttributes":{"Value":"{\"peerURLs\":[\"http://a:1\"]}"}}}}}}}}}}
            """#
        let steps = [
            request("PUT", "/0/members/7/attributes") { $0.value = "{\"name\":\"one\"}" },
            request("PUT", "/1/members/7/attributes") { $0.value = "{\"name\":\"two\"}" },
            request("PUT", "/1/any/7/attributes") { $0.value = "no JSON" },
            request("QGET", "/1/any/7/attributes"),
        ]
        let keys = EtcdV2Keys(
            try EtcdV2Snapshot(json: Array(json.utf8)),
            steps: steps.enumerated().map { (UInt64($0.offset), .request($0.element)) })
        #expect(try keys.members().rows.map(\.name) == ["one"])
    }

    @Test("v2 from etcd: a key keeps its remaining TTL, as of the last timestamp in the log")
    func timesToLive() throws {
        let second: Int64 = 1_000_000_000
        func left(_ requests: EtcdV2Request...) throws -> Int64 {
            let store = try Store(Self.saved, requests)
            let tables = try store.tables()
            return try #require(try tables.firstExpiring()).expires - tables.state().time
        }
        #expect(try left(request("SYNC") { $0.time = Self.end - 9 * second }) == 9 * second)
        // Without that, by the start of the member that was asked, 20 s before.
        let started = UInt64((Self.end - 20 * second) / 1_000_000)
        let put = request("PUT", "/1/c") {
            $0.expiration = Self.end
            $0.id = 7 << 48 | (started & 0xff_ffff_ffff) << 8 | 3
        }
        #expect(try left(put) == 20 * second)
    }

    @Test("API v2: a dump of the tree is the response to a full read, in parts")
    func dump() throws {
        let value = Bytes([UInt8](repeating: 0x61, count: 1000))
        var requests = (0..<2000).map { number in
            request("PUT", "/1/d\(number % 7)/e\(number % 3)/k\(number)") { $0.value = value }
        }
        requests.append(request("SYNC") { $0.time = Self.end - 1_500_000_000 })
        let store = try Store(Self.saved, requests)
        var dump = try V2Dump(store.tables())
        var parts: [[UInt8]] = []
        while let part = try dump.next() { parts.append(part) }
        #expect(parts.count > 1)
        #expect(dump.keyCount == store.count)
        #expect(try Array(parts.joined()) == store.response().body.array)
    }

    @Test(
        "v2 from etcd: a tree that no etcd writes is refused",
        arguments: [
            "", "{", "[]", "{}", "null", "{\"Root\":null}", "{\"Root\":{\"Children\":7}}",
            "{\"Root\":{\"Children\":{\"1\":{\"Children\":{\"a\":{\"Value\":1}}}}}}",
            "{\"Root\":{\"Children\":{\"1\":{\"Children\":{\"a/b\":{\"Value\":\"\"}}}}}}",
            "{\"Root\":{\"Children\":{\"1\":{\"Children\":{\"..\":{\"Value\":\"\"}}}}}}",
            "{\"Root\":{\"Children\":{\"1\":{\"Children\":{\"\":{\"Value\":\"\"}}}}}}",
            "{\"Root\":{\"Children\":{\"1\":{\"Children\":{},\"Children\":{}}}}}",
            "{\"Root\":{},\"CurrentIndex\":-1}", "{\"Root\":{},\"CurrentIndex\":1e30}",
            "{\"Root\":{\"Children\":{\"1\":"
                + String(repeating: "{\"Children\":{\"a\":", count: 100_000),
        ])
    func hostile(json: String) {
        #expect(throws: JSONError.self) { try EtcdV2Snapshot(json: Array(json.utf8)) }
    }

    @Test("v2 from etcd: a truncated or corrupt tree causes at most a read error")
    func corrupt() throws {
        let bytes = Array(Self.saved.utf8)
        for count in 0..<bytes.count {
            #expect(throws: JSONError.self) { try EtcdV2Snapshot(json: Array(bytes.prefix(count))) }
            for byte in [UInt8(ascii: "\""), UInt8(ascii: "}"), UInt8(ascii: "9"), 0xff] {
                var changed = bytes
                changed[count] = byte
                // Some are a tree still, which a store then takes.
                do {
                    _ = try EtcdV2Snapshot(json: changed)
                    if count % 16 == 0 { _ = try Store(String(decoding: changed, as: UTF8.self)) }
                } catch is JSONError {
                    continue
                }
            }
        }
    }

    @Test("v2 from etcd: times are read as Go writes them")
    func times() {
        #expect(RFC3339.nanoseconds("1970-01-01T00:00:01Z") == 1_000_000_000)
        #expect(RFC3339.nanoseconds("2000-02-29T23:59:59.25-01:30") == 951_874_199_250_000_000)
        #expect(RFC3339.nanoseconds("0001-01-01T00:00:00Z") == nil)
        #expect(RFC3339.nanoseconds("soon") == nil)
    }
}
