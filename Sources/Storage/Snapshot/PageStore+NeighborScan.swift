// PageStore+NeighborScan.swift: finds corrupt pages near known ones, so that one snapshot repairs them all.
// Belongs here: the scan's order and extent. Never here: verifying a page (Pages/PageStore+Scrub.swift), time limits.
// Disks fail in contiguous regions, but readers find one bad page at a time. Installing a snapshot needs a restart, so
// without this scan a member could restart once for each bad page.

extension PageStore {
    /// Scans around known corrupt pages for more corruption; any thread.
    ///
    /// Scans 256 pages on each side of each known page, and likewise around each new checksum mismatch. A mismatch is
    /// inconclusive if a checkpoint may have written the page or will rewrite it. Such a page extends the scan but is
    /// not returned: a snapshot includes it anyway if it changed recently, and otherwise a later scan can find it.
    /// - Parameters:
    ///   - known: pages that were found corrupt, in any order.
    ///   - mayContinue: called before each 64 KiB read; returning false stops the scan with the results so far.
    /// - Returns: `known`, followed by newly found pages up to the limit of one snapshot request.
    /// - Throws: the errors of `scrub`.
    public func corruptPages(
        near known: [UInt32], while mayContinue: () -> Bool
    ) throws(StorageError) -> [UInt32] {
        var corrupt = known
        var runs = NeighborRuns(pageCount: checkpointState.pageCount)
        for page in known { runs.add(around: (Int(page) - 1) / NeighborRuns.runPages) }
        while corrupt.count < PageLimits.snapshotWantedMax, mayContinue(), let run = runs.next() {
            let result = try scrub(
                from: UInt32(run * NeighborRuns.runPages + 1), count: NeighborRuns.runPages)
            corrupt += result.corruptPages.filter { !known.contains($0) }
            if !result.corruptPages.isEmpty || result.postponedPages > 0 { runs.add(around: run) }
        }
        return Array(corrupt.prefix(max(known.count, PageLimits.snapshotWantedMax)))
    }
}

/// The queue of runs (groups of consecutive pages, numbered from 0) to scan; each is scanned once, nearest first.
private struct NeighborRuns {
    /// The pages in a run; few, because a run cannot be interrupted and a disk may take seconds per unreadable page.
    static let runPages = 16
    /// Runs to scan on each side of a corrupt run: 256 pages.
    private static let runsEachSide = 16
    /// Limits a scan to 256 MiB; otherwise widely scattered corrupt pages could extend it over the whole file.
    private static let runsMax = 4096

    private let runs: Range<Int>
    private var queue: [Int] = []
    private var known: Set<Int> = []
    private var nextPosition = 0

    init(pageCount: UInt32) {
        runs = 0..<(Int(pageCount) + Self.runPages - 1) / Self.runPages
    }

    mutating func add(around run: Int) {
        for distance in 0...Self.runsEachSide {
            for near in [run - distance, run + distance] {
                guard runs.contains(near), queue.count < Self.runsMax, known.insert(near).inserted
                else { continue }
                queue.append(near)
            }
        }
    }

    mutating func next() -> Int? {
        guard nextPosition < queue.count else { return nil }
        nextPosition += 1
        return queue[nextPosition - 1]
    }
}
