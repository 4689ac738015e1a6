// HistoryChecker.swift: runs the history checkers on a finished run.
// Belongs here: the order of the checkers. Never here: the checks themselves.
// Page hashes are compared during the run (World/Invariants.swift).

/// Runs all checkers over a history.
package enum HistoryChecker {
    /// Returns all violations of the guarantees to clients.
    ///
    /// - Parameters:
    ///   - history: The clients' calls and watches, each with a unique number.
    ///   - terms: Bounds on clock drift, and the periods of leadership.
    ///   - shortage: When resources ran short, which justifies some errors.
    ///   - contents: Each member's final content, if the cluster was healed and idle.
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
