// CallWork.swift: the operation to notify when a call's client cancels, half-closes or resumes reading.
// Belongs here: the kinds of operations. Never here: handling those events (RequestRouter.swift).

internal import Etcd

/// The state that the services attach to a call.
package enum CallWork {
    case none
    case watch(WatchStream)
    case keepAlive(KeepAliveStream)
    case read(LongRead)
    case query(QueryOperation)
    /// A Lock or Campaign call that waits for its key to become the oldest.
    case queue(KeyQueue)
    case observation(LeaderObservation)
    case hashing(HashingSlot)
    /// An audited write, whose response is stored for the audit log.
    case auditedWrite(AuditResponseSlot)

    package var isNone: Bool {
        if case .none = self { true } else { false }
    }
}
