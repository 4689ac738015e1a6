// RestoreBug.swift: planted bugs in real processes, which `make lifecycle` has to find.
// Belongs here: the switches. Never here: the checks that find them (Tests/Conformance/lifecycle).

#if SIMULATION
    internal import Machine

    package enum RestoreBug: String, Sendable {
        /// A command also tries the member's own keys if it was given one.
        case ownKeysAdded
        /// A rehearsal follows the flags that name the original's bucket.
        case copyFollowsFlags
        /// A replaced cluster goes on with its uploads, and a restore takes the newest file.
        case replacedPreferred

        private static let planted = ProcessArguments.environment["MARTLET_RESTORE_BUG"]

        package var isPlanted: Bool { Self.planted == rawValue }
    }
#endif
