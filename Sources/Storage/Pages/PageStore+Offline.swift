// PageStore+Offline.swift: a store without a log beside it: making one from a whole database, and folding
// everything into the file.
// Belongs here: what only a directory may go through that nobody serves yet. Never here: which directory
// that is (Offline). A crash in here leaves a directory that must not be used.

extension PageStore {
    /// Makes the files of a store out of a database, in a directory that has none of them yet.
    ///
    /// - Parameters:
    ///   - disk: where the files are.
    ///   - directory: gets `db`, `db.pages` and `db.meta`; all are durable afterwards.
    ///   - pageCount: pages of the database.
    ///   - header: what its tables say.
    ///   - index: of the log entry that the store stands at afterwards.
    ///   - term: of that entry.
    ///   - read: fills the buffer from an offset of the database.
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

    /// Writes everything that is committed into the database file, with no log to fall back on.
    public func checkpointWithoutLog() throws(StorageError) {
        guard let checkpoint = try beginCheckpoint() else { return }
        checkpoint.intentIsDurable()
        while try !checkpoint.step(pages: PageLimits.runPagesMax * 16) {}
    }
}
