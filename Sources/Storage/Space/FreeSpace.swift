// FreeSpace.swift: the free pages of the database, and returning them to the file system.
// Belongs here: the pragmas. Never here: how many pages are kept, and the pace (Member/Background).

/// Shrinks the database inside the writer's open transaction.
public struct FreeSpace {
    private let connection: Connection

    /// The number of pages that `reclaim` removes before it checks again how many pages it has read from disk.
    private static let pagesPerCheck = 8

    init(connection: Connection) {
        self.connection = connection
    }

    /// The total number of pages in the database.
    public func pages() throws(StorageError) -> Int64 {
        try connection.integer("PRAGMA page_count") ?? 0
    }

    /// Free pages of the database file, which `reclaim` can remove.
    public func freePages() throws(StorageError) -> Int64 {
        try connection.integer("PRAGMA freelist_count") ?? 0
    }

    /// Removes up to `pages` free pages and truncates the database; stops early after too many page reads from disk.
    public func reclaim(pages: Int) throws(StorageError) {
        let loads = connection.pageLoads
        var remaining = pages
        while remaining > 0, connection.pageLoads - loads < Compactor.pageLoadsPerStepMax {
            let count = min(remaining, Self.pagesPerCheck)
            try connection.execute("PRAGMA incremental_vacuum(\(count))")
            remaining -= count
        }
    }
}
