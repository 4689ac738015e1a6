// Replica+Refusal.swift: finds the limit for which the leader has refused a write, and the member that sets it.
// Belongs here: the mapping from errors to limits. Never here: enforcing them (Executor), reporting them (ShortageLog).
// Source: Memory.md, "Find the cause".

package import Calls
internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// The status for a request that the executor has just refused.
    ///
    /// - Parameter readWork: the request's share of `KeyReader.work`.
    func refusal(
        _ error: EtcdError, of request: ReplicaRequest, readWork: Int, on executor: Executor
    ) -> RPCStatus {
        var status = executor.status(of: error)
        switch (error, request.body) {
        case (.requestTooLarge, _) where executor.allowance.isSpent:
            status.limit = limit(.processorTime)
        case (.requestTooLarge, .txn) where readWork > RangeLimits.txnWorkMax:
            status.limit = limit(.reads)
        case (.requestTooLarge, _):
            status.limit = limit(.changes) { RequestLimits($0, changesMax: .max).deletedBytesMax }
        case (.responseTooLarge, _): status.limit = limit(.responseBytes) { $0.messageBytes }
        case (.tooManyRequests, .leaseGrant): status.limit = limit(.leases) { $0.leasesMax }
        case (.tooManyRequests, .alarm): status.limit = limit(.alarms)
        case (.tooManyRequests, _):
            let isFull = executor.auth.byteCount + request.cost > executor.batch.budget.authBytes
            status.limit = isFull ? limit(.authBytes) { $0.authBytes } : limit(.authCount)
        default: break
        }
        return status
    }

    /// The status for a request whose changes do not fit into a batch; call it before that batch is discarded.
    var oversizedBatchRefusal: RPCStatus {
        var status = EtcdError.requestTooLarge.status
        if pages.pendingBytes > resources.capacity.budget.batchPageBytes {
            status.limit = limit(.batchBytes) { $0.batchPageBytes }
        } else {
            // In the first format, a batch cannot be split into several entries.
            let bytesMax = pages.tipState.header.format > .plain ? Int.max : log.payloadBytesMax
            status.limit = limit(.batchBytes) { min($0.batchEntryBytes, bytesMax) }
        }
        return status
    }

    /// Attributes a limit to the smallest member if more memory would raise it, and otherwise to this leader.
    ///
    /// - Parameter value: the limit under a given budget.
    private func limit(
        _ kind: ExceededLimit.Kind, value: (MemoryBudget) -> Int = { _ in 0 }
    ) -> ExceededLimit {
        let capacity = resources.capacity
        guard value(capacity.budget) < value(MemoryBudget()) else {
            return ExceededLimit(kind, of: node.id.rawValue)
        }
        return ExceededLimit(
            kind, of: (capacity.smallestPeer ?? node.id).rawValue,
            memoryMebibytes: UInt32(capacity.budget.limitBytes >> 20))
    }
}

extension ExceededLimit {
    /// The limit behind an error that has only one cause outside the executor; nil for other errors.
    package init?(impliedBy status: RPCStatus, of member: UInt64 = 0) {
        switch EtcdError(rawValue: status.message) {
        case .tooManyRequests: self.init(.requestQueue, of: member)
        case .responseDropped: self.init(.responseQueue, of: member)
        case .requestTooLarge: self.init(.requestBytes, of: member)
        case .responseTooLarge: self.init(.responseBytes, of: member)
        default: return nil
        }
    }
}
