// PlantedBugs.swift: the name and description of every planted bug that `--plant` can enable.
// Belongs here: the cases of `RaftBug`, `StorageBug` and `ServerBug`. Never here: the faulty code, which is in the
// module that it affects.

#if SIMULATION
    import Raft
    import Storage

    @testable import Etcd
#endif

/// A deliberate bug that only simulation builds can enable.
public struct PlantedBug: Sendable {
    /// The name, as `--plant` takes it.
    public let name: String
    /// What goes wrong.
    public let summary: String
    /// The scenarios that expose the bug fastest; empty if any scenario does.
    public let scenarios: [String]

    /// All planted bugs; empty outside simulation builds.
    public static var all: [PlantedBug] {
        #if SIMULATION
            return (summaries + healthBugs + spareBugs).map { item in
                let found = focus.first { $0.names.contains(item.name) }?.scenarios ?? []
                return PlantedBug(name: item.name, summary: item.summary, scenarios: found)
            }
        #else
            return []
        #endif
    }

    /// Makes `bug` the only enabled bug of the process, or disables all if nil; call this while no world is running.
    public static func plant(_ bug: PlantedBug?) {
        #if SIMULATION
            let name = bug?.name ?? ""
            RaftBug.planted = RaftBug(rawValue: name)
            StorageBug.planted = StorageBug(rawValue: name)
            ServerBug.planted = ServerBug(rawValue: name)
        #endif
    }

    #if SIMULATION
        private static let focus: [(names: [String], scenarios: [String])] = [
            (
                [
                    "oldTermCommit", "votesTwice", "votesForShorterLog", "commitPastMatch",
                    "heartbeatCommitsUnproven", "leadsBeforeOwnVote", "durableNotLowered",
                    "voteNotSaved", "timeoutDrawnOnce", "voteForgotten",
                ], ["elections"]
            ),
            (["quorumOfOldMembers", "learnerCounts"], ["members"]),
            (["changeUnderway"], ["changes"]),
            (["eventsNotAdmitted", "transferInterleaves", "transferLosesEvent"], ["greedy"]),
            (["versionsUnbounded"], ["memory"]),
            (healthBugs.map(\.name), ["sick"]), (spareBugs.map(\.name), ["spares"]),
            (
                ["priorityIgnored", "equalPriorityPreferred", "requestedTransferUndone"],
                ["priority"]
            ),
            (["overdueAppendCommits", "delayedSaveAcknowledged"], ["isolated"]),
            (["promotedRequestRepeated", "passingRequestRepeated"], ["burst"]),
            (
                [
                    "archivesUncommitted", "archiveResumeSkips", "baseEndsAtItsStart",
                    "retentionBreaksChain", "replayKeepsAbandonedParts",
                ], ["archive"]
            ),
            (["pageChecksumIgnored"], ["corruption"]),
            (["snapshotNotProved"], ["corruption", "snapshot"]),
            (["recoveryWithoutIntent", "pagesBeforeIntent", "logReleasedAtIntent"], ["single"]),
            (["tipNotCut"], ["kv", "snapshot", "elections"]),
            (["orphanAnswered"], ["kv", "elections"]),
            (["readJoinsRound"], ["elections"]),
            (["forwardedTwice"], ["kv"]),
            (["otherTermExecuted", "missingReceiptsIgnored"], ["reelection"]),
            (
                [
                    "resentAtElection", "receiptsIgnored", "receiptsMixedUp",
                    "forwardedNeverResent",
                    "committedOrphanRetried",
                ], ["failover"]
            ),
            (
                ["permissionOfOldRevision", "rangeEndIgnored", "nestedTxnUnchecked"], ["auth"]
            ),
            (
                [
                    "leaseHalved", "leaseRenewalIgnored", "leaseKeysForgotten",
                    "leaseEndsWithLeader", "leaseOverstays", "leaseEndsTorn", "deposedEndsLeases",
                    "leaseTimeStands",
                ],
                ["lease"]
            ),
            // Needs a scenario in which confirming leadership is slow.
            (["leaseAnsweredLate"], ["network"]),
            (["compactionEatsPrevious"], ["compaction"]),
            (["compactionCutShort"], ["ahead", "compaction"]),
            (["quotaCauseForgotten"], ["quota"]),
            (
                ["quotaSkipsUnstoredChanges", "quotaSubtractsUncounted", "quotaTrustsOlderLeader"],
                ["quota-rules"]
            ),
            (["backupNotPinned", "partLosesRow"], ["large"]),
            (["anyPassword", "loginsEndWithLeader", "watchOfUsersRefused"], ["auth"]),
            (["cacheOvergrows"], ["single", "corruption"]),
            (["startNeedsSpace", "deletionNeedsSpace"], ["disk"]),
            (["readErrorIsCorruption"], ["snapshot", "disk"]),
            (["skipUntold", "congestedWatchEnds"], ["watch"]),
            // Needs a scenario in which partitions last many election timeouts.
            (["leaderlessWatchStays"], ["slow", "watch"]),
            (["standsLate", "hintIgnored", "parentNotSynced"], ["kv"]),
            (
                [
                    "takeoverIgnoresLog", "takeoverMakesAnew", "takeoverIgnoresPast",
                    "takeoverCountsLearners",
                ], ["etcd"]
            ),
            (["foundsUnasked"], ["bootstrap"]),
            (["foundsAlone", "lostIDKept", "silentRemoved"], ["automatic-membership"]),
            (["logSealedFirst"], ["rolling", "single"]),
            (["soleVoterUnsaved", "redoSkipsEntry", "logPassesBound"], ["single"]),
            (["newestDeletionCompacted"], ["compaction"]),
            (
                [
                    "progressOvertakes", "congestedWatchSkips", "sharedReadRepeats",
                    "futureWatchRewound",
                ], ["watch"]
            ),
            (["futureWatchTold"], ["behind"]),
            (
                [
                    "compactionDropsSharedBase", "compactionKeepsBase", "rewriteDropsSharedBase",
                    "partPublished", "abandonedPartsApplied",
                ],
                ["values"]
            ),
            (["formatIgnoresOldMember", "formatIgnoresDownMember"], ["rolling"]),
            (["treeKeyHalved", "treeWaitForgetsPast"], ["v2"]),
        ]

