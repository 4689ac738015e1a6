// WatchAdmissions.swift: tracks the watches of an event loop that may have been authorized by stale permissions.
// Belongs here: numbering them, and the read index that confirms them. Never here: checking or ending a watch.
// Source: Rules.md W20.
//
// Creating a watch needs no quorum, so a lagging member may authorize it by outdated permissions. A new watch is
// therefore "unconfirmed", and is checked again before it gets events. It is confirmed once the member has applied a
// read index that was requested after the watch started. A confirmed watch is never checked again, as in etcd.

internal import Calls
internal import Member

/// The unconfirmed watches of one service; confined to its event loop.
final class WatchAdmissions {
    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private var newest: UInt64 = 0
    private var confirmed: UInt64 = 0
    private var isRequesting = false

    init(context: ServiceContext, replicaClient: ReplicaClient) {
        self.context = context
        self.replicaClient = replicaClient
    }

    var hasUnconfirmed: Bool { confirmed < newest }

    func isConfirmed(_ admission: UInt64) -> Bool { admission <= confirmed }

    /// Returns the number for a newly authorized watch; a sole voter cannot lag, so it returns 0 (always confirmed).
    func admit() -> UInt64 {
        guard !context.status.raft.leadsAsSoleVoter else { return 0 }
        newest += 1
        return newest
    }

    /// Requests a read index for the unconfirmed watches, unless a request is in flight.
    ///
    /// If the request fails, the watches stay unconfirmed until the next call of this function.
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
