// Invariants+Bounds.swift: checks that a member's queues and caches stay within their limits.
// Belongs here: checking a member's counters after each turn. Never here: the limits (ReplicaLimits, LogOptions).
// Source: Architecture.md, "Invariants", 11.
//
// A byte counter that leaks would eventually reject every request, but runs are too short for the leak to reach a
// limit. The checks therefore also require an empty queue to report zero bytes.

@testable import Calls

@testable import Member
@testable import Storage

extension Invariants {
    func checkBounds(_ process: MemberProcess) {
        checkMemory(process)
        guard let found = excess(process.replica) ?? excess(process.store) else { return }
        world.fail("bounds", "\(process.node.name) has \(found)")
    }

    /// Fails if a member holds more than its memory budget allows.
    func checkMemory(_ process: MemberProcess) {
        guard let limits = world.setup.memoryLimits else { return }
        let budget = process.settings.memory
        let clients = process.clientMemory
        // Usage may exceed the capacity, because each event loop may have started one watch step and one list step when
        // memory ran out. A list step counts twice: it fills one part of the response and allocates the next.
        let excess =
            process.loops.count
            * (budget.watchStepBytes(loops: process.loops.count) + 2 * RangeLimits.partBytes)
        if clients.usedBytes > clients.capacity + excess {
            world.fail(
                "memory",
                "\(process.node.name) holds \(clients.usedBytes) bytes for clients, of \(clients.capacity)"
            )
        }
        // Allow for one batch sized for the largest limit in the cluster, because the leader may have built a batch
        // before it learned this member's limit.
        let batchBytes = MemoryBudget(limitBytes: Int(limits.upperBound)).batchPageBytes
        let versionBytes = process.store.pages.overlayBytes
        if versionBytes > budget.versionBytes + batchBytes / 4 * 5 {
            world.fail(
                "memory",
                "\(process.node.name) holds \(versionBytes) bytes of page versions, of \(budget.versionBytes)"
            )
        }
    }

    /// Describes the limit that a replica exceeds; nil if there is none.
    private func excess(_ replica: Replica) -> String? {
        let count = replica.backlog.count
        let bytes = replica.backlog.byteCount
        if count == 0, bytes != 0 { return "\(bytes) bytes of requests, but none is pending" }
        var countMax = ReplicaLimits.queuedRequestsMax + ReplicaLimits.highPriorityRequestsReserve
        let forwardedMax =
            ReplicaLimits.forwardedToAllMax + ReplicaLimits.forwardedHighPriorityReserve
        if replica.tip == nil {
            // Forwarded and postponed requests that no leader accepted return to the backlog, even if it is full.
            countMax += forwardedMax + ReplicaLimits.postponedRequestsMax
        } else if count > 1,
            bytes > ReplicaLimits.queuedBytesMax + ReplicaLimits.highPriorityBytesReserve
        {
            // A single request may exceed the byte limit.
            return "\(bytes) bytes of pending requests"
        }
        if count > countMax { return "\(count) pending requests" }
        if replica.forwarder.table.count > forwardedMax {
            return "\(replica.forwarder.table.count) forwarded requests"
        }
        let postponed = replica.leadership?.postponed.count ?? 0
        if postponed > ReplicaLimits.postponedRequestsMax {
            return "\(postponed) pending membership changes"
        }
        let batchesMax = max(
            ReplicaLimits.batchesInFlightHighLatencyMax, ReplicaLimits.batchesInFlightSoleVoterMax)
        guard replica.pipeline.count > batchesMax else { return nil }
        return "\(replica.pipeline.count) uncommitted batches"
    }

    /// Describes the limit that a store exceeds; nil if there is none.
    private func excess(_ store: OpenedStore) -> String? {
        let log = store.log
        let waiting = log.submitted.lastTicket.rawValue - log.submitted.savedTicket.rawValue
        if waiting == 0, log.submitted.bytes != 0 {
            return "\(log.submitted.bytes) bytes queued for the log, but all are persisted"
        }
        // A single log write may exceed the byte limit.
        if waiting > 1, log.submitted.bytes > log.options.queueBytesMax {
            return "\(log.submitted.bytes) bytes queued for the log"
        }
        let (cached, cachedMax) = store.pages.withLock {
            ($0.buffers.cachedCount, $0.buffers.cachedMax)
        }
        return cached > cachedMax ? "\(cached) pages in a cache limited to \(cachedMax)" : nil
    }
}
