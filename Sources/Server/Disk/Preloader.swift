// Preloader.swift: reads the database file once, in order, when a member starts.
// Belongs here: the thread, and its share of the disk. Never here: how much fits (MemoryLimit.swift).
// Source: Architecture.md, "Cold reads". Nothing is copied, so a file that is already cached costs almost nothing.

internal import Etcd
internal import Logging
internal import Machine
internal import Storage

/// Fills the operating system's page cache in the background; confined to its owner's thread.
final class Preloader {
    private let worker = Worker("preloader")
    private var isStarted = false

    /// The pages of one piece, 128 to 512 KiB; other reads and the WAL wait for one piece at most.
    private static let piecePages = 32...128
    /// A piece that takes less time doubles, and one that takes more counts as slow.
    private static let pieceNanoseconds: ClosedRange<UInt64> = 8_000_000...16_000_000
    /// The size halves after this many slow pieces in a row; fewer may only have waited for a processor.
    private static let slowPiecesMax = 8
    /// A smaller file, below 4 MiB, is not worth a line in the log.
    private static let loggedPagesMin = 1024

    deinit { stop() }

    /// Starts the thread, unless it has been started before.
    func start(_ pages: PageStore, on disk: PacedDisk, logger: Logger) {
        guard !exchange(&isStarted, with: true) else { return }
        pages.fileCache.state = .preloading
        worker.start { [stopping = worker.stopping] in
            let begin = MonotonicClock.nanoseconds
            let total = Int(pages.checkpointState.pageCount)
            let fitting = MemoryLimit.cacheableBytes() / PageLimits.pageBytes
            let count = Self.read(min(total, fitting), of: pages, on: disk, until: stopping)
            pages.fileCache.state = count == total ? .whole : .partial
            guard total >= Self.loggedPagesMin, !stopping.isTriggered else { return }
            let took = DurationText.text(Int64(clamping: MonotonicClock.nanoseconds - begin))
            logger.info(
                "preloaded the database file",
                metadata: [
                    "bytes": "\(count * PageLimits.pageBytes)",
                    "of": "\(total * PageLimits.pageBytes)", "took": "\(took)",
                ])
        }
    }

    func stop() { worker.stop() }

    /// Reads the first `total` pages; returns how many it has read, which is fewer after an error or a stop.
    private static func read(
        _ total: Int, of pages: PageStore, on disk: PacedDisk, until stopping: StopSignal
    ) -> Int {
        var done = 0
        var size = piecePages.lowerBound
        var slowPieces = 0
        let start = MonotonicClock.nanoseconds
        defer { pages.fileCache.millisecondsLeft = 0 }
        while done < total, !stopping.isTriggered {
            let begin = MonotonicClock.nanoseconds
            let replicaMisses = pages.fileCache.writerMisses
            let elapsed = Int((begin - start) / 1_000_000)
            pages.fileCache.millisecondsLeft = 1 + elapsed * (total - done) / max(done, 1)
            let count = min(size, total - done)
            guard pages.preload(from: UInt32(done + 1), count: count) else { break }
            done += count
            let took = MonotonicClock.nanoseconds - begin
            if took < pieceNanoseconds.lowerBound { size = min(2 * size, piecePages.upperBound) }
            slowPieces = took > pieceNanoseconds.upperBound ? slowPieces + 1 : 0
            if slowPieces == slowPiecesMax {
                size = max(size / 2, piecePages.lowerBound)
                slowPieces = 0
            }
            // Every write waits for the replica's reads, so they get half of the disk's time.
            if pages.fileCache.writerMisses != replicaMisses {
                _ = stopping.pause(until: begin + 2 * took)
            }
            disk.logSyncs.awaitRunning(nanosecondsMax: 2 * took)
        }
        return done
    }
}
