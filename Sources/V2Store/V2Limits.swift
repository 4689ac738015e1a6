// V2Limits.swift: the limits of API v2.
// Belongs here: the limits and their reasons. Never here: enforcing them.

package enum V2Limits {
    /// The number of events kept for watches that start at a past index, as in etcd.
    package static let eventsMax: Int64 = 1000
    /// The total size of retained events, which count toward the quota; the newest event is kept whatever its size.
    static let eventBytesMax = 64 << 20
    /// A path must have fewer components than this, which bounds the recursion of listings.
    package static let depthMax = 512
    static let rowsPerRead = 256
    /// The maximum size of a listing, which is built in one step that blocks its event loop.
    package static let responseBytesMax = 64 << 20
    /// The maximum number of nodes removed from expired directories per batch.
    static let removalsPerExpiryMax = 1000
    /// The maximum number of nodes that expire per batch.
    static let expiriesPerBatchMax = 500
    /// An expire command stops after this many bytes of values and events, to keep its batch small.
    static let bytesPerExpiryMax = 1 << 20
    /// How many nanoseconds the persisted tree time (V2Expiry.swift) may lag; a new leader adds the lag to every TTL.
    package static let timeLagMax: Int64 = 5_000_000_000
    /// The differences between a command's time and the tree's that are no step of the clock, in nanoseconds.
    ///
    /// A command that has waited for its execution looks like a step backward.
    package static let clockErrors: ClosedRange<Int64> = -10_000_000_000...1_000_000_000
    /// The latest allowed expiry, in Unix nanoseconds.
    ///
    /// It is decades below `Int64.max`, so that it cannot overflow when periods without a leader postpone expiries.
    package static let expiryMax = Int64.max - (1 << 60)
    /// The ID of the unreachable parent that holds expired directories until their contents are removed.
    static let expiredDirectories: Int64 = 0
    /// The first directory ID that is not reserved for a root.
    package static let firstDirectory: Int64 = 16
    /// The index (change counter) of a new tree; 3, because a new single-node etcd has made three internal changes.
    static let firstIndex: Int64 = 3
}
