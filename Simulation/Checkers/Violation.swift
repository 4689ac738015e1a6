// Violation.swift: a violated guarantee, with a human-readable explanation.
// Belongs here: the violation and its kinds. Never here: detecting it (the checkers).

package struct Violation: Hashable, Sendable, CustomStringConvertible {
    /// The guarantee that was violated; the raw value is its name in traces and ledgers.
    package enum Rule: String, Hashable, Sendable, CaseIterable {
        /// A header revision that is below 1, or higher than all calls together could have produced.
        case revisionRange = "revision-range"
        /// Two writes with one revision (Rules.md G2).
        case revisionTwice = "revision-twice"
        /// A write that is ordered before another call, although that call completed before the write began.
        case realTime = "real-time"
        /// A linearizable response older than a revision that was known when the call began (Rules.md G7).
        case stale
        /// A response that differs from the model's when revisions are replayed in order.
        case response = "answer"
        /// A revision that no call and no lease explains.
        case unexplained
        /// The search for an order was abandoned, so the result is inconclusive.
        case undecided
        /// A call that was rejected without a valid reason.
        case refusal
        /// A "compacted" or "future revision" error that was wrongly returned or wrongly omitted (Rules.md R8, C1).
        case compaction
        case watchOrder = "watch-order"
        case watchDuplicate = "watch-duplicate"
        case watchMissing = "watch-missing"
        /// An event that never happened, or whose content is wrong.
        case watchWrong = "watch-wrong"
        /// One revision split over several responses that are not fragments (Rules.md W10).
        case watchAtomic = "watch-atomic"
        case watchFilter = "watch-filter"
        case watchPrevious = "watch-previous"
        case watchProgress = "watch-progress"
        case watchHeader = "watch-header"
        case watchCancel = "watch-cancel"
        case watchResume = "watch-resume"
        case leaseEarly = "lease-early"
        case leaseLate = "lease-late"
        /// The keys of one lease were deleted in several revisions (Rules.md L2).
        case leaseTorn = "lease-torn"
        /// A lease was reported missing while it had to be alive.
        case leaseLost = "lease-lost"
        /// A lease was used successfully while it did not exist.
        case leaseDead = "lease-dead"
        /// A reported TTL differs from the requested one, or the remaining TTL is too high.
        case leaseTime = "lease-time"
        /// A user was allowed without permission, or denied despite having it (Rules.md A5-A8).
        case access
        /// An API v2 response, expiry or event contradicts etcd's v2 documentation.
        case tree
        /// An acknowledged write that the final content does not show.
        case durability
        /// Two members that differ where they must be equal.
        case divergence
    }

    package var rule: Rule
    /// The numbers of the operations involved.
    package var operations: [Int]
    /// The numbers of the watches involved.
    package var watches: [Int]
    package var text: String

    package init(_ rule: Rule, operations: [Int] = [], watches: [Int] = [], _ text: String) {
        self.rule = rule
        self.operations = operations
        self.watches = watches
        self.text = text
    }

    package var description: String { "\(rule.rawValue): \(text)" }
}
