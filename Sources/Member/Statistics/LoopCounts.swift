// LoopCounts.swift: what the event loops and the replica count for operators.
// Belongs here: sums, written by each, read by any thread. Never here: metric names (Server/Metrics), anything a
// decision rests on.

package import Synchronization

/// Sums over the threads of a member.
package final class LoopCounts: Sendable {
    /// Streams with at least one watch.
    package let watchStreams = Atomic<Int>(0)
    package let watchers = Atomic<Int>(0)
    /// Watches that read their events from the store because they are behind.
    package let slowWatchers = Atomic<Int>(0)
    /// Events handed to connections.
    package let eventsSent = Atomic<Int>(0)
    /// Questions for a read index that got no answer, and those that got it late or never.
    package let failedReadIndexes = Atomic<Int>(0)
    package let slowReadIndexes = Atomic<Int>(0)
    /// Operations on keys, those inside transactions too.
    package let puts = Atomic<Int>(0)
    package let deletes = Atomic<Int>(0)
    package let ranges = Atomic<Int>(0)
    /// Transactions with more than one of them.
    package let txns = Atomic<Int>(0)
    /// Bytes of keys and values that were put.
    package let putBytes = Atomic<Int>(0)
    /// Readers with an open transaction that lasts for several steps.
    package let openReads = Atomic<Int>(0)
    /// From the state that a Range reads to its answer, or to where that can be sent in parts.
    package let rangeSeconds = Histogram(.doubling(from: 0.0001, count: 20), unit: .seconds)
    /// The same of those that failed.
    package let failedRangeSeconds = Histogram(.doubling(from: 0.0001, count: 20), unit: .seconds)

    /// Notes that a Range was read, or could not be.
    package func addRange(since began: Int64, now: Int64, succeeded: Bool = true) {
        (succeeded ? rangeSeconds : failedRangeSeconds)
            .observe(nanoseconds: UInt64(max(0, now - began)))
    }

    /// Adds what became of a batch, or of a read.
    package func add(_ operations: KeyOperations) {
        if operations.puts > 0 {
            puts.add(operations.puts)
            putBytes.add(operations.putBytes)
        }
        if operations.deletes > 0 { deletes.add(operations.deletes) }
        if operations.ranges > 0 { ranges.add(operations.ranges) }
        if operations.txns > 0 { txns.add(operations.txns) }
    }

    /// Reads that had waited for a read index were given up: one question, however many they were.
    package func addMissedReadIndex() {
        failedReadIndexes.add(1)
        slowReadIndexes.add(1)
    }

    /// An answer to such a question is late after this many milliseconds, as in etcd.
    package static let slowReadIndexMilliseconds: UInt64 = 500
}

/// Operations on keys that were carried out, as etcd counts them.
package struct KeyOperations: Equatable, Sendable {
    var puts = 0
    var putBytes = 0
    var deletes = 0
    var ranges = 0
    var txns = 0

    package init(
        puts: Int = 0, putBytes: Int = 0, deletes: Int = 0, ranges: Int = 0, txns: Int = 0
    ) {
        self.puts = puts
        self.putBytes = putBytes
        self.deletes = deletes
        self.ranges = ranges
        self.txns = txns
    }

    /// All but the transactions.
    var total: Int { puts + deletes + ranges }
}

extension Atomic<Int> {
    /// Moves the count; any thread.
    package func add(_ amount: Int) { wrappingAdd(amount, ordering: .relaxed) }

    /// The count.
    package var now: Int { load(ordering: .relaxed) }
}
