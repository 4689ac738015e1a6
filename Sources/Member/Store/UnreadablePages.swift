// UnreadablePages.swift: the pages that the disk failed to read, and when to read them again.
// Belongs here: that queue and its backoff. Never here: reading them (CheckpointWork.swift).
// Why: a network volume fails reads during a short outage, and has the same bytes afterward.

/// A queue of pages to read again at the checkpointer's periodic checks.
struct UnreadablePages {
    private var pages: [UInt32] = []
    /// The checks to skip before the next read, and the value that this count was last set to.
    private var checksToSkip = 0
    private var pause = 0

    /// A disk may take seconds to fail a read, and delays the log's writes meanwhile, so a bad sector is read rarely.
    private static let pauseChecksMax = 10
    private static let pagesPerCheckMax = 256

    mutating func add(_ page: UInt32) {
        if !pages.contains(page) { pages.append(page) }
    }

    /// Returns the pages to read at this check, which stay queued until `remove`.
    mutating func due() -> [UInt32] {
        guard checksToSkip == 0 else {
            checksToSkip -= 1
            return []
        }
        return Array(pages.prefix(Self.pagesPerCheckMax))
    }

    mutating func remove(_ page: UInt32) {
        pages.removeAll { $0 == page }
        if pages.isEmpty { pause = 0 }
    }

    /// Moves a page that is still unreadable behind the others, and lengthens the pause.
    mutating func postpone(_ page: UInt32) {
        pages.removeAll { $0 == page }
        pages.append(page)
        checksToSkip = pause
        pause = min(pause + 1, Self.pauseChecksMax)
    }
}
