// StagedPages.swift: the append-only file of received snapshot pages, and its in-memory index.
// Belongs here: records and their lookup table. Never here: the progress of the transfer (SnapshotStaging.swift).
// Source of the layout: Docs.docc/Pages.md, "incoming". If a page was received twice, the later record wins.
// The index takes 20 bytes per database page, about half of what the page store's own table of pages takes.

internal import CChecksum

/// The file `incoming/pages`, with one record for each received ("staged") page; confined to its owner's thread.
final class StagedPages {
    static let headerBytes = 24
    static let recordBytes = headerBytes + PageLimits.pageBytes
    private static let recordsPerRead = 64

    private let file: any DiskFile
    /// The number of records, including those not yet synced.
    private(set) var count: UInt32 = 0
    /// The 1-based number of each page's newest record, or 0 if it has none; indexed by page number minus one.
    private var recordNumbers: [UInt32] = []
    /// The hash of each staged page; indexed by page number minus one.
    private var hashes: [UInt64] = []
    /// The log index of each staged page's last change; indexed by page number minus one.
    private var lastChanges: [UInt64] = []

    /// Starts with no records, ignoring the file's existing contents.
    init(file: any DiskFile) {
        self.file = file
    }

    /// Reads and verifies the first `count` records; nil if any is missing or corrupt.
    static func load(
        _ file: any DiskFile, count: UInt32, pageCount: UInt32
    ) throws(StorageError) -> StagedPages? {
        let pages = StagedPages(file: file)
        pages.reserve(pageCount: pageCount)
        let buffer = StagedRecords(capacity: recordsPerRead)
        while pages.count < count {
            let wanted = min(recordsPerRead, Int(count - pages.count))
            guard try buffer.read(file, from: pages.count, count: wanted) else { return nil }
            for position in 0..<wanted {
                guard let header = buffer.header(position) else { return nil }
                pages.register(header)
            }
        }
        return pages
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
        count += 1
        recordNumbers[Int(header.page) - 1] = count
        hashes[Int(header.page) - 1] = header.hash
        lastChanges[Int(header.page) - 1] = header.index
    }

    /// The hash of a staged page, or nil if it is not staged; pages count from 1.
    func hash(of page: UInt32) -> UInt64? {
        let position = Int(page) - 1
        guard position < recordNumbers.count, recordNumbers[position] != 0 else { return nil }
        return hashes[position]
    }

    /// The hash of a staged page that was last changed after `index`; nil for any other page.
    func hash(of page: UInt32, changedAfter index: UInt64) -> UInt64? {
        hash(of: page).flatMap { lastChanges[Int(page) - 1] > index ? $0 : nil }
    }

    /// Appends encoded records to the file and the index; if the write fails, the index is unchanged.
    func append(_ records: [UInt8], _ headers: [SnapshotPageHeader]) throws(DiskError) {
        try file.write(records, at: UInt64(count) * UInt64(Self.recordBytes))
        for header in headers { register(header) }
    }

    func sync() throws(DiskError) {
        try file.sync()
    }

    func clear() throws(DiskError) {
        count = 0
        recordNumbers = []
        hashes = []
        lastChanges = []
        try file.truncate(to: 0)
    }

    /// Copies a staged page to `output` and returns its header; nil if the record is corrupt.
    func read(
        _ page: UInt32, _ buffer: StagedRecords, to output: UnsafeMutableRawPointer
    ) throws(StorageError) -> SnapshotPageHeader? {
        let recordNumber = recordNumbers[Int(page) - 1]
        precondition(recordNumber > 0, "page \(page) is not staged")
        guard try buffer.read(file, from: recordNumber - 1, count: 1),
            let header = buffer.header(0),
            header.page == page
        else { return nil }
        output.copyMemory(from: buffer.page(0), byteCount: PageLimits.pageBytes)
        return header
    }

    static func encode(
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
