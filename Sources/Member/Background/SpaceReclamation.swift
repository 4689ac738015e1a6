// SpaceReclamation.swift: schedules the leader's return of free pages to the file system.
// Belongs here: how many pages stay free, the pace, and when the freelist is sorted. Never here: moving pages
// (Storage's FreeSpace), what triggers a check (BackgroundWork).

internal import Etcd
internal import Storage

/// Shrinks the database file in small steps, as part of `BackgroundWork`.
///
/// To drop the file's last page, SQLite searches its freelist from the head. A long freelist is therefore sorted first,
/// so that the pages that SQLite needs are at the head.
struct SpaceReclamation {
    /// When the next step is due; nil for never.
    var nextStep: Tick?
    /// The freelist counts as sorted while its page count stays in this range.
    private var orderedRange: ClosedRange<Int64>?
    /// Whether the open batch has to sort the freelist once its transaction is committed.
    private var needsOrdering = false

    /// Pages that one step reclaims, 1 MiB.
    private static let pagesPerStep = 256
    /// With up to this many free pages, SQLite's search of the freelist takes under 10 ms for each step.
    static let unorderedPagesMax: Int64 = 1 << 14
    /// The number of pages that one sort moves to the head of the freelist, which produces about 1 MB of log.
    static let orderedPages = 1 << 16
    /// The pause after a step, as a multiple of the usual pause; keeps this work below 10% of a CPU core.
    private static let pauseMultiplier: UInt64 = 5

    /// Reclaims some pages if too many are free; returns whether more steps follow.
    mutating func step(on executor: Executor, pauseMilliseconds: UInt64) throws(StorageError)
        -> Bool
    {
        let space = executor.compactor.space
        let pages = try space.pages()
        let free = try space.freePages()
        // Keep fewer free pages near the quota: operators' alerts go by the file size, which includes free pages.
        let bytesMax = executor.settings.quotaBytes.map(QuotaThresholds.low) ?? .max
        let isTooLarge = executor.batch.isDiskFull || pages * Int64(PageLimits.pageBytes) > bytesMax
        let spare = isTooLarge ? 0 : pages / ReplicaLimits.freePagesKeptDivisor
        guard free > max(ReplicaLimits.freePagesKept, spare) else {
            orderedRange = nil
            return false
        }
        if free > Self.unorderedPagesMax, orderedRange?.contains(free) != true {
            // Sort again before the sorted pages are used up, or once writes have put many unsorted ones in front.
            orderedRange = free - Int64(Self.orderedPages) * 3 / 4...free + Self.unorderedPagesMax
            needsOrdering = true
        } else {
            try space.reclaim(
                pages: min(Self.pagesPerStep, executor.batch.budget.reclamationStepMax))
        }
        // Pause less on a full disk, because writes are waiting for the space.
        let pauses = executor.batch.isDiskFull ? 1 : Self.pauseMultiplier
        nextStep = executor.now.advanced(milliseconds: pauseMilliseconds * pauses)
        return true
    }

    /// Returns whether the freelist must be sorted now, and clears the request.
    mutating func takeOrderingRequest() -> Bool {
        defer { needsOrdering = false }
        return needsOrdering
    }
}
