// RequestForm.swift: properties of a request that do not depend on the store.
// Belongs here: validity, resource needs. Never here: whether a rejection was justified (RefusalChecker.swift).
// Source: Rules.md R1, P4, L1, T5 to T7, T14. The limits here are stricter than etcd's, so the checker accepts the
// rejection of a borderline request.

extension Request {
    /// A transaction with at most this many comparisons and operations is never too large (Rules.md T6).
    private static let stepsMax = 128
    /// The maximum TTL that a client may request.
    private static let leaseSecondsMax: Int64 = 9_000_000_000

    /// Whether the request may need a log entry.
    var isLogged: Bool {
        switch self {
        case .range, .leaseKeepAlive, .leaseTimeToLive: false
        case .put, .deleteRange, .txn, .compact, .leaseGrant, .leaseRevoke: true
        }
    }

    /// Whether the request is rejected when the store is out of space.
    var needsSpace: Bool {
        switch self {
        case .put, .leaseGrant: true
        case .txn(let txn): !(txn.success + txn.failure).puts.isEmpty
        case .range, .deleteRange, .compact, .leaseRevoke, .leaseKeepAlive, .leaseTimeToLive: false
        }
    }

    /// Whether the request may put a key with this prefix.
    func putsKey(under prefix: [UInt8]) -> Bool {
        switch self {
        case .put(let put): put.key.starts(with: prefix)
        case .txn(let txn): (txn.success + txn.failure).puts.contains { $0.starts(with: prefix) }
        default: false
        }
    }

    var isMalformed: Bool {
        switch self {
        case .put(let put): TxnStep.put(put).isMalformed
        case .range(let read): TxnStep.range(read).isMalformed
        case .deleteRange(let removal): TxnStep.deleteRange(removal).isMalformed
        case .txn(let txn): txn.size > Self.stepsMax || TxnStep.txn(txn).isMalformed
        case .leaseGrant(_, let ttl): ttl > Self.leaseSecondsMax
        case .compact, .leaseRevoke, .leaseKeepAlive, .leaseTimeToLive: false
        }
    }
}

extension Txn {
    /// The number of comparisons and operations, including those of nested transactions.
    fileprivate var size: Int {
        (success + failure).reduce(compares.count) { sum, step in
            guard case .txn(let inner) = step else { return sum + 1 }
            return sum + 1 + inner.size
        }
    }
}

extension TxnStep {
    fileprivate var isMalformed: Bool {
        switch self {
        case .put(let put):
            put.key.isEmpty || put.ignoreValue && !put.value.isEmpty
                || put.ignoreLease && put.lease != 0
        case .range(let read): read.span.key.isEmpty
        case .deleteRange(let removal): removal.span.key.isEmpty
        case .txn(let txn):
            txn.compares.contains { $0.span.key.isEmpty }
                || (txn.success + txn.failure).contains { $0.isMalformed }
                || txn.success.namesKeyTwice || txn.failure.namesKeyTwice
        }
    }
}

extension [TxnStep] {
    /// The keys that are put, including in both branches of nested transactions.
    fileprivate var puts: [[UInt8]] {
        flatMap { step -> [[UInt8]] in
            switch step {
            case .put(let put): [put.key]
            case .txn(let inner): (inner.success + inner.failure).puts
            case .range, .deleteRange: []
            }
        }
    }

    /// The spans that are deleted, including in both branches of nested transactions.
    private var removals: [KeySpan] {
        flatMap { step -> [KeySpan] in
            switch step {
            case .deleteRange(let removal): [removal.span]
            case .txn(let inner): (inner.success + inner.failure).removals
            case .put, .range: []
            }
        }
    }

    /// Whether a key is put twice, or put and deleted.
    fileprivate var namesKeyTwice: Bool {
        let keys = puts
        return Set(keys).count < keys.count
            || removals.contains { span in keys.contains { span.contains($0) } }
    }
}
