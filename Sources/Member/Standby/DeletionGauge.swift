// DeletionGauge.swift: finds out before a request is relayed whether the standby could apply its deletions.
// Belongs here: counting the keys. Never here: the limits of an ordinary request (RequestLimits.swift).
// A revision is applied whole or not at all, so one that is too large would block every later write.

internal import Etcd
package import Storage

/// The keys and bytes that one request may still delete.
package struct DeletionGauge {
    private var keyCount: Int
    private var byteCount: Int

    /// Allows half of an ordinary request's limits, because it can neither try the deletion nor see the newest keys.
    package init(_ budget: MemoryBudget) {
        let limits = RequestLimits(budget, changesMax: .max)
        keyCount = limits.deletionsMax / 2
        byteCount = limits.deletedBytesMax / 2
    }

    private var fits: Bool { keyCount >= 0 && byteCount >= 0 }

    /// Whether a request fits; a transaction counts with both branches.
    package func admits(_ body: ReplicaRequest.Body, in keys: KeyReader) throws(StorageError)
        -> Bool
    {
        var gauge = self
        switch body {
        case .deleteRange(let request): try gauge.charge([.deleteRange(request)], keys)
        case .txn(let request): try gauge.charge([.txn(request)], keys)
        case .leaseRevoke(let request): return try size(ofLease: request.id, in: keys) != nil
        default: break
        }
        return gauge.fits
    }

    /// The number of a lease's keys; nil if their deletion would not fit.
    package func size(ofLease id: Int64, in keys: KeyReader) throws(StorageError) -> Int? {
        var gauge = self
        try keys.forEachKey(ofLease: id, limit: keyCount + 1) { key, _ in gauge.charge(key) }
        return gauge.fits ? keyCount - gauge.keyCount : nil
    }

    private mutating func charge(_ key: UnsafeRawBufferPointer) {
        keyCount = keyCount - 1
        byteCount = byteCount - key.count - RequestLimits.rowBytes
    }

    private mutating func charge(_ operations: [RequestOp], _ keys: KeyReader) throws(StorageError)
    {
        for operation in operations {
            switch operation {
            case .deleteRange(let request) where !request.rangeEnd.isEmpty:
                let cursor = try RangeCursor.make(
                    reader: keys, bounds: request.bounds, at: nil, values: .none)
                defer { cursor.close() }
                while fits, try cursor.next() { charge(cursor.key) }
            case .txn(let request):
                try charge(request.success, keys)
                try charge(request.failure, keys)
            default: break
            }
        }
    }
}
