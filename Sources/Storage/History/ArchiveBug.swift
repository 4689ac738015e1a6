// ArchiveBug.swift: planted bugs in revision times, retention and restore point selection, for the archive's model
// test.
// Belongs here: their names. Never here: their behavior, which is implemented where each is planted.
// Compiled only in simulation builds.

#if SIMULATION
    /// A bug that Tests/ServerTests/Archive has to find.
    package enum ArchiveBug: String, CaseIterable, Sendable {
        /// Revisions are labeled with the wall clock without checking it.
        case clockTrusted
        /// A time is looked up without regard to recorded jumps of the clock.
        case jumpsIgnored
        /// Retention measures the age of a base by the wall clock.
        case retentionByWallClock
        /// Retention does not run while writes fail.
        case fullPlaceNeverPruned
        /// The archive writer does not check that its chain still exists and still belongs to it.
        case writerUnchecked
        /// A member reports no lag unless it writes the archive.
        case onlyWriterReportsLag
        /// The chain with the latest time counts as the newest.
        case newestByWallClock
        /// A time after the archive's last change resolves to the newest archived state.
        case endStandsForLaterTimes

        // Set before a run begins, in a process that runs nothing else.
        package nonisolated(unsafe) static var planted: ArchiveBug?

        package var isPlanted: Bool { Self.planted == self }
    }
#endif
