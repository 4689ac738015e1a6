// ReplicaEvent.swift: what the replica reports besides its answers.
// Belongs here: the events. Never here: what is done about them (ServerNode.swift).

package import Storage

/// What the replica tells operators.
package enum ReplicaEvent: Equatable, Sendable {
    /// This member leads.
    case becameLeader(term: UInt64)
    /// Another member leads, or 0: none is known to.
    case leaderChanged(term: UInt64, leader: UInt64)
    /// The members are these now.
    case membersChanged([MemberRow], removed: [UInt64])
    /// The database is damaged, as this error says.
    case corrupt(StorageError)
    /// All pages that were damaged are whole again; whether the process has to start anew all the same.
    case repaired(restarts: Bool)
    /// Entries that the log kept for members that lag cannot be read, as this error says; they were given up.
    case logCorrupt(StorageError)
    /// This member has the same cluster's name, but data of another beginning: nothing that it says is believed.
    case otherIncarnation(of: UInt64)
    /// A member, this one or another, acknowledged committed entries that its log no longer has.
    case logWentBackwards(member: UInt64, acknowledged: UInt64, last: UInt64)
    /// This member was removed from the cluster; the process has to stop.
    case removed
    /// Leadership was handed over, or stays, for this reason.
    case transferringLeadership(to: UInt64, reason: String)
    /// The published state may be read.
    case readable
    /// A request, or the leader's own work, met an error of the store: nothing of its batch counts.
    case requestFailed(StorageError)
    /// A batch was discarded because of this transient error, and its requests are executed again.
    case batchRepeated(StorageError)
    /// The leader sent a batch that this member cannot apply within its memory budget.
    case batchExceedsBudget(index: UInt64)
    /// The store cannot go on; the process has to stop.
    case stopped(StorageError)
    /// A compaction has removed its last row.
    case compacted(revision: Int64)
    /// The disk is full, or has space again.
    case diskFull(Bool)
    /// More than eight tenths of the quota are in use.
    case quotaNear(bytesInUse: Int64, quota: Int64)
    /// The quota is used up, or there is room again.
    case quotaReached(Bool)
    /// The store's format has changed, or was not the lowest at the start; whether this member's settings accept it.
    case format(StoreFormat, isAccepted: Bool)
}

/// What the replica does, for its metrics.
package enum ReplicaActivity: Sendable {
    /// A request is about to be carried out.
    case executing
    /// It was, or it was refused.
    case executed(ApplyOperation, succeeded: Bool)
    /// Leases have ended by themselves.
    case expiredLeases(Int)
    /// A compaction begins to remove rows.
    case compacting
}

extension Replica {
    /// Whether this member leads and has its tip.
    package var isLeading: Bool { tip != nil }
}
