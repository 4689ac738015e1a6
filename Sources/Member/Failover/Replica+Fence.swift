// Replica+Fence.swift: resolves forwarded requests whose connection broke while the leader stayed the same.
// Belongs here: the effects of a fence. Never here: sending one, leader changes (Forwarder.swift).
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
    /// Resends the requests that a fence has proved to have had no effect.
    func resendFenced() {
        // If corruption stopped this member while it applied entries, it may have published some without reading their
        // receipts. An executed request would then look lost, and be resent.
        guard !integrity.repair.isStalled else { return }
        forwarder.takeFenced().forEach(requeue)
    }

    /// Whether this leader may execute a request.
    ///
    /// False if the request was forwarded in another term, or before a fence.
    /// Its sender may resend such a request, which could then be executed twice.
    func mayExecute(_ request: ReplicaRequest) -> Bool {
        #if SIMULATION
            if settings.isFirstRelease || ServerBug.otherTermExecuted.isPlanted { return true }
        #endif
        guard case .member(let member, let sequence) = request.origin, request.sent.term != .zero
        else {
            return true
        }
        return request.sent.term == node.term
            && leadership?.fences.isFenced(sequence, of: member) == false
    }

    /// Executes a fence on the leader; the response is sent once all earlier entries are committed.
    func run(fence: ReplicaRequest) -> ProposedBatch.Response {
        if case .member(let member, let sequence) = fence.origin {
            leadership?.fences.add(sequence, of: member)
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
