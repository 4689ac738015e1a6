// StorageBug.swift: mistakes in the store that the simulator plants, to see whether it finds them.
// Belongs here: their names. Never here: what each does, which stands where it is planted.
// Only simulation builds have any of it.

#if SIMULATION
    /// A mistake in the store.
    package enum StorageBug: String, CaseIterable, Sendable {
        /// The log is written and never synced.
        case logNotSynced
        /// Pages are not compared with their checksums when they are read.
        case pageChecksumIgnored
        /// Speculative pages stay when leadership is lost.
        case tipNotCut
        /// A key that was deleted goes on counting its versions.
        case versionNotReset
        /// Each put gives the key a new create revision.
        case createRevisionMoves
        /// A snapshot is installed without asking whether it fits.
        case snapshotNotProved
        /// The log is let go beyond the checkpoint.
        case logReleasedEarly
        /// The cache takes another page however many it has.
        case cacheOvergrows
        /// What changes in the last block of a page is left out of its entry.
        case lastBlockNotLogged
        /// A start waits for the next segment of the log, and fails without space for it.
        case startNeedsSpace
        /// A backup has each page as it is when it is read.
        case backupNotPinned
        /// A compaction passes over what the one before had yet to look at.
        case compactionCutShort
        /// A compaction removes the deletion that it was asked to keep up to (etcd-io/etcd#17780, #18089, #19179).
        case newestDeletionCompacted
        /// A writer connection goes on after pages changed beneath it; `ServerBug.staleCache` keeps one.
        case staleCache
        /// Versions are let go that the committed state needs, once the tip has newer ones.
        case committedNotKept
        /// A compaction removes a base that a later version of the key needs.
        case compactionDropsSharedBase
        /// A compaction leaves the bases of the changes that it removes.
        case compactionKeepsBase
        /// Rewriting a value removes its base, although an older version needs it.
        case rewriteDropsSharedBase

        // Set before a world begins, and read by its one thread.
        nonisolated(unsafe) package static var planted: StorageBug?

        var isPlanted: Bool { Self.planted == self }
    }
#endif
