// FetchPlan.swift: when a member may fetch pages from a peer, and which local pages the transfer may reuse.
// Belongs here: that decision. Never here: the transfer (SnapshotFetch.swift), detecting the need for one (Raft,
// Replica+Corruption.swift).

package import Etcd
package import Storage

/// Schedules the transfers of a process, one at a time; not thread-safe.
package struct FetchPlan {
    /// Whether a transfer is under way, or a complete snapshot waits to be installed.
    package private(set) var isFetching = false
    private var next = Tick(milliseconds: 0)
    private var trust = SnapshotTrust()

    /// The delay before retrying a failed transfer.
    private static let retryMilliseconds: UInt64 = 500
    /// The retry delay after a full disk; longer, because each attempt may waste most of a snapshot transfer.
    private static let diskFullRetryMilliseconds: UInt64 = 30_000

    package init() {}

    /// Starts a transfer; returns false if one is running or the retry delay has not elapsed.
    package mutating func begin(now: Tick) -> Bool {
        guard !isFetching, now >= next else { return false }
        isFetching = true
        return true
    }

    /// Returns the local pages that a transfer must not reuse, given the known corruption and earlier failures.
    package func untrustedPages(_ corruption: Corruption?) -> Corruption? {
        trust.untrustedPages(corruption)
    }

    /// Records that a transfer ended without a snapshot to install.
    ///
    /// Do not call this for a complete snapshot, whose transfer counts as running until it is installed. Until then no
    /// other fetch may start, and no checkpoint may make the corrupt database newer than the snapshot.
    package mutating func ended(_ error: StorageError?, now: Tick) {
        isFetching = false
        if let error { trust.failed(error) }
        let isFull = if case .disk(.full)? = error { true } else { false }
        next = now.advanced(
            milliseconds: isFull ? Self.diskFullRetryMilliseconds : Self.retryMilliseconds)
    }
}
