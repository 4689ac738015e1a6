// OversizedBatch.swift: decides what a follower does about a batch that exceeds its memory budget.
// Belongs here: waiting, a snapshot, or accepting it. Never here: measuring a batch (Replica+Memory.swift).
// Source: Memory.md, "Members with different limits".
// The follower waits for the other members to commit the batch, and then skips it by fetching a snapshot. If they lack
// a quorum, the follower accepts the batch after all, unless that would kill it. A large batch spans several entries,
// which commit one by one, so only a snapshot with the batch proves that the others could commit all of it.

internal import Raft

/// A batch that exceeds this member's memory budget, proposed by a leader that did not know that budget.
package struct OversizedBatch {
    package enum Decision: Sendable {
        case wait, fetchSnapshot, accept
        /// The quorum needs this member, but the batch does not fit into its whole memory.
        case refuse
    }

    private var entry: EntryID
    private var commit: LogIndex
    private let since: Tick
    /// How many snapshots have turned out to lack the batch, counted from the last advance of `commit`.
    private var uselessSnapshots = 0
    private(set) var decision: Decision?

    init(_ entry: EntryID, commit: LogIndex, now: Tick) {
        (self.entry, self.commit, since) = (entry, commit, now)
    }

    /// Whether `next` belongs to this batch (same term, index at most one past `entry`); if so, records it.
    mutating func continues(with next: EntryID, commit: LogIndex) -> Bool {
        guard next.term == entry.term, next.index <= entry.index.next else { return false }
        if commit > self.commit { (self.commit, uselessSnapshots) = (commit, 0) }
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
