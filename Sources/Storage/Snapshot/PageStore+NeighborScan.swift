// PageStore+NeighborScan.swift: bad pages near those that were found, so that one snapshot mends them all.
// Belongs here: where to look, in which order, and how far. Never here: judging a page (Pages/PageStore+Scrub.swift),
// how long it may take.
// Why: disks go bad in stretches, a reader meets one page at a time, and each repair ends with a new start of the node.

extension PageStore {
    /// Pages that are known to be bad, with those that are bad around them; any thread.
    ///
    /// Looks at 256 pages before and after each, and goes on like that from those that turn up. Pages that can't be
    /// judged now are not named: of most, memory has a newer version, which a snapshot brings in any case; the others
    /// are left to the next search. But their bytes do not match either, so this one goes on from them too.
    /// - Parameters:
    ///   - known: pages that were found bad, in any order.
    ///   - mayContinue: asked before each read of 64 KiB; once it says no, what was found so far is the answer.
    /// - Returns: `known`, then the others; no more of them than one request for a snapshot may name.
    /// - Throws: as `scrub`.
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

/// The runs of pages to look at, numbered from 0: each once, the nearest first.
private struct NeighborRuns {
    /// Few, for a disk may take seconds for each page that it can't read.
    static let runPages = 16
    /// Runs that are looked at before and after a bad one: 256 pages.
    private static let runsEachSide = 16
    /// Runs that are looked at in all: 256 MiB, for bad pages may be spread thinly over a large file.
    private static let runsMax = 4096

    private let runs: Range<Int>
    private var queue: [Int] = []
    private var known: Set<Int> = []
    private var taken = 0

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
        guard taken < queue.count else { return nil }
        taken += 1
        return queue[taken - 1]
    }
}
