// Executor+Txn.swift: executes transactions; all checks come first, because one request cannot be rolled back alone.
// Belongs here: running the operations of the chosen branch. Never here: choosing the branch (TxnView.swift).
// Source: Rules.md T1-T3, T11, T13, T14, G6.

internal import Etcd
internal import Storage

extension Executor {
    func txn(_ request: TxnRequest) throws(RequestFailure) -> [UInt8] {
        try refuseIfCorrupt()
        let cost = Executor.cost(of: request)
        // Kubernetes must write its compaction key before it can compact, so that write is exempt from the quota.
        if cost > 0, !request.writesOnlyCompactionKey { try admit(cost: cost) }
        let view = currentView
        let path = try view.path(of: request)
        try view.check(request, path) { leases[$0] != nil }
        if quotas.hasRules { try admitByRules(request, path) }
        let operationCount = (path.succeeded ? request.success : request.failure).count
        var responses = DeferredLengths(
            capacity: Executor.responseBytesExpected * operationCount, messages: 2 * operationCount)
        let before = batch.operationCount
        // Use a new view with its own read budget, so that the checks above do not use up the budget for execution.
        try run(request, path, currentView, into: &responses)
        batch.countTxn(since: before)
        // The transaction's revision is known only after it has run.
        let responseHeader = header(revision: visibleRevision)
        return responses.take { $0.beginTxnResponse(responseHeader, succeeded: path.succeeded) }
    }

    /// A view of the tip with a fresh read budget.
    private var currentView: TxnView {
        TxnView(
            reader: keys.reader, revision: keys.revision, compacted: compacted,
            responseBytesMax: limits.responseBytesMax, allowance: allowance,
            sendHeartbeats: sendHeartbeatsIfDue)
    }

    /// Returns the bytes that the larger branch counts against the quota; 0 if neither branch has a put (T14).
    private static func cost(of txn: TxnRequest) -> Int64 {
        func total(_ operations: [RequestOp]) -> Int64 {
            operations.reduce(0) { sum, operation in
                switch operation {
                case .put(let request): sum + cost(of: request)
                case .txn(let nested): sum + cost(of: nested)
                case .range, .deleteRange, .none: sum
                }
            }
        }
        return max(total(txn.success), total(txn.failure))
    }

    private func run(
        _ txn: TxnRequest, _ path: TxnPath, _ view: TxnView, into responses: inout DeferredLengths
    ) throws(RequestFailure) {
        var nested = path.nested.makeIterator()
        for operation in path.succeeded ? txn.success : txn.failure {
            guard responses.count <= limits.responseBytesMax else {
                throw .refused(.responseTooLarge)
            }
            switch operation {
            case .range(let request):
                try view.checkReadBudget()
                let bytes = try range(request, view, responseBytes: responses.count)
                batch.countRange()
                responses.responseOp(.range, encoded: bytes)
            case .put(let request):
                try allowance.check()
                responses.openResponseOp(.put)
                try put(
                    request, header: .inTxn(revision: keys.nextRevision), into: &responses.content)
                #if SIMULATION
                    if ServerBug.txnInTwoRevisions.isPlanted { keys.finishRequest() }
                #endif
                responses.closeResponseOp()
            case .deleteRange(let request):
                try request.rangeEnd.isEmpty ? allowance.admitOperation() : allowance.admitScan()
                responses.openResponseOp(.deleteRange)
                try deleteRange(request, into: &responses.content) { .inTxn(revision: $0) }
                responses.closeResponseOp()
            case .txn(let inner):
                guard let innerPath = nested.next() else {
                    preconditionFailure("a nested transaction has no path")
                }
                responses.openResponseOp(.txn)
                responses.content.beginTxnResponse(.empty, succeeded: innerPath.succeeded)
                try run(inner, innerPath, view, into: &responses)
                responses.closeResponseOp()
            case .none:
                preconditionFailure("an empty operation passed validation")
            }
        }
    }

    private func range(
        _ request: RangeRequest, _ view: TxnView, responseBytes: Int
    ) throws(RequestFailure) -> [UInt8] {
        try RangeOperation.inTxn(
            request, in: view, headerRevision: visibleRevision,
            newest: keys.hasChanges ? nil : keys.revision, responseBytes: responseBytes)
    }
}

extension TxnRequest {
    /// Whether the transaction can change only the key that Kubernetes API servers use to coordinate compaction.
    ///
    /// An API server compacts only after writing this key. If NOSPACE blocked that write, the space would never be
    /// reclaimed (etcd-io/etcd#14595).
    package var writesOnlyCompactionKey: Bool {
        success.allSatisfy(\.writesOnlyCompactionKey)
            && failure.allSatisfy(\.writesOnlyCompactionKey)
    }
}

extension RequestOp {
    fileprivate var writesOnlyCompactionKey: Bool {
        switch self {
        case .put(let request): request.isCompactionMark
        case .range: true
        case .deleteRange, .txn, .none: false
        }
    }
}

extension PutRequest {
    /// Whether this is an API server's record of the revision that it is about to compact.
    var isCompactionMark: Bool {
        key == Self.compactionKey && lease == 0 && value.count <= Self.revisionTextBytesMax
    }

    private static let compactionKey: Bytes = "compact_rev_key"
    /// An upper bound on the length of a revision in decimal.
    private static let revisionTextBytesMax = 32
}
