// PageFiles.swift: the three files of a database: its pages, their checksums, and the checkpointed state.
// Belongs here: page offsets in `db`. Never here: when pages are written (Checkpoint.swift, PageStore+Scrub.swift).

/// The files `db`, `db.pages` and `db.meta` of a directory.
struct PageFiles {
    let disk: any Disk
    let directory: String
    let side: SideFile
    let meta: MetaFile
    private let database: any DiskFile

    init(disk: any Disk, directory: String) throws(DiskError) {
        self.disk = disk
        self.directory = directory
        database = try disk.open("\(directory)/db", create: true)
        side = SideFile(file: try disk.open("\(directory)/\(FileName.sideFile)", create: true))
        meta = MetaFile(file: try disk.open("\(directory)/db.meta", create: true))
    }

    var path: String { database.path }

    func size() throws(DiskError) -> UInt64 { try database.size() }

    /// Reads consecutive pages starting at `page`.
    ///
    /// Bytes past the end of the file read as zeros; the caller's checksum verification detects missing pages.
    @inline(__always)
    func read(
        from page: UInt32, into buffer: UnsafeMutableRawBufferPointer,
        whileWaiting: (() -> Void)? = nil
    ) throws(DiskError) {
        let offset = Self.offset(of: page)
        let count =
            if let whileWaiting {
                try database.read(into: buffer, at: offset, whileWaiting: whileWaiting)
            } else {
                try database.read(into: buffer, at: offset)
            }
        Self.zero(buffer, from: count)
    }

    /// Like `read`, but returns false instead of waiting for the disk.
    @inline(__always)
    func readIfCached(_ page: UInt32, into buffer: UnsafeMutableRawBufferPointer) throws(DiskError)
        -> Bool
    {
        guard let count = try database.readUnlessSlow(into: buffer, at: Self.offset(of: page))
        else { return false }
        Self.zero(buffer, from: count)
        return true
    }

    func prefetch(from page: UInt32, count: Int) {
        database.prefetch(Self.offset(of: page)..<Self.offset(of: page + UInt32(count)))
    }

    private static func zero(_ buffer: UnsafeMutableRawBufferPointer, from count: Int) {
        guard count < buffer.count else { return }
        UnsafeMutableRawBufferPointer(rebasing: buffer[count...]).initializeMemory(
            as: UInt8.self, repeating: 0)
    }

    func write(_ bytes: UnsafeRawBufferPointer, from page: UInt32) throws(DiskError) {
        try database.write(bytes, at: Self.offset(of: page))
    }

    func sync() throws(DiskError) { try database.sync() }

    func truncate(to pageCount: UInt32) throws(DiskError) {
        try database.truncate(to: UInt64(pageCount) << PageLimits.pageShift)
    }

    func syncDirectory() throws(DiskError) { try disk.syncDirectory(directory) }

    /// Whether the file system has enough free space for the files to grow to `state`.
    func hasSpace(for state: StoreState) throws(StorageError) -> Bool {
        let growth = try state.growth(of: database, side)
        return try onDisk { () throws(DiskError) in try disk.freeBytes(directory) >= growth }
    }

    private static func offset(of page: UInt32) -> UInt64 {
        UInt64(page - 1) << PageLimits.pageShift
    }
}
