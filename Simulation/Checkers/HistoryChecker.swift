// HistoryChecker.swift: every judgement on a finished run, in one call.
// Belongs here: the order of the checkers. Never here: judging.
// Page hashes are compared while the run goes on (World/Invariants.swift).

/// Runs all checkers over a history.
package enum HistoryChecker {
    /// All violations; none means that every client was served as promised.
    ///
    /// - Parameters:
    ///   - history: What the clients did and saw, each call and watch with its own number.
    ///   - terms: What is known of clocks and leaders.
    ///   - shortage: Since when there was too little space.
    ///   - contents: The content of each member at the end, if the cluster was healed and quiet.
    package static func check(
        _ history: History, terms: LeaseTerms = LeaseTerms(), shortage: Shortage = Shortage(),
        contents: [FinalContent] = []
    ) -> [Violation] {
        let verdict = LinearizabilityChecker(history: history, terms: terms).check()
        var violations = verdict.violations
        if let linearization = verdict.linearization {
            violations += CompactionChecker(linearization).check()
            violations += RefusalChecker(linearization, shortage: shortage).check()
            violations += WatchChecker(linearization).check()
            violations += LeaseChecker(linearization, terms: terms).check()
        }
        let durability = DurabilityChecker(history: history)
        for content in contents { violations += durability.check(content) }
        return violations + ConvergenceChecker.check(contents)
    }
}
