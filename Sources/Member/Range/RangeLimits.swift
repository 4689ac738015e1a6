// RangeLimits.swift: limits on the work and memory of range reads.
// Belongs here: the bounds with their reasons. Never here: reading (RangeOperation.swift).

/// Limits for range reads, which run in steps of at most a few milliseconds so that other calls can run in between.
package enum RangeLimits {
    /// The size above which a response is sent in parts, where that is possible.
    static let singleMessageBytesMax = 1 << 20
    /// The rows scanned per step when values are not read.
    static let rowsPerStep = 5_000
    /// The work per step, in `KeyReader.work` units: about 3 ms, or 5,000 rows with values, or 1,500 history lookups.
    package static let workPerStep = 100_000
    /// The pages that one step may load from the database file, plus those needed to finish the current row.
    ///
    /// At 0.1 ms per page on an SSD, the event loop's other calls wait 6 ms. A lower limit would slow down long reads
    /// when the OS has cached the file, because each step is followed by a pause (`turnPauseNanoseconds`).
    package static let pageLoadsPerStep = 64
    /// The number of keys in the first message of a stream, which must be sent promptly (Rules.md R15).
    static let firstChunkItems = 10
    /// The size of one part of a large response, and of one message of a stream.
    static let partBytes = 128 << 10
    /// The maximum size of the values held for sorting by value; a read that needs more is refused.
    static let heldBytesMax = 128 << 20
    /// The maximum size of a response that cannot be sent in parts, including all operations of a transaction.
    ///
    /// Building such a response keeps other requests waiting for a third of a second.
    package static let unsplitResponseBytesMax = 64 << 20
    /// The maximum read work of a transaction, in units of `KeyReader.work`.
    ///
    /// A transaction blocks other requests while it runs. This much work takes half a second; reading a million keys
    /// costs 15 million units. Beyond the limit, the transaction is refused when it starts another range. A range in
    /// progress is aborted only if it reads an old revision, sorts, filters, or belongs to a compare.
    static let txnWorkMax = 20_000_000
    /// The maximum message size: etcd's limit, and the most that typical clients accept.
    static let messageBytesMax = Int(Int32.max)
}
