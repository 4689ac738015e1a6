// FetchPlan.swift: when a member may fetch pages from a peer, and which local pages the transfer may reuse.
// Belongs here: that decision. Never here: the transfer (SnapshotFetch.swift), detecting the need for one (Raft,
// Replica+Corruption.swift).

package import Etcd
package import Storage

/// Schedules the transfers of a process, one at a time; not thread-safe.
package struct FetchPlan {
    /// What one transfer assumes about the local database.
    package struct LocalCondition: Sendable {
        /// The pages that must not be reused.
        package var corruption: Corruption?
        /// Whether the disk has failed to read for so long that its unreadable pages count as lost.
        var areReadErrorsPermanent = false
    }

    /// Whether a transfer is under way, or a complete snapshot waits to be installed.
    package private(set) var isFetching = false
    private var next = Tick(milliseconds: 0)
    private var trust = SnapshotTrust()
    /// The first and the last of the latest series of transfers that failed on an unreadable page.
    private var readErrors: (first: Tick, last: Tick)?

    /// The delay before retrying a failed transfer.
    private static let retryMilliseconds: UInt64 = 500
    /// The retry delay after a full disk; longer, because each attempt may waste most of a snapshot transfer.
    private static let diskFullRetryMilliseconds: UInt64 = 30_000
    /// A series of read errors counts as permanent after this time, and ends after a pause of this length.
    private static let readOutageMilliseconds: UInt64 = 60_000

    package init() {}

    /// Starts a transfer; returns false if one is running or the retry delay has not elapsed.
    package mutating func begin(now: Tick) -> Bool {
        guard !isFetching, now >= next else { return false }
        isFetching = true
        if let last = readErrors?.last, now.since(last) >= Self.readOutageMilliseconds {
            readErrors = nil
        }
        return true
    }

    /// Returns the condition for the transfer that has begun, given the known corruption and earlier failures.
    package func condition(given corruption: Corruption?) -> LocalCondition {
        let outage = readErrors.map { $0.last.since($0.first) } ?? 0
        return LocalCondition(
            corruption: trust.untrustedPages(corruption),
            areReadErrorsPermanent: outage >= Self.readOutageMilliseconds)
    }

    /// Records that a transfer ended without a snapshot to install.
    ///
    /// Do not call this for a complete snapshot, whose transfer counts as running until it is installed. Until then no
    /// other fetch may start, and no checkpoint may make the corrupt database newer than the snapshot.
    package mutating func ended(_ error: StorageError?, now: Tick) {
        isFetching = false
        if let error { trust.failed(error) }
        if case .unreadablePage? = error { readErrors = (readErrors?.first ?? now, now) }
        let isFull = if case .disk(.full)? = error { true } else { false }
        next = now.advanced(
            milliseconds: isFull ? Self.diskFullRetryMilliseconds : Self.retryMilliseconds)
    }
}
