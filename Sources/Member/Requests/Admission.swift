// Admission.swift: the capacity of the queues of waiting requests.
// Belongs here: the limits and their reserves. Never here: the order of requests (RequestQueue.swift).
// Source: Rules.md G14; Architecture.md, "The write path", 2. High-priority requests, which keep an overloaded cluster
// working (keepalives, clearing alarms, membership changes), have reserved capacity. So do lightly loaded connections,
// those with few requests waiting, so that one client that fills the queue cannot shut out the rest.

internal import Calls

/// Decides whether a queue has capacity for one more request.
package enum Admission {
    /// Returns whether `request` fits into a queue that holds `count` requests with a total cost of `bytes`.
    package static func admits(_ request: ReplicaRequest, count: Int, bytes: Int) -> Bool {
        // An empty queue admits any request, whose size was already checked on arrival.
        guard count > 0 else { return true }
        var countMax = ReplicaLimits.queuedRequestsMax
        var bytesMax = ReplicaLimits.queuedBytesMax
        if request.body.kind.isHighPriority {
            // Bursts get only part of the reserve, so one client's flood of keepalives leaves slots for other clients.
            countMax +=
                request.isBurst
                ? ReplicaLimits.keepAliveBurstsReserve : ReplicaLimits.highPriorityRequestsReserve
            bytesMax += ReplicaLimits.highPriorityBytesReserve
        } else if request.isLightlyLoaded {
            countMax += ReplicaLimits.lightLoadRequestsReserve
            bytesMax += ReplicaLimits.lightLoadBytesReserve
        }
        return count < countMax && bytes + request.cost <= bytesMax
    }
}

extension ConnectionLoad {
    /// Whether the connection's next request may use the light-load reserve.
    package var isLightlyLoaded: Bool {
        requestCount < ReplicaLimits.lightLoadRequestsMax
            && byteCount < ReplicaLimits.lightLoadBytesMax
    }

    /// Whether the connection's next keepalive is part of a burst.
    package var isKeepAliveBurst: Bool { keepAliveCount >= ReplicaLimits.burstKeepAlivesMin }
}
