// ReplicaLimits.swift: the limits of the replica and of its output to event loops.
// Belongs here: constants and the arithmetic that justifies them. Never here: user settings (Settings).

internal import Storage

package enum ReplicaLimits {
    /// Key changes per request, limited by the range of sub-revisions.
    static let changesPerRequestMax = PackedRevision.changesPerRequestMax

    /// Requests per batch: at about 6 us each, a batch blocks the loop for at most 3 ms.
    static let requestsPerBatchMax = 512
    /// Request bytes in one batch: one entry stays below a few MiB, whatever its requests hold.
    static let bytesPerBatchMax = 4 << 20
    /// Key changes after which a batch takes no further request, and a turn starts no further batch.
    ///
    /// At about 6 us each, they block the loop for 60 ms. Reads count as equivalent changes (`BatchWork`). Background
    /// work in a batch, including a step of compaction, has a separate budget of the same size.
    package static let changesPerBatchMax = 10_000
    /// Work (about 6 ms) between heartbeats within a batch; far below the failover timeout even on an overloaded host.
    static let changesPerHeartbeat = 1000
    /// The time within a turn after which heartbeats are sent, however little work was counted.
    static let heartbeatGapMillisecondsMax: UInt64 = 20
    /// The time after which a batch takes no further request, and background work ends its step.
    static let batchMillisecondsMax: UInt64 = 150
    /// The time per turn after which no further list of leases or of their keys begins.
    static let leaseListMillisecondsMax: UInt64 = 20
    /// Steps of `KeyReader.work`, and response bytes, that take as long as one key change.
    static let readStepsPerChange = 128
    static let responseBytesPerChange = 1024
    /// The cost, in key changes, of reading an uncached page from the database file: about 1 ms, as after a reboot.
    ///
    /// A batch therefore ends after 100 pages. Followers have to load the same pages, also one at a time.
    static let changesPerPageLoad = 100
    /// The cost, in key changes, of reading a page that the operating system has cached: about 10 us.
    ///
    /// A batch may then read 1,000 pages, about two per request; otherwise each sync would cover at most 100 puts to
    /// scattered keys. If the pages turn out to be uncached, one batch takes a second and the next reads only 100.
    static let changesPerQuickPageLoad = 10
    /// The file is assumed to be cached after a turn that averaged at least this many page loads per millisecond.
    static let quickPageLoadsPerMillisecond: UInt64 = 10
    /// Turns with fewer page loads are not sampled, because turns are measured in whole milliseconds.
    static let sampledPageLoadsMin = 50
    /// A deletion counts as one extra change for every this many bytes of its key.
    ///
    /// The log has to hold the key and, for a long key, its whole row of the key index as well.
    static let keyBytesPerChange = 128
    /// The maximum request size: an entry with a value of this size, plus overhead, fits into the log.
    package static let requestBytesMax =
        Storage.LogLimits.payloadBytesMax(segmentBytes: Storage.LogLimits.segmentBytes) - 1 << 20
    /// Batches that may wait for their commit in a cluster with several voters.
    ///
    /// The limit is low so that batches grow under load, which lowers the cost per request. Its 1,024 requests per
    /// round trip of 10 ms allow about 100,000 requests per second.
    static let batchesInFlightMax = 2
    /// The limit when the quorum is distant: an extra batch may begin `extraBatchDelayMilliseconds` after the last, so
    /// that new requests need not wait for a whole round trip before their own.
    static let batchesInFlightHighLatencyMax = 16
    static let extraBatchDelayMilliseconds: UInt64 = 20
    /// The limit for a sole voter: one batch is being synced, one is next, and later requests accumulate, because a
    /// batch's fixed cost exceeds that of its requests.
    static let batchesInFlightSoleVoterMax = 2

    /// Uncommitted entry bytes above which a leader starts no batch, and unsaved bytes above which a follower accepts
    /// no entries.
    static let bytesInFlightMax = 32 << 20
    /// The queue limit of the log and of Raft: `bytesInFlightMax` plus one batch of the maximum size.
    static let logQueueBytesMax = 256 << 20
    /// Bytes of keys that one request may delete; the log holds each key up to twice.
    static let deletedKeyBytesMax = 96 << 20

    /// Bytes of changed pages awaiting a checkpoint, above which batches are throttled.
    ///
    /// One batch of 4 MiB per pause is less than a disk can write, unless every change touches a different page. The
    /// pause therefore doubles with each further 64 MiB, up to 1.6 s. Batches stop only at `MemoryBudget.versionBytes`.
    static let overlayBytesMax = 160 << 20
    static let overlayPauseMilliseconds: UInt64 = 100
    static let overlayShift = 26
    static let overlayDoublingsMax = 4

    /// Log space that is reserved for one batch and the writes that follow from it, in case the disk fills up.
    static let preparedBytesMin = 8 << 20
    /// The part of that reserve that must remain after a batch, for its frame and for votes.
    static let preparedBytesBehindBatch = 1 << 20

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
    /// A connection with this much waiting, an eighth of the light-load reserve, may not use that reserve.
    static let lightLoadRequestsMax = 500
    static let lightLoadBytesMax = 2 << 20
    /// Requests of one connection that may wait before its further ones count as a burst.
    static let burstRequestsMin = 8
    /// The burst threshold for keepalives, and the part of `highPriorityRequestsReserve` that their bursts may use.
    static let burstKeepAlivesMin = 64
    static let keepAliveBurstsReserve = 3_000
    /// The memory that a request uses besides its encoded bytes.
    static let requestOverheadBytes = 256
    /// Alarms above which clients can raise no more; every status response lists them all.
    static let alarmsMax = 256
    /// Membership changes that may wait for the previous change to commit.
    package static let postponedRequestsMax = 64

    /// Bytes of peer messages that may wait; the excess is dropped, as if the network had lost it.
    package static let messageBytesMax = 64 << 20
    /// Forwarded requests that may await the current leader's response; further requests stay in the backlog.
    static let forwardedRequestsMax = 8192
    /// The limit including requests to former leaders, which may be stalled and never respond.
    static let forwardedToAllMax = 2 * forwardedRequestsMax
    /// Bytes of all forwarded requests and held responses.
    static let forwardedBytesMax = 64 << 20
    /// Bytes that may await the current leader's response; small, because keepalives queue behind them on a slow link.
    static let forwardedUnacknowledgedBytesMax = 4 << 20
    /// Extra forwarding slots for high-priority and light requests.
    static let forwardedHighPriorityReserve = 1024
    /// Read index rounds in flight; later reads share the next round.
    static let readRoundsMax = 1
    /// Frames of forwarded requests that have no response yet; later requests share the next frame.
    static let forwardedFramesMax = 2
    /// The time after which a frame without a response no longer delays the next frame.
    static let forwardedFrameTimeoutMilliseconds: UInt64 = 25
    /// Heartbeat intervals to wait for a former leader's response, unless the log will show the request's outcome.
    static let formerLeaderHeartbeats: UInt64 = 3
    /// Bytes of responses in the receipts of one entry: two values of the maximum default size.
    static let receiptBytesPerEntryMax = 3 << 20
    /// Bytes of entries and receipts in one message, whose frame may have 20 MiB.
    static let appendBytesWithReceiptsMax = 39 << 19
    /// How long a leader's reads wait to be confirmed by peers' read index requests, if one came as recently as this.
    static let peerRequestWaitMilliseconds: UInt64 = 4
    /// After such a wait times out, the leader confirms its reads with heartbeats for this long.
    static let peerRequestBackoffMilliseconds: UInt64 = 100
    /// The time after which a read index request is presumed lost and is retried.
    ///
    /// It doubles with each consecutive retry, because the response may merely be slow.
    static let readRetryMilliseconds: UInt64 = 500
    static let readRetryMillisecondsMax: UInt64 = 4_000

    /// Groups of fewer requests never wait for more (`Coalescer`).
    static let coalescingMin = 8
    /// The maximum time that a group waits for more requests; the average wait is half of it.
    static let coalescingMilliseconds: UInt64 = 3

    /// Bytes of unconsumed events per event loop; beyond this, the loop reads the events from the store.
    static let eventBytesPerLoopMax = 32 << 20

    /// Expired leases revoked in one batch (L6).
    static let expiredLeasesPerBatchMax = 500
    /// The interval between expiry checks while some leases are due (L6).
    static let leaseCheckMilliseconds: UInt64 = 500
    /// How often a leader empties SQLite's cache.
    static let cacheReleaseMilliseconds: UInt64 = 5000
    /// A turn of this length counts as a stall in which no peer or client was heard (`Replica.endTurn`).
    static let longTurnMilliseconds: UInt64 = 100
    /// The pause after a failed batch that included background work, which may have caused the failure.
    ///
    /// Blocked background work is also retried at this interval.
    static let failedWorkPauseMilliseconds: UInt64 = 200
    /// A failed step of compaction is halved, down to this size, which fits into any entry.
    static let revisionsPerReducedStepMin = 100
    /// Changes per revision when a lease expires and its batch has to fit into one entry.
    ///
    /// Other leases in the batch may already have made nearly `changesPerBatchMax` changes. An entry of 16 MiB holds
    /// 50,000 deletions at their maximum of 300 bytes each, plus a step of compaction.
    static let changesPerExpiryMax = 40_000
    /// Leases with a longer TTL, in seconds, have their remaining time checkpointed (L11).
    static let leaseCheckpointTTLMin: Int64 = 300
    /// The interval between lease checkpoints (L11).
    static let leaseCheckpointMilliseconds: UInt64 = 300_000
    static let leaseCheckpointsPerBatchMax = 1000

    /// Free pages of the database that are always left for reuse.
    static let freePagesKept: Int64 = 1024
    /// A quarter of the file may stay free, unless the file is near the quota or the disk is full; otherwise a store
    /// that alternately shrinks and grows would move pages needlessly.
    static let freePagesKeptDivisor: Int64 = 4
    /// Divides the pause after a step of compaction that ended early because it had to load too many pages.
    static let shortStepPauseDivisor: UInt64 = 10
}
