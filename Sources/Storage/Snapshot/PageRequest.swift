// PageRequest.swift: a request to another member for copies of corrupt pages.
// Belongs here: the request, its encoding, and the response's chunks. Never here: repair (PageRepair.swift), transport.
// Pages are requested by log index, because a page at a given index is identical on every member. Even a member that
// lags or has other corrupt pages can therefore supply copies. Integers are little-endian.

/// A list of requested pages, each identified by its number and by the entry that last changed it.
public struct PageRequest: Equatable, Sendable {
    struct Item: Equatable, Sendable {
        var page: UInt32
        /// The index of the entry that last changed the page; a peer that lacks this version may send an older one.
        var index: UInt64
    }

    private static let version: UInt8 = 1

    /// Ascending by page; at most `PageLimits.snapshotWantedMax`.
    let items: [Item]

    init(_ items: [Item]) {
        precondition(items.count <= PageLimits.snapshotWantedMax, "\(items.count) pages")
        self.items = items
    }

    /// Whether the request lists no pages, which means that none of the corrupt pages can be repaired this way.
    public var isEmpty: Bool { items.isEmpty }

    /// Encodes the request for the wire.
    public func encoded() -> [UInt8] {
        var bytes: [UInt8] = [Self.version]
        bytes.reserveCapacity(3 + items.count * 12)
        bytes.append(UInt16(items.count))
        for item in items {
            bytes.append(item.page)
            bytes.append(item.index)
        }
        return bytes
    }

    /// Decodes a request; nil if the bytes are malformed.
    public init?(decoding bytes: [UInt8]) {
        let read = bytes.withUnsafeBytes { all -> [Item]? in
            guard let start = all.baseAddress else { return nil }
            var reader = ByteReader(start, count: all.count)
            return Self.items(&reader)
        }
        guard let read else { return nil }
        items = read
    }

    private static func items(_ reader: inout ByteReader) -> [Item]? {
        guard reader.integer(UInt8.self) == version, let count = reader.integer(UInt16.self),
            count <= PageLimits.snapshotWantedMax
        else { return nil }
        var items: [Item] = []
        for _ in 0..<count {
            guard let page = reader.integer(UInt32.self), page > items.last?.page ?? 0,
                page <= PageLimits.pagesMax, let index = reader.integer(UInt64.self)
            else { return nil }
            items.append(Item(page: page, index: index))
        }
        return reader.remaining == 0 ? items : nil
    }
}

/// Produces the response to a `PageRequest` in bounded chunks; confined to one thread at a time.
public struct PageCopies {
    private let store: PageStore
    private var remaining: ArraySlice<PageRequest.Item>

    /// Prepares to serve another member's request from `store`.
    public init(_ request: PageRequest, from store: PageStore) {
        self.store = store
        remaining = request.items[...]
    }

    /// Returns the next chunk, at most `bytesMax` long unless a single page exceeds that; nil at the end.
    ///
    /// A page is omitted if this member has no intact copy at or before the requested index.
    /// - Throws: `recovering` before recovery is complete; `queueFull` if there are too many readers.
    public mutating func next(bytesMax: Int) throws(StorageError) -> [UInt8]? {
        var writer = SnapshotChunkWriter()
        while writer.hasSpace(bytesMax: bytesMax), let item = remaining.popFirst() {
            guard let copy = try copy(of: item) else { continue }
            let header = SnapshotPageHeader(page: copy.page, index: copy.index, hash: copy.hash)
            copy.bytes.withUnsafeBytes { bytes in
                guard let start = bytes.baseAddress else { return }
                writer.append(header, start)
            }
        }
        return writer.count == 0 ? nil : writer.finish()
    }

    private func copy(of item: PageRequest.Item) throws(StorageError) -> PageImage? {
        do throws(StorageError) {
            return try store.image(of: item.page, notAfter: item.index)
        } catch {
            // Omit a page that this member cannot read. If the page failed its checksum, the store has already recorded
            // the failure, so that this member repairs its own copy.
            if error.isTransient { throw error }
            return nil
        }
    }
}

extension PageStore {
    /// Builds the request for repairing corrupt pages of the file from another member; any thread.
    ///
    /// Omits pages that an interrupted checkpoint may have torn. Also omits pages that have versions in memory: such a
    /// version may be the corrupt copy, which rewriting the file would not fix and only a restart discards.
    /// - Parameter corruptPages: pages that were found corrupt, in any order.
    public func request(for corruptPages: [UInt32]) -> PageRequest {
        withLock { shared in
            var items: [PageRequest.Item] = []
            for page in corruptPages.sorted() where page > 0 && page <= shared.file.base.pageCount {
                let slot = table[page]
                guard page != items.last?.page, !slot.pointee.base.isSuspect,
                    slot.pointee.newest == nil, items.count < PageLimits.snapshotWantedMax
                else { continue }
                let index = slot.pointee.base.index
                items.append(PageRequest.Item(page: page, index: index))
            }
            return PageRequest(items)
        }
    }
}
