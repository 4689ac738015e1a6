// TxnView.swift: the reading half of a transaction: compares, the path taken, checks before the first write.
// Belongs here: what needs only a reader. Never here: writes (Executor+Txn.swift).
// Source: Rules.md T1, T8-T11. All compares, nested ones too, see the state before the transaction.

package import Etcd
package import Storage

/// The branch that a transaction takes, and the branches of the transactions nested in it.
package struct TxnPath: Equatable, Sendable {
    package let succeeded: Bool
    /// One path for each nested transaction in the chosen branch, in order.
    let nested: [TxnPath]
}

/// A read-only view of the store for one transaction.
package struct TxnView {
    let reader: KeyReader
    /// The store's revision before the transaction.
    package let revision: Int64
    /// The compacted revision; -1 if never compacted (Rules.md C2).
    let compacted: Int64
    /// Called repeatedly while the transaction reads, so that a leader keeps sending heartbeats.
    let sendHeartbeats: () -> Void
    let responseBytesMax: Int
    /// The value of `reader.work` at which the transaction's read budget is exhausted.
    private let workMax: Int
    let allowance: ProcessorAllowance

    package init(
        reader: KeyReader, revision: Int64, compacted: Int64,
        responseBytesMax: Int = RangeLimits.unsplitResponseBytesMax,
        allowance: ProcessorAllowance = ProcessorAllowance(),
        sendHeartbeats: @escaping () -> Void = {}
    ) {
        self.allowance = allowance
        self.responseBytesMax = responseBytesMax
        self.reader = reader
        self.revision = revision
        self.compacted = compacted
        self.sendHeartbeats = sendHeartbeats
        workMax = reader.work + RangeLimits.txnWorkMax
    }

    /// Refuses the transaction once its read budget or processor time is used up, because other requests wait for it.
    package func checkReadBudget() throws(RequestFailure) {
        sendHeartbeats()
        guard reader.work <= workMax else { throw .refused(.requestTooLarge) }
        try allowance.admitOperation()
    }

    /// Returns whether a scan may continue; if not, the next `checkReadBudget` refuses the transaction.
    private func mayContinue() -> Bool {
        sendHeartbeats()
        allowance.readClock()
        return reader.work <= workMax && !allowance.isSpent
    }

    /// Evaluates the compares of a transaction, and of the transactions nested in the chosen branch.
    package func path(of txn: TxnRequest) throws(RequestFailure) -> TxnPath {
        var succeeded = true
        for compare in txn.compare where succeeded {
            succeeded = try holds(compare)
        }
        var nested: [TxnPath] = []
        for case .txn(let inner) in succeeded ? txn.success : txn.failure {
            nested.append(try path(of: inner))
        }
        return TxnPath(succeeded: succeeded, nested: nested)
    }

    private func holds(_ compare: Compare) throws(RequestFailure) -> Bool {
        let bounds = KeyBounds(key: compare.key, rangeEnd: compare.rangeEnd)
        let wantsValue = compare.target == .value
        if !compare.rangeEnd.isEmpty { try allowance.admitScan() }
        let result = try storing { () throws(StorageError) -> (any: Bool, all: Bool) in
            let cursor = try RangeCursor.make(
                reader: reader, bounds: bounds, at: nil, values: wantsValue ? .full : .none)
            defer { cursor.close() }
            var hasKeys = false
            while try cursor.next(while: mayContinue) {
                hasKeys = true
                let passes = try cursor.withValue { compare.passes(cursor.record, value: $0) }
                guard passes else { return (true, false) }
            }
            return (hasKeys, true)
        }
        try checkReadBudget()
        if result.any { return result.all }
        // A value compare on a missing key always fails, even against the empty value (T8).
        return !wantsValue && compare.passesOnMissingKey
    }

    /// Checks the operations of the path taken, before anything is written (T11).
    package func check(
        _ txn: TxnRequest, _ path: TxnPath, leaseExists: (Int64) -> Bool
    ) throws(RequestFailure) {
        var deletedFrom: Bytes?
        try checkPuts(txn, path, &deletedFrom, leaseExists: leaseExists)
        var lists = RangeSizeEstimate()
        try checkRanges(txn, path, &lists)
    }

    // Checks that the keys and leases that the puts depend on exist. `deletedFrom` is the lowest start key of the
    // earlier deletions without an upper bound. Bounded deletions need no check here, because validation has already
    // refused any transaction that puts a key inside their range (Rules.md T5).
    private func checkPuts(
        _ txn: TxnRequest, _ path: TxnPath, _ deletedFrom: inout Bytes?,
        leaseExists: (Int64) -> Bool
    ) throws(RequestFailure) {
        var nested = path.nested.makeIterator()
        for operation in path.succeeded ? txn.success : txn.failure {
            switch operation {
            case .put(let request):
                if request.ignoreValue || request.ignoreLease {
                    try allowance.admitOperation()
                    let record = try storing { () throws(StorageError) in
                        try request.key.withUnsafeBytes { (key) throws(StorageError) in
                            try reader.record(of: key)
                        }
                    }
                    let survives = deletedFrom.map { request.key < $0 } ?? true
                    guard record?.isLive == true, survives else { throw .refused(.keyNotFound) }
                }
                guard request.lease == 0 || leaseExists(request.lease) else {
                    throw .refused(.leaseNotFound)
                }
            case .txn(let inner):
                guard let innerPath = nested.next() else {
                    preconditionFailure("a nested transaction has no path")
                }
                try checkPuts(inner, innerPath, &deletedFrom, leaseExists: leaseExists)
            case .deleteRange(let request):
                guard request.bounds.end == .unbounded else { break }
                deletedFrom = min(deletedFrom ?? request.key, request.key)
            case .range, .none: break
            }
        }
    }

    /// The response size of the ranges that follow a put, measured before anything is written.
    ///
    /// One request cannot be rolled back alone, so refusing an oversized response after the put would fail the batch.
    private struct RangeSizeEstimate {
        var bytes = 0
        var hasPut = false
        /// Ranges after a deletion are not measured, because the measurement would include the deleted keys.
        var hasDeleted = false
    }

    // Checks the revision and the size of each range. Unlike outside a transaction, a negative revision is refused as
    // compacted. The exception is -1 on a store that was never compacted, which reads the newest revision.
    private func checkRanges(
        _ txn: TxnRequest, _ path: TxnPath, _ lists: inout RangeSizeEstimate
    ) throws(RequestFailure) {
        var nested = path.nested.makeIterator()
        for operation in path.succeeded ? txn.success : txn.failure {
            switch operation {
            case .range(let request):
                guard request.revision <= revision else { throw .refused(.futureRevision) }
                var isAvailable = request.revision == 0 || request.revision >= compacted
                #if SIMULATION
                    if ServerBug.txnReadsCompacted.isPlanted { isAvailable = true }
                #endif
                guard isAvailable else { throw .refused(.compacted) }
                guard lists.hasPut, !lists.hasDeleted else { break }
                try checkReadBudget()
                lists.bytes += try resultBytes(request)
                // Check the read budget again: running out of it during execution, after the put, would fail the batch.
                try checkReadBudget()
                guard lists.bytes <= responseBytesMax else {
                    throw .refused(.responseTooLarge)
                }
            case .txn(let inner):
                guard let innerPath = nested.next() else {
                    preconditionFailure("a nested transaction has no path")
                }
                try checkRanges(inner, innerPath, &lists)
            case .put: lists.hasPut = true
            case .deleteRange: lists.hasDeleted = true
            case .none: break
            }
        }
    }

    /// Returns the size of a range's result before the transaction, or 0 if measuring it is costly or unnecessary.
    private func resultBytes(_ request: RangeRequest) throws(RequestFailure) -> Int {
        // Measure a single key only at an explicit revision, because its history may use up the read budget.
        guard !request.rangeEnd.isEmpty || request.revision > 0, request.isPlain, !request.countOnly
        else { return 0 }
        try allowance.admitScan()
        // Revision -1 gets here on a store that was never compacted (C2), and then means the newest revision.
        let isNewest = request.revision <= 0 || request.revision == revision
        return try storing { () throws(StorageError) in
            let cursor = try RangeCursor.make(
                reader: reader, bounds: request.bounds, at: isNewest ? nil : request.revision,
                values: request.keysOnly ? .none : .length)
            defer { cursor.close() }
            var bytes = 0
            var rows = 0
            let rowsMax = request.limit > 0 ? Int(request.limit) : .max
            while rows < rowsMax, bytes <= responseBytesMax,
                try cursor.next(while: mayContinue)
            {
                rows += 1
                bytes += cursor.key.count + cursor.valueCount
            }
            return bytes
        }
    }
}

