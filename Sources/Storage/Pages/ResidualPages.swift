// ResidualPages.swift: pages whose versions stay in memory only for readers of older states.
// Belongs here: when to try releasing them. Never here: how (PageBuffers.swift).
// Invariant: a page is listed exactly once if its slot has `isResidual` set. Guarded by the store's lock.

/// Checkpointed or truncated pages that still have versions in memory.
struct ResidualPages {
    private var pages: [UInt32] = []
    /// The oldest pinned index at the last call of `release`.
    private var lastAttemptPin: UInt64 = 0

    var count: Int { pages.count }

    mutating func add(_ page: UInt32, _ slot: UnsafeMutablePointer<PageSlot>) {
        guard !slot.pointee.isResidual else { return }
        slot.pointee.isResidual = true
        pages.append(page)
    }

    /// Whether the oldest pin has advanced since the last `release`.
    ///
    /// Retrying more often would rescan a long list repeatedly while one slow reader blocks it.
    func shouldRetry(oldest: UInt64) -> Bool { !pages.isEmpty && oldest > lastAttemptPin }

    /// Releases the versions that no reader needs; pages that readers still need stay listed.
    ///
    /// - Parameters:
    ///   - oldest: the oldest state that a reader has pinned.
    ///   - base: the state of the database file.
    mutating func release(
        oldest: UInt64, base: StoreState, from buffers: inout PageBuffers,
        _ table: borrowing PageTable
    ) {
        lastAttemptPin = oldest
        pages.removeAll { page in
            guard buffers.releaseVersions(of: page, base: base, oldest: oldest, table) else {
                return false
            }
            table[page].pointee.isResidual = false
            return true
        }
    }

    /// Makes the next collection retry even if the oldest pin has not advanced.
    mutating func forceRetry() { lastAttemptPin = 0 }
}
