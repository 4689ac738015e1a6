// Replica+LeaseLists.swift: serves lists of leases, and of a lease's keys, a few per turn.
// Belongs here: their queue. Never here: their responses (Replica+Lease.swift).
// Why: such a request is tiny, but its response can take megabytes and stays in memory until a quorum confirms it.

internal import Etcd

extension Replica {
    func queueLeaseList(_ request: ReplicaRequest) {
        if !leaseLists.admit(request, deadline: requestDeadline) {
            responder.fail(request.origin, .tooManyRequests)
        }
    }

    /// Serves queued lists until they have used this turn's time or the memory for responses.
    func serveLeaseLists() {
        guard !leaseLists.isEmpty else { return }
        guard let tip else { return leaseLists.takeAll().forEach(queue) }
        var heldBytes = pipeline.responseBytes + reads.responseBytes
        let deadline = output.turnMilliseconds.total + ReplicaLimits.leaseListMillisecondsMax
        while heldBytes < resources.capacity.budget.heldResponseBytes,
            let request = leaseLists.popFirst()
        {
            guard request.expires > now else {
                responder.drop(request)
                continue
            }
            heldBytes += respondToLeaseQuery(request, on: tip.executor)
            if output.turnMilliseconds.total >= deadline { break }
        }
    }
}
