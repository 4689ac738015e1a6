// PendingPages.swift: the pages that SQLite has written since the last batch was sealed (given its log index).
// Belongs here: the page list and the batch encoded from it. Never here: page contents (PageStore+Write.swift).

/// The writer's changes that have not yet been assigned a log index.
struct PendingPages {
    /// The written pages without duplicates, in write order until `sort` is called.
    private(set) var pages: [UInt32] = []
    /// The size of the database in pages, including the pending changes.
    private(set) var pageCount: UInt32
    /// Whether SQLite wrote a page or resized the database.
    private(set) var hasChanges = false
    /// An encoded batch that waits for its index.
    private(set) var encoded: PageBatch?
    /// The parts that precede `encoded`, if the batch is split into several entries.
    private(set) var earlierParts: [PageBatch] = []
    /// Incremented whenever the writer's SQLite cache becomes stale, so that a connection opened earlier can be
    /// rejected (Pages.md, trap 11).
    private(set) var generation: UInt64 = 0

    init(pageCount: UInt32) {
        self.pageCount = pageCount
    }

    mutating func add(_ page: UInt32) { pages.append(page) }

    mutating func recordWrite(_ page: UInt32) {
        precondition(
            encoded == nil, "SQLite wrote page \(page) before the last batch was sealed")
        pageCount = max(pageCount, page)
        hasChanges = true
    }

    mutating func resize(to pageCount: UInt32) {
        precondition(encoded == nil, "SQLite cut the database before the last batch was sealed")
        self.pageCount = pageCount
        hasChanges = true
    }

    mutating func sort() {
        for position in pages.indices.dropFirst() where pages[position - 1] > pages[position] {
            return pages.sort()
        }
    }

    /// Removes and returns one page that is past the end of the database; the pages must be sorted.
    mutating func takeTruncated() -> UInt32? {
        guard let page = pages.last, page > pageCount else { return nil }
        return pages.removeLast()
    }

    /// Stores the encoded batch until `PageStore.seal` assigns its index.
    mutating func setEncoded(_ batch: PageBatch, after parts: [PageBatch] = []) {
        encoded = batch
        earlierParts = parts
    }

    /// Returns the encoded batch with the given index and term.
    func sealed(index: UInt64, term: UInt64) -> PageBatch {
        guard var batch = encoded else { preconditionFailure("nothing was encoded") }
        batch.state.index = index
        batch.state.term = term
        return batch
    }

    mutating func invalidateWriter() { generation += 1 }

    /// Resets to no pending changes, on a tip of `pageCount` pages.
    mutating func clear(pageCount: UInt32) {
        pages.removeAll(keepingCapacity: true)
        self.pageCount = pageCount
        hasChanges = false
        encoded = nil
        earlierParts = []
    }
}
