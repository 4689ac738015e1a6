// StartBug.swift: planted bugs in the decision of a start.
// Belongs here: their names, and the evidence that each overlooks. Never here: the decision (StartDecision.swift).
// They show only after files were lost, which no scenario does: StartAccidentTests.swift looks for them.

#if SIMULATION
    /// A piece of evidence that a start overlooks.
    enum StartBug: CaseIterable, Sendable {
        /// An identity without a log passes for a member.
        case missingLogIgnored
        /// Data without an identity passes for an empty directory.
        case missingIdentityIgnored
        /// A store that a peer has shown to be outdated is served again.
        case supersessionForgotten
        /// A member that its peers have refused bootstraps once they are down.
        case refusalForgotten

        /// The bug of the worlds that one test runs; other tests of the process do not see it.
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
