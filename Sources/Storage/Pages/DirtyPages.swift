// DirtyPages.swift: pages whose committed changes are in memory but not yet in the database file.
// Belongs here: the list, and selecting a checkpoint's pages from it. Never here: writing them (Checkpoint.swift).
// Invariant: a page is listed, once, if and only if its `PageSlot.isDirty` is set. Guarded by the store's lock.

/// The pages that the next checkpoint writes.
struct DirtyPages {
    private var pages: [UInt32] = []

    var count: Int { pages.count }

    mutating func add(_ page: UInt32, _ slot: UnsafeMutablePointer<PageSlot>) {
        guard !slot.pointee.isDirty else { return }
        slot.pointee.isDirty = true
        pages.append(page)
    }

    /// Takes the pages that a checkpoint of `target` must handle; those that changed after `target` also stay listed.
    ///
    /// - Returns: `changed`, the pages to write, ascending; and `cut`, the pages beyond the end of the database at
    ///   `target`, which are not written and only need their in-memory versions released.
    mutating func take(
        through target: StoreState, _ table: borrowing PageTable
    ) -> (changed: [(page: UInt32, hash: UInt64)], cut: [UInt32]) {
        var changed: [(page: UInt32, hash: UInt64)] = []
        var cut: [UInt32] = []
        var kept: [UInt32] = []
        pages.sort()
        for page in pages {
            let slot = table[page]
            if let newest = slot.pointee.newest, newest.index > target.index {
                kept.append(page)
            } else {
                slot.pointee.isDirty = false
            }
            guard page <= target.pageCount else {
                cut.append(page)
                continue
            }
            guard let version = slot.pointee.version(at: target.index),
                !version.header.pointee.isInFile
            else { continue }
            changed.append((page, version.header.pointee.hash))
        }
        pages = kept
        return (changed, cut)
    }
}
