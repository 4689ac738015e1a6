// StagedPages.swift: the append-only files of received snapshot pages, and their in-memory index.
// Belongs here: records and their lookup table. Never here: the progress of the transfer (SnapshotStaging.swift).
// Source of the layout: Docs.docc/Pages.md, "incoming". In a full transfer, pages that arrive in order extend the
// prefix. All others become records. If a page was received twice, the later record wins.
// The index takes 20 bytes per database page, about half of what the page store's own table of pages takes.

internal import CChecksum

/// The received ("staged") pages: a `StagedPrefix`, and the records in `incoming/pages`; confined to one thread.
final class StagedPages {
    /// How many pages the files hold.
    struct Extent: Equatable {
        var prefixPages: UInt32 = 0
        var records: UInt32 = 0

        var total: Int { Int(prefixPages) + Int(records) }
    }

    /// Pages that are not written yet.
    struct Batch {
        fileprivate let isFullTransfer: Bool
        fileprivate var prefix: [SnapshotPageHeader] = []
        fileprivate var prefixBytes: [UInt8] = []
        fileprivate var records: [SnapshotPageHeader] = []
        fileprivate var recordBytes: [UInt8] = []

        var count: Int { prefix.count + records.count }

        init(isFullTransfer: Bool) { self.isFullTransfer = isFullTransfer }
    }

    static let names = ["pages"] + StagedPrefix.names
    static let headerBytes = 24
    static let recordBytes = headerBytes + PageLimits.pageBytes
    private static let recordsPerRead = 64

    private let file: any DiskFile
    private let prefix: StagedPrefix
    /// Includes the pages that are not yet synced.
    private(set) var extent = Extent()
    private var syncedExtent = Extent()
    /// The 1-based number of each page's newest record, or 0 if it has none; indexed by page number minus one.
    private var recordNumbers: [UInt32] = []
    /// The hash of each staged page; indexed by page number minus one.
    private var hashes: [UInt64] = []
    /// The log index of each staged page's last change; indexed by page number minus one.
    private var lastChanges: [UInt64] = []

    /// Opens or creates the files, and ignores their contents until `load`.
    ///
    /// - Parameter database: the prefix's pages, if they have become the database file.
    init(disk: any Disk, folder: String, database: (any DiskFile)? = nil) throws(DiskError) {
        file = try disk.open("\(folder)/pages", create: true)
        prefix = try StagedPrefix(disk: disk, folder: folder, database: database)
    }

    /// Reads the index of the prefix, and verifies the records; returns false if any is missing or corrupt.
    ///
    /// The pages of the prefix may be a whole database, so they are verified only when they are read.
    /// - Parameter pageCount: the size of the snapshot; later pages of the prefix are obsolete, and may be gone.
    func load(_ stored: Extent, pageCount: UInt32) throws(StorageError) -> Bool {
        reserve(pageCount: pageCount)
        try prefix.loadHeaders(count: stored.prefixPages, registerInPrefix)
        guard extent.prefixPages == stored.prefixPages,
            try prefix.holds(min(stored.prefixPages, pageCount))
        else { return false }
        let buffer = StagedRecords(capacity: Self.recordsPerRead)
        while extent.records < stored.records {
            let wanted = min(Self.recordsPerRead, Int(stored.records - extent.records))
            guard try buffer.read(file, from: extent.records, count: wanted) else { return false }
            for position in 0..<wanted {
                guard let header = buffer.header(position) else { return false }
                registerRecord(header)
            }
        }
        syncedExtent = stored
        return true
    }

    /// Whether the pages of the prefix through `pageCount` match their hashes, unless a record replaces them.
    func verifyPrefix(pageCount: UInt32) throws(StorageError) -> Bool {
        let page = UnsafeMutableRawPointer.allocate(byteCount: PageLimits.pageBytes, alignment: 64)
        defer { page.deallocate() }
        for number in stride(from: 1, through: pageCount, by: 1) where isInPrefix(number) {
            guard let header = header(of: number), try prefix.read(header, to: page) else {
                return false
            }
        }
        return true
    }

    func reserve(pageCount: UInt32) {
        let missing = Int(pageCount) - recordNumbers.count
        guard missing > 0 else { return }
        recordNumbers.append(contentsOf: repeatElement(0, count: missing))
        hashes.append(contentsOf: repeatElement(0, count: missing))
        lastChanges.append(contentsOf: repeatElement(0, count: missing))
    }

    private func register(_ header: SnapshotPageHeader) {
        reserve(pageCount: header.page)
        hashes[Int(header.page) - 1] = header.hash
        lastChanges[Int(header.page) - 1] = header.index
    }

    private func registerInPrefix(_ header: SnapshotPageHeader) {
        register(header)
        extent.prefixPages += 1
    }

    private func registerRecord(_ header: SnapshotPageHeader) {
        register(header)
        extent.records += 1
        recordNumbers[Int(header.page) - 1] = extent.records
    }

    private func hasRecord(_ page: UInt32) -> Bool {
        page <= recordNumbers.count && recordNumbers[Int(page) - 1] != 0
    }

    /// Whether the newest copy of a page is the one in the prefix.
    func isInPrefix(_ page: UInt32) -> Bool { page <= extent.prefixPages && !hasRecord(page) }

    /// The header of a staged page, or nil if it is not staged; pages count from 1.
    func header(of page: UInt32) -> SnapshotPageHeader? {
        guard page <= extent.prefixPages || hasRecord(page) else { return nil }
        return SnapshotPageHeader(
            page: page, index: lastChanges[Int(page) - 1], hash: hashes[Int(page) - 1])
    }

