// PrecompressorTests.swift: values that are compressed before the replica reaches them.
// Belongs here: which values are, and that the store does not depend on it. Never here: threads (test_client_loops.py).

import Synchronization
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Storage

@Suite struct PrecompressorTests {
    private final class Jobs: Sendable {
        let waiting = Mutex<[@Sendable () -> Void]>([])

        func run() {
            while let job = waiting.withLock({ $0.popLast() }) { job() }
        }
    }

    private static func put(_ key: Int, version: Int = 0) -> PutRequest {
        let text = (0..<200).map { "field \($0 * $0) of \(key)" }.joined() + "\(version)"
        return PutRequest(key: Bytes("key \(key)"), value: Bytes(text))
    }

    /// A leader that has just created enough keys to expect more new ones.
    private func leader(
        limitBytes: Int = 1 << 30,
        schedule: @escaping @Sendable (@escaping @Sendable () -> Void) -> Void = { $0() }
    ) throws -> ReplicaRig {
        let rig = try ReplicaRig.started { $0.executor.acceptedFormat = .newest }
        rig.settle(after: 1000)
        rig.inbox.precompressor = Precompressor(
            of: ReplicaRig.identity, status: rig.status,
            budget: MemoryBudget(limitBytes: limitBytes), schedule: schedule)
        #expect(try readyCount(rig, (0..<20).map { .put(Self.put($0)) }) == 0)
        return rig
    }

    /// Executes the requests together; returns how many of their values were compressed in advance.
    private func readyCount(_ rig: ReplicaRig, _ bodies: [ReplicaRequest.Body]) throws -> Int {
        let executor = try #require(rig.replica.tip).executor
        let before = executor.precompressed.readyCount
        for body in bodies { rig.send(body, byteCount: 4000) }
        rig.settle()
        return executor.precompressed.readyCount - before
    }

    @Test("precompression: the pages are the same whether the other thread is early or late")
    func samePages() throws {
        let jobs = Jobs()
        let early = try leader()
        let late = try leader { job in jobs.waiting.withLock { $0.append(job) } }
        let never = Compare.with {
            $0.key = "none"
            $0.operand = .version(1)
        }
        let bodies: [ReplicaRequest.Body] = [
            .put(Self.put(30)), .put(Self.put(1, version: 1)),
            .txn(TxnRequest(success: [.put(Self.put(31)), .put(Self.put(32))])),
            // The failure branch has another value of the same length.
            .txn(
                TxnRequest(
                    compare: [never], success: [.put(Self.put(33, version: 1))],
                    failure: [.put(Self.put(33, version: 2))])),
        ]
        #expect(try readyCount(early, bodies) == 4)
        #expect(try readyCount(late, bodies) == 0)
        jobs.run()
        #expect(early.pages.committedState.databaseHash == late.pages.committedState.databaseHash)
        #expect(try early.content().keys["key 33"]?.value.last == "2")
    }

    @Test("precompression: isolated requests wake no thread")
    func isolated() throws {
        let rig = try leader { _ in Issue.record("a job was scheduled") }
        for key in 30..<40 { #expect(try readyCount(rig, [.put(Self.put(key))]) == 0) }
    }

    @Test("precompression: it pauses while values are stored as deltas")
    func updates() throws {
        let rig = try leader()
        #expect(try readyCount(rig, (0..<8).map { .put(Self.put($0, version: 1)) }) == 8)
        #expect(try readyCount(rig, (30..<50).map { .put(Self.put($0)) }) == 0)
        #expect(try readyCount(rig, (50..<58).map { .put(Self.put($0)) }) == 8)
    }

    @Test("precompression: its memory is limited, and is returned after each request")
    func memory() throws {
        let rig = try leader(limitBytes: 64 << 20)
        let fitting = (256 << 10) / Self.put(100).value.count
        for keys in [100..<200, 200..<300] {
            #expect(try readyCount(rig, keys.map { .put(Self.put($0)) }) == fitting)
        }
    }
}
