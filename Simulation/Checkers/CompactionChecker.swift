// CompactionChecker.swift: checks historical reads, compactions, and their revision errors.
// Belongs here: bounds on the compacted revision over time. Never here: the results of reads (RevisionReplay.swift).
// Source: Rules.md R8, T11, C1 to C3.

internal import BinarySearch

/// Records which compactions had begun or completed at each time.
package struct CompactionTimes: Sendable {
    /// Running maximums of the compacted revision, by response time (`done`) and by invocation time (`begun`).
    private let done: [(at: UInt64, revision: Int64)]
    private let begun: [(at: UInt64, revision: Int64)]
    private let firstBegun: [Int64: UInt64]

    /// Indexes a history, in which automatic compactions must appear as calls with unknown outcomes.
    package init(history: History) {
        var done: [(at: UInt64, revision: Int64)] = []
        var begun: [(at: UInt64, revision: Int64)] = []
        var first: [Int64: UInt64] = [:]
        for operation in history.operations {
            guard case .compact(let revision) = operation.request else { continue }
            if case .refused = operation.outcome { continue }
            begun.append((operation.invoked, revision))
            first[revision] = min(first[revision] ?? .max, operation.invoked)
            if let completion = operation.completion { done.append((completion.at, revision)) }
        }
        self.done = Self.runningMaximum(done)
        self.begun = Self.runningMaximum(begun)
        firstBegun = first
    }

    private static func runningMaximum(
        _ all: [(at: UInt64, revision: Int64)]
    ) -> [(at: UInt64, revision: Int64)] {
        var kept: [(at: UInt64, revision: Int64)] = []
        for item in all.sorted(by: { $0 < $1 }) where item.revision > kept.last?.revision ?? .min {
            kept.append(item)
        }
        return kept
    }

    /// A lower bound on the compacted revision at `time`; nil if no compaction had completed.
    package func done(before time: UInt64) -> Int64? {
        let count = done.indices.partitionPoint { done[$0].at < time }
        return count > 0 ? done[count - 1].revision : nil
    }

    /// An upper bound on the compacted revision at `time`; nil if no compaction had begun.
    package func begun(by time: UInt64) -> Int64? {
        let count = begun.indices.partitionPoint { begun[$0].at <= time }
        return count > 0 ? begun[count - 1].revision : nil
    }

    /// Whether a compaction at exactly `revision` had been requested by `time`.
    package func wasBegun(_ revision: Int64, by time: UInt64) -> Bool {
        (firstBegun[revision] ?? .max) <= time
    }
}

/// Checks every response that depends on the compacted revision.
package struct CompactionChecker {
    private let history: History
    private let knowledge: RevisionKnowledge
    private let times: CompactionTimes

    package init(_ linearization: Linearization) {
        history = linearization.history
        knowledge = linearization.knowledge
        times = CompactionTimes(history: history)
    }

    /// Returns all violations, in history order.
    package func check() -> [Violation] {
        history.operations.compactMap { operation in
            switch operation.outcome {
            case .answered(_, let response): checkResponse(operation, response)
            case .refused(let time, let refusal): checkRefusal(operation, refusal, at: time)
            case .unknown: nil
            }
        }
    }

    private func checkResponse(_ operation: Operation, _ response: Response) -> Violation? {
        switch operation.request {
        case .compact(let revision):
            if revision > response.revision {
                return violation(
                    operation,
                    "succeeded, but the store is at"
                        + " \(response.revision)")
            }
            guard let done = times.done(before: operation.invoked), done >= revision else {
                return nil
            }
            return violation(operation, "succeeded, but \(done) was already compacted")
        case .range, .txn:
            guard operation.isLinearizable, let done = times.done(before: operation.invoked),
                let old = Self.historicalReads(operation.request, response.body).first(where: {
                    $0 < done
                }
                )
            else { return nil }
            return violation(operation, "read revision \(old), but \(done) was already compacted")
        case .put, .deleteRange, .leaseGrant, .leaseRevoke, .leaseKeepAlive, .leaseTimeToLive:
            return nil
        }
    }

    private func checkRefusal(
        _ operation: Operation, _ refusal: Refusal, at time: UInt64
    ) -> Violation? {
        let requestedRevisions = Self.historicalReads(operation.request, nil)
        switch refusal {
        case .compacted:
            let begun = times.begun(by: time)
            if case .compact(let revision) = operation.request {
                if let begun, revision <= begun { return nil }
            } else if let begun, requestedRevisions.contains(where: { $0 < begun }) {
                return nil
            }
            return violation(
                operation,
                "was rejected as compacted, but"
                    + (begun.map { " at most \($0) was" } ?? " nothing was"))
        case .futureRevision:
            guard operation.isLinearizable else { return nil }
            let known = knowledge.newest(before: operation.invoked)?.revision ?? 1
            if case .compact(let revision) = operation.request, revision > known { return nil }
            // A transaction's reads precede its own revision, so even the current revision plus one is in the future.
            if requestedRevisions.contains(where: { $0 > known }) { return nil }
            return violation(
                operation, "was rejected as a future revision, but \(known) was reached")
        case .leaseNotFound, .leaseExists, .keyNotFound, .other: return nil
        }
    }

    /// The explicit revisions that a request reads at.
    ///
    /// Given a response, only the branch that was taken counts, and nested transactions are skipped.
    private static func historicalReads(_ request: Request, _ body: ResponseBody?) -> [Int64] {
        switch request {
        case .range(let read): read.revision > 0 ? [read.revision] : []
        case .txn(let txn): historicalReads(txn, body)
        default: []
        }
    }

    private static func historicalReads(_ txn: Txn, _ body: ResponseBody?) -> [Int64] {
        var steps = txn.success + txn.failure
        if case .txn(let succeeded, _)? = body { steps = succeeded ? txn.success : txn.failure }
        return steps.flatMap { step -> [Int64] in
            switch step {
            case .range(let read): read.revision > 0 ? [read.revision] : []
            case .txn(let inner): body == nil ? historicalReads(inner, nil) : []
            case .put, .deleteRange: []
            }
        }
    }

    private func violation(_ operation: Operation, _ text: String) -> Violation {
        Violation(
            .compaction, operations: [operation.number],
            "\(Describe.operation(operation)) \(text)")
    }
}
