// ServerBug.swift: planted bugs in the replica and the services, which test that the simulator detects them.
// Belongs here: the bugs' names. Never here: their implementations, which are at the sites that check `isPlanted`.
// Only simulation builds contain this code. Cases are never renamed, because users type their names after `--plant`.

#if SIMULATION
    package enum ServerBug: String, CaseIterable, Sendable {
        /// A member forgets its vote when it restarts.
        case voteForgotten
        /// Responses are sent before their entry is committed.
        case answeredBeforeCommit
        /// A batch's responses are sent when the previous batch commits.
        case answeredWithFormer
        /// Requests forwarded on a connection that broke are forwarded again.
        case forwardedTwice
        /// A read does not wait until the member has applied its read index.
        case readBeforeApplied
        /// A watch with a past start revision starts at the current revision.
        case watchStartsLive
        /// A watch skips a revision when it switches from the history to live events.
        case watchLosesSwitch
        /// A live watch gets events from before its start revision.
        case watchIgnoresStart
        /// A watch that is resumed gets its last revision again.
        case watchBeginsEarly
        /// Events read from the history lack the previous key-value pair.
        case watchPreviousLost
        /// Progress notifications report one revision beyond the newest.
        case progressTooEarly
        /// Each operation of a transaction creates its own revision.
        case txnInTwoRevisions
        /// A lease expires after half its TTL.
        case leaseHalved
        /// A lease renewal is acknowledged but not applied.
        case leaseRenewalIgnored
        /// A renewal's TTL counts from the request's arrival, however late the response is sent.
        case leaseAnsweredLate
        /// A lease is granted with the minimum TTL instead of the requested one.
        case leaseCutShort
        /// A lease always reports its full TTL as remaining.
        case leaseTimeStands
        /// A lease's keys are deleted across two revisions.
        case leaseEndsTorn
        /// A lease is removed but its keys remain.
        case leaseKeysForgotten
        /// Reads below the compacted revision are served from the incomplete history.
        case compactedServed
        /// A compaction removes one revision too many.
        case compactsOneMore
        /// A deposed leader's batch is acknowledged although a different entry was committed at its index.
        case orphanAnswered
        /// A linearizable read is served locally, without a read index.
        case localRead
        /// The GREATER comparison also succeeds on equality.
        case compareOff
        /// A checkpoint that a crash interrupted is not redone.
        case recoveryWithoutIntent
        /// A new leader expires every lease immediately.
        case leaseEndsWithLeader
        /// A lease expires a minute late.
        case leaseOverstays
        /// A follower delivers only the events of the newest revision.
        case followerSkipsEvents
        /// An event loop whose event queue overflowed is not notified of the revisions to read from the history.
        case skipUntold
        /// A watch is canceled when its client reads too slowly.
        case congestedWatchEnds
        /// Watches that require a leader stay open without one.
        case leaderlessWatchStays
        /// Periodic progress notifications are never sent.
        case progressNeverTold
        case watchFilterIgnored
        /// Access is decided by the permissions from before the batch.
        case permissionOfOldRevision
        /// Authorization checks only the start of a range, not its end.
        case rangeEndIgnored
        /// A member drops every 50th response to the requests that it forwarded to the leader.
        case answerDropped
        /// Operations of a nested transaction are not checked against permissions.
        case nestedTxnUnchecked
        /// A deposed leader revokes leases that would expire during the election.
        case deposedEndsLeases
        /// An event's previous key-value pair is treated as compacted if it is older than the compacted revision.
        case compactionEatsPrevious
        /// A transaction that puts two different keys is refused as having a duplicate key.
        case twoPutsRefused
        /// Deletions are refused when space is short, although they free space.
        case deletionNeedsSpace
        /// The parent of a new data directory is not synced.
        case parentNotSynced
        /// A new leader does not know that the quota raised the alarm, and never clears it.
        case quotaCauseForgotten
        /// A list sent in parts loses one row after each part.
        case partLosesRow
        case anyPassword
        /// A new leader invalidates all logins.
        case loginsEndWithLeader
        /// Users' watches are refused regardless of their read permissions.
        case watchOfUsersRefused
        /// A member occasionally exits with a spurious error.
        case stopsForNothing
        /// The format is raised although a member runs an older release.
        case formatIgnoresOldMember
        /// The format is raised although the release of a member is unknown.
        case formatIgnoresDownMember
        /// Each part of a split batch is published as soon as it is committed.
        case partPublished
        /// The committed parts of a batch that its leader did not finish are applied.
        case abandonedPartsApplied
        /// HashKV includes versions that compaction removes.
        case hashCountsReplaced
        /// A reelected leader reuses the SQLite connection and page cache of its previous term.
        case staleCache
        /// A checkpoint writes pages before its intent record is durable in the log.
        case pagesBeforeIntent
        /// The log is truncated when a checkpoint starts writing, instead of when it completes.
        case logReleasedAtIntent
        /// Startup treats an entry as applied although the database file lacks it (etcd-io/etcd#13766, #14685).
        case redoSkipsEntry
        /// Progress is reported to a client whose watches have not caught up (etcd-io/etcd#15220).
        case progressOvertakes
        /// A watch on a future revision gets earlier events when it falls back to the history (etcd-io/etcd#15271).
        case futureWatchRewound
        /// Watches that read the history together get their last event again (etcd-io/etcd#17247).
        case sharedReadRepeats
        /// A watch skips the events that did not fit in its congested stream (etcd-io/etcd#17529).
        case congestedWatchSkips
        /// A transaction reads revisions that are compacted (etcd-io/etcd#18667).
        case txnReadsCompacted
        /// A watch on a future revision gets a progress notification before that revision (etcd-io/etcd#20221).
        case futureWatchTold
        /// An initial member without data takes part in Raft before its peers have confirmed that it may.
        case foundsUnasked
        /// A member without data that reaches no peer bootstraps a cluster on its own.
        case foundsAlone
        /// A member that lost its disk keeps its old ID.
        case lostIDKept
        /// The leader removes unresponsive members regardless of the desired cluster size.
        case silentRemoved
        /// During shutdown, a member seals its log before its final checkpoint.
        case logSealedFirst
        /// During migration from etcd, a member votes for a candidate whose log is behind its own.
        case takeoverIgnoresLog
        /// During migration, the elected member builds new pages although it holds pages that a majority may have
        /// accepted.
        case takeoverMakesAnew
        /// During migration, a member assumes that any peer's etcd data belongs to its own cluster.
        case takeoverIgnoresPast
        /// During migration, a candidate also counts the votes of learners.
        case takeoverCountsLearners
        /// An API v2 key expires after half its TTL.
        case treeKeyHalved
        /// An API v2 wait with a past index sees only future events.
        case treeWaitForgetsPast
        /// A leader executes a request that was forwarded to it in another term.
        case otherTermExecuted
        /// A follower resends its requests when it learns of a new leader, before the log shows their outcome.
        case resentAtElection
        /// A follower resends a request although a committed entry has its receipt.
        case receiptsIgnored
        /// A follower treats an entry whose receipts it lacks as containing no forwarded requests.
        case missingReceiptsIgnored
        /// A follower completes a request with another request's response.
        case receiptsMixedUp
        /// A follower fails the requests that the log shows to have had no effect.
        case forwardedNeverResent
        /// A deposed leader retries requests whose entry was committed.
        case committedOrphanRetried
        /// The archive includes entries of the leader's log that are not yet committed.
        case archivesUncommitted
        /// A new leader continues the archive at its own position, without the entries in between.
        case archiveResumeSkips
        /// A base of the archive records its start as its end, ignoring the entries committed while it was copied.
        case baseEndsAtItsStart
        /// The archive's retention also removes the log that its oldest base needs.
        case retentionBreaksChain
        /// A restore applies the parts of a batch whose leader failed before the last one.
        case replayKeepsAbandonedParts
        /// Watches are sent their events whether or not there is memory for them.
        case eventsNotAdmitted
        /// Writes continue regardless of the memory used by page versions.
        case versionsUnbounded
        /// A leader never gives way to a member with a higher priority.
        case priorityIgnored
        /// A leader gives way to a member with the same priority.
        case equalPriorityPreferred
        /// A leader that an operator has chosen gives way at once.
        case requestedTransferUndone
        /// A member without a leader reports that it is ready.
        case isolationUnnoticed
        /// A member that gets no entries reports that it is ready.
        case lagUnnoticed
        /// A member that cannot serve keeps its clients, although its peers serve.
        case sickMemberKeepsClients
        /// An isolated member turns its clients away.
        case closedWithoutEvidence
        /// A member turns its clients away as soon as it is not ready, although their requests may still succeed.
        case closesEarly
        /// A member that has recovered still turns its clients away.
        case neverReopens
        /// A leader stays although another voter reaches more members.
        case cutLinkIgnored
        /// A spare never replaces a dead voter.
        case spareIgnored
        /// An unfit voter is demoted before its spare is promoted.
        case demotionFirst
        /// A spare is promoted before the failed voter is demoted, so that the quorum needs it.
        case promotionFirst
        /// A learner gets a vote without having shown that it can persist entries.
        case newcomerUnproven
        /// Votes are assigned without regard to failure domains.
        case domainsIgnored
        /// A new leader does not count the changes that followed the stored usage of the quota rules.
        case quotaSkipsUnstoredChanges
        /// Compaction subtracts changes from a quota rule that has not counted them yet.
        case quotaSubtractsUncounted
        /// The usage of the quota rules is kept after a leader of an older release, which did not maintain it.
        case quotaTrustsOlderLeader
        /// A response without events is sent between the fragments of a streamed revision.
        case transferInterleaves
        /// A revision that is streamed loses its second event.
        case transferLosesEvent
        /// Requests are queued twice when they overtake others in the fair queue.
        case promotedRequestRepeated
        /// A request that bypasses the forwarding window also stays in the queue.
        case passingRequestRepeated
        /// An append that was held for a spare follower claims that its entry is committed when the quorum is late.
        case overdueAppendCommits
        /// A follower acknowledges committed entries whose save it has delayed.
        case delayedSaveAcknowledged

        // Set before a world starts, and read only by the world's single thread.
        package nonisolated(unsafe) static var planted: ServerBug?

        package var isPlanted: Bool { Self.planted == self }
    }
#endif
