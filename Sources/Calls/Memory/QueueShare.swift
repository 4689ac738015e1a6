// QueueShare.swift: the size of a queue that every event loop has, summed over the member.
// Belongs here: the sums. Never here: the limits (each queue's owner).
// A limit on the sum does not depend on the number of loops, and one busy loop can still use all of it.

internal import Synchronization

/// The queues whose limits apply to all event loops together.
package enum SharedQueue: Int, CaseIterable {
    case keepAlives, relayedWrites, readTxnBytes, loginBytes, unknownTokenBytes
}

/// One event loop's part of a queue; confined to that loop.
///
/// Checking `total` and adding to `own` are separate steps, so each loop may exceed a limit by one item.
package final class QueueShare {
    final class Sum: Sendable {
        let value = Atomic<Int>(0)
    }

    private let sum: Sum

    package init(of queue: SharedQueue, in memory: MemoryAccount) {
        sum = memory.shared.queueSums[queue.rawValue]
    }

    deinit { sum.value.wrappingSubtract(own, ordering: .relaxed) }

    /// The size on this loop.
    package var own = 0 {
        didSet { if own != oldValue { sum.value.wrappingAdd(own - oldValue, ordering: .relaxed) } }
    }

    /// The size on all loops.
    package var total: Int { sum.value.load(ordering: .relaxed) }
}