extension Compare {
    // Compares the stored field (left side) with the operand; an operand of the wrong type counts as zero (T9).
    fileprivate func passes(_ record: KeyRecord, value: UnsafeRawBufferPointer) -> Bool {
        switch target {
        case .version:
            if case .version(let given) = operand { return evaluate(record.version, given) }
            return evaluate(record.version, 0)
        case .create:
            if case .createRevision(let given) = operand {
                return evaluate(record.createRevision, given)
            }
            return evaluate(record.createRevision, 0)
        case .mod:
            if case .modRevision(let given) = operand {
                return evaluate(record.revision.main, given)
            }
            return evaluate(record.revision.main, 0)
        case .lease:
            if case .lease(let given) = operand { return evaluate(record.lease, given) }
            return evaluate(record.lease, 0)
        case .value:
            guard case .value(let given) = operand else { return evaluate(value.count, 0) }
            return evaluate(given.withUnsafeBytes { Bytes.order(value, $0) }, 0)
        default: return evaluate(0, 0)
        }
    }

    fileprivate var passesOnMissingKey: Bool {
        passes(
            .missing,
            value: UnsafeRawBufferPointer(start: nil, count: 0))
    }

    private func evaluate<Value: Comparable>(_ stored: Value, _ given: Value) -> Bool {
        #if SIMULATION
            if ServerBug.compareOff.isPlanted, result == .greater { return stored >= given }
        #endif
        return switch result {
        case .equal: stored == given
        case .notEqual: stored != given
        case .greater: stored > given
        case .less: stored < given
        default: true
        }
    }
}
