// LinearizabilityChecker.swift: checks that one total order of all calls explains every response.
// Belongs here: the order by revisions, and real time. Never here: replaying (RevisionReplay).
// Source: Herlihy and Wing (1990); Rules.md G2, G5, G7, G20.
//
// A write's response claims a revision, so acknowledged writes are ordered without a search, and replaying them costs
// O(n log n). A read is ordered after the write of its revision. Real time requires that A precedes B if A completed
// before B began. Only gaps, the revisions that no response claims, need a search: each comes from a call with an
// unknown outcome, a lease revocation or a lease expiry.

/// Checks the puts, reads, deletes and transactions of a history.
package struct LinearizabilityChecker {
    /// Either the order that was found, or at least one violation.
    package struct Verdict {
        package let violations: [Violation]
        package let linearization: Linearization?
    }

    private let history: History
    private let leaseTimeline: LeaseTimeline
    private let keys: KeyTable
    private let revisionLimit: Int64
    private let knowledge: RevisionKnowledge

    /// Creates a checker; operation numbers must be unique, and `terms` bounds when leases may expire.
    package init(history: History, terms: LeaseTerms = LeaseTerms()) {
        self.history = history
        leaseTimeline = LeaseTimeline(history: history, terms: terms)
        keys = KeyTable(history: history)
        var limit: Int64 = 1
        for operation in history.operations {
            switch operation.request {
            // Each of these can create one revision, by writing or, for a grant, by the lease's expiry.
            case .put, .deleteRange, .txn, .leaseRevoke, .leaseGrant: limit += 1
            case .range, .compact, .leaseKeepAlive, .leaseTimeToLive: continue
            }
        }
        revisionLimit = limit
        knowledge = RevisionKnowledge(history: history, limit: limit)
    }

    package func check() -> Verdict {
        var violations = checkRange()
        var owners = [Int?](repeating: nil, count: Int(knowledge.maxRevision) + 1)
        violations += claim(&owners)
        violations += checkRealTime(owners)
        guard violations.isEmpty else {
            return Verdict(violations: violations, linearization: nil)
        }
        return explain(owners)
    }

    /// Finds a writer for every revision, preferring an assignment that agrees with watches and lease lifetimes.
    ///
    /// If only a conflicting assignment exists, `WatchChecker` and `LeaseChecker` report the conflict.
    private func explain(_ owners: [Int?]) -> Verdict {
        var reasons: [Violation] = []
        for (trustsWatches, allowsEarlyExpiry) in [
            (true, false), (false, false), (true, true), (false, true),
        ] {
            var replay = RevisionReplay(
                history: history, keys: keys, knowledge: knowledge, owners: owners,
                leaseTimeline: leaseTimeline,
                trustsWatches: trustsWatches, allowsEarlyExpiry: allowsEarlyExpiry)
            if let reason = replay.run() {
                // If the first pass gave up, stop: that proves nothing about the history, and a more lenient pass could
                // find an order that wrongly blames a watch or a lease.
                if reasons.isEmpty, reason.rule == .undecided {
                    return Verdict(violations: [reason], linearization: nil)
                }
                reasons.append(reason)
                // Without gaps there is only one order, so the other passes would fail too.
                if owners.dropFirst(2).allSatisfy({ $0 != nil }) { break }
                continue
            }
            return Verdict(
                violations: [],
                linearization: Linearization(
                    history: history, writers: replay.writers, store: replay.store,
                    knowledge: knowledge))
        }
        // Prefer the second pass's reason, because that pass ignores watches and so relies on calls alone. If it gave
        // up or did not run, use the first pass's reason.
        let position = reasons.count > 1 && reasons[1].rule != .undecided ? 1 : 0
        return Verdict(violations: [reasons[position]], linearization: nil)
    }

    /// Rejects impossible header revisions, which would invalidate the later checks.
    private func checkRange() -> [Violation] {
        var violations: [Violation] = []
        var numbers: Set<Int> = []
        for operation in history.operations {
            precondition(
                numbers.insert(operation.number).inserted,
                "two operations with the number \(operation.number)")
            guard let completion = operation.completion else { continue }
            let revision = completion.response.revision
            guard revision < 1 || revision > revisionLimit else { continue }
            violations.append(
                Violation(
                    .revisionRange, operations: [operation.number],
                    "\(Describe.operation(operation)) returned revision \(revision);"
                        + " the history allows only revisions 1 to \(revisionLimit)"))
        }
        return violations
    }

    /// Assigns each revision to the write whose response carries it.
    private func claim(_ owners: inout [Int?]) -> [Violation] {
        var violations: [Violation] = []
        for (position, operation) in history.operations.enumerated() {
            guard let completion = operation.completion,
                Self.changed(operation.request, completion.response.body)
            else { continue }
            let revision = Int(completion.response.revision)
            guard revision > 1, revision < owners.count else { continue }
            guard let other = owners[revision] else {
                owners[revision] = position
                continue
            }
            let first = history.operations[other]
            violations.append(
                Violation(
                    .revisionTwice, operations: [first.number, operation.number],
                    "two writes returned revision \(revision):"
                        + " \(Describe.operation(first)); \(Describe.operation(operation))"))
        }
        return violations
    }

    /// Whether the response proves that its call created a revision; a revocation's response never does.
    static func changed(_ request: Request, _ body: ResponseBody) -> Bool {
        switch (request, body) {
        case (.put, _): true
        case (.deleteRange, .deleteRange(let deleted, _)): deleted > 0
        case (.txn(let txn), _): changed(txn, body)
        default: false
        }
    }

    private static func changed(_ txn: Txn, _ body: ResponseBody) -> Bool {
        guard case .txn(let succeeded, let responses) = body else { return false }
        for (step, response) in zip(succeeded ? txn.success : txn.failure, responses) {
            switch (step, response) {
            case (.put, _): return true
            case (.deleteRange, .deleteRange(let deleted, _)) where deleted > 0: return true
            case (.txn(let inner), _) where changed(inner, response): return true
            default: continue
            }
        }
        return false
    }

    /// Checks each write and linearizable call against the newest revision that any client had seen when it began.
    private func checkRealTime(_ owners: [Int?]) -> [Violation] {
        var violations: [Violation] = []
        for (position, operation) in history.operations.enumerated() {
            guard let completion = operation.completion,
                let seen = knowledge.newest(before: operation.invoked)
            else { continue }
            let revision = completion.response.revision
            let isWriter =
                revision > 0 && revision < Int64(owners.count) && owners[Int(revision)] == position
            guard isWriter || operation.isLinearizable else { continue }
            guard isWriter ? seen.revision >= revision : seen.revision > revision else { continue }
            let witness = seen.operation.map { "call \($0)" } ?? "a watch"
            violations.append(
                Violation(
                    isWriter ? .realTime : .stale,
                    operations: [operation.number] + (seen.operation.map { [$0] } ?? []),
                    "\(Describe.operation(operation)) began at \(operation.invoked) and"
                        + " returned revision \(revision), but \(witness) had shown revision"
                        + " \(seen.revision) at \(seen.at)"))
        }
        return violations
    }
}
