// Replica+Orphans.swift: the requests that a leader had begun when it was deposed.
// Belongs here: answering or retrying them. Never here: which batches are decided (BatchesInFlight.swift).
// Source: Replication.md, "Leader changes".
//
// An entry that is cut off this member's log may still be committed from another member's (Raft paper, figure 8), so
// only committed entries decide.

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Keeps a request of this member's own client until it is answered, in case this leader is deposed first.
    func keepForRetry(_ request: ReplicaRequest) {
        guard !status.readsLocally, case .call(let ticket) = request.origin else { return }
        begunCalls[ticket] = request
    }

    /// Answers the orphaned batches that newly published entries hold, and retries those that can no longer commit.
    func settleOrphans(by published: Range<LogIndex>) {
        guard inFlight.hasOrphans else { return }
        let last = node.entry(at: published.upperBound.previous).id
        for batch in inFlight.takeOrphans(decidedBy: last) {
            var isCommitted =
                published.contains(LogIndex(batch.index))
                && node.entry(at: LogIndex(batch.index)).id.term.rawValue == batch.term
            #if SIMULATION
                if ServerBug.orphanAnswered.isPlanted, batch.index <= node.commit.rawValue {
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

    /// Hands a request that had no effect to whoever leads now.
    func retry(_ origin: RequestOrigin) {
        guard case .call(let ticket) = origin, let request = begunCalls.removeValue(forKey: ticket)
        else { return reject(origin, .leaderChanged) }
        requeue(request)
    }
}
