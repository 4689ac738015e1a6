// Call+Keys.swift: what a call does with keys, leases and locks.
// Belongs here: reading requests and responses. Never here: whether the client is right (Checks/).

import Etcd

extension TxnRequest {
    /// A request of the KV service as a transaction; nil for other methods.
    init?(_ method: Method, _ message: [UInt8]) {
        let step: RequestOp?
        switch method {
        case .txn:
            self.init(valid: message)
            return
        case .range, .rangeStream: step = RangeRequest(valid: message).map { .range($0) }
        case .put: step = PutRequest(valid: message).map { .put($0) }
        case .deleteRange: step = DeleteRangeRequest(valid: message).map { .deleteRange($0) }
        default: step = nil
        }
        guard let step else { return nil }
        self = .with { $0.success = [step] }
    }

    /// The operations of both branches, and of nested transactions.
    var operations: [RequestOp] {
        (success + failure).flatMap { operation in
            if case .txn(let inner) = operation { inner.operations } else { [operation] }
        }
    }

    var puts: [PutRequest] {
        operations.compactMap { if case .put(let put) = $0 { put } else { nil } }
    }

    var writes: Bool { operations.contains { $0.isWrite } }
}

extension RequestOp {
    var isWrite: Bool {
        switch self {
        case .put, .deleteRange: true
        default: false
        }
    }

    var bounds: KeyBounds? {
        switch self {
        case .range(let request): KeyBounds(key: request.key, rangeEnd: request.rangeEnd)
        case .put(let request): KeyBounds(start: request.key, end: .single)
        case .deleteRange(let request): KeyBounds(key: request.key, rangeEnd: request.rangeEnd)
        case .txn, .none: nil
        }
    }
}

extension KeyBounds {
    /// Whether these are the same keys as `other`, or include its single key.
    func covers(_ other: KeyBounds) -> Bool {
        self == other || other.end == .single && contains(other.start)
    }

    /// The field `range_end` of a request for these keys.
    var rangeEnd: Bytes {
        switch end {
        case .single: []
        case .unbounded: [0]
        case .before(let key): key
        }
    }
}

/// A key with a lease, whose existence means that its owner holds a lock or waits for it.
struct LockKey {
    let key: Bytes
    let lease: Int64

    /// The prefix under which the candidates queue, in etcd's own recipes; nil for a lock that is a single key.
    var queue: [UInt8]? {
        let bytes = key.array
        let suffix = String(lease, radix: 16).utf8
        let isQueued = bytes.suffix(suffix.count).elementsEqual(suffix)
        return isQueued ? Array(bytes.dropLast(suffix.count)) : nil
    }
}

extension Call {
    /// The lock that the call requests, through the lock or election service or by creating a key with a lease.
    var lock: LockKey? {
        if method == .lock || method == .campaign, let request = LockRequest(valid: request) {
            let key = request.name.array + "/\(String(request.lease, radix: 16))".utf8
            return LockKey(key: Bytes(key), lease: request.lease)
        }
        guard let txn else { return nil }
        for case .put(let put) in txn.success where put.lease != 0 {
            let isAbsent = txn.compare.contains {
                $0.key == put.key && $0.result == .equal
                    && [.createRevision(0), .version(0), .modRevision(0), .none].contains(
                        $0.operand)
            }
            if isAbsent { return LockKey(key: put.key, lease: put.lease) }
        }
        return nil
    }

    /// The key that the call gives up through the lock or election service.
    var releasedKey: Bytes? {
        switch method {
        case .unlock: UnlockRequest(valid: request)?.key
        case .resign: ResignRequest(valid: request)?.leader?.key
        default: nil
        }
    }

    /// The keys that either branch may write; a deleted range counts as its first key.
    var writtenKeys: [Bytes] {
        txn?.operations.filter { $0.isWrite }.compactMap { $0.bounds?.start } ?? []
    }

    /// Whether the result of the write depends on the keys that it changes, so that it is not idempotent.
    var isConditional: Bool {
        writtenKeys.contains(where: compares) || txn?.puts.contains { $0.prevKV } == true
    }

    func compares(_ key: Bytes) -> Bool {
        txn?.compare.contains { KeyBounds(key: $0.key, rangeEnd: $0.rangeEnd).contains(key) }
            == true
    }

    /// Whether the call requires that a key is unchanged or absent.
    func swaps(_ key: Bytes) -> Bool {
        txn?.compare.contains {
            $0.key == key && $0.result == .equal && $0.target != .lease
                && ($0.target != .create || [.createRevision(0), .none].contains($0.operand))
        } == true
    }

    /// Whether the call requires that a key is unchanged since a revision that existed before the write.
    ///
    /// A higher bound also admits changes that the program cannot have seen.
    func boundsModRevision(of key: Bytes, writtenAt revision: Int64) -> Bool {
        txn?.compare.contains {
            guard case .modRevision(let bound) = $0.operand else { return false }
            return $0.key == key && $0.result == .less && $0.target == .mod && bound <= revision
        } == true
    }

    func deletes(_ key: Bytes) -> Bool {
        txn?.operations.contains {
            if case .deleteRange = $0 { $0.bounds?.contains(key) == true } else { false }
        } == true
    }

    /// The leases that the latest request renews or attaches keys to.
    var leases: [Int64] {
        if method == .leaseKeepAlive {
            return [LeaseKeepAliveRequest(valid: request)?.id].compactMap { $0 }
        }
        return (txn?.puts.map { $0.lease } ?? [lock?.lease ?? 0]).filter { $0 != 0 }
    }
}

/// The operations that a KV request executed, with their results.
struct Execution {
    let revision: Int64
    let succeeded: Bool
    private(set) var steps: [(request: RequestOp, response: ReceivedResponseOp)] = []

    var wrote: Bool { steps.contains { $0.request.isWrite } }

    func wrote(_ key: Bytes) -> Bool {
        steps.contains { $0.request.isWrite && $0.request.bounds?.contains(key) == true }
    }

    func read(_ key: Bytes) -> Bool {
        steps.contains { !$0.request.isWrite && $0.request.bounds?.contains(key) == true }
    }

    init?(_ call: Call, response: [UInt8]) {
        guard let txn = call.txn else { return nil }
        var result = ReceivedTxnResponse.empty
        switch call.method {
        case .txn: result = ReceivedTxnResponse(valid: response) ?? .empty
        case .range:
            let range = ReceivedRangeResponse(valid: response) ?? .empty
            result.sentHeader = range.sentHeader
            result.responses = [.range(range)]
        // The chunks of a streamed range are not decoded; the first chunk counts as a read of the whole range.
        case .rangeStream: result.responses = [.range(.empty)]
        default:
            result.sentHeader = ReceivedHeaderResponse(valid: response)?.sentHeader
            result.responses = [.none]
        }
        if call.method != .txn { result.succeeded = true }
        revision = result.sentHeader == nil ? .max : result.revision
        succeeded = result.succeeded
        add(txn, result)
    }

    private mutating func add(_ txn: TxnRequest, _ result: ReceivedTxnResponse) {
        for step in zip(result.succeeded ? txn.success : txn.failure, result.responses) {
            if case (.txn(let inner), .txn(let innerResult)) = step {
                add(inner, innerResult)
            } else {
                steps.append(step)
            }
        }
    }
}
