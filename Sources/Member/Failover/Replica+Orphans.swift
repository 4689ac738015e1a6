// Replica+Orphans.swift: the uncommitted batches ("orphans") of a leader that was deposed.
// Belongs here: responding to or retrying their requests. Never here: tracking the batches (BatchPipeline.swift).
// Source: Replication.md, "Leader changes".
//
// An entry that is truncated from this member's log may still be committed from another member's (Raft paper, figure
// 8), so only committed entries determine an orphan's outcome.

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Responds to the orphaned batches among newly published entries, and retries those that can no longer commit.
    func settleOrphans(by published: Range<LogIndex>) {
        guard pipeline.hasOrphans else { return }
        let last = node.entry(at: published.upperBound.previous).id
        for batch in pipeline.takeOrphans(decidedBy: last) {
            var isCommitted =
                published.contains(batch.index) && node.entry(at: batch.index).id.term == batch.term
            #if SIMULATION
                if ServerBug.orphanAnswered.isPlanted, batch.index <= node.commit {
                    isCommitted = true
                }
                if ServerBug.committedOrphanRetried.isPlanted { isCommitted = false }
            #endif
            if isCommitted {
                conclude(batch)
            } else {
                for response in batch.responses { retry(response.origin) }
            }
        }
    }

    /// Requeues a request that had no effect, so that the current leader gets it; rejects it if it was not kept.
    func retry(_ origin: RequestOrigin) {
        guard let request = responder.takeForRetry(origin) else {
            return responder.failOrReturn(origin, .leaderChanged)
        }
        requeue(request)
    }
}
