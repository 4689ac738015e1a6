// ConfigBug.swift: planted bugs for the seeded model of the cluster settings.
// Belongs here: the switches. Never here: the checks that find them (ConfigModelTests.swift).

#if SIMULATION
    /// A bug that the model has to find.
    package enum ConfigBug: String, CaseIterable, Sendable {
        /// A proposal is committed once a majority has responded.
        case majorityAccepts
        /// A change that was derived from an older record undoes the changes since.
        case staleChangeWins
        /// A restored cluster follows the original's backup settings.
        case copyKeepsBackups
        /// A restored cluster may write plain backups.
        case restoreEndsEncryption

        // Set before a run begins, in a process that runs nothing else.
        package nonisolated(unsafe) static var planted: ConfigBug?

        package var isPlanted: Bool { Self.planted == self }
    }
#endif
