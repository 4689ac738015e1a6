// Replica+Fence.swift: resolves forwarded requests whose connection broke while the leader stayed the same.
// Belongs here: both sides of a fence. Never here: leader changes (Replica+Receipts.swift).
// Source: Replication.md, "Exactly-once forwarding".
//
// A follower normally learns the outcome of a forwarded request once it applies an entry of a later term. If the leader
// stays, no such entry comes, so the follower forwards a fence, a barrier request. After executing it, the leader
// refuses everything that this follower sent earlier. Once the follower has applied the log up to the index in the
// fence's response, it has seen every entry that can hold a lost request, and can resend the requests that none held.

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Called with each heartbeat's term; queues a fence if that term is current and requests sent in it were lost.
    func fenceIfNeeded(in term: Term) {
        let end = now.advanced(milliseconds: lateResponseMilliseconds)
        guard term == node.term, forwards.beginFence(in: term, now: now, until: end) else { return }
        var fence = ReplicaRequest(origin: .nobody, body: .txn(.empty), byteCount: 0)
        (fence.isFence, fence.expires) = (true, end)
        backlog.append(fence)
    }

    /// Resends the requests that a fence has proved to have had no effect.
    func resendFenced() {
        // If corruption stopped this member while it applied entries, it may have published some without reading their
        // receipts. An executed request would then look lost, and be resent.
        guard !repair.isStalled else { return }
        forwards.takeFenced(applied: status.applied).forEach(requeue)
    }

    /// Executes a fence on the leader; the response is sent once all earlier entries are committed.
    func run(fence: ReplicaRequest) -> ProposedBatch.Response {
        if case .member(let member, let sequence) = fence.origin {
            role.leadership?.fences.add(sequence, of: member)
        }
        return ProposedBatch.Response(to: fence.origin, .message([]))
    }
}

/// The newest fence from each follower process in the current term.
struct Fences {
    private var newest: [(member: MemberID, sequence: UInt64)] = []

    mutating func add(_ sequence: UInt64, of member: MemberID) {
        guard !isFenced(sequence, of: member) else { return }
        newest.removeAll {
            $0.member == member && StartNumber.isEarlier($0.sequence, than: sequence)
        }
        newest.append((member, sequence))
    }

    /// Whether a request was sent before a fence.
    func isFenced(_ sequence: UInt64, of member: MemberID) -> Bool {
        newest.contains {
            $0.member == member && StartNumber.isEarlier(sequence, than: $0.sequence)
        }
    }
}
