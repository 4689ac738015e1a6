// WatchLimits.swift: the limits of watches.
// Belongs here: constants, each with its reason.

enum WatchLimits {
    /// The unsent bytes of a stream above which its watches fall behind and read their events later (W19).
    ///
    /// Must be at least the transport's high-water mark, below which the transport does not report a drained stream.
    static let streamBufferedBytesMax = 1 << 20
    /// The maximum of revisions with events in one catch-up step, and so in one response, as in etcd (W10).
    static let catchUpRevisionsMax = 1000
    /// The event bytes of one step, summed over all watches; only the last revision may exceed the limit.
    static let catchUpBytesMax = 1 << 20
    /// The bytes sent from a step after which the remaining watches wait a turn; many may match one large revision.
    static let catchUpBurstBytesMax = 2 * catchUpBytesMax
    /// The changes scanned in one step and in one turn: 3 ms at 0.9 µs each.
    ///
    /// Reads from the database file stop a step earlier, as for a list. A step within a larger revision continues in
    /// later turns.
    static let catchUpChangesMax = 3_000
    /// The maximum of watches per step, at which indexing them takes about as long as reading for them.
    ///
    /// Further watches need further steps, which read the same history again.
    static let catchUpWatchesMax = 4096
    /// The lower bound of `WatchHub.watchesPerStep`.
    static let catchUpWatchesMin = 256
    /// The event bytes kept for congested streams; the events of a larger step are dropped and read again.
    static let catchUpKeptBytesMax = 16 << 20
    /// This many changes read for the watch furthest behind allow one change to be read for the longest-waiting watch.
    static let catchUpReadsPerOutOfTurnRead = 4
    /// The delay before a refused subscription is retried.
    static let subscribeRetryMilliseconds: UInt64 = 20
    /// The delay before a watch whose events could not be read is retried.
    static let failedReadPauseMilliseconds: UInt64 = 100
    /// The delay between catch-up steps while clients have too much unread data.
    static let unreadPauseMilliseconds: UInt64 = 100
    /// The minimum that a response counts against a turn's limit, because small responses take time too.
    static let responseBytesMin = 1 << 10
    /// The largest capacity of `Watcher.pending` that is kept between batches.
    static let retainedMatchesMax = 256
    /// The memory charged for a watch in addition to its keys.
    static let watchBytes = 640
    /// A stream with fewer watches than this may use the memory reserve.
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
    /// The bytes per turn that are always sent, so that slow clients do not delay ordinary events.
    var turnBytesMin: Int { turnBytesMax / 32 }
    /// The total of unread bytes above which sending is throttled.
    ///
    /// Must be at least the level at which the transport starts canceling slow clients, or those would throttle all
    /// others permanently. At twice that level the transport cancels fast clients too.
    var unreadBytesMax = 256 << 20
    /// Bytes of events that are encoded at one time for all watches; a larger revision is streamed to each of them.
    var stepBytesMax = 16 << 20
    /// The largest revision that a watch without `fragment` gets: the limit of one gRPC message.
    var revisionBytesMax = Int(Int32.max) - 1024
    /// The maximum of (watch, event) matches in one live batch; each costs four bytes and a few nanoseconds.
    var matchesMax = 1 << 20
    /// The maximum of matches in one catch-up step; watches beyond it are postponed to a later step.
    var catchUpMatchesMax = 4 << 20
}
