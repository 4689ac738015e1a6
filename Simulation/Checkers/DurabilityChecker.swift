// DurabilityChecker.swift: checks that the members' final contents reflect every acknowledged write.
// Belongs here: the last acknowledged change of each key. Never here: the order of all calls.
// Why: this check is independent of `RevisionReplay`, so that a bug in the replay cannot hide a lost write.

/// Compares final contents with the last acknowledged write of each key.
package struct DurabilityChecker {
    /// The last acknowledged change of a key.
    private struct LastWrite {
        let revision: Int64
        let operation: Int
        /// Nil if the key was deleted or its value is unknown.
        let value: [UInt8]?
        let isDelete: Bool
        let lease: Int64
    }

    private let keys: KeyTable
    private var last: [LastWrite?]
    /// For each key, whether a call with an unknown outcome may have changed it.
    private var isUncertain: [Bool]
    private var newest: Int64 = 1

    package init(history: History) {
        keys = KeyTable(history: history)
        last = Array(repeating: nil, count: keys.keys.count)
        isUncertain = Array(repeating: false, count: keys.keys.count)
        for operation in history.operations {
            switch operation.outcome {
            case .answered(_, let response):
                newest = max(newest, response.revision)
                note(operation.request, response.body, response.revision, operation.number)
            case .unknown:
                for range in Footprint(operation.request, keys: keys).ranges {
                    for key in range { isUncertain[key] = true }
                }
            case .refused: continue
            }
        }
    }

    private mutating func note(
        _ request: Request, _ body: ResponseBody, _ revision: Int64, _ operation: Int
    ) {
        switch (request, body) {
        case (.put(let put), _):
            guard let key = keys.number(of: put.key) else { return }
            let value = put.ignoreValue ? nil : put.value
            // With `ignoreLease` the key may have any lease, which -1 stands for.
            let lease = put.ignoreLease ? -1 : put.lease
            set(
                key,
                LastWrite(
                    revision: revision, operation: operation, value: value, isDelete: false,
                    lease: lease))
        case (.deleteRange(let delete), .deleteRange(let deleted, _)):
            guard deleted > 0 else { return }
            for key in keys.numbers(in: delete.span) {
                set(
                    key,
                    LastWrite(
                        revision: revision, operation: operation, value: nil, isDelete: true,
                        lease: 0))
            }
        case (.txn(let txn), .txn(let succeeded, let responses)):
            for (step, response) in zip(succeeded ? txn.success : txn.failure, responses) {
                switch step {
                case .put(let put): note(.put(put), response, revision, operation)
                case .deleteRange(let delete):
                    note(.deleteRange(delete), response, revision, operation)
                case .txn(let inner): note(.txn(inner), response, revision, operation)
                case .range: continue
                }
            }
        default: return
        }
    }

    private mutating func set(_ key: Int, _ change: LastWrite) {
        if let old = last[key], old.revision > change.revision { return }
        last[key] = change
    }

    /// Reports acknowledged writes missing from a member's final content, and content that no write explains.
    package func check(_ content: FinalContent) -> [Violation] {
        var violations: [Violation] = []
        if content.revision < newest {
            violations.append(
                Violation(
                    .durability,
                    "member \(content.member) ends at revision \(content.revision), but"
                        + " \(newest) was acknowledged"))
        }
        var found = [KeyValue?](repeating: nil, count: keys.keys.count)
        for item in content.keyValues {
            guard let key = keys.number(of: item.key) else {
                violations.append(
                    Violation(
                        .durability,
                        "member \(content.member) has \(Describe.keyValue(item)), which no client wrote"
                    )
                )
                continue
            }
            found[key] = item
        }
        for key in found.indices {
            guard let problem = problem(key, found[key]) else { continue }
            violations.append(
                Violation(
                    .durability, operations: last[key].map { [$0.operation] } ?? [],
                    "member \(content.member): \(Describe.bytes(keys.keys[key])) \(problem)"))
        }
        return violations
    }

    private func problem(_ key: Int, _ found: KeyValue?) -> String? {
        guard let last = last[key] else {
            return found != nil && !isUncertain[key] ? "exists, but no put was acknowledged" : nil
        }
        let writer = "call \(last.operation) at revision \(last.revision)"
        guard let found else {
            if last.isDelete || isUncertain[key] || last.lease != 0 { return nil }
            return "is missing, but was written by \(writer)"
        }
        if found.modRevision < last.revision {
            return "has revision \(found.modRevision), but was changed by \(writer)"
        }
        if found.modRevision == last.revision {
            if last.isDelete { return "exists, but was deleted by \(writer)" }
            if let value = last.value, value != found.value {
                return
                    "is \(Describe.bytes(found.value)), but \(writer) put \(Describe.bytes(value))"
            }
            return nil
        }
        return isUncertain[key] ? nil : "has revision \(found.modRevision), later than \(writer)"
    }
}
