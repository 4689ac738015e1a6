// PendingPages.swift: which pages SQLite has written since the last batch was sealed.
// Belongs here: their list, and the batch that is made of them. Never here: their bytes (PageStore+Write.swift).

/// What the writer has written and not sealed.
struct PendingPages {
    /// Each once; in the order in which they were written, until they are settled.
    private(set) var pages: [UInt32] = []
    /// Pages of the database after it.
    private(set) var pageCount: UInt32
    /// Whether SQLite wrote or cut anything.
    private(set) var hasChanges = false
    /// An encoded batch that waits for its index.
    private(set) var encoded: PageBatch?
    /// The parts before it, if it takes several entries.
    private(set) var earlierParts: [PageBatch] = []
    /// Which connection may write: one that was opened in an earlier generation is refused (trap 11).
    private(set) var generation: UInt64 = 0

    init(pageCount: UInt32) {
        self.pageCount = pageCount
    }

    /// A page has got a version that is not sealed.
    mutating func add(_ page: UInt32) { pages.append(page) }

    /// SQLite wrote a page.
    mutating func wrote(_ page: UInt32) {
        precondition(
            encoded == nil, "SQLite wrote page \(page) before the last batch was sealed")
        pageCount = max(pageCount, page)
        hasChanges = true
    }

    /// SQLite cut or extended the database.
    mutating func resize(to pageCount: UInt32) {
        precondition(encoded == nil, "SQLite cut the database before the last batch was sealed")
        self.pageCount = pageCount
        hasChanges = true
    }

    /// Brings the pages into ascending order.
    mutating func sort() {
        for position in pages.indices.dropFirst() where pages[position - 1] > pages[position] {
            return pages.sort()
        }
    }

    /// Removes a page that lies behind the end of the database; they are in order.
    mutating func takeCut() -> UInt32? {
        guard let page = pages.last, page > pageCount else { return nil }
        return pages.removeLast()
    }

    /// They are one batch now, which `seal` gives its index.
    mutating func encode(_ batch: PageBatch, after parts: [PageBatch] = []) {
        (encoded, earlierParts) = (batch, parts)
    }

    /// The encoded batch, as that of an entry.
    func sealed(index: UInt64, term: UInt64) -> PageBatch {
        guard var batch = encoded else { preconditionFailure("nothing was encoded") }
        (batch.state.index, batch.state.term) = (index, term)
        return batch
    }

    /// Pages are about to change beneath the connection that writes.
    mutating func invalidateWriter() { generation += 1 }

    /// Nothing is pending on a tip of so many pages.
    mutating func clear(pageCount: UInt32) {
        pages.removeAll(keepingCapacity: true)
        (self.pageCount, hasChanges, encoded, earlierParts) = (pageCount, false, nil, [])
    }
}
