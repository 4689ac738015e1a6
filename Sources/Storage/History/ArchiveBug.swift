// ArchiveBug.swift: bugs in times, retention and the choice of a point, which the model test of operators plants.
// Belongs here: their names. Never here: what each does, which stands where it is planted.
// Only simulation builds have any of it.

#if SIMULATION
    /// A bug that Tests/ServerTests/Archive has to find.
    package enum ArchiveBug: String, CaseIterable, Sendable {
        /// Revisions get whatever time the wall clock shows.
        case clockTrusted
        /// A time is looked up without regard to recorded jumps of the clock.
        case jumpsIgnored
        /// Retention measures the age of a base by the wall clock.
        case retentionByWallClock
        /// Retention does not run while writes fail.
        case fullPlaceNeverPruned
        /// A writer does not check whether its chain is still there and its own.
        case writerUnchecked
        /// A member reports no lag unless it writes the archive.
        case onlyWriterReportsLag
        /// The chain with the latest time counts as the newest.
        case newestByWallClock
        /// A time after the archive's last change stands for the newest archived state.
        case endStandsForLaterTimes

        // Set before a run begins, in a process that runs nothing else.
        package nonisolated(unsafe) static var planted: ArchiveBug?

        package var isPlanted: Bool { Self.planted == self }
    }
#endif
