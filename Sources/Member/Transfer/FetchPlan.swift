// FetchPlan.swift: when a member may fetch pages from another one, and what it relies on then.
// Belongs here: that decision. Never here: a transfer (SnapshotFetch.swift), who needs one (Raft,
// Replica+Corruption.swift).

package import Storage

/// The transfers of one process, one after the other; its owner guards it.
package struct FetchPlan {
    /// Whether a transfer is under way, or a complete snapshot waits to be installed.
    package private(set) var isFetching = false
    private var next = Tick(milliseconds: 0)
    private var trust = SnapshotTrust()

    /// After an attempt that failed the next begins no sooner.
    private static let retryMilliseconds: UInt64 = 500
    /// The same after one that found no space: most of a snapshot may have come in vain.
    private static let fullMilliseconds: UInt64 = 30_000

    package init() {}

    /// Begins a transfer; false if one is under way, or was tried a moment ago.
    package mutating func begin(now: Tick) -> Bool {
        guard !isFetching, now >= next else { return false }
        isFetching = true
        return true
    }

    /// What a transfer must not rely on, for all that is known of the own database.
    package func untrustedPages(_ corruption: Corruption?) -> Corruption? { trust.untrustedPages(corruption) }

    /// A transfer ended without a snapshot to install.
    ///
    /// A complete one counts as under way, so that nothing is fetched until it is installed, and no checkpoint of a
    /// damaged database overtakes it.
    package mutating func ended(_ error: StorageError?, now: Tick) {
        isFetching = false
        if let error { trust.failed(error) }
        let isFull = if case .disk(.full)? = error { true } else { false }
        next = now.advanced(milliseconds: isFull ? Self.fullMilliseconds : Self.retryMilliseconds)
    }
}
