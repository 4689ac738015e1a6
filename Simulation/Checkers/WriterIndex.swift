// WriterIndex.swift: which call alone can have put a value, and which puts are known by their revision.
// Belongs here: what the calls themselves tell. Never here: what was seen (GapEvidence.swift).
// Why: clients that never put a value twice make lost answers easy to place.

/// The calls behind values and revisions.
struct WriterIndex {
    private struct WrittenValue: Hashable {
        let key: Int
        let value: [UInt8]

        // The bytes at once: those of an array would be hashed one by one.
        func hash(into hasher: inout Hasher) {
            hasher.combine(key)
            value.withUnsafeBytes { hasher.combine(bytes: $0) }
        }
    }

    /// The place of the one lost call that puts a value; -1 for several calls.
    private var positions: [WrittenValue: Int] = [:]
    /// Keys that somebody puts without a value: theirs outlive their revision.
    private var hasIgnoreValuePut: [Bool] = []
    /// By key, the revisions of answered puts, in order.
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
                if case .answered = operation.outcome, positions[written] != nil { positions[written] = -1 }
            }
            guard let completion = operation.completion else { continue }
            Self.forEachPut(operation.request, completion.response.body) { put in
                guard let key = keys.number(of: put.key) else { return }
                revisions[key].append(completion.response.revision)
            }
        }
        for key in revisions.indices { revisions[key].sort() }
    }

    /// The place of the lost call that alone can have put what was seen; nil if none can be told.
    func writer(of item: KeyValue, at key: Int) -> Int? {
        // A put that keeps the value is not the first of its key.
        guard !positions.isEmpty, !hasIgnoreValuePut[key] || item.version == 1,
            let position = positions[WrittenValue(key: key, value: item.value)], position >= 0
        else { return nil }
        return position
    }

    /// How many answered puts of a key have a revision between two others.
    func puts(of key: Int, after low: Int64, before high: Int64) -> Int {
        max(0, count(key, below: high) - count(key, below: low + 1))
    }

    private func count(_ key: Int, below revision: Int64) -> Int {
        var low = 0
        var high = revisions[key].count
        while low < high {
            let middle = (low + high) / 2
            if revisions[key][middle] < revision { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Goes through the puts of a call; with an answer, of the path that was taken.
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
