// V2Limits.swift: bounds of API v2.
// Belongs here: the bounds with their reasons. Never here: what happens at them.

package enum V2Limits {
    /// Events that are kept for watches that begin in the past, as in etcd.
    package static let eventsMax: Int64 = 1000
    /// Bytes of them that are kept, but for the last, which is kept whatever its size: they count for the quota.
    static let eventBytesMax = 64 << 20
    /// Names in a path: lists go down as deep.
    package static let depthMax = 512
    /// Rows that are read in one go.
    static let rowsPerRead = 256
    /// The greatest list; beyond, it is refused: it is built in one go while all else waits.
    package static let responseBytesMax = 64 << 20
    /// Nodes that one expiry removes; what is left of a directory that has ended goes in the next batches.
    static let removalsPerExpiryMax = 1000
    /// Keys whose time is over that go in one batch.
    static let expiriesPerBatchMax = 500
    /// Bytes of keys and their events after which an expiry leaves the rest to the next: all goes into one entry.
    static let bytesPerExpiryMax = 1 << 20
    /// How far behind the time that is written down may be while there are keys that end, in nanoseconds: they live so
    /// much longer when another member leads.
    package static let timeLagMax: Int64 = 5_000_000_000
    /// The latest end that a node may have, in nanoseconds since 1970, some decades before the last that can be told:
    /// ends move on by the time without a leader.
    package static let expiryMax = Int64.max - (1 << 60)
    /// Where expired directories lie, until they are cleared: no path leads there.
    static let expiredDirectories: Int64 = 0
    /// The number of the first directory that is no root.
    package static let firstDirectory: Int64 = 16
    /// The index of a tree that nobody has changed: a new etcd of one member has made three changes by itself.
    static let firstIndex: Int64 = 3
}
