// RangeLimits.swift: how much of a range is read in one go.
// Belongs here: the bounds with their reasons. Never here: reading (RangeOperation.swift).

/// Bounds of one step; a step of any of these takes a few milliseconds at most.
package enum RangeLimits {
    /// An answer up to this size is one message; a larger one is sent in parts.
    static let singleMessageBytesMax = 1 << 20
    /// Rows looked at in one step without reading values.
    static let rowsPerStep = 5_000
    /// What one step may read, in steps of `KeyReader.work`: 5,000 rows with values, or 1,500 old changes; 3 ms.
    package static let workPerStep = 100_000
    /// Pages that one step reads from the database file, and those of one row more.
    ///
    /// All other calls of the loop wait meanwhile: 6 ms where each takes 0.1 ms, as on an SSD. With fewer, long lists
    /// would take longer where the system has the file in memory: there is a pause of 0.1 ms after each step.
    package static let pageLoadsPerStep = 64
    /// Keys in the first message of a stream, which is to come at once (R15).
    static let firstChunkItems = 10
    /// The size of one part of a large answer, and of one message of a stream.
    static let partBytes = 128 << 10
    /// Values held to sort by them; beyond, the read is refused.
    static let heldBytesMax = 128 << 20
    /// An answer that can't be sent in parts, with all operations of its transaction; beyond, it is refused.
    ///
    /// It is built in one go while all else waits, on a leader its heartbeats too: for a third of a second.
    package static let unsplitResponseBytesMax = 64 << 20
    /// What a transaction may have read, in steps of `KeyReader.work`, and still read another range, or go on with
    /// one at an old revision, or with one that it sorts, filters or only compares.
    ///
    /// It is carried out in one go too: these take half a second, and a range of a million keys takes 15 million.
    static let txnWorkMax = 20_000_000
    /// The greatest message there is: etcd's bound, and what most clients can take.
    static let messageBytesMax = Int(Int32.max)
}
