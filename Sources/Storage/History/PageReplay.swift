// PageReplay.swift: applies log entries to a plain database file, for a restore.
// Belongs here: patching pages in bounded memory, and the hash of the result. Never here: the archive's files
// (Backup/Archive), applying entries to a live store (Pages/PageStore+Apply.swift).
// The file may start as a fuzzy copy, whose pages were read at different times. Entries overwrite bytes regardless of
// their old content, so the file is exact once all entries written during the copy are applied. The file's hash is
// meaningful only from then on, and only the caller knows when that is.

/// The hash and the header of the state that results from applying a log entry.
package struct EntrySummary: Equatable, Sendable {
    package let databaseHash: UInt64
    package let header: StateHeader
    /// Whether the next entry has more pages of the same batch.
    package let isContinued: Bool

    /// Parses the header of an entry; nil if it is missing or malformed.
    package init?(_ payload: UnsafeRawBufferPointer) {
        guard let start = payload.baseAddress else { return nil }
        var reader = ByteReader(start, count: payload.count)
        guard let entry = EntryHeader(&reader) else { return nil }
        databaseHash = entry.databaseHash
        header = entry.header
        isContinued = entry.isContinued
    }
}

/// A database file behind a direct-mapped write-back cache; confined to its thread.
package final class PageReplay {
    private struct Slot {
        /// The cached page's number; 0 if the slot is empty.
        var page: UInt32 = 0
        var isDirty = false
        /// The page's share of `combinedHash`, the XOR of all page hashes; nil from a change until it is hashed again.
        var hash: UInt64?
    }

    private let file: any DiskFile
    private let cache: UnsafeMutableRawPointer
    private var slots: [Slot]
    /// The slots whose hash may be missing from `combinedHash`, without duplicates.
    private var touched: [Int] = []
    private var isTouched: [Bool]
    private var buffer = EntryBuffer()
    private var combinedHash: UInt64 = 0
    package private(set) var pageCount: UInt32 = 0

    /// Truncates `file` to zero length.
    package init(file: any DiskFile, cachedPages: Int) throws(StorageError) {
        try onDisk { () throws(DiskError) in try file.truncate(to: 0) }
        self.file = file
        cache = .allocate(byteCount: cachedPages * PageLimits.pageBytes, alignment: 64)
        slots = Array(repeating: Slot(), count: cachedPages)
        isTouched = Array(repeating: false, count: cachedPages)
    }

    deinit { cache.deallocate() }

    /// Appends whole pages of the initial copy; all pages must be appended before the first `apply`.
    package func append(_ pages: [UInt8]) throws(StorageError) {
        precondition(pages.count % PageLimits.pageBytes == 0, "\(pages.count) bytes of pages")
        let offset = Self.offset(of: pageCount + 1)
        try onDisk { () throws(DiskError) in try file.write(pages, at: offset) }
        pages.withUnsafeBytes { bytes in
            guard let start = bytes.baseAddress else { return }
            for position in stride(from: 0, to: bytes.count, by: PageLimits.pageBytes) {
                pageCount += 1
                combinedHash ^= PageHash.hash(page: pageCount, start + position)
            }
        }
    }

    /// Applies an entry; returns false if it is malformed, after which the file must be discarded.
    package func apply(_ payload: UnsafeRawBufferPointer) throws(StorageError) -> Bool {
        guard let start = payload.baseAddress else { return false }
        var reader = ByteReader(start, count: payload.count)
        guard let entry = EntryHeader(&reader), var body = buffer.decompress(entry, &reader) else {
            return false
        }
        try resize(to: entry.pageCount)
        var page: UInt32 = 0
        for _ in 0..<entry.changedPages {
            guard let step = body.varint(), step > 0, step <= pageCount - page else { return false }
            page += step
            guard PageDiff.apply(&body, to: try loadForWriting(page)) else { return false }
        }
        return body.remaining == 0
    }

    /// The hash of the whole database, comparable to `EntrySummary.databaseHash`.
    package func databaseHash() -> UInt64 {
        for slot in touched {
            addHash(of: slot)
            isTouched[slot] = false
        }
        touched.removeAll(keepingCapacity: true)
        return combinedHash
    }

    /// Writes the cached pages to the file, without making it durable.
    package func flush() throws(StorageError) {
        for slot in slots.indices { try writeBack(slot) }
    }

    private func resize(to count: UInt32) throws(StorageError) {
        while pageCount < count {
            pageCount += 1
            _ = try loadForWriting(pageCount, isNew: true)
        }
        guard pageCount > count else { return }
        while pageCount > count {
            _ = try loadForWriting(pageCount)
            slots[Int(pageCount) % slots.count] = Slot()
            pageCount -= 1
        }
        try onDisk { () throws(DiskError) in try file.truncate(to: Self.offset(of: count + 1)) }
    }

    /// Loads a page for modification, and removes its hash from `combinedHash`.
    private func loadForWriting(_ page: UInt32, isNew: Bool = false) throws(StorageError)
        -> UnsafeMutableRawPointer
    {
        let slot = Int(page) % slots.count
        let bytes = cache + slot * PageLimits.pageBytes
        if slots[slot].page != page {
            addHash(of: slot)
            try writeBack(slot)
            let destination = UnsafeMutableRawBufferPointer(
                start: bytes, count: PageLimits.pageBytes)
            let count = try onDisk { () throws(DiskError) in
                isNew ? 0 : try file.read(into: destination, at: Self.offset(of: page))
            }
            (bytes + count).initializeMemory(
                as: UInt8.self, repeating: 0, count: destination.count - count)
            slots[slot] = Slot(page: page, hash: isNew ? nil : PageHash.hash(page: page, bytes))
        }
        combinedHash ^= slots[slot].hash.take() ?? 0
        slots[slot].isDirty = true
        if !isTouched[slot] { touched.append(slot) }
        isTouched[slot] = true
        return bytes
    }

    private func addHash(of slot: Int) {
        guard slots[slot].page != 0, slots[slot].hash == nil else { return }
        let hash = PageHash.hash(page: slots[slot].page, cache + slot * PageLimits.pageBytes)
        combinedHash ^= hash
        slots[slot].hash = hash
    }

    private func writeBack(_ slot: Int) throws(StorageError) {
        guard slots[slot].isDirty else { return }
        let bytes = UnsafeRawBufferPointer(
            start: cache + slot * PageLimits.pageBytes, count: PageLimits.pageBytes)
        let offset = Self.offset(of: slots[slot].page)
        try onDisk { () throws(DiskError) in try file.write(bytes, at: offset) }
        slots[slot].isDirty = false
    }

    private static func offset(of page: UInt32) -> UInt64 {
        UInt64(page - 1) << PageLimits.pageShift
    }
}
