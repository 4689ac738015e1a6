// WatchLimits.swift: the limits of watches.
// Belongs here: constants, each with its reason.
// A watch that has "fallen behind" reads its events from the store, in bounded scans of the history ("catch-up steps")
// that many watches share. A revision too large for a step is streamed to each watch in parts.

enum WatchLimits {
    /// The unsent bytes of a stream above which its watches fall behind and read their events later (Rules.md W19).
    ///
    /// Must be at least the transport's high-water mark. The transport reports that a stream has drained only after the
    /// stream exceeded that mark, and without the report the watches would never resume.
    static let streamBufferedBytesMax = 1 << 20
    /// The maximum revisions with events in one catch-up step, and so in one response, as in etcd (Rules.md W10).
    static let catchUpRevisionsMax = 1000
    /// The event bytes of one step, summed over all watches; only the last revision may exceed the limit.
    static let catchUpBytesMax = 1 << 20
    /// The bytes of a step's events that one turn sends; needed because many watches may match one large revision.
    static let catchUpBurstBytesMax = 2 * catchUpBytesMax
    /// The maximum number of changes that a step scans in one turn: 3 ms at 0.9 µs each.
    ///
    /// A step stops sooner if it has to load many pages from disk. If the limit falls within a revision, the step
    /// finishes that revision in later turns.
    static let catchUpChangesMax = 3_000
    /// The maximum number of watches per step; at this size, indexing them takes about as long as the scan.
    ///
    /// Further watches need further steps, which read the same history again.
    static let catchUpWatchesMax = 4096
    /// The lower bound of `WatchHub.watchesPerStep`.
    static let catchUpWatchesMin = 256
    /// The event bytes that a step may keep for slow clients; above this, their events are dropped and read again.
    static let catchUpKeptBytesMax = 16 << 20
    /// For this many changes that normal steps read, steps that start at the longest-waiting watch may read one.
    static let catchUpReadsPerQueueOrderRead = 4
    /// The delay before an event loop retries a subscription to events that the replica has refused.
    static let subscribeRetryMilliseconds: UInt64 = 20
    /// The delay before a watch whose events could not be read is retried.
    static let failedReadPauseMilliseconds: UInt64 = 100
    /// The delay between catch-up steps while clients have too much unread data.
    static let unreadPauseMilliseconds: UInt64 = 100
    /// Each response counts as at least this size against `turnBytesMax`, because small responses take time too.
    static let responseBytesMin = 1 << 10
    /// The largest capacity of `Watcher.pending` that is kept between batches.
    static let retainedMatchesMax = 256
    /// The memory charged for a watch in addition to its keys.
    static let watchBytes = 640
    /// A stream with fewer watches than this may add one even when memory is too short for other streams.
    static let lightLoadWatchesMax = 16
    /// The size of one part of a revision that is streamed.
    static let partBytes = 128 << 10
    /// The responses that may queue behind a streamed revision before flow control pauses the client.
    static let deferredResponsesMax = 100
    static let watchesPerStreamMax = 100_000
}

/// The limits that all watches of one event loop share.
struct WatchLoopLimits {
    /// The event bytes that one turn may buffer; sockets are written only after the turn.
    var turnBytesMax = 64 << 20
    /// The bytes per turn that are never throttled, so that slow clients do not delay ordinary events.
    var turnBytesMin: Int { turnBytesMax / 32 }
    /// The total of unread bytes above which sending is throttled.
    ///
    /// Must be at least `LoopLimits.outputBytesMax`, above which the transport cancels slow clients. Otherwise slow
    /// clients would never be canceled, and would throttle all others permanently.
    var unreadBytesMax = 256 << 20
    /// The maximum bytes of encoded events in one step or batch; a larger revision is streamed to each watch instead.
    var stepBytesMax = 16 << 20
    /// The largest revision that a watch without `fragment` gets: the limit of one gRPC message.
    var revisionBytesMax = Int(Int32.max) - 1024
    /// The maximum number of (watch, event) matches in a batch of new events; each costs 4 bytes and a few nanoseconds.
    var matchesMax = 1 << 20
    /// The maximum number of matches in one catch-up step; watches beyond it are postponed to a later step.
    var catchUpMatchesMax = 4 << 20
}
