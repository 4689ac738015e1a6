// RetryChecker.swift: checks that a client does not blindly repeat a write whose response was lost.
// Belongs here: comparing the retry with the first attempt. Never here: losing the response (Injector.swift).

import Etcd
import SimulationShared

final class RetryChecker: Checker {
    private struct Attempt {
        let txn: TxnRequest
        let revision: Int64
        let keys: [KeyBounds]
        let time = Moment.now
    }

    /// How long the next fault waits for a retry; a later retry is still checked within the grace period.
    private static let retryWait = UInt64.seconds(3)

    private let reporter: Reporter
    private var lost: Attempt?

    init(_ reporter: Reporter) { self.reporter = reporter }

    var expectation: String? {
        lost.flatMap { $0.time.age < Self.retryWait ? "handle a lost response" : nil }
    }

    /// Records a committed write whose response was dropped.
    func dropped(_ execution: Execution, of call: Call) {
        // Repeating a plain put or delete gives the same result, unless it returns the previous value.
        guard let txn = call.txn, !txn.compare.isEmpty || txn.puts.contains(where: { $0.prevKV })
        else { return }
        let keys = execution.steps.filter { $0.request.isWrite }.compactMap { $0.request.bounds }
        lost = Attempt(txn: txn, revision: execution.revision, keys: keys)
    }

    func forget() { lost = nil }

    func observe(_ observation: Observation) {}

    func observe(_ execution: Execution, of call: Call) {
        guard let first = lost, let key = first.keys.first?.start else { return }
        let reads = execution.steps.filter { !$0.request.isWrite }.compactMap { $0.request.bounds }
        let hasRead = reads.contains { read in first.keys.contains { read.contains($0.start) } }
        let isRetry = call.txn == first.txn
        if isRetry || hasRead { lost = nil }
        // A transaction that reads the key when its condition fails is safe to retry.
        guard isRetry, execution.wrote || !hasRead else { return }
        let result =
            execution.wrote
            ? "It was committed again, at revision \(execution.revision)."
            : "Its condition failed because of the first attempt."
        reporter.report(
            .writeRepeated,
            [
                "At \(first.time.text) its write to \(key.text) was committed at revision \(first.revision), "
                    + "and the response was lost.",
                "At \(call.began.text) it sent the same request without reading the key.", result,
            ], isSuspicion: true)
    }

    func evaluate() {
        if let lost, reporter.journal.isOverdue(since: lost.time) { self.lost = nil }
    }
}
