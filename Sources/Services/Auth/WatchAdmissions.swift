// WatchAdmissions.swift: which watches of an event loop were authorized by a state that may have been stale.
// Belongs here: numbering them, and the read index that confirms them. Never here: checking or ending a watch.
// Source: Rules.md W20.
//
// A watch starts without a quorum, so a lagging member authorizes it by old permissions. Until the member has applied
// a read index that was requested after the watch started, the watch is checked again before it gets events. From
// then on it is not checked any more, as in etcd.

internal import Calls
internal import Member

/// The unconfirmed watches of one service; confined to its event loop.
final class WatchAdmissions {
    private let context: LoopContext
    private let replicaClient: ReplicaClient
    private var newest: UInt64 = 0
    private var confirmed: UInt64 = 0
    private var isRequesting = false

    init(_ context: LoopContext, _ replicaClient: ReplicaClient) {
        (self.context, self.replicaClient) = (context, replicaClient)
    }

    var hasUnconfirmed: Bool { confirmed < newest }

    func isConfirmed(_ admission: UInt64) -> Bool { admission <= confirmed }

    /// Numbers a newly authorized watch; returns 0, which is always confirmed, on a single-node cluster.
    func admit() -> UInt64 {
        guard !context.status.readsLocally else { return 0 }
        newest += 1
        return newest
    }

    /// Requests a read index for the unconfirmed watches, unless a request is in flight.
    ///
    /// If the request fails they stay unconfirmed until the next call of this function.
    ///
    /// - Parameter review: checks the unconfirmed watches; called once the read index is applied.
    func confirm(after review: @escaping () -> Void) {
        guard hasUnconfirmed, !isRequesting else { return }
        isRequesting = true
        let covered = newest
        let call = InnerCall(with: Credentials(), load: nil, expires: nil, isAwaited: true) {
            [weak self] result in
            guard let self else { return }
            isRequesting = false
            guard case .success = result else { return }
            confirmed = covered
            confirm(after: review)
        }
        replicaClient.attempt(call) { () throws(CallFailure) in
            try replicaClient.whenLinearizable(call) {
                review()
                call.finish(.ok)
            }
        }
    }
}
