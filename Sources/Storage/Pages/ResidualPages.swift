// ResidualPages.swift: pages whose versions stay in memory only for readers of older states.
// Belongs here: when to try releasing them. Never here: how (PageBuffers.swift).
// Invariant: a page is listed, once, if and only if its `PageSlot.isResidual` is set. Guarded by the store's lock.

/// Checkpointed or truncated pages that still have versions in memory.
struct ResidualPages {
    private var pages: [UInt32] = []
    /// The oldest log index that a reader had pinned (was reading) at the last call of `release`.
    private var lastAttemptPin: UInt64 = 0

    var count: Int { pages.count }

    mutating func add(_ page: UInt32, _ slot: UnsafeMutablePointer<PageSlot>) {
        guard !slot.pointee.isResidual else { return }
        slot.pointee.isResidual = true
        pages.append(page)
    }

    /// Whether `release` is worth calling again: pages are listed, and the oldest pin has advanced since the last call.
    ///
    /// Without this check, a long list would be scanned again and again in vain while one slow reader needs its pages.
    func shouldRetry(oldest: UInt64) -> Bool { !pages.isEmpty && oldest > lastAttemptPin }

    /// Releases the versions that no reader needs; pages that readers still need stay listed.
    ///
    /// - Parameters:
    ///   - oldest: the oldest log index that a reader has pinned.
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

    /// Makes `shouldRetry` return true for the listed pages even if the oldest pin has not advanced.
    mutating func forceRetry() { lastAttemptPin = 0 }
}