    /// The hash of a staged page, or nil if it is not staged.
    func hash(of page: UInt32) -> UInt64? { header(of: page)?.hash }

    /// The hash of a staged page that was last changed after `index`; nil for any other page.
    func hash(of page: UInt32, changedAfter index: UInt64) -> UInt64? {
        hash(of: page).flatMap { lastChanges[Int(page) - 1] > index ? $0 : nil }
    }

    /// Adds a page to a batch; the pages must ascend.
    func add(_ header: SnapshotPageHeader, _ page: UnsafeRawPointer, to batch: inout Batch) {
        guard batch.isFullTransfer, header.page == Int(extent.prefixPages) + batch.prefix.count + 1,
            !hasRecord(header.page)
        else {
            batch.records.append(header)
            return Self.encode(header, page, to: &batch.recordBytes)
        }
        batch.prefix.append(header)
        batch.prefixBytes += UnsafeRawBufferPointer(start: page, count: PageLimits.pageBytes)
    }

    /// Appends a batch to the files and the index; if a write fails, the index is unchanged.
    func append(_ batch: Batch) throws(StorageError) {
        try prefix.write(batch.prefix, batch.prefixBytes)
        if !batch.records.isEmpty {
            try onDisk { () throws(DiskError) in try file.write(batch.recordBytes, at: fileBytes) }
        }
        batch.prefix.forEach(registerInPrefix)
        batch.records.forEach(registerRecord)
    }

    private var fileBytes: UInt64 { UInt64(extent.records) * UInt64(Self.recordBytes) }

    func sync() throws(StorageError) {
        if extent.prefixPages > syncedExtent.prefixPages { try prefix.sync() }
        if extent.records > syncedExtent.records {
            try onDisk { () throws(DiskError) in try file.sync() }
        }
        syncedExtent = extent
    }

    /// Removes what the files hold beyond `extent`; after a failed sync, such blocks are not safe to overwrite.
    func trim() throws(StorageError) {
        try prefix.truncate(to: extent.prefixPages)
        try onDisk { () throws(DiskError) in try file.truncate(to: fileBytes) }
    }

    func clear() throws(StorageError) {
        extent = Extent()
        syncedExtent = Extent()
        recordNumbers = []
        hashes = []
        lastChanges = []
        try trim()
    }

    /// Copies a staged page to `output`; returns false if it is corrupt.
    func read(
        _ page: UInt32, _ buffer: StagedRecords, to output: UnsafeMutableRawPointer
    ) throws(StorageError) -> Bool {
        guard let header = header(of: page) else {
            preconditionFailure("page \(page) is not staged")
        }
        guard hasRecord(page) else { return try prefix.read(header, to: output) }
        guard try buffer.read(file, from: recordNumbers[Int(page) - 1] - 1, count: 1),
            buffer.header(0) == header
        else { return false }
        output.copyMemory(from: buffer.page(0), byteCount: PageLimits.pageBytes)
        return true
    }

    private static func encode(
        _ header: SnapshotPageHeader, _ page: UnsafeRawPointer, to bytes: inout [UInt8]
    ) {
        let start = bytes.count
        bytes.append(header.page)
        bytes.append(UInt32(0))
        bytes.append(header.index)
        bytes.append(header.hash)
        bytes.withUnsafeMutableBytes { all in
            guard let base = all.baseAddress else { return }
            let record = base + start
            (record + 4).storeBytes(of: checksum(record).littleEndian, as: UInt32.self)
        }
        bytes.append(contentsOf: UnsafeRawBufferPointer(start: page, count: PageLimits.pageBytes))
    }

    /// The CRC of a record's page number, index and hash; the hash in turn covers the page's contents.
    fileprivate static func checksum(_ record: UnsafeRawPointer) -> UInt32 {
        martlet_crc32c(martlet_crc32c(0, record, 4), record + 8, 16)
    }
}

/// A buffer for reading several records at once; confined to its owner's thread.
final class StagedRecords {
    private let start: UnsafeMutableRawPointer
    private let capacity: Int

    init(capacity: Int) {
        self.capacity = capacity
        start = .allocate(byteCount: capacity * StagedPages.recordBytes, alignment: 64)
    }

    deinit {
        start.deallocate()
    }

    /// Reads consecutive records; returns false if the file is too short.
    fileprivate func read(
        _ file: any DiskFile, from first: UInt32, count: Int
    ) throws(StorageError) -> Bool {
        precondition(count <= capacity, "\(count) records, at most \(capacity)")
        let buffer = UnsafeMutableRawBufferPointer(
            start: start, count: count * StagedPages.recordBytes)
        let offset = UInt64(first) * UInt64(StagedPages.recordBytes)
        return try onDisk { () throws(DiskError) in
            try file.read(into: buffer, at: offset) == buffer.count
        }
    }

    /// The header of a record, or nil if the header or the page fails its checksum.
    fileprivate func header(_ position: Int) -> SnapshotPageHeader? {
        let record = start + position * StagedPages.recordBytes
        var reader = ByteReader(record, count: StagedPages.headerBytes)
        guard let page = reader.integer(UInt32.self), page > 0, page <= PageLimits.pagesMax,
            reader.integer(UInt32.self) == StagedPages.checksum(record),
            let index = reader.integer(UInt64.self), let hash = reader.integer(UInt64.self),
            PageHash.hash(page: page, self.page(position)) == hash
        else { return nil }
        return SnapshotPageHeader(page: page, index: index, hash: hash)
    }

    fileprivate func page(_ position: Int) -> UnsafeRawPointer {
        UnsafeRawPointer(start + position * StagedPages.recordBytes + StagedPages.headerBytes)
    }
}
