// ServerBug.swift: mistakes in the replica and the services that the simulator plants, to see whether it finds them.
// Belongs here: their names. Never here: what each does, which stands where it is planted.
// Only simulation builds have any of it.

#if SIMULATION
    /// A mistake in the replica and the services.
    package enum ServerBug: String, CaseIterable, Sendable {
        /// A member forgets at a restart whom it voted for.
        case voteForgotten
        /// Answers leave before their entry is committed.
        case answeredBeforeCommit
        /// A batch is answered together with the one before it.
        case answeredWithFormer
        /// What was forwarded on a connection that broke is forwarded again.
        case forwardedTwice
        /// A read does not wait until the member has applied its read index.
        case readBeforeApplied
        /// A watch on the past is taken for one on the present.
        case watchStartsLive
        /// A watch loses a revision when it has caught up.
        case watchLosesSwitch
        /// A live watch gets events from before its first revision.
        case watchIgnoresStart
        /// A watch that is resumed gets its last revision again.
        case watchBeginsEarly
        /// Events of the past come without what was there before.
        case watchPreviousLost
        /// Progress is told for the revision after the newest.
        case progressTooEarly
        /// Each operation of a transaction makes a revision of its own.
        case txnInTwoRevisions
        /// A lease runs out after half its time.
        case leaseHalved
        /// A renewal is answered and forgotten.
        case leaseRenewalIgnored
        /// A renewal counts from when its request came, however late the answer leaves.
        case leaseAnsweredLate
        /// A lease is granted for the shortest time there is.
        case leaseCutShort
        /// All of its time is left of a lease, whenever it is asked for.
        case leaseTimeStands
        /// A lease ends in two revisions.
        case leaseEndsTorn
        /// A lease ends and its keys stay.
        case leaseKeysForgotten
        /// What lies below the compacted revision is read as if it were whole.
        case compactedServed
        /// A compaction forgets one revision too many.
        case compactsOneMore
        /// A batch of a lost leadership is answered though another took its place.
        case orphanAnswered
        /// A linearizable read asks nobody.
        case localRead
        /// "Greater" lets equal pass.
        case compareOff
        /// A checkpoint that a crash interrupted is not redone.
        case recoveryWithoutIntent
        /// A new leader lets every lease run out at once.
        case leaseEndsWithLeader
        /// A lease lives on for a minute when its time is over.
        case leaseOverstays
        /// A follower hands on the events of the newest revision alone.
        case followerSkipsEvents
        /// An event loop with too many events waiting is not told which ones it has to read from the history.
        case skipUntold
        /// A watch whose client takes its events too slowly ends.
        case congestedWatchEnds
        /// Watches stay open whose clients need a leader, though there is none.
        case leaderlessWatchStays
        /// No watch is told from time to time how far it has seen everything.
        case progressNeverTold
        /// A watch gets the kinds of changes that it did not want.
        case watchFilterIgnored
        /// Access is decided by the permissions from before the batch.
        case permissionOfOldRevision
        /// A range that begins within a permission may end anywhere.
        case rangeEndIgnored
        /// A member loses every 50th answer to what it passed on to the leader.
        case answerDropped
        /// What a nested transaction does is not held against permissions.
        case nestedTxnUnchecked
        /// A deposed leader ends leases that would run out during the election.
        case deposedEndsLeases
        /// What was there before an event is taken for compacted if it is older than the compacted revision.
        case compactionEatsPrevious
        /// A transaction that puts two keys is refused as if it put one twice.
        case twoPutsRefused
        /// Deletions are refused where space is short, though they make some.
        case deletionNeedsSpace
        /// A new data directory is not synced with its parent.
        case parentNotSynced
        /// A new leader does not know that the quota raised the alarm, and never clears it.
        case quotaCauseForgotten
        /// A list that comes in parts lacks a row behind each.
        case partLosesRow
        /// Any password is the right one.
        case anyPassword
        /// A new leader ends all logins.
        case loginsEndWithLeader
        /// Users may watch nothing, whatever they may read.
        case watchOfUsersRefused
        /// A member stops with an error now and then, without any.
        case stopsForNothing
        /// The format is raised although a member runs an older release.
        case formatIgnoresOldMember
        /// The format is raised although the release of a member is unknown.
        case formatIgnoresDownMember
        /// Each part of a split batch is published as soon as it is committed.
        case partPublished
        /// The committed parts of a batch that its leader did not finish are applied.
        case abandonedPartsApplied
        /// HashKV counts what a compaction removes.
        case hashCountsReplaced
        /// A member that leads again goes on with the connection, and the cache of pages, of its leadership before.
        case staleCache
        /// A checkpoint writes pages before the log has saved what it is about to do.
        case pagesBeforeIntent
        /// The log is given back when a checkpoint begins to write, not when it is complete.
        case logReleasedAtIntent
        /// A start counts as applied one entry that the database file lacks (etcd-io/etcd#13766, #14685).
        case redoSkipsEntry
        /// Progress is told to a client whose watches have yet to catch up (etcd-io/etcd#15220).
        case progressOvertakes
        /// A watch on the future gets what comes before it, where events were skipped (etcd-io/etcd#15271).
        case futureWatchRewound
        /// Watches that read the history together get their last event again (etcd-io/etcd#17247).
        case sharedReadRepeats
        /// A watch goes on behind the events for which its stream had no room (etcd-io/etcd#17529).
        case congestedWatchSkips
        /// A transaction reads revisions that are compacted (etcd-io/etcd#18667).
        case txnReadsCompacted
        /// A watch on the future is told of progress before it begins (etcd-io/etcd#20221).
        case futureWatchTold
        /// A founder without data takes part before the others have said that it may.
        case foundsUnasked
        /// A member without data that sees nobody founds a cluster by itself.
        case foundsAlone
        /// A member that lost its disk goes on under the id that it had.
        case lostIDKept
        /// The leader removes members that it does not hear, whatever number was declared.
        case silentRemoved
        /// A member that stops ends its log before its last checkpoint.
        case logSealedFirst
        /// A member that comes from etcd votes for one whose log ends before its own.
        case takeoverIgnoresLog
        /// A member that is elected makes new pages, though it holds some that a majority may hold too.
        case takeoverMakesAnew
        /// A member that comes from etcd takes any other one's data for its own cluster's.
        case takeoverIgnoresPast
        /// One that campaigns counts whoever answers, learners too.
        case takeoverCountsLearners
        /// A key of API v2 ends after half of its time.
        case treeKeyHalved
        /// A wait over API v2 that begins in the past hears of what comes alone.
        case treeWaitForgetsPast
        /// A leader executes a request that was forwarded to it in another term.
        case otherTermExecuted
        /// A follower resends its requests when it learns of a new leader, before the log has decided them.
        case resentAtElection
        /// A follower resends a request although a committed entry has its receipt.
        case receiptsIgnored
        /// A follower takes an entry whose receipts it lacks for one without forwarded requests.
        case missingReceiptsIgnored
        /// A follower answers a request with the response to another one.
        case receiptsMixedUp
        /// A follower fails the requests that the log shows to have had no effect.
        case forwardedNeverResent
        /// A deposed leader retries requests whose entry was committed.
        case committedOrphanRetried
        /// The archive takes entries that are in the leader's log, and not yet committed.
        case archivesUncommitted
        /// A new leader continues the archive at its own position, without the entries in between.
        case archiveResumeSkips
        /// A base of the archive counts as complete before the entries that were committed during its copy.
        case baseEndsAtItsStart
        /// The archive's retention also removes the log that its oldest base needs.
        case retentionBreaksChain
        /// A restore applies the parts of a batch whose leader failed before the last one.
        case replayKeepsAbandonedParts
        /// Watches are sent their events whether or not there is memory for them.
        case eventsNotAdmitted
        /// Writes go on however much memory page versions take.
        case versionsUnbounded
        /// A response without events is sent in the middle of a revision that is streamed.
        case transferInterleaves
        /// A revision that is streamed loses its second event.
        case transferLosesEvent
        /// The small requests of a burst are queued twice when they pass its large ones.
        case promotedRequestRepeated
        /// A request that passes the forwarding window also keeps its place in the queue.
        case passingRequestRepeated

        // Set before a world begins, and read by its one thread.
        package nonisolated(unsafe) static var planted: ServerBug?

        package var isPlanted: Bool { Self.planted == self }
    }
#endif
