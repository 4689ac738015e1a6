// OversizedBatch.swift: decides what a follower does about a batch that exceeds its memory budget.
// Belongs here: whether to wait, fetch a snapshot, accept or refuse. Never here: measuring (AppendAdmission.swift).
// Source: MemoryBudget.md, "Batches that exceed a member's limit".
// The follower waits for the others to commit the batch, and then catches up from a snapshot. If they have no quorum
// without it, it accepts a batch of up to `MemoryBudget.oversizedBatchBytes`. A large batch spans several entries that
// commit one by one, so committing one of them proves too little: only a snapshot shows that the whole batch committed.

internal import Etcd
internal import Raft

/// A batch that exceeds this member's memory budget, proposed by a leader that did not know that budget.
package struct OversizedBatch {
    package enum Decision: Sendable {
        case wait, fetchSnapshot, accept
        /// The quorum needs this member, but the batch exceeds even `MemoryBudget.oversizedBatchBytes`.
        case refuse
    }

    private var entry: EntryID
    private var commit: LogIndex
    private let since: Tick
    /// The number of snapshots that were offered but ended before the batch, since `commit` last advanced.
    private var uselessSnapshots = 0
    private(set) var decision: Decision?

    init(_ entry: EntryID, commit: LogIndex, now: Tick) {
        self.entry = entry
        self.commit = commit
        since = now
    }

    /// Records `next` and `commit` and returns true, unless `next` is in another term or more than one past `entry`.
    mutating func continues(with next: EntryID, commit: LogIndex) -> Bool {
        guard next.term == entry.term, next.index <= entry.index.next else { return false }
        if commit > self.commit {
            self.commit = commit
            uselessSnapshots = 0
        }
        entry = next
        return true
    }

    mutating func noteUselessSnapshot() { uselessSnapshots += 1 }

    /// - Parameters:
    ///   - electionTimeout: the election timeout, in milliseconds.
    ///   - fitsLimit: whether the batch so far is within `MemoryBudget.oversizedBatchBytes`.
    mutating func decide(now: Tick, electionTimeout: UInt64, fitsLimit: Bool) -> Decision {
        // The others need this member if they have not committed the entry, or if snapshots keep lacking the batch. One
        // such snapshot proves nothing, because it may have been taken before the latest commit.
        let needsThisMember = commit < entry.index || uselessSnapshots >= 2
        let isOverdue = needsThisMember && now.since(since) >= 3 * electionTimeout
        let next: Decision =
            if fitsLimit, isOverdue || decision == .accept {
                .accept
            } else if isOverdue {
                .refuse
            } else {
                needsThisMember || now.since(since) < electionTimeout ? .wait : .fetchSnapshot
            }
        decision = next
        return next
    }
}
