// PageRepair.swift: single pages of the file made whole with another member's copies and the own log.
// Belongs here: which copies count, and laying entries over older ones. Never here: whom to ask (Server), the write
// itself (Pages/PageStore+Scrub.swift).
// Source: Docs.docc/Pages.md, "Scrub and repair". Invariant: only bytes with the checksum that the file's image should
// have are written, wherever they come from.

/// Takes another member's answer to a `PageRequest`; confined to one thread at a time.
public final class PageRepair {
    /// A version of a page that is older than what the file should hold.
    private struct OutdatedCopy {
        var image: PageImage
        /// The entry that made what the file should hold.
        var targetIndex: UInt64
        /// Entries have cut the page off the database; one that brings it back begins with zeroes.
        var isCut = false
    }

    private let store: PageStore
    /// What was asked for and may still come.
    private var awaited: ArraySlice<PageRequest.Item>
    private var current: [PageImage] = []
    private var outdated: [OutdatedCopy] = []
    private var buffer = EntryBuffer()
    /// Where changes that nobody asked for go.
    private var scratch = [UInt8](repeating: 0, count: PageLimits.pageBytes)

    /// Waits for the answer to what was asked for a store.
    public init(_ request: PageRequest, of store: PageStore) {
        awaited = request.items[...]
        self.store = store
    }

    /// Takes a piece.
    ///
    /// - Throws: `corrupt` if it is not what was asked for.
    public func take(_ chunk: [UInt8]) throws(StorageError) {
        try SnapshotChunk.read(chunk) { (header, bytes) throws(StorageError) in
            while let item = awaited.first, item.page < header.page { awaited.removeFirst() }
            guard let item = awaited.popFirst(), item.page == header.page,
                header.index <= item.index
            else {
                throw SnapshotChunk.malformed(
                    "page \(header.page) as of \(header.index) was not asked for")
            }
            let image = PageImage(
                page: header.page, index: header.index, hash: header.hash,
                bytes: Array(UnsafeRawBufferPointer(start: bytes, count: PageLimits.pageBytes)))
            if header.index == item.index {
                current.append(image)
            } else {
                outdated.append(OutdatedCopy(image: image, targetIndex: item.index))
            }
        }
    }

    /// The first entry of the log that `replay` needs, and the last; nil if there is none.
    ///
    /// - Parameter first: where this store's log begins. A copy from before may do all the same: its sender may have
    ///   seen later entries that left the page alone.
    public func missingEntries(logBeginsAt first: UInt64) -> ClosedRange<UInt64>? {
        guard let last = outdated.map(\.targetIndex).max(), first <= last else { return nil }
        return max(first, outdated.reduce(last) { min($0, $1.image.index + 1) })...last
    }

    /// Lays what an entry changed over the older copies; entries come in order, and without gaps.
    ///
    /// - Throws: `corrupt` if these are not the bytes of an entry that changes pages.
    public func replay(index: UInt64, payload: [UInt8]) throws(StorageError) {
        let isRead = payload.withUnsafeBytes { all in
            guard let start = all.baseAddress else { return false }
            var reader = ByteReader(start, count: all.count)
            guard let entry = EntryHeader(&reader), var body = buffer.decompress(entry, &reader)
            else { return false }
            return replay(index, entry, &body)
        }
        guard isRead else {
            throw .corrupt(file: "log", offset: index, reason: "entry \(index) cannot be read")
        }
    }

    private func replay(_ index: UInt64, _ entry: EntryHeader, _ body: inout ByteReader) -> Bool {
        var page: UInt32 = 0
        var position = 0
        for _ in 0..<entry.changedPages {
            guard let step = body.varint(), step > 0, step <= entry.pageCount - page else {
                return false
            }
            page += step
            while position < outdated.count, outdated[position].image.page < page { position += 1 }
            let isWanted =
                position < outdated.count && outdated[position].image.page == page
                && outdated[position].image.index < index && index <= outdated[position].targetIndex
            guard isWanted else {
                guard Self.apply(&body, to: &scratch) else { return false }
                continue
            }
            if outdated[position].isCut {
                outdated[position].image.bytes = [UInt8](repeating: 0, count: PageLimits.pageBytes)
                outdated[position].isCut = false
            }
            guard Self.apply(&body, to: &outdated[position].image.bytes) else { return false }
        }
        for position in outdated.indices
        where outdated[position].image.index < index && outdated[position].image.page > entry.pageCount {
            outdated[position].isCut = true
        }
        return true
    }

    private static func apply(_ body: inout ByteReader, to page: inout [UInt8]) -> Bool {
        page.withUnsafeMutableBytes { bytes in
            guard let start = bytes.baseAddress else { return false }
            return PageDiff.apply(&body, to: start)
        }
    }

    /// Writes the pages that are whole now to the file.
    ///
    /// No checkpoint may run (`PageStore.holdCheckpoints`).
    /// - Returns: which they are, ascending.
    /// - Throws: as `PageStore.repair`.
    public func finish() throws(StorageError) -> [UInt32] {
        let repaired = (current + outdated.map(\.image))
            .filter { store.expected(of: $0.page)?.hash == $0.computedHash }
            .sorted { $0.page < $1.page }
        try store.repair(repaired)
        return repaired.map(\.page)
    }
}
