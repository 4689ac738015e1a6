// LoopSignals.swift: the values that both the event loops and the replica change.
// Belongs here: atomic read-modify-write operations. Never here: plain stores, which need a single writer.

internal import Synchronization

/// Totals to which any thread may add.
package final class RequestCounts: Sendable {
    private let atomicFailed = Atomic<Int>(0)
    private let atomicReadsBegun = Atomic<Int>(0)

    /// The number of reads since startup that have waited for a read index (for `Coalescer`).
    ///
    /// It includes responses that the leader serves from memory, such as lease renewals.
    package var readsBegun: Int { atomicReadsBegun.load(ordering: .relaxed) }

    package func countRead() { atomicReadsBegun.wrappingAdd(1, ordering: .relaxed) }

    /// Writes that failed since startup, because of a storage error or the lack of a leader or quorum.
    ///
    /// The leader counts those that fail in a discarded batch, and the member that received a request counts the rest.
    package var failedProposals: Int { atomicFailed.load(ordering: .relaxed) }

    package func countFailedProposals(_ count: Int) {
        atomicFailed.wrappingAdd(count, ordering: .relaxed)
    }
}

/// The loops that wait for the next state; each adds itself, and `Publisher` takes them.
package final class PublishWaiters: Sendable {
    private let atomicPublishWaiters = Atomic<UInt64>(0)

    /// Requests a single `LoopMessage.published` for a loop when the next state is published.
    ///
    /// Call this before reading the store, so that no change is missed in between. That relies on the sequentially
    /// consistent accesses of `PublishedState`, so reading `PublishedStatus` instead of the store is not enough.
    package func notifyOnNextPublish(loop: Int32) {
        atomicPublishWaiters.bitwiseOr(1 << UInt64(loop & 63), ordering: .sequentiallyConsistent)
    }

    /// Takes the loops that wait for the next publish; beyond 64, loops share bits, so others may be included.
    func takePublishWaiters(_ loops: Range<Int>) -> [Int] {
        guard atomicPublishWaiters.load(ordering: .sequentiallyConsistent) != 0 else { return [] }
        let waiters = atomicPublishWaiters.exchange(0, ordering: .sequentiallyConsistent)
        return loops.filter { waiters & 1 << UInt64($0 & 63) != 0 }
    }
}
