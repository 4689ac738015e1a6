// WriterIndex.swift: maps unique values to the calls that put them, and keys to the revisions of acknowledged puts.
// Belongs here: facts from the writes themselves. Never here: facts from reads and watches (GapEvidence.swift).
// Why: a unique value identifies its write even if the response was lost.

internal import BinarySearch

struct WriterIndex {
    private struct WrittenValue: Hashable {
        let key: Int
        let value: [UInt8]

        // Hash the bytes in bulk; `Array` would hash them one at a time.
        func hash(into hasher: inout Hasher) {
            hasher.combine(key)
            value.withUnsafeBytes { hasher.combine(bytes: $0) }
        }
    }

    /// For each value put by a call with an unknown outcome, that call's history index; -1 if the value is not unique.
    private var positions: [WrittenValue: Int] = [:]
    /// For each key, whether any put uses `ignoreValue`, which carries a value into a later revision.
    private var hasIgnoreValuePut: [Bool] = []
    /// For each key, the sorted revisions of its acknowledged puts.
    private var revisions: [[Int64]] = []

    init() {}

    init(history: History, keys: KeyTable) {
        hasIgnoreValuePut = Array(repeating: false, count: keys.keys.count)
        revisions = Array(repeating: [], count: keys.keys.count)
        for (position, operation) in history.operations.enumerated() {
            guard case .unknown = operation.outcome else { continue }
            Self.forEachPut(operation.request, nil) { put in
                guard let key = keys.number(of: put.key) else { return }
                let written = WrittenValue(key: key, value: put.value)
                positions[written] = positions[written] == nil ? position : -1
            }
        }
        for operation in history.operations {
            Self.forEachPut(operation.request, nil) { put in
                guard let key = keys.number(of: put.key) else { return }
                if put.ignoreValue { hasIgnoreValuePut[key] = true }
                let written = WrittenValue(key: key, value: put.value)
                if case .answered = operation.outcome, positions[written] != nil {
                    positions[written] = -1
                }
            }
            guard let completion = operation.completion else { continue }
            Self.forEachPut(operation.request, completion.response.body) { put in
                guard let key = keys.number(of: put.key) else { return }
                revisions[key].append(completion.response.revision)
            }
        }
        for key in revisions.indices { revisions[key].sort() }
    }

    /// The history index of the only call that can have put `item`, if that call's outcome is unknown.
    func writer(of item: KeyValue, at key: Int) -> Int? {
        // Version 1 cannot come from an `ignoreValue` put, which needs an existing key.
        guard !positions.isEmpty, !hasIgnoreValuePut[key] || item.version == 1,
            let position = positions[WrittenValue(key: key, value: item.value)], position >= 0
        else { return nil }
        return position
    }

    /// Counts the acknowledged puts of a key strictly between two revisions.
    func puts(of key: Int, after low: Int64, before high: Int64) -> Int {
        max(0, count(key, below: high) - count(key, below: low + 1))
    }

    private func count(_ key: Int, below revision: Int64) -> Int {
        revisions[key].indices.partitionPoint { revisions[key][$0] < revision }
    }

    /// Visits the puts of a request; given a response, only those of the branch taken.
    private static func forEachPut(
        _ request: Request, _ body: ResponseBody?, _ visit: (Put) -> Void
    ) {
        switch request {
        case .put(let put): visit(put)
        case .txn(let txn):
            var steps = txn.success + txn.failure
            var responses: [ResponseBody?] = steps.map { _ in nil }
            if case .txn(let succeeded, let nested)? = body {
                steps = succeeded ? txn.success : txn.failure
                responses = nested
            }
            for (step, response) in zip(steps, responses) {
                switch step {
                case .put(let put): visit(put)
                case .txn(let inner): forEachPut(.txn(inner), response, visit)
                case .range, .deleteRange: continue
                }
            }
        default: return
        }
    }
}
