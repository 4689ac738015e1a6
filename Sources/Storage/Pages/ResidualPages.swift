// ResidualPages.swift: pages whose versions in memory nobody needs but readers of older states.
// Belongs here: when to try to let go of them. Never here: how (PageBuffers.swift).
// Invariant: a page is in the list, and once, if its slot says so. Under the store's gate.

/// Pages with versions that the file holds too, or that were cut off.
struct ResidualPages {
    private var pages: [UInt32] = []
    /// The oldest pin when they were last tried.
    private var lastAttemptPin: UInt64 = 0

    var count: Int { pages.count }

    /// Lists a page, unless it is.
    mutating func add(_ page: UInt32, _ slot: UnsafeMutablePointer<PageSlot>) {
        guard !slot.pointee.isResidual else { return }
        slot.pointee.isResidual = true
        pages.append(page)
    }

    /// Whether readers that were in the way may have left.
    ///
    /// One try for each move of the oldest reader: a long list and a slow reader would cost too much.
    func shouldRetry(oldest: UInt64) -> Bool { !pages.isEmpty && oldest > lastAttemptPin }

    /// Lets go of the versions that no reader needs, and keeps the other pages.
    ///
    /// - Parameters:
    ///   - oldest: the oldest state that a reader has pinned.
    ///   - base: what the database file holds.
    mutating func release(
        oldest: UInt64, base: StoreState, from buffers: inout PageBuffers,
        _ table: borrowing PageTable
    ) {
        lastAttemptPin = oldest
        pages.removeAll { page in
            guard buffers.releaseVersions(of: page, base: base, oldest: oldest, table) else { return false }
            table[page].pointee.isResidual = false
            return true
        }
    }

    /// Has them tried again whatever became of the oldest reader.
    mutating func forceRetry() { lastAttemptPin = 0 }
}
