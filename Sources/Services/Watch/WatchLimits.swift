// WatchLimits.swift: the bounds of watches.
// Belongs here: numbers with their reason.

enum WatchLimits {
    /// Unsent bytes of a stream above which its watches stop taking events and read them later (W19).
    ///
    /// No less than Transport's high-water mark: only above that it tells when the client has taken them.
    static let streamBufferedBytesMax = 1 << 20
    /// Revisions with events in one step of catching up, and so in one response: what etcd sends (W10).
    static let catchUpRevisionsMax = 1000
    /// Bytes of events in one step, of all watches together; exceeded only by the last revision.
    static let catchUpBytesMax = 1 << 20
    /// Bytes after which the watches that are left wait for the next turn: many may want one large revision.
    static let catchUpBurstBytesMax = 2 * catchUpBytesMax
    /// Changes looked at in one step, and in one turn of the loop: three milliseconds, at 0.9 µs each.
    ///
    /// Where they have to be read from the database file, a step ends as one of a list does. Only a step within a
    /// larger revision goes on, in further turns.
    static let catchUpChangesMax = 3_000
    /// Watches that share a step, which indexes them anew: that takes about as long as reading for them.
    ///
    /// If there are more, the same history is read as many times more.
    static let catchUpWatchesMax = 4096
    /// Watches that share a step however much they want.
    static let catchUpWatchesMin = 256
    /// Bytes of events that are kept for clients which have no room for them now; what is more is read again.
    static let catchUpKeptBytesMax = 16 << 20
    /// For so many changes read for the watch furthest behind, one may be read for that which waited longest.
    static let catchUpReadsPerOutOfTurnRead = 4
    /// How long to wait before asking a busy replica for events again, in milliseconds.
    static let subscribeRetryMilliseconds: UInt64 = 20
    /// How long a watch whose events could not be read waits, in milliseconds.
    static let failedReadPauseMilliseconds: UInt64 = 100
    /// How long watches that are behind wait between two steps while clients have too much to take, in milliseconds.
    static let unreadPauseMilliseconds: UInt64 = 100
    /// For how many bytes of what a turn sends a response counts at least: small ones take time, too.
    static let responseBytesMin = 1 << 10
    /// Places in a batch for which a watch keeps the memory until the next one.
    static let retainedMatchesMax = 256
    /// What a watch is charged beside its keys.
    static let watchBytes = 640
    /// A stream with fewer watches may use the reserve of memory.
    static let lightLoadWatchesMax = 16
    /// The size of one part of a revision that is streamed.
    static let partBytes = 128 << 10
    /// Responses without events that may wait behind such a revision; then flow control holds the client back.
    static let deferredResponsesMax = 100
    /// Watches of one stream; beyond, creation is refused.
    static let watchesPerStreamMax = 100_000
}

/// The bounds of what all watches of one event loop take together.
struct WatchLoopLimits {
    /// Bytes of events that one turn sends, small responses counted as `responseBytesMin`: sockets are written to only
    /// when it is over.
    var turnBytesMax = 64 << 20
    /// What of it is always sent: events of ordinary size do not wait for clients that have much to take.
    var turnBytesMin: Int { turnBytesMax / 32 }
    /// Bytes that clients may leave untaken before further ones come slowly.
    ///
    /// No less than where Transport begins to drop what clients that hardly read leave untaken: they would slow down
    /// all others for good. At twice as much it drops what clients that read well leave.
    var unreadBytesMax = 256 << 20
    /// Bytes of events that are encoded at one time for all watches; a larger revision is streamed to each of them.
    var stepBytesMax = 16 << 20
    /// The largest revision that a watch without `fragment` gets: the limit of one gRPC message.
    var revisionBytesMax = Int(Int32.max) - 1024
    /// Places in a batch that live watches note, of four bytes and some nanoseconds each.
    var matchesMax = 1 << 20
    /// The same in a step of catching up; what is too much is read again.
    var catchUpMatchesMax = 4 << 20
}
