// PageStore+Offline.swift: operations without a log: creating a store from a whole database, and checkpointing it.
// Belongs here: operations on a directory that is not yet in service. Never here: choosing the directory (Offline/).
// These operations are not crash-safe: after a crash the directory must not be used.

extension PageStore {
    /// Creates the store's files from a SQLite database, in a directory that has none of them yet.
    ///
    /// - Parameters:
    ///   - disk: the file system.
    ///   - directory: receives `db`, `db.pages` and `db.meta`, all durable on return.
    ///   - pageCount: the number of pages in the database.
    ///   - header: the revisions and the format, which must agree with the database's tables.
    ///   - index: the log index of the new store's state.
    ///   - term: the term of the entry at `index`.
    ///   - read: fills the buffer from the given byte offset of the source database.
    public static func create(
        disk: any Disk, directory: String, pageCount: UInt32, header: StateHeader,
        index: UInt64 = 1, term: UInt64 = 1,
        read: (UnsafeMutableRawBufferPointer, UInt64) throws(StorageError) -> Void
    ) throws(StorageError) {
        precondition(pageCount <= PageLimits.pagesMax, "\(pageCount) pages")
        let files = try onDisk { () throws(DiskError) in
            try PageFiles(disk: disk, directory: directory)
        }
        try files.meta.store(.empty)
        var state = StoreState(
            index: index, term: term, pageCount: pageCount, databaseHash: 0, header: header)
        let buffer = UnsafeMutableRawPointer.allocate(
            byteCount: PageLimits.runPagesMax * PageLimits.pageBytes, alignment: 64)
        defer { buffer.deallocate() }
        var page: UInt32 = 1
        while page <= pageCount {
            let count = min(PageLimits.runPagesMax, Int(pageCount - page) + 1)
            let offset = UInt64(page - 1) << PageLimits.pageShift
            let run = UnsafeMutableRawBufferPointer(
                start: buffer, count: count * PageLimits.pageBytes)
            try read(run, offset)
            var entries: [(index: UInt64, hash: UInt64)] = []
            for position in 0..<count {
                let hash = PageHash.hash(
                    page: page + UInt32(position), buffer + position * PageLimits.pageBytes)
                state.databaseHash ^= hash
                entries.append((state.index, hash))
            }
            try onDisk { () throws(DiskError) in
                try files.write(UnsafeRawBufferPointer(run), from: page)
            }
            try files.side.write(entries, from: page)
            page += UInt32(count)
        }
        try onDisk { () throws(DiskError) in try files.sync() }
        try files.side.sync()
        try files.meta.store(state)
        try onDisk { () throws(DiskError) in try files.syncDirectory() }
    }

    /// Writes all committed pages to the database file, without first logging the page list that crash recovery needs.
    public func checkpointWithoutLog() throws(StorageError) {
        guard let checkpoint = try beginCheckpoint() else { return }
        checkpoint.intentIsDurable()
        while try !checkpoint.step(pages: PageLimits.runPagesMax * 16) {}
    }
}
