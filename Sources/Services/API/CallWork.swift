// CallWork.swift: what a call is doing, for whoever has to hear that its client is gone, or silent, or reads again.
// Belongs here: the list. Never here: what follows for each (RequestRouter.swift).

internal import Etcd

/// What a call is doing, as far as the services keep it with the call.
package enum CallWork {
    /// Nothing that its end, or its client, concerns.
    case none
    case watch(WatchStream)
    case keepAlive(KeepAliveStream)
    case read(LongRead)
    case query(QueryOperation)
    /// Waits to be the oldest key: for a lock, or to lead.
    case queue(KeyQueue)
    case observation(LeaderObservation)
    case hashing(HashingSlot)
    /// Changes something, and leaves its answer for the audit log.
    case change(AuditResponseSlot)

    package var isNone: Bool {
        if case .none = self { true } else { false }
    }
}