        private static let summaries: [(name: String, summary: String)] = [
            (
                "oldTermCommit",
                "An entry from an older term is committed by counting replicas (Raft paper, figure 8)."
            ),
            ("commitByMinority", "One voter fewer than a quorum is enough to commit."),
            ("electedByMinority", "One voter fewer than a quorum is enough to be elected."),
            (
                "readWithoutQuorum",
                "A leader returns a read index without confirming its leadership."
            ),
            ("votesTwice", "A member grants every vote request, even several in one term."),
            (
                "votesForShorterLog",
                "A member votes without comparing logs (Raft paper, section 5.4.1)."
            ),
            (
                "acknowledgedBeforeSave",
                "A follower acknowledges entries before persisting them."
            ),
            (
                "commitPastMatch",
                "A follower adopts an append's commit index before comparing logs."
            ),
            ("conflictKept", "An entry that conflicts with the leader's log is not truncated."),
            (
                "heartbeatCommitsUnproven",
                "A heartbeat commits entries beyond the follower's match index."
            ),
            (
                "quorumOfOldMembers",
                "A leader keeps using the old quorum after a membership change."
            ),
            ("leadsBeforeOwnVote", "A candidate becomes leader before persisting its own vote."),
            ("durableNotLowered", "Truncated entries still count as durable."),
            ("voteNotSaved", "The vote is not persisted."),
            ("timeoutDrawnOnce", "Election timeouts are not randomized."),
            ("standsLate", "A follower waits four times too long before it campaigns."),
            (
                "hintIgnored",
                "A follower ignores that its connection to the leader closed."
            ),
            (
                "readJoinsRound",
                "A read joins a heartbeat round that began before the read arrived."
            ),
            ("learnerCounts", "A learner's acknowledgments and votes count toward the quorum."),
            (
                "changeUnderway",
                "A membership change starts before the previous one is committed."
            ),
            ("logNotSynced", "The log is written but never synced."),
            (
                "pageChecksumIgnored",
                "Page checksums are not verified on read."
            ),
            ("readErrorIsCorruption", "A page that the disk fails to read counts as corrupt."),
            ("tipNotCut", "Speculative pages are kept after leadership is lost."),
            (
                "committedNotKept",
                "Committed pages are released once the tip has newer ones."
            ),
            ("versionNotReset", "Deleting a key does not reset its version."),
            ("createRevisionMoves", "Each put gives the key a new create revision."),
            ("snapshotNotProved", "A snapshot is installed without verifying the resulting file."),
            ("logReleasedEarly", "The log is released beyond the checkpoint."),
            ("voteForgotten", "A member forgets its vote on restart."),
            ("answeredBeforeCommit", "Responses are sent before their entry is committed."),
            ("answeredWithFormer", "A batch is acknowledged together with the previous one."),
            ("forwardedTwice", "A forwarded request is sent again after its connection breaks."),
            (
                "otherTermExecuted",
                "A leader executes a request that was forwarded in another term."
            ),
            (
                "resentAtElection",
                "A follower resends its requests before the log has decided them."
            ),
            ("receiptsIgnored", "A follower resends a request that a committed entry holds."),
            ("missingReceiptsIgnored", "An entry without receipts counts as holding no request."),
            ("receiptsMixedUp", "A follower answers a request with the response to another."),
            (
                "forwardedNeverResent",
                "A follower fails requests that are known to have had no effect."
            ),
            ("committedOrphanRetried", "A deposed leader retries requests that were committed."),
            (
                "readBeforeApplied",
                "A read does not wait until the member has applied its read index."
            ),
            ("watchStartsLive", "A watch from a past revision starts at the current revision."),
            ("watchLosesSwitch", "A watch loses a revision when it finishes catching up."),
            ("watchIgnoresStart", "A live watch gets events from before its start revision."),
            ("watchBeginsEarly", "A resumed watch gets its last revision again."),
            ("watchPreviousLost", "Historical events lack their previous values."),
            ("progressTooEarly", "A progress notification reports the revision after the newest."),
            ("txnInTwoRevisions", "Each operation of a transaction gets its own revision."),
            ("leaseHalved", "A lease expires after half its TTL."),
            ("leaseRenewalIgnored", "A lease renewal is acknowledged but not applied."),
            (
                "leaseAnsweredLate",
                "A renewal counts from the request's arrival, however late the response is."
            ),
            ("leaseEndsTorn", "Each key of a lease is deleted in its own revision."),
            ("leaseKeysForgotten", "A lease ends but its keys are not deleted."),
            (
                "compactedServed",
                "Reads below the compacted revision are served."
            ),
            ("compactsOneMore", "A compaction removes one revision too many."),
            (
                "orphanAnswered",
                "A deposed leader acknowledges batches whose entries were replaced."
            ),
            ("localRead", "A linearizable read is served locally, without a read index."),
            ("compareOff", "A greater-than comparison accepts equal values."),
            ("recoveryWithoutIntent", "A checkpoint that a crash interrupted is not redone."),
            ("leaseEndsWithLeader", "A new leader expires every lease immediately."),
            ("leaseOverstays", "A lease outlives its TTL by a minute."),
            ("followerSkipsEvents", "A follower delivers only the events of the newest revision."),
            (
                "skipUntold",
                "A backlogged event loop is not told which events to read from the store."
            ),
            ("congestedWatchEnds", "A watch is canceled when its client reads too slowly."),
            (
                "leaderlessWatchStays",
                "Watches that require a leader stay open without one."
            ),
            (
                "progressNeverTold",
                "Periodic progress notifications are never sent."
            ),
            ("watchFilterIgnored", "A watch gets event types that it filtered out."),
            (
                "permissionOfOldRevision",
                "Authorization uses the permissions from before the batch."
            ),
            ("rangeEndIgnored", "Authorization checks only the start of a range."),
            (
                "answerDropped",
                "A member drops every 50th response to a forwarded request."
            ),
            (
                "nestedTxnUnchecked",
                "Nested transactions are not checked against permissions."
            ),
            (
                "deposedEndsLeases",
                "A deposed leader revokes leases that would expire during the election."
            ),
            (
                "compactionEatsPrevious",
                "Events lack their previous value if it predates a compaction."
            ),
            ("hashCountsReplaced", "HashKV includes rows that a compaction removes."),
            ("cacheOvergrows", "The page cache ignores its size limit."),
            (
                "staleCache",
                "A reelected leader writes with the page cache of its earlier term."
            ),
            (
                "readContextReused",
                "All heartbeat rounds share one ID, so old responses confirm later reads."
            ),
            ("parentNotSynced", "The parent of a new data directory is not synced."),
            ("partPublished", "A part of a split batch is published before the last is committed."),
            (
                "abandonedPartsApplied",
                "The parts of a batch that its leader did not finish are applied."
            ),
            ("stopsForNothing", "A member occasionally exits with a spurious error."),
            (
                "compactionDropsSharedBase",
                "A compaction removes a base that a later version needs."
            ),
            (
                "compactionKeepsBase",
                "A compaction leaves the bases of the changes that it removes."
            ),
            (
                "rewriteDropsSharedBase",
                "Rewriting a value removes a base that an older version needs."
            ),
            (
                "formatIgnoresOldMember",
                "The format is raised although a member runs an older release."
            ),
            (
                "formatIgnoresDownMember",
                "The format is raised although a member's release is unknown."
            ),
            (
                "lastBlockNotLogged",
                "Changes to the last block of a page are missing from its log entry."
            ),
            (
                "startNeedsSpace",
                "Startup waits for the next log segment and fails if the disk is full."
            ),
            (
                "twoPutsRefused",
                "A transaction that puts two different keys is rejected as a duplicate."
            ),
            ("logPassesBound", "Frames are written beyond the log's stored bound."),
            ("deletionNeedsSpace", "Deletes are rejected when free space is low."),
            (
                "quotaCauseForgotten",
                "A new leader does not know that the quota raised the alarm, and never clears it."
            ),
            ("priorityIgnored", "A leader never gives way to a member with a higher priority."),
            ("equalPriorityPreferred", "A leader gives way to a member with the same priority."),
            ("requestedTransferUndone", "A leader that an operator has chosen gives way at once."),
            (
                "quotaSkipsUnstoredChanges",
                "The changes that follow the stored usage of the quota rules are not counted."
            ),
            (
                "quotaSubtractsUncounted",
                "A compaction subtracts changes that a quota rule has not counted yet."
            ),
            (
                "quotaTrustsOlderLeader",
                "The usage of the quota rules is kept after a leader of an older release."
            ),
            ("backupNotPinned", "A backup reads live pages instead of a consistent snapshot."),
            ("partLosesRow", "A response that is sent in parts loses a row after each part."),
            ("anyPassword", "Any password is accepted."),
            ("loginsEndWithLeader", "A new leader invalidates all auth tokens."),
            ("watchOfUsersRefused", "Watches are denied even to users with read permission."),
            (
                "compactionCutShort",
                "A compaction skips the rows that the previous one had not yet processed."
            ),
            ("leaseCutShort", "Every lease is granted with the minimum TTL."),
            ("leaseTimeStands", "A lease always reports its full TTL as remaining."),
            (
                "pagesBeforeIntent",
                "A checkpoint writes pages before its intent is persisted in the log."
            ),
            (
                "logReleasedAtIntent",
                "The log is released when a checkpoint starts writing, not when it completes."
            ),
            (
                "foundsUnasked",
                "An initial member without data participates before its peers allow it."
            ),
            (
                "foundsAlone",
                "A member without data that reaches no peer bootstraps a cluster on its own."
            ),
            ("lostIDKept", "A member that lost its disk keeps its old ID."),
            (
                "silentRemoved",
                "The leader removes unresponsive members regardless of the desired cluster size."
            ),
            ("logSealedFirst", "On shutdown, a member seals its log before its last checkpoint."),
            (
                "redoSkipsEntry",
                "Recovery treats an entry as applied that the database file lacks."
            ),
            ("soleVoterUnsaved", "The only voter commits an entry before persisting it."),
            (
                "progressOvertakes",
                "A progress notification is sent while watches are still catching up."
            ),
            (
                "futureWatchRewound",
                "A watch from a future revision gets earlier events after events were skipped."
            ),
            (
                "sharedReadRepeats",
                "Watches that share a history read get their last event again."
            ),
            (
                "congestedWatchSkips",
                "A watch skips the events that did not fit into its stream."
            ),
            (
                "newestDeletionCompacted",
                "A compaction removes a deletion at the compacted revision."
            ),
            ("txnReadsCompacted", "A transaction reads compacted revisions."),
            (
                "futureWatchTold",
                "A watch from a future revision gets progress notifications before it starts."
            ),
            (
                "takeoverIgnoresLog",
                "During migration, a member votes for one whose etcd log is behind its own."
            ),
            (
                "takeoverMakesAnew",
                "During migration, the elected member rebuilds pages that a majority may hold."
            ),
            (
                "takeoverIgnoresPast",
                "During migration, a member accepts any peer's data as its own cluster's."
            ),
            (
                "takeoverCountsLearners",
                "During migration, a member counts every response, including those of learners."
            ),
            ("archivesUncommitted", "The archive takes entries before they are committed."),
            ("archiveResumeSkips", "A new leader continues the archive at its own position."),
            ("baseEndsAtItsStart", "A base counts as complete without the log of its copy."),
            ("retentionBreaksChain", "Retention removes log that the oldest base needs."),
            ("replayKeepsAbandonedParts", "A restore applies the parts of an unfinished batch."),
            (
                "eventsNotAdmitted",
                "Watches get their events although the memory for clients is used up."
            ),
            ("versionsUnbounded", "Writes go on however much memory page versions take."),
            (
                "transferInterleaves",
                "Another response is sent in the middle of a streamed revision."
            ),
            ("transferLosesEvent", "A streamed revision loses an event."),
            ("promotedRequestRepeated", "A small write that passes large ones is executed twice."),
            (
                "passingRequestRepeated",
                "A write that passes the forwarding window is forwarded twice."
            ),
            (
                "overdueAppendCommits",
                "An append that waited for a late quorum claims to be committed."
            ),
            (
                "delayedSaveAcknowledged",
                "A follower acknowledges entries whose save it has delayed."
            ),
            ("treeKeyHalved", "An API v2 key expires after half its TTL."),
            (
                "treeWaitForgetsPast",
                "An API v2 wait from a past index sees only new changes."
            ),
        ]
    #endif
}
