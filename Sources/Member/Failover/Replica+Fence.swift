// Replica+Fence.swift: decides the requests that were lost on a connection to a leader that lives on.
// Belongs here: both sides of a fence. Never here: leader changes (Replica+Receipts.swift).
// Source: Replication.md, "Exactly-once forwarding".
//
// No later term will decide such requests, so the follower forwards a fence. Once the leader has executed it, it
// refuses all that this follower sent before. The log up to the fence's response then has every entry that can hold
// one of them.

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Queues a fence if a heartbeat shows that the term of lost requests goes on.
    func fenceIfNeeded(in term: Term) {
        let end = now.advanced(milliseconds: formerLeaderMilliseconds)
        guard term == node.term, forwards.beginFence(in: term.rawValue, now: now, until: end) else {
            return
        }
        var fence = ReplicaRequest(origin: .nobody, body: .txn(.empty), byteCount: 0)
        (fence.isFence, fence.expires) = (true, end)
        backlog.append(fence)
    }

    /// Sends again what a fence has shown to have had no effect.
    func resendFenced() {
        // A stalled member may have published entries without reading their receipts.
        guard !repair.isStalled else { return }
        forwards.takeFenced(applied: status.applied).forEach(requeue)
    }

    /// Executes a fence as the leader; its response leaves when all entries so far are committed.
    func run(fence: ReplicaRequest) -> ProposedBatch.Response {
        if case .member(let member, let sequence) = fence.origin {
            role.leadership?.fences.add(sequence, of: member)
        }
        return ProposedBatch.Response(to: fence.origin, .message([]))
    }
}

/// The newest fence of each follower's process, in one term.
struct Fences {
    private var newest: [(member: UInt64, sequence: UInt64)] = []

    mutating func add(_ sequence: UInt64, of member: UInt64) {
        guard !isFenced(sequence, of: member) else { return }
        newest.removeAll {
            $0.member == member && StartNumber.isEarlier($0.sequence, than: sequence)
        }
        newest.append((member, sequence))
    }

    /// Whether a request was sent before a fence.
    func isFenced(_ sequence: UInt64, of member: UInt64) -> Bool {
        newest.contains {
            $0.member == member && StartNumber.isEarlier(sequence, than: $0.sequence)
        }
    }
}
