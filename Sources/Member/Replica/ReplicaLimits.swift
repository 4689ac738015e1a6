// ReplicaLimits.swift: the limits of the replica and of its output to event loops.
// Belongs here: constants and the arithmetic that justifies them. Never here: user settings (Settings).
// A batch is a group of requests that the leader executes as one SQLite transaction. Its work is counted in key changes
// of about 6 us each; other work is converted to that unit. Numbers such as G14 and L6 refer to Rules.md.

internal import Storage

package enum ReplicaLimits {
    /// Key changes per request, limited by the range of sub-revisions.
    static let changesPerRequestMax = PackedRevision.changesPerRequestMax

    /// Requests per batch; with one key change each, they block the loop for about 3 ms.
    static let requestsPerBatchMax = 512
    /// Request bytes after which a batch takes no further request.
    static let bytesPerBatchMax = 4 << 20
    /// Key changes after which a batch takes no further request, and a turn starts no further batch.
    ///
    /// That many block the loop for 60 ms. Reads count too, converted to changes (`BatchWork`). Background work in a
    /// batch, including a step of compaction, has a separate budget of the same size.
    package static let changesPerBatchMax = 10_000
    /// The time of one key change, for converting counted work into execution time.
    static let microsecondsPerChange = 6
    /// Key changes between heartbeats within a batch: about 6 ms, far below the failover timeout even under overload.
    static let changesPerHeartbeat = 1000
    /// The time within a turn after which heartbeats are sent, however little work was counted.
    static let heartbeatGapMillisecondsMax: UInt64 = 20
    /// The time after which a batch takes no further request, and background work ends its step.
    static let batchMillisecondsMax: UInt64 = 150
    /// A batch that takes this long is followed by a `SlowBatchPause`.
    static let slowBatchMilliseconds: UInt64 = 300
    /// The length of that pause: enough to read the sockets, and a small fraction of the slow batch.
    static let slowBatchPauseMilliseconds: UInt64 = 20
    /// The time per turn after which no further request to list leases, or a lease's keys, is started.
    static let leaseListMillisecondsMax: UInt64 = 20
    /// The units of `KeyReader.work`, and the response bytes, that each count as one key change.
    static let readStepsPerChange = 128
    static let responseBytesPerChange = 1024
    /// The cost, in key changes, of reading an uncached page from the database file: about 1 ms, as after a reboot.
    ///
    /// A batch therefore ends after 100 pages. Followers have to load the same pages, also one at a time.
    static let changesPerPageLoad = 100
    /// The cost, in key changes, of reading a page that the operating system has cached: about 10 us.
    ///
    /// A batch may then read 1,000 pages, about two per request. At the uncached cost, a batch, and thus a disk sync,
    /// would cover at most 100 puts to scattered keys. If the pages turn out not to be cached, one batch takes a
    /// second, and the next is limited to 100 pages again.
    static let changesPerCachedPageLoad = 10
    /// The file is assumed to be cached after a turn that averaged at least this many page loads per millisecond.
    static let cachedPageLoadsPerMillisecond: UInt64 = 10
    /// A turn with fewer page loads is too short to show whether the file is cached: turns are timed in whole ms.
    static let sampledPageLoadsMin = 50
    /// The bytes of a deleted key that count as one extra change.
    ///
    /// The log has to hold the key and, for a long key, its whole row of the key index as well.
    static let keyBytesPerChange = 128
    /// The maximum request size: an entry with a value of this size, plus overhead, fits into the log.
    package static let requestBytesMax =
        Storage.LogLimits.payloadBytesMax(segmentBytes: Storage.LogLimits.segmentBytes) - 1 << 20
    /// Batches that may wait for their commit in a cluster with several voters.
    ///
    /// The limit is low so that batches grow under load, which lowers the cost per request. Two full batches are 1,024
    /// requests per round trip; at 10 ms, that allows about 100,000 requests per second.
    static let batchesInFlightMax = 2
    /// The higher limit on uncommitted batches, for clusters with a long round trip.
    ///
    /// A batch beyond `batchesInFlightMax` may begin `extraBatchDelayMilliseconds` after the previous one, so that new
    /// requests need not wait a whole round trip before they are even proposed.
    static let batchesInFlightHighLatencyMax = 16
    static let extraBatchDelayMilliseconds: UInt64 = 20
    /// The limit on uncommitted batches for a sole voter: one is being synced, and one is next.
    ///
    /// Later requests accumulate into one batch, because a batch's fixed cost exceeds that of its requests.
    static let batchesInFlightSoleVoterMax = 2
    /// The requests and entry bytes up to which the only batch in flight counts as isolated (`QuorumFirst`).
    static let isolatedRequestsMax = 2
    static let isolatedBytesMax = 64 << 10
    /// The most saves of committed entries that wait to share an fsync.
    static let delayedSavesMax = 32

    /// Uncommitted entry bytes above which a leader starts no batch, and unsaved bytes above which a follower accepts
    /// no entries.
    static let bytesInFlightMax = 32 << 20
    /// The queue limit of the log and of Raft; it fits `bytesInFlightMax` plus one batch of the maximum size.
    static let logQueueBytesMax = 256 << 20
    /// Bytes of keys that one request may delete; the log holds each key up to twice.
    static let deletedKeyBytesMax = 96 << 20

    /// Bytes of page versions above which batches are throttled, before `MemoryBudget.throttleBytes` adjusts it.
    ///
    /// A throttled leader pauses between batches. Checkpoints normally keep up with one batch of 4 MiB per pause, but
    /// not if every change touches a different page. So the pause doubles with each further 64 MiB, up to 1.6 s. At
    /// `MemoryBudget.versionBytes`, batches stop entirely.
    static let overlayBytesMax = 160 << 20
    static let overlayPauseMilliseconds: UInt64 = 100
    static let overlayShift = 26
    static let overlayDoublingsMax = 4

    /// The log space that must be available before a leader starts a batch or a follower accepts entries.
    static let logReserveBytes = 8 << 20
    /// The part of `logReserveBytes` that must remain after a batch, for the log's framing and for votes.
    static let logReserveBytesAfterBatch = 1 << 20

    /// Requests that may wait for execution; the excess is refused as "too many requests" (G14).
    package static let queuedRequestsMax = 20_000
    /// Bytes of waiting requests; the limit applies separately to the inbox and to the replica's backlog.
    package static let queuedBytesMax = 64 << 20
    /// Extra queue capacity for high-priority requests; see `RequestKind.isHighPriority`.
    static let highPriorityRequestsReserve = 8_000
    static let highPriorityBytesReserve = 32 << 20
    /// The part of the high-priority reserve that is also open to requests from lightly loaded connections.
    ///
    /// Otherwise one pipelining client could fill the queue and get all other clients refused.
    static let lightLoadRequestsReserve = 4_000
    static let lightLoadBytesReserve = 16 << 20
    /// A connection is lightly loaded while its waiting requests are below both limits, about an eighth of the reserve.
    static let lightLoadRequestsMax = 500
    static let lightLoadBytesMax = 2 << 20
    /// The burst threshold for keepalives, and the part of `highPriorityRequestsReserve` that their bursts may use.
    static let burstKeepAlivesMin = 64
    static let keepAliveBurstsReserve = 3_000
    /// The memory that a request uses besides its encoded bytes.
    static let requestOverheadBytes = 256
    /// The number of alarms at which clients can raise no more, because every status response lists them all.
    static let alarmsMax = 256
    /// Membership changes that may wait for the previous change to commit.
    package static let postponedRequestsMax = 64

    /// Bytes of peer messages that may wait; the excess is dropped, as if the network had lost it.
    package static let messageBytesMax = 64 << 20
    /// Forwarded requests that may await the current leader's response; further requests stay in the backlog.
    static let forwardedRequestsMax = 8192
    /// The limit on forwarded requests, including those to former leaders, which may be stalled and never respond.
    static let forwardedToAllMax = 2 * forwardedRequestsMax
    /// Bytes of all forwarded requests, plus the responses that wait for this member to apply their entries.
    static let forwardedBytesMax = 64 << 20
    /// Request bytes that may await the current leader's response; low, or a slow link would delay keepalives.
    static let forwardedUnacknowledgedBytesMax = 4 << 20
    /// Extra forwarded requests allowed for high-priority ones, and for light ones that bypass the window.
    static let forwardedHighPriorityReserve = 1024
    /// Read index requests in flight; reads that arrive meanwhile share the next request.
    static let readRoundsMax = 1
    /// Frames (network messages) of forwarded requests that await a response; later requests share the next frame.
    static let forwardedFramesMax = 2
    /// The time after which a frame without a response no longer delays the next frame.
    static let forwardedFrameTimeoutMilliseconds: UInt64 = 25
    /// Heartbeat intervals to wait for a former leader's response, unless the log will show the request's outcome.
    static let formerLeaderHeartbeats: UInt64 = 3
    /// Response bytes in one entry's receipts: enough for two values of the default maximum size.
    ///
    /// A receipt is sent with an entry, and tells a follower that the entry holds a request that it forwarded.
    static let receiptBytesPerEntryMax = 3 << 20
    /// Bytes of entries and receipts in one message: 19.5 MiB, to stay below the frame limit of 20 MiB.
    static let appendBytesWithReceiptsMax = 39 << 19
    /// How long a leader waits for followers' requests to confirm its leadership for reads, before it sends heartbeats.
    ///
    /// It waits only if the last such request also arrived within this time.
    static let peerRequestWaitMilliseconds: UInt64 = 4
    /// After such a wait times out, the leader confirms its reads with heartbeats for this long.
    static let peerRequestBackoffMilliseconds: UInt64 = 100
    /// The time after which a read index request is presumed lost and is retried.
    ///
    /// It doubles with each consecutive retry, because the response may merely be slow.
    static let readRetryMilliseconds: UInt64 = 500
    static let readRetryMillisecondsMax: UInt64 = 4_000

    /// A group of requests waits for more to join it only if at least this many clients are active (`Coalescer`).
    static let coalescingMin = 8
    /// The maximum time that a group waits for more requests.
    static let coalescingMilliseconds: UInt64 = 3

    /// Bytes of unconsumed events per event loop; beyond this, the loop reads the events from the store.
    static let eventBytesPerLoopMax = 32 << 20

    /// Expired leases revoked in one batch (L6).
    static let expiredLeasesPerBatchMax = 500
    /// The interval between expiry checks while some leases are due (L6).
    static let leaseCheckMilliseconds: UInt64 = 500
    /// How often a leader empties SQLite's cache.
    static let cacheReleaseMilliseconds: UInt64 = 5000
    /// A turn at least this long counts as a stall, during which no peer or client could be heard (`Replica.endTurn`).
    static let longTurnMilliseconds: UInt64 = 100
    /// After shorter turns have run back to back for this long, the peer connections are served first.
    static let turnSeriesMillisecondsMax: UInt64 = 50
    /// The pause after a failed batch that included background work, which may have caused the failure.
    ///
    /// Blocked background work is also retried at this interval.
    static let failedWorkPauseMilliseconds: UInt64 = 200
    /// The time between a member's history stamps; a stamp in every batch would add a page to each log entry.
    static let historyStampMilliseconds: UInt64 = 1000
    /// How long a commit index waits for an entry whose fsync it can share, such as the stamp after a series of writes.
    static let idleCommitMilliseconds = historyStampMilliseconds * 3 / 2
    /// A failed step of compaction is halved, down to this size, which fits into any entry.
    static let revisionsPerReducedStepMin = 100
    /// The changes that a lease expiry may make per revision, if its batch cannot be split over several log entries.
    ///
    /// Other leases in the same batch may add nearly `changesPerBatchMax` changes, for a total of 50,000 deletions. At
    /// up to 300 bytes each, those fit into an entry of 16 MiB together with a step of compaction.
    static let changesPerExpiryMax = 40_000
    /// Above this TTL in seconds, a lease's remaining time is persisted periodically (a lease checkpoint, L11).
    static let leaseCheckpointTTLMin: Int64 = 300
    /// The interval between lease checkpoints (L11).
    static let leaseCheckpointMilliseconds: UInt64 = 300_000
    static let leaseCheckpointsPerBatchMax = 1000

    /// Free pages of the database that are always left for reuse.
    static let freePagesKept: Int64 = 1024
    /// Up to a quarter of the file may stay free, so that a store that shrinks and regrows moves no pages needlessly.
    ///
    /// This does not apply if the file is near the quota or the disk is full.
    static let freePagesKeptDivisor: Int64 = 4
    /// The pause after a step of compaction is divided by this if the step ended early for loading too many pages.
    static let shortStepPauseDivisor: UInt64 = 10
}
