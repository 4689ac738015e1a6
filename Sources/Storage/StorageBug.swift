// StorageBug.swift: planted storage bugs, which show that the simulator's checkers detect them; simulation builds only.
// Belongs here: their names. Never here: their implementations, which are in the code that each bug affects.

#if SIMULATION
    package enum StorageBug: String, CaseIterable, Sendable {
        /// The log is written and never synced.
        case logNotSynced
        /// Frames are written beyond the log's stored bound, where recovery does not search for them.
        case logPassesBound
        /// Pages are not compared with their checksums when they are read.
        case pageChecksumIgnored
        /// A page that the disk fails to read is reported as corrupt.
        case readErrorIsCorruption
        /// Uncommitted pages are kept when leadership is lost.
        case tipNotCut
        /// A key's version number is not reset when the key is deleted.
        case versionNotReset
        /// Each put gives the key a new create revision.
        case createRevisionMoves
        /// A snapshot is installed without checking its database hash, or whether a local checkpoint has overtaken it.
        case snapshotNotProved
        /// Log entries are released before a checkpoint covers them.
        case logReleasedEarly
        /// The page cache ignores its size limit.
        case cacheOvergrows
        /// Changes in the last block of a page are omitted from the log entry.
        case lastBlockNotLogged
        /// Startup preallocates the next log segment, and so fails on a full disk.
        case startNeedsSpace
        /// A backup reads the latest version of each page instead of one pinned state.
        case backupNotPinned
        /// A compaction skips the revisions that the previous compaction had not yet processed.
        case compactionCutShort
        /// A compaction removes a tombstone at exactly the compaction revision (etcd-io/etcd#17780, #18089, #19179).
        case newestDeletionCompacted
        /// The writer connection stays valid when its page cache goes stale; only `ServerBug.staleCache` reuses it.
        case staleCache
        /// Pages of the committed state are freed from memory as soon as the tip has newer versions of them.
        case committedNotKept
        /// A compaction removes a base (a full value that deltas refer to) that a later version of the key needs.
        case compactionDropsSharedBase
        /// A compaction leaks the bases of the key versions that it removes.
        case compactionKeepsBase
        /// Rewriting a value removes its base, although an older version needs it.
        case rewriteDropsSharedBase

        // Set before a simulated world starts, and read only by that world's single thread.
        nonisolated(unsafe) package static var planted: StorageBug?

        var isPlanted: Bool { Self.planted == self }
    }
#endif
