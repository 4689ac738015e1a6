// RetryChecker.swift: checks that a client does not blindly repeat a write whose response was lost.
// Belongs here: comparing the retry with the first attempt. Never here: losing the response (Injector.swift).

import Etcd
import SimulationShared

final class RetryChecker: Checker {
    private struct Attempt {
        let call: Call
        let revision: Int64
        let keys: [Bytes]
        let time = Moment.now
    }

    private let journal: Journal
    private var lost: Attempt?
    private var lastValue: Bytes?

    init(_ journal: Journal) { self.journal = journal }

    var expectations: [Expectation] {
        lost?.call.isConditional == true
            ? [Expectation(rule: .writeRepeated, action: "handle a lost response")] : []
    }

    /// Records a committed write whose response was dropped.
    func dropped(_ execution: Execution, of call: Call) {
        lost = Attempt(
            call: call, revision: execution.revision,
            keys: call.writtenKeys.filter(execution.wrote))
    }

    func forget() {
        lost = nil
        lastValue = nil
    }

    func observe(_ observation: Observation) {}

    func observe(_ execution: Execution, of call: Call) {
        defer { lastValue = call.txn?.puts.first?.value ?? lastValue }
        guard let first = lost, let key = first.keys.first,
            call.client.mayContinue(first.call.client, from: first.time)
        else { return }
        let hasRead = first.keys.contains(where: execution.read)
        let isRetry = call.txn == first.call.txn
        let result: String
        // A transaction that reads the key when its condition fails is safe to retry.
        if isRetry, first.call.isConditional, execution.wrote || !hasRead {
            result =
                "it sent the same request without reading the key. "
                + (execution.wrote
                    ? "It was committed again."
                    : "Its condition failed because of the first attempt.")
        } else if execution.wrote, let copy = duplicate(of: first, in: call) {
            result = "it wrote the same value to \(copy.text), without reading the first key."
        } else {
            guard isRetry || hasRead || first.keys.contains(where: call.writtenKeys.contains) else {
                return
            }
            lost = nil
            return journal.pass(.writeRepeated)
        }
        lost = nil
        let evidence = [
            "At \(first.time.text) its write to \(key.text) was committed at revision \(first.revision), "
                + "and the response was lost.",
            "At \(call.began.text) \(result)",
        ]
        journal.report(.writeRepeated, in: call.client, evidence, isSuspicion: true)
    }

    /// The new key under which a call appends the lost write's value a second time, as to a queue.
    private func duplicate(of first: Attempt, in call: Call) -> Bytes? {
        guard let old = first.call.txn?.puts.first, let new = call.txn?.puts.first else {
            return nil
        }
        return new.value == old.value && new.value != lastValue && new.key != old.key
            && new.lease == 0
            ? new.key : nil
    }

    func evaluate() {
        guard let lost, journal.isOverdue(since: lost.time) else { return }
        if lost.call.isConditional { journal.pass(.writeRepeated) }
        self.lost = nil
    }
}
