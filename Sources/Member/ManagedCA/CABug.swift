// CABug.swift: planted bugs for the seeded model of a managed CA.
// Belongs here: the switches. Never here: the checks that find them (CAModelTests.swift).

#if SIMULATION
    /// A bug that the model has to find.
    package enum CABug: String, CaseIterable, Sendable {
        /// Any host may repeat the request of one that has used a token.
        case retryUnbound
        /// A member's copy of the record brings its tokens into a new timeline.
        case tokensOutliveRestore
        /// A removed host stays in the record.
        case removedHostKept
        /// Clients get certificates of the new CA before every member trusts it.
        case trustNotAwaited
        /// The old CA is dropped while a member still has one of its certificates.
        case switchNotAwaited
        /// A rotation ignores clients that have not renewed their certificates.
        case clientsNotAwaited
        /// A host uses its new key before all hosts have stored it, so a restore can forget that key.
        case successorNotAwaited
        /// A rotation ends while a host still has its old key.
        case keysNotAwaited
        /// A key that was locked out returns when an older copy of the record is restored.
        case lockOutForgotten
        /// A member that has missed a join refuses the new host, with which it may have to form a quorum.
        case endorsementsIgnored
        /// The keys of a removed host are not recorded, so an unconfirmed list admits them.
        case removedKeysForgotten
        /// A restored record refuses the applications that it lacks.
        case restoreStaysConfirmed

        // Set before a run begins, in a process that runs nothing else.
        package nonisolated(unsafe) static var planted: CABug?

        package var isPlanted: Bool { Self.planted == self }
    }
#endif
