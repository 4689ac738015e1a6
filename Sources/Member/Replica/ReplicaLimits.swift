// ReplicaLimits.swift: the bounds of the replica and of what it hands to event loops.
// Belongs here: numbers with the sum that justifies them. Never here: user settings (Settings).

internal import Storage

package enum ReplicaLimits {
    /// Changes one request may make: the room for sub-revisions.
    static let changesPerRequestMax = PackedRevision.changesPerRequestMax

    /// Requests carried out in one batch: at about 6 us each, a batch holds the loop for 3 ms at most.
    static let requestsPerBatchMax = 512
    /// Request bytes in one batch: one entry stays below a few MiB, whatever its requests hold.
    static let bytesPerBatchMax = 4 << 20
    /// Changes of keys after which a batch takes no further request, and the replica's turn no further batch; what is
    /// read counts too, as below.
    ///
    /// At about 6 us each they hold the loop for 60 ms.
    ///
    /// The leader's own work in a batch has the same share once more; a step of compaction removes no more than that.
    package static let changesPerBatchMax = 10_000
    /// Work after which a leader sends heartbeats in the middle of a batch: 6 ms, and far below the failure detector's
    /// timeout on a host that greedy clients overload.
    static let changesPerHeartbeat = 1000
    /// The time within a turn after which heartbeats are sent, however little work was counted.
    static let heartbeatGapMillisecondsMax: UInt64 = 20
    /// The time after which a batch takes no further request, and background work ends its step.
    static let batchMillisecondsMax: UInt64 = 150
    /// The time per turn after which no further list of leases or of their keys begins.
    static let leaseListMillisecondsMax: UInt64 = 20
    /// Steps of `KeyReader.work`, and bytes of answers, that take as long as a change.
    static let readStepsPerChange = 128
    static let responseBytesPerChange = 1024
    /// Changes that take as long as reading a page from the database file at a millisecond or so, as after a start of
    /// the machine.
    ///
    /// So a batch ends after 100 pages. Followers need the same pages, one by one too.
    static let changesPerPageLoad = 100
    /// The same where the system has the file in memory: a page takes 10 us or so.
    ///
    /// Then a batch may read 1,000 pages, about two for each request: else there were no more than 100 puts to keys far
    /// apart for each sync. Should they come from the disk after all, one batch takes a second, the next reads 100.
    static let changesPerQuickPageLoad = 10
    /// The system is taken to have it there after a turn in which as many pages came in each millisecond, whatever else
    /// took time.
    static let quickPageLoadsPerMillisecond: UInt64 = 10
    /// Pages below which a turn tells nothing: it is measured in whole milliseconds.
    static let sampledPageLoadsMin = 50
    /// A deletion counts as one more change for each of these bytes of its key.
    ///
    /// The log has to hold the key, and where it is long its whole row of the key index as well.
    static let keyBytesPerChange = 128
    /// The greatest request, in bytes: an entry with a value of that size, and what belongs to it, fits into the log.
    package static let requestBytesMax =
        Storage.LogLimits.payloadBytesMax(segmentBytes: Storage.LogLimits.segmentBytes) - 1 << 20
    /// Batches that may wait for their commit where others vote.
    ///
    /// Few, so that under load batches grow and each costs less: of 512 requests each, that many in one round
    /// trip of 10 ms are 200,000 a second.
    static let batchesInFlightMax = 2
    /// The same where the others are far away: a further one begins so long after the last, in milliseconds, for what
    /// came meanwhile would else wait for a round trip before its own.
    static let batchesInFlightHighLatencyMax = 16
    static let extraBatchDelayMilliseconds: UInt64 = 20
    /// The same for a sole voter, who waits for its own disk alone: one is being synced, one is next, and
    /// what comes meanwhile gathers, since a batch costs more than the requests in it.
    static let batchesInFlightSoleVoterMax = 2

    /// Entry bytes that wait for their commit, above which no batch is begun; and those that wait for this disk,
    /// above which no entries of a leader are taken either.
    static let bytesInFlightMax = 32 << 20
    /// What log and consensus core take on: the above, and one more batch of the largest kind.
    static let logQueueBytesMax = 256 << 20
    /// Bytes of the keys that one request may delete: the log has each of them up to twice.
    static let deletedKeyBytesMax = 96 << 20

    /// Bytes of changed pages that no checkpoint has written yet, above which batches are begun only so often.
    ///
    /// In milliseconds: 4 MiB of requests each then are less than a disk takes. Unless each change is to a page of its
    /// own: so the pause doubles with each 64 MiB more, up to 1.6 s. They stop only at `MemoryBudget.versionBytes`.
    static let overlayBytesMax = 160 << 20
    static let overlayPauseMilliseconds: UInt64 = 100
    static let overlayShift = 26
    static let overlayDoublingsMax = 4

    /// Room in the log that is kept for a batch and what follows from it, once the disk is full.
    static let preparedBytesMin = 8 << 20
    /// What of it has to be left behind a batch: for its frame, and for votes.
    static let preparedBytesBehindBatch = 1 << 20

    /// Requests that may wait to be carried out; beyond, they are refused as too many (G14).
    package static let queuedRequestsMax = 20_000
    /// What requests that wait may cost in bytes, in the inbox and in the replica each.
    package static let queuedBytesMax = 64 << 20
    /// Places beyond both for requests that keep the cluster alive; see `RequestKind.isHighPriority`.
    static let highPriorityRequestsReserve = 8_000
    static let highPriorityBytesReserve = 32 << 20
    /// The part of them that other requests may use too, if their connection has little waiting.
    ///
    /// A client that does not wait for its answers may fill the queue: all others would be refused.
    static let lightLoadRequestsReserve = 4_000
    static let lightLoadBytesReserve = 16 << 20
    /// A connection that has as much waiting, an eighth of that, has no use of them.
    static let lightLoadRequestsMax = 500
    static let lightLoadBytesMax = 2 << 20
    /// Requests of one connection that may wait before its further ones count as a burst.
    static let burstRequestsMin = 8
    /// The same for its keepalives, and the part of `highPriorityRequestsReserve` that such bursts may use.
    static let burstKeepAlivesMin = 64
    static let keepAliveBurstsReserve = 3_000
    /// What a request takes in memory beside its encoded bytes.
    static let requestOverheadBytes = 256
    /// Alarms above which clients can raise no more; every status response lists them all.
    static let alarmsMax = 256
    /// Changes of the members that may wait for the one before them.
    package static let postponedRequestsMax = 64

    /// Bytes of other members' messages that may wait; beyond, they are dropped as if lost on the way.
    package static let messageBytesMax = 64 << 20
    /// Requests forwarded to the leader and not answered; the rest waits here, under the bound above.
    static let forwardedRequestsMax = 8192
    /// The same with those that former leaders have not answered: one that is stalled may never do so.
    static let forwardedToAllMax = 2 * forwardedRequestsMax
    /// What they may cost in bytes.
    static let forwardedBytesMax = 64 << 20
    /// What those without an answer may cost: what keeps leases alive stands behind them on a slow way.
    static let forwardedUnacknowledgedBytesMax = 4 << 20
    /// Places beyond both for requests that keep the cluster alive.
    static let forwardedHighPriorityReserve = 1024
    /// Rounds of read indexes under way at once; what comes meanwhile shares the next one.
    static let readRoundsMax = 1
    /// Frames of forwarded requests without any answer; what comes meanwhile shares the next one.
    static let forwardedFramesMax = 2
    /// A frame without any answer for so long holds up the next no more, in milliseconds.
    static let forwardedFrameTimeoutMilliseconds: UInt64 = 25
    /// Heartbeats after which nobody waits any more for what a former leader took, unless the log will decide it.
    static let formerLeaderHeartbeats: UInt64 = 3
    /// Bytes of responses in the receipts of one entry: two values of the maximum default size.
    static let receiptBytesPerEntryMax = 3 << 20
    /// Bytes of entries and receipts in one message, whose frame may have 20 MiB.
    static let appendBytesWithReceiptsMax = 39 << 19
    /// A leader's own reads wait so long for the questions of other members, if there was one within that time; in
    /// milliseconds.
    static let peerRequestWaitMilliseconds: UInt64 = 4
    /// If that was in vain they ask by heartbeats for so long.
    static let peerRequestBackoffMilliseconds: UInt64 = 100
    /// After this a read index is asked for anew, as its question or answer was lost; in milliseconds.
    ///
    /// Each time in a row it is twice as long, for the answer may only be slow.
    static let readRetryMilliseconds: UInt64 = 500
    static let readRetryMillisecondsMax: UInt64 = 4_000

    /// Groups of fewer requests never wait for more (`Coalescer`).
    static let coalescingMin = 8
    /// The longest that a group waits for more, in milliseconds; on average half of it.
    static let coalescingMilliseconds: UInt64 = 3

    /// Bytes of events handed to one event loop and not yet taken; beyond, it reads them from the store.
    static let eventBytesPerLoopMax = 32 << 20

    /// Expired leases revoked in one batch, and batches' worth of them a second (L6).
    static let expiredLeasesPerBatchMax = 500
    /// How often leases are looked at while some are due, in milliseconds (L6).
    static let leaseCheckMilliseconds: UInt64 = 500
    /// How often a leader empties SQLite's cache.
    static let cacheReleaseMilliseconds: UInt64 = 5000
    /// A turn that takes so long, in milliseconds, is allowed for: nobody was heard meanwhile (`Replica.end`).
    static let longTurnMilliseconds: UInt64 = 100
    /// The pause after a batch with the leader's own work that failed, in milliseconds: it may be the work.
    ///
    /// Work that has to wait for something else is looked at again as often.
    static let failedWorkPauseMilliseconds: UInt64 = 200
    /// A step of compaction that came to nothing is halved, down to this: so much fits into any entry.
    static let revisionsPerReducedStepMin = 100
    /// Changes by which an expired lease ends in one revision, if its batch has to fit into one entry.
    ///
    /// Others that expire with it may have made nearly `changesPerBatchMax` before. An entry has 16 MiB: that is room
    /// for 50,000 changes of 300 bytes, the most that a deletion takes, and for a step of compaction.
    static let changesPerExpiryMax = 40_000
    /// Leases longer than this have their remaining time written down (L11), in seconds.
    static let leaseCheckpointTTLMin: Int64 = 300
    /// How often remaining times are written down (L11), in milliseconds.
    static let leaseCheckpointMilliseconds: UInt64 = 300_000
    /// Leases written down in one batch.
    static let leaseCheckpointsPerBatchMax = 1000

    /// Free pages of the database that are always left for reuse.
    static let freePagesKept: Int64 = 1024
    /// The part of the file that may be free, unless the file is nearly as large as the quota, or the disk is full: a
    /// store that shrinks and grows in turn would move pages for nothing.
    static let freePagesKeptDivisor: Int64 = 4
    /// By so much the pause after a step of compaction is shorter that ended early for the pages it had to read.
    static let shortStepPauseDivisor: UInt64 = 10
}
