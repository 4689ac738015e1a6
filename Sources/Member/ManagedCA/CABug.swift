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

        // Set before a run begins, in a process that runs nothing else.
        package nonisolated(unsafe) static var planted: CABug?

        package var isPlanted: Bool { Self.planted == self }
    }
#endif
