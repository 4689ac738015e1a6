// QueryWorkerTests.swift: the member's side of the worker protocol, and read-ahead.
// Belongs here: workers that misbehave. Never here: real processes (Tests/Conformance/test_sql_worker.py).

import Storage
import Synchronization
import Testing

@testable import MemberTestSupport
@testable import Query

@Suite struct QueryWorkerTests {
    private static func frame(_ kind: WorkerFrame.Kind, _ payload: [UInt8] = []) -> [UInt8] {
        header(kind, UInt32(payload.count)) + payload
    }

    private static func header(_ kind: WorkerFrame.Kind, _ length: UInt32) -> [UInt8] {
        [kind.rawValue] + WorkerFrame.bytes(of: length)
    }

    private static func read(_ first: UInt32, _ count: UInt32) -> [UInt8] {
        frame(.read, WorkerFrame.bytes(of: first) + WorkerFrame.bytes(of: count))
    }

    /// The messages and the failure of a query whose worker sends these bytes.
    private func run(_ script: [UInt8]) throws -> ([[UInt8]], QueryFailure?) {
        let rig = try ReplicaRig.started()
        let worker = ScriptedWorker(script)
        let query = try Query("", on: rig.pages, in: QuerySlots(makeWorker: { worker }))
        var parts: [[UInt8]] = []
        while let part = query.next() { parts.append(part) }
        let isReaped = worker.isReaped.load(ordering: .relaxed)
        #expect(isReaped)
        return (parts, query.failure)
    }

    @Test("worker: its messages are forwarded, and only `done` makes a response complete")
    func outcome() throws {
        let rows = Self.read(1, 2) + Self.frame(.part, [1, 2])
        #expect(try run(rows + Self.frame(.done)) == ([[1, 2]], nil))
        #expect(try run(rows) == ([[1, 2]], ScriptedWorker.crash))
        #expect(try run(Self.frame(.refused, [0x61, 0x0d, 0xff])).1 == .refused("a\\x0d\\xff"))
    }

    private static let violations: [[UInt8]] = [
        read(0, 1), read(1, 0), read(1, 33), read(1000, 1), read(.max, .max), frame(.read, [1]),
        frame(.part), header(.part, 64 << 20 + 1), header(.refused, 8193), frame(.done, [0]),
        frame(.job), frame(.pages), [0xff, 0, 0, 0, 0],
    ]

    @Test("worker: an invalid frame fails the query", arguments: violations)
    func violation(_ script: [UInt8]) throws {
        let (parts, failure) = try run(script + Self.frame(.done))
        #expect(parts.isEmpty)
        #expect(
            failure
                == .crashed(
                    "the worker process of the query sent an invalid message and was killed"))
    }

    @Test("job: a worker gets what the member sent")
    func job() throws {
        var job = QueryJob(sql: "SELECT 'ä'", pageCount: 7, memoryBytesMax: 9)
        job.statistics.clients[.init(address: "a", user: "")] = [1, 0, 3, 4]
        job.statistics.revision = 5
        job.statistics.seconds = 2.5
        let copy = try QueryJob(decoding: job.encoded())
        #expect((copy.sql, copy.pageCount, copy.memoryBytesMax) == (job.sql, 7, 9))
        #expect(copy.statistics.clients == job.statistics.clients)
        #expect((copy.statistics.revision, copy.statistics.seconds) == (5, 2.5))
    }

    @Test("read-ahead: two interleaved scans get the right pages in few round trips")
    func readAhead() {
        let size = PageLimits.pageBytes
        let source = ArrayPages((0..<200).flatMap { [UInt8](repeating: UInt8($0), count: size) })
        let pages = ReadAhead(source)
        for page in (0..<100).flatMap({ [$0, 100 + $0] }) {
            var byte: UInt8 = 0
            let isRead = withUnsafeMutableBytes(of: &byte) {
                pages.copy(at: page * size + size - 1, to: $0)
            }
            #expect(isRead && byte == UInt8(page))
        }
        #expect(source.readCount <= 16)
    }
}
