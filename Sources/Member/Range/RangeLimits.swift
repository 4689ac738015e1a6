// RangeLimits.swift: limits on the work and memory of range reads.
// Belongs here: the bounds with their reasons. Never here: reading (RangeOperation.swift).

/// Limits for range reads, chosen so that one step takes at most a few milliseconds.
package enum RangeLimits {
    /// A response up to this size is sent in one piece; a larger one is sent in parts.
    static let singleMessageBytesMax = 1 << 20
    /// The rows scanned per step when values are not read.
    static let rowsPerStep = 5_000
    /// The work per step, in units of `KeyReader.work`: 5,000 rows with values or 1,500 old changes, about 3 ms.
    package static let workPerStep = 100_000
    /// The pages that one step may load from the database file, plus those needed to finish the current row.
    ///
    /// The event loop's other calls wait meanwhile: 6 ms on an SSD at 0.1 ms per page. A lower limit would slow down
    /// long lists when the OS has cached the file, because each step is followed by a pause of 0.1 ms.
    package static let pageLoadsPerStep = 64
    /// The number of keys in the first message of a stream, which must be sent promptly (R15).
    static let firstChunkItems = 10
    /// The size of one part of a large response, and of one message of a stream.
    static let partBytes = 128 << 10
    /// The maximum size of the values held for sorting by value; a read that needs more is refused.
    static let heldBytesMax = 128 << 20
    /// The maximum size of a response that cannot be sent in parts, including all operations of a transaction.
    ///
    /// Building such a response blocks all other work, including a leader's heartbeats, for a third of a second.
    package static let unsplitResponseBytesMax = 64 << 20
    /// The maximum read work of a transaction, in units of `KeyReader.work`.
    ///
    /// Beyond it, no range may start, and a range that reads an old revision, sorts, filters or only compares may not
    /// continue. A transaction runs uninterrupted; this much work takes half a second, and a million keys cost 15
    /// million.
    static let txnWorkMax = 20_000_000
    /// The maximum message size: etcd's limit, and the most that typical clients accept.
    static let messageBytesMax = Int(Int32.max)
}
