// PageRequest.swift: single pages that a member's file has lost, as another member is asked for them.
// Belongs here: the question, its bytes, and the answer's pieces. Never here: what becomes of the answer
// (PageRepair.swift), connections.
// Why by entry: what a page is after an entry is the same on every member, so that one which is behind, or which is
// damaged itself, can help as well. Integers are little-endian.

internal import Synchronization

/// Single pages of the database, each as the entry left it that changed it last.
public struct PageRequest: Equatable, Sendable {
    /// One of them.
    struct Item: Equatable, Sendable {
        var page: UInt32
        /// The entry; older versions are of use as well.
        var index: UInt64
    }

    private static let version: UInt8 = 1

    /// Ascending by page; at most `PageLimits.snapshotWantedMax`.
    let items: [Item]

    init(_ items: [Item]) {
        precondition(items.count <= PageLimits.snapshotWantedMax, "\(items.count) pages")
        self.items = items
    }

    /// Whether no page can be mended like this.
    public var isEmpty: Bool { items.isEmpty }

    /// The bytes for the other member.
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

    /// Reads the bytes back; nil if they are not such a question.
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

/// The copies that a member has for another one, in bounded pieces; confined to one thread at a time.
public struct PageCopies {
    private let store: PageStore
    private var remaining: ArraySlice<PageRequest.Item>

    /// Copies out of a store, for a question that another member asked.
    public init(_ request: PageRequest, from store: PageStore) {
        self.store = store
        remaining = request.items[...]
    }

    /// The next piece, at most `bytesMax` long unless one page alone is longer; nil at the end.
    ///
    /// Pages of which this member has nothing that old, or no good copy, are left out.
    /// - Throws: `busy` before recovery is complete, or if there are too many readers.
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
            // Damage here is this member's own affair, and was noted by whoever met it.
            if error.isTransient { throw error }
            return nil
        }
    }
}

extension PageStore {
    /// What to ask another member for, to mend bad pages of the file; any thread.
    ///
    /// Not for pages of which memory has newer versions: it may be one of those that is bad, and only a new start gets
    /// rid of it. Nor for those that a torn checkpoint has left.
    /// - Parameter corruptPages: pages that were found bad, in any order.
    public func request(for corruptPages: [UInt32]) -> PageRequest {
        withLock { shared in
            var items: [PageRequest.Item] = []
            for page in corruptPages.sorted() where page > 0 && page <= shared.file.base.pageCount {
                let slot = table[page]
                guard page != items.last?.page, !slot.pointee.isSuspect,
                    slot.pointee.newest == nil, items.count < PageLimits.snapshotWantedMax
                else { continue }
                let index = slot.pointee.baseIndex.load(ordering: .relaxed)
                items.append(PageRequest.Item(page: page, index: index))
            }
            return PageRequest(items)
        }
    }
}
