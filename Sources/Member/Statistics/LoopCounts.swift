// LoopCounts.swift: the counters that the event loops and the replica keep for metrics.
// Belongs here: atomic totals. Never here: metric names (Server/Metrics), any value that a decision depends on.

package import Synchronization

/// Counters summed over all threads of a member.
package final class LoopCounts: Sendable {
    /// Streams with at least one watch.
    package let watchStreams = Atomic<Int>(0)
    package let watchers = Atomic<Int>(0)
    /// Watches that read their events from the store because they are behind.
    package let slowWatchers = Atomic<Int>(0)
    /// Events written to connections.
    package let eventsSent = Atomic<Int>(0)
    /// Read index requests that failed or timed out.
    package let failedReadIndexes = Atomic<Int>(0)
    /// Read index requests that timed out or got a late response.
    package let slowReadIndexes = Atomic<Int>(0)
    /// Snapshots that standbys have requested, which are no backups.
    package let standbySnapshots = Atomic<Int>(0)
    /// Operations on keys, including those inside transactions.
    package let puts = Atomic<Int>(0)
    package let deletes = Atomic<Int>(0)
    package let ranges = Atomic<Int>(0)
    /// Transactions with more than one operation on keys.
    package let txns = Atomic<Int>(0)
    /// Bytes of keys and values that were put.
    package let putBytes = Atomic<Int>(0)
    /// Readers whose transaction stays open across the steps of a long read.
    package let openReads = Atomic<Int>(0)
    /// The time from when a Range may read the store until its response, or the first part of it, can be sent.
    package let rangeSeconds = Histogram(.doubling(from: 0.0001, count: 20), unit: .seconds)
    /// Like `rangeSeconds`, for failed Range requests.
    package let failedRangeSeconds = Histogram(.doubling(from: 0.0001, count: 20), unit: .seconds)

    /// Records the duration of a Range; the times are in nanoseconds.
    package func addRange(since began: Int64, now: Int64, succeeded: Bool = true) {
        (succeeded ? rangeSeconds : failedRangeSeconds)
            .observe(nanoseconds: UInt64(max(0, now - began)))
    }

    /// Adds the operations of a batch or of a read.
    package func add(_ operations: KeyOperations) {
        if operations.puts > 0 {
            puts.add(operations.puts)
            putBytes.add(operations.putBytes)
        }
        if operations.deletes > 0 { deletes.add(operations.deletes) }
        if operations.ranges > 0 { ranges.add(operations.ranges) }
        if operations.txns > 0 { txns.add(operations.txns) }
    }

    /// Counts one failed read index request, however many reads timed out waiting for it.
    package func addMissedReadIndex() {
        failedReadIndexes.add(1)
        slowReadIndexes.add(1)
    }

    /// A read index response counts as slow after this time, as in etcd.
    package static let slowReadIndexMilliseconds: UInt64 = 500
}

/// Executed operations on keys, counted as etcd counts them.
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

    /// The number of operations, excluding transactions.
    var total: Int { puts + deletes + ranges }
}

extension Atomic<Int> {
    package func add(_ amount: Int) { wrappingAdd(amount, ordering: .relaxed) }

    /// The current value.
    package var now: Int { load(ordering: .relaxed) }
}
