// PageRepair.swift: repairs single pages of the database file from another member's copies and the local log.
// Belongs here: validating copies, replaying entries onto outdated ones. Never here: choosing the peer (Member/),
// writing the pages (Pages/PageStore+Scrub.swift).
// Source: Docs.docc/Pages.md, "Scrub and repair". Invariant: a page is written only if it has the expected checksum.

/// Repairs pages from another member's response to a `PageRequest`; confined to one thread at a time.
///
/// Pass the chunks to `take`, pass the log entries that `missingEntries` names to `replay`, then call `finish`.
public final class PageRepair {
    /// A received page that is older than the version that the file should hold.
    private struct OutdatedCopy {
        var image: PageImage
        /// The index of the entry that produced the version that the file should hold.
        var targetIndex: UInt64
        /// Whether a replayed entry truncated this page away; if the database regrows, the page starts as zeros.
        var isTruncated = false
    }

    private let store: PageStore
    /// The requested pages that may still arrive.
    private var awaited: ArraySlice<PageRequest.Item>
    private var current: [PageImage] = []
    private var outdated: [OutdatedCopy] = []
    private var buffer = EntryBuffer()
    /// Receives the diffs of pages that are not being repaired, because a diff can be skipped only by applying it.
    private var scratch = [UInt8](repeating: 0, count: PageLimits.pageBytes)

    /// Prepares to receive the response to `request`, which was made for `store`.
    public init(_ request: PageRequest, of store: PageStore) {
        awaited = request.items[...]
        self.store = store
    }

    /// Adds a chunk of the response.
    ///
    /// - Throws: `corrupt` if the chunk is malformed or contains a page that was not requested.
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

    /// The range of log entries that `replay` needs to update outdated copies; nil if there are none to replay.
    ///
    /// - Parameter first: the first index in the local log; the range never starts before it. A copy from before
    ///   `first` can still be repaired, provided that none of the entries missing from the log changed its page.
    public func missingEntries(logBeginsAt first: UInt64) -> ClosedRange<UInt64>? {
        guard let last = outdated.map(\.targetIndex).max(), first <= last else { return nil }
        return max(first, outdated.reduce(last) { min($0, $1.image.index + 1) })...last
    }

    /// Applies an entry's changes to the outdated copies; entries must be passed in order and without gaps.
    ///
    /// - Throws: `corrupt` if the payload is not a valid page entry.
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
            if outdated[position].isTruncated {
                outdated[position].image.bytes = [UInt8](repeating: 0, count: PageLimits.pageBytes)
                outdated[position].isTruncated = false
            }
            guard Self.apply(&body, to: &outdated[position].image.bytes) else { return false }
        }
        for position in outdated.indices
        where outdated[position].image.index < index
            && outdated[position].image.page > entry.pageCount
        {
            outdated[position].isTruncated = true
        }
        return true
    }

    private static func apply(_ body: inout ByteReader, to page: inout [UInt8]) -> Bool {
        page.withUnsafeMutableBytes { bytes in
            guard let start = bytes.baseAddress else { return false }
            return PageDiff.apply(&body, to: start)
        }
    }

    /// Writes the pages that now have the expected checksum to the file, and returns their numbers in ascending order.
    ///
    /// Checkpoints must be paused (`PageStore.holdCheckpoints`).
    /// - Throws: the errors of `PageStore.repair`.
    public func finish() throws(StorageError) -> [UInt32] {
        let repaired = (current + outdated.map(\.image))
            .filter { store.expected(of: $0.page)?.hash == $0.computedHash }
            .sorted { $0.page < $1.page }
        try store.repair(repaired)
        return repaired.map(\.page)
    }
}
