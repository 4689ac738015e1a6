// StartBug.swift: planted bugs in the startup decision.
// Belongs here: their names, and the evidence that each ignores. Never here: the decision (StartDecision.swift).
// These bugs show only after files are lost, which StartAccidentTests.swift tests but no simulator scenario does.

#if SIMULATION
    /// A planted bug that makes the startup decision ignore one kind of evidence.
    enum StartBug: CaseIterable, Sendable {
        /// An identity without a log is treated as a complete store.
        case missingLogIgnored
        /// Data without an identity is treated as an empty directory.
        case missingIdentityIgnored
        /// A store that a peer has shown to be outdated is served again.
        case supersessionForgotten
        /// A member that its peers have refused forgets this, and bootstraps a new cluster once they are down.
        case refusalForgotten

        /// The bug planted in the current test's worlds; task-local, so that other tests in the process are unaffected.
        @TaskLocal static var planted: StartBug?

        /// The facts as the planted bug sees them.
        static func distorting(_ facts: StartFacts) -> StartFacts {
            var seen = facts
            switch (planted, facts.store) {
            case (.missingLogIgnored, .logMissing), (.supersessionForgotten, .superseded):
                seen.store = .member
            case (.missingIdentityIgnored, .identityMissing), (.refusalForgotten, .refused):
                seen.store = .none
            default: break
            }
            return seen
        }
    }
#endif
