// KVValidation.swift: stateless validation of KV requests.
// Belongs here: checks an event loop makes before a request is queued. Never here: checks against state (Executor).
// Source: Rules.md R1, R12, P4, P6, T5-T7, W22 (KeyBounds is the only interpretation of range_end).

/// The key range that a request's key and range_end denote (R1, W22).
package struct KeyBounds: Hashable, Sendable {
    package enum End: Hashable, Sendable {
        case single
        case unbounded
        case before(Bytes)
    }

    package let start: Bytes
    package let end: End

    package init(start: Bytes, end: End) {
        self.start = start
        self.end = end
    }

    package init(key: Bytes, rangeEnd: Bytes) {
        start = key
        if rangeEnd.isEmpty {
            end = .single
        } else if rangeEnd.count == 1, rangeEnd[0] == 0 {
            end = .unbounded
        } else {
            end = .before(rangeEnd)
        }
    }

    package func contains(_ key: Bytes) -> Bool {
        switch end {
        case .single: key == start
        case .unbounded: !(key < start)
        case .before(let end): !(key < start) && key < end
        }
    }
}

extension RangeRequest {
    package var bounds: KeyBounds { KeyBounds(key: key, rangeEnd: rangeEnd) }

    package func validate() throws(EtcdError) {
        guard !key.isEmpty else { throw .emptyKey }
        // An unknown sort target is an error, but an unknown sort order is treated as NONE (`isInKeyOrder`).
        guard (0...4).contains(sortTarget.rawValue) else { throw .invalidSortOption }
    }
}

extension PutRequest {
    package func validate() throws(EtcdError) {
        guard !key.isEmpty else { throw .emptyKey }
        guard !ignoreValue || value.isEmpty else { throw .valueProvided }
        guard !ignoreLease || lease == 0 else { throw .leaseProvided }
    }
}

extension DeleteRangeRequest {
    package var bounds: KeyBounds { KeyBounds(key: key, rangeEnd: rangeEnd) }

    package func validate() throws(EtcdError) {
        guard !key.isEmpty else { throw .emptyKey }
    }
}

extension TxnRequest {
    /// Whether both branches contain only range operations (T4).
    package var isReadOnly: Bool {
        for operation in success + failure {
            guard case .range = operation else { return false }
        }
        return true
    }

    /// Whether a read-only transaction may be served from local state (T4).
    package var isSerializable: Bool {
        for operation in success + failure {
            guard case .range(let range) = operation, range.serializable else { return false }
        }
        return true
    }

    /// Validates the operation counts, each operation, and the absence of duplicate keys (T5-T7).
    ///
    /// - Parameter operationsMax: `--max-txn-ops`.
    package func validate(operationsMax: Int) throws(EtcdError) {
        try validateShape(operationsLeft: operationsMax)
        _ = try TouchedKeys(of: success)
        _ = try TouchedKeys(of: failure)
    }

    private func validateShape(operationsLeft: Int) throws(EtcdError) {
        let widest = max(compare.count, success.count, failure.count)
        guard widest <= operationsLeft else { throw .tooManyOperations }
        for item in compare where item.key.isEmpty { throw .emptyKey }
        for operation in success + failure {
            switch operation {
            case .none: throw .keyNotFound
            case .range(let request): try request.validate()
            case .put(let request): try request.validate()
            case .deleteRange(let request): try request.validate()
            case .txn(let nested):
                try nested.validateShape(operationsLeft: operationsLeft - widest)
            }
        }
    }
}

/// The keys that one branch of a transaction puts and deletes; duplicates are refused during collection (T5).
///
/// The smaller set is always merged into the larger, which keeps the cost near-linear for any nesting.
private struct TouchedKeys {
    private var puts: Set<Bytes> = []
    private var deletes = GrowingRanges()

    package init(of operations: [RequestOp]) throws(EtcdError) {
        deletes.add(
            KeyRanges(
                operations.compactMap { operation in
                    guard case .deleteRange(let request) = operation else { return nil }
                    // etcd ignores deletions with range_end "\0" when checking overlaps; clients may rely on that (T5).
                    return request.bounds.end == .unbounded ? nil : request.bounds
                }))
        for case .txn(let nested) in operations {
            var nestedKeys = try TouchedKeys(of: nested.success)
            // Both branches of one nested transaction may put the same key: only one of them runs.
            nestedKeys.add(try TouchedKeys(of: nested.failure))
            guard puts.isDisjoint(with: nestedKeys.puts), !deletes.containsAny(of: nestedKeys.puts)
            else {
                throw .duplicateKey
            }
            add(nestedKeys)
        }
        for case .put(let request) in operations {
            #if SIMULATION
                if ServerBug.twoPutsRefused.isPlanted, !puts.isEmpty { throw .duplicateKey }
            #endif
            guard puts.insert(request.key).inserted, !deletes.contains(request.key) else {
                throw .duplicateKey
            }
        }
    }

    private mutating func add(_ other: consuming TouchedKeys) {
        if puts.count < other.puts.count { swap(&puts, &other.puts) }
        puts.formUnion(other.puts)
        deletes.add(other.deletes)
    }
}

/// A set of key ranges that supports interleaved insertions and lookups.
private struct GrowingRanges {
    // Each part has at least twice as many ranges as the next, so parts are few and each range is rarely merged.
    private var parts: [KeyRanges] = []

    package mutating func add(_ ranges: KeyRanges) {
        guard !ranges.isEmpty else { return }
        var merged = ranges
        while let last = parts.last, last.count < 2 * merged.count {
            merged.formUnion(parts.removeLast())
        }
        parts.append(merged)
    }

    package mutating func add(_ other: consuming GrowingRanges) {
        if (parts.first?.count ?? 0) < (other.parts.first?.count ?? 0) {
            swap(&parts, &other.parts)
        }
        for part in other.parts { add(part) }
    }

    package func contains(_ key: Bytes) -> Bool {
        parts.contains { $0.covers(KeyBounds(start: key, end: .single)) }
    }

    package func containsAny(of keys: Set<Bytes>) -> Bool {
        !parts.isEmpty && keys.contains(where: contains)
    }
}
