// SpareCapacityTests.swift: the memory that queues keep during and after a burst of requests.
// Belongs here: allocated bytes. Never here: which requests are admitted (BurstTests.swift, ForwardTableTests.swift).

import Raft
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct SpareCapacityTests {
    private static let keepAlive = ReplicaRequest(
        origin: .replica, body: .leaseKeepAlive(LeaseKeepAliveRequest(id: 5)), byteCount: 2)
    private static let spareBytesMax = 256 << 10

    @Test("forwarding: requests that complete while an older one waits leave no memory behind")
    func overtaken() {
        var table = ForwardTable(seed: 1)
        let slow = table.add(Self.keepAlive, leader: 1).sequence
        for _ in 0..<10 {
            let burst = (0..<5000).map { _ in table.add(Self.keepAlive, leader: 1).sequence }
            #expect(burst.allSatisfy { table.take($0) != nil })
            #expect(table.allocatedBytes <= Self.spareBytesMax)
        }
        #expect(table.count == 1 && table.take(slow) != nil)
    }

    @Test("a leader returns the memory of the requests that it kept for a retry")
    func retryable() throws {
        let cluster = try ClusterWorld(3)
        let rig = cluster[try #require(cluster.awaitLeader())]
        for _ in 0..<3000 { _ = rig.send(.put("k", "v")) }
        rig.turn()
        #expect(rig.replica.responder.retryableCalls.allocatedBytes > Self.spareBytesMax)
        cluster.run(milliseconds: 1000)
        #expect(rig.replica.responder.retryableCalls.allocatedBytes <= Self.spareBytesMax)
    }

    @Test("an emptied queue keeps only a small capacity", arguments: [100, 5000])
    func emptied(count: Int) {
        var queue = Array(repeating: Self.keepAlive, count: count)
        queue.removeAllForReuse()
        #expect(queue.isEmpty && (queue.capacity >= count) == (count == 100))
    }

    @Test("a sequence table agrees with a dictionary, and keeps its order")
    func model() {
        var table = SequenceTable<UInt64>(first: 7)
        var model = [UInt64: UInt64]()
        for step in 0..<UInt64(5000) {
            let random = (step &* 0x9e37_79b9_7f4a_7c15) >> 33
            let sequence = table.next - min(table.next, random / 8 % 40)
            switch random % 8 {
            case 0..<3:
                model[table.next] = step
                table.append(step)
            case 3:
                table.update(sequence) { $0 += 1 }
                model[sequence]? += 1
            case 4 where step % 50 == 0:
                #expect(table.removeAll { $0 % 2 == 0 }.count == model.count { $0.value % 2 == 0 })
                model = model.filter { $0.value % 2 != 0 }
            default: #expect(table.remove(sequence) == model.removeValue(forKey: sequence))
            }
            guard step % 100 == 0 else { continue }
            #expect(Array(table.values) == model.sorted { $0.key < $1.key }.map(\.value))
            #expect(table.count == model.count)
        }
    }
}
