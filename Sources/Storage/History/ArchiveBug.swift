// ArchiveBug.swift: planted bugs for the model test of the archive (the continuous backup).
// Belongs here: their names. Never here: their behavior, which is implemented where each is planted.
// Compiled only in simulation builds.

#if SIMULATION
    /// A bug that Tests/BackupTests has to find.
    package enum ArchiveBug: String, CaseIterable, Sendable {
        /// Revisions are labeled with the wall clock without checking it.
        case clockTrusted
        /// A time is looked up without regard to recorded jumps of the clock.
        case jumpsIgnored
        /// Retention measures the age of a full backup by the wall clock.
        case retentionByWallClock
        /// Retention does not run after a failed write, so a full archive never regains free space.
        case fullPlaceNeverPruned
        /// The archive writer does not check that its chain (a series of backup files) still exists and belongs to it.
        case writerUnchecked
        /// Only the member that writes the archive reports how far the archive lags.
        case onlyWriterReportsLag
        /// The newest chain is chosen by its wall-clock time alone.
        case newestByWallClock
        /// A restore to a time after the archive's last change assumes that the cluster has not changed since.
        case endStandsForLaterTimes

        // Set before a run begins, in a process that runs nothing else.
        package nonisolated(unsafe) static var planted: ArchiveBug?

        package var isPlanted: Bool { Self.planted == self }
    }
#endif
