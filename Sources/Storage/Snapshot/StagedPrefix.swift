// StagedPrefix.swift: the first pages of a received snapshot, stored as they will be in the database.
// Belongs here: the two files and their offsets. Never here: which pages go there (StagedPages.swift).
// Source of the layout: Docs.docc/Pages.md, "incoming". A full transfer puts every page here, so that a new member can
// rename the file into place instead of writing all pages again.

/// The files `incoming/db` and `incoming/db.pages`, which are only appended to; confined to its owner's thread.
struct StagedPrefix {
    static let names = ["db", FileName.sideFile]

    let database: any DiskFile
    private let side: SideFile

    /// - Parameter database: the file with the pages, if it has left the folder.
    init(disk: any Disk, folder: String, database: (any DiskFile)? = nil) throws(DiskError) {
        if let database {
            self.database = database
        } else {
            self.database = try disk.open(Self.path(in: folder), create: true)
        }
        side = SideFile(file: try disk.open("\(folder)/\(FileName.sideFile)", create: true))
    }

    static func path(in folder: String) -> String { "\(folder)/db" }

    /// Writes consecutive pages, whose bytes are `pages`.
    func write(_ headers: [SnapshotPageHeader], _ pages: [UInt8]) throws(StorageError) {
        guard let first = headers.first?.page else { return }
        try onDisk { () throws(DiskError) in try database.write(pages, at: Self.bytes(first - 1)) }
        try side.write(headers.map { ($0.index, $0.hash) }, from: first)
    }

    /// Passes the headers of up to `count` pages to `each`; fewer if the file is too short.
    func loadHeaders(count: UInt32, _ each: (SnapshotPageHeader) -> Void) throws(StorageError) {
        try side.load(pageCount: count) { each(SnapshotPageHeader(page: $0, index: $1, hash: $2)) }
    }

    /// Whether the file is long enough for `count` pages.
    func holds(_ count: UInt32) throws(StorageError) -> Bool {
        try onDisk { () throws(DiskError) in try database.size() >= Self.bytes(count) }
    }

    /// Reads a page; returns false if it is missing or does not match its hash.
    func read(_ header: SnapshotPageHeader, to output: UnsafeMutableRawPointer) throws(StorageError)
        -> Bool
    {
        let buffer = UnsafeMutableRawBufferPointer(start: output, count: PageLimits.pageBytes)
        let count = try onDisk { () throws(DiskError) in
            try database.read(into: buffer, at: Self.bytes(header.page - 1))
        }
        return count == buffer.count && PageHash.hash(page: header.page, output) == header.hash
    }

    func sync() throws(StorageError) {
        try onDisk { () throws(DiskError) in try database.sync() }
        try side.sync()
    }

    func truncate(to count: UInt32) throws(StorageError) {
        try onDisk { () throws(DiskError) in try database.truncate(to: Self.bytes(count)) }
        try side.truncate(pageCount: count)
    }

    private static func bytes(_ pages: UInt32) -> UInt64 { UInt64(pages) << PageLimits.pageShift }
}
