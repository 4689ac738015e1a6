// ReplicaEvent.swift: the events that the replica reports to its host.
// Belongs here: the events. Never here: their handling (ServerNode.swift).

package import Etcd
package import Raft
package import Storage

/// An event that the replica reports to operators.
package enum ReplicaEvent: Equatable, Sendable {
    case becameLeader(term: Term)
    /// Another member leads; `leader` is nil if no leader is known.
    case leaderChanged(term: Term, leader: MemberID?)
    case membersChanged([MemberRow], removed: [MemberID])
    case corrupt(StorageError)
    /// All corrupt pages are repaired; `restarts` says whether the member must nevertheless restart.
    case repaired(restarts: Bool)
    /// Log entries that were retained for lagging members are unreadable and were discarded.
    case logCorrupt(StorageError)
    /// A peer has the same cluster ID but data of another incarnation, so its messages are ignored.
    case otherIncarnation(of: MemberID)
    /// A member, this one or another, acknowledged committed entries that its log no longer has.
    case logWentBackwards(member: MemberID, acknowledged: LogIndex, last: LogIndex)
    /// This member was removed from the cluster; the process has to stop.
    case removed
    case transferringLeadership(to: MemberID, reason: String)
    /// The member has caught up after startup, and may serve clients.
    case readable
    /// The member has become unable to serve or has recovered, or has closed or reopened to clients.
    case readinessChanged(MemberHealth)
    /// This leader has decided to change a member's vote.
    case movingVote(of: MemberID, reason: String)
    /// A request or background work hit a storage error, and its whole batch was discarded.
    case requestFailed(StorageError)
    /// A batch was discarded because of this transient error, and its requests are executed again.
    case batchRepeated(StorageError)
    /// The leader sent a batch that this member cannot apply within its memory budget.
    case batchExceedsBudget(index: LogIndex, OversizedBatch.Decision)
    /// The store has failed; the process has to stop.
    case stopped(StorageError)
    /// A compaction has begun during a long read, for which the removal of its rows waits.
    case compactionPaused(revision: Int64)
    /// A compaction has removed its last row.
    case compacted(revision: Int64)
    /// A cleanup, scheduled or requested by an operator, has replaced its last stale base.
    case cleanedUp(wasRequested: Bool)
    /// The disk is full, or has space again.
    case diskFull(Bool)
    /// More than 80% of the quota is in use.
    case quotaNear(bytesInUse: Int64, quota: Int64)
    /// The quota is used up, or has free space again.
    case quotaReached(Bool)
    /// A quota rule has refused a write.
    case quotaRuleReached(QuotaRefusal)
    /// The leader has executed a request to set or remove a quota rule.
    case quotaRuleChanged(QuotaRule)
    /// The storage format has changed, or was already newer than the original one at startup.
    ///
    /// `isAccepted` is whether this member's settings allow that format.
    case format(StoreFormat, isAccepted: Bool)
}

/// An activity of the replica, for metrics.
package enum ReplicaActivity: Sendable {
    /// A request is about to be executed.
    case executing
    /// A request was executed or refused.
    case executed(ApplyOperation, succeeded: Bool)
    case expiredLeases(Int)
    /// A compaction begins to remove rows.
    case compacting
}
