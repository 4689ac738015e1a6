// BoltDatabase.swift: read-only access to a bbolt file, with validation of every page.
// Belongs here: meta pages, reading a page with its overflow pages. Never here: tree traversal (BoltCursor.swift).
// Source: bbolt's rules for opening: the valid meta page with the higher transaction ID wins.
// The freelist is ignored; only pages reachable from the root are read.

/// Random access to the bytes of a bbolt file.
public protocol BoltSource: AnyObject {
    /// The length in bytes.
    var byteCount: UInt64 { get }
    /// Fills `buffer` from `offset`; the range lies within the file.
    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(BoltError)
}

/// An open bbolt file; confined to one thread at a time.
public final class BoltDatabase {
    let source: any BoltSource
    package let meta: BoltMeta
    /// The error in the other meta page, if that page is corrupt; the last transaction may then be missing.
    public let metaCorruption: BoltError?
    let pageSize: Int

    /// Opens the file at its newest valid meta page.
    ///
    /// - Throws: `unrecognizedFormat` if neither meta page is valid, `corrupt` if the file is truncated.
    public init(_ source: any BoltSource) throws(BoltError) {
        self.source = source
        let (found, corruption) = try Self.findMeta(source)
        meta = found
        metaCorruption = corruption
        pageSize = Int(found.pageSize)
        let pages = source.byteCount / UInt64(pageSize)
        guard found.highWater <= pages else {
            throw .corrupt(
                page: pages,
                reason: "the file ends there, but it should have \(found.highWater) pages")
        }
        guard found.highWater >= 3 else {
            throw .corrupt(page: 0, reason: "it has \(found.highWater) pages")
        }
        guard (2..<found.highWater).contains(found.root) else {
            throw .corrupt(page: found.root, reason: "the root lies outside of the file")
        }
    }

    /// The number of pages up to the high-water mark.
    public var pageCount: UInt64 { meta.highWater }
    /// The ID of the transaction that wrote the selected meta page.
    public var transaction: UInt64 { meta.transaction }

    /// Returns a cursor over the top-level buckets.
    public func buckets() throws(BoltError) -> BoltCursor {
        BoltCursor(self, root: meta.root)
    }

    /// Returns a cursor over a top-level bucket; nil if there is no such bucket.
    public func bucket(_ name: String) throws(BoltError) -> BoltCursor? {
        let cursor = try buckets()
        while try cursor.next() {
            guard cursor.key.elementsEqual(name.utf8) else { continue }
            return try cursor.openBucket()
        }
        return nil
    }

    private static func findMeta(
        _ source: any BoltSource
    ) throws(BoltError) -> (BoltMeta, corruption: BoltError?) {
        var first: Result<BoltMeta, BoltError> = .failure(
            .unrecognizedFormat(reason: "it is too short"))
        if let found = try readMeta(source, at: 0) { first = found }
        switch first {
        case .success(let meta):
            guard let other = try readMeta(source, at: UInt64(meta.pageSize)) else {
                throw .corrupt(page: 1, reason: "the file ends before it")
            }
            switch other {
            case .success(let second):
                guard second.pageSize == meta.pageSize else {
                    return (meta, .corrupt(page: 1, reason: "it has a different page size"))
                }
                return (second.transaction > meta.transaction ? second : meta, nil)
            case .failure(let error): return (meta, error)
            }
        case .failure(let error):
            // The second meta page's offset is the page size, which is unknown without the first, so try every size.
            for size in BoltFormat.pageSizes {
                guard case .success(let meta)? = try readMeta(source, at: UInt64(size)),
                    meta.pageSize == size
                else { continue }
                return (meta, error)
            }
            throw error
        }
    }

    /// Reads the meta page at `offset`; returns nil if the file is too short.
    private static func readMeta(
        _ source: any BoltSource, at offset: UInt64
    ) throws(BoltError) -> Result<BoltMeta, BoltError>? {
        let size = BoltFormat.headerBytes + BoltFormat.metaBytes
        guard source.byteCount >= offset + UInt64(size) else { return nil }
        let buffer = BoltBuffer(byteCount: size)
        try source.read(into: buffer.bytes, at: offset)
        let header = BoltPageHeader(UnsafeRawBufferPointer(buffer.bytes))
        let content = UnsafeRawBufferPointer(rebasing: buffer.bytes[BoltFormat.headerBytes...])
        guard case .success(let meta) = BoltMeta.read(content) else {
            return BoltMeta.read(content)
        }
        let number = offset == 0 ? 0 : UInt64(1)
        guard header.flags == BoltPageKind.meta.rawValue, header.id == number else {
            return .failure(.corrupt(page: number, reason: "it is not marked as a meta page"))
        }
        guard BoltFormat.pageSizes.contains(Int(meta.pageSize)) else {
            return .failure(.unrecognizedFormat(reason: "pages of \(meta.pageSize) bytes"))
        }
        return .success(meta)
    }

    /// Reads a branch or leaf page with its overflow pages into `buffer`, and validates its header.
    func readPage(_ number: UInt64, into buffer: BoltBuffer) throws(BoltError) -> BoltPage {
        guard number >= 2, number < pageCount else {
            throw .corrupt(page: number, reason: "it lies outside of the file's \(pageCount) pages")
        }
        buffer.reserve(pageSize)
        try source.read(into: buffer.prefix(pageSize), at: number * UInt64(pageSize))
        let header = BoltPageHeader(UnsafeRawBufferPointer(buffer.prefix(pageSize)))
        guard header.id == number else {
            throw .corrupt(page: number, reason: "its header has page number \(header.id)")
        }
        guard let kind = BoltPageKind(rawValue: header.flags), kind == .branch || kind == .leaf
        else {
            throw .corrupt(
                page: number, reason: "it is not a tree page: flags \(header.flags)")
        }
        guard UInt64(header.overflow) < pageCount - number else {
            throw .corrupt(
                page: number,
                reason: "\(header.overflow) overflow pages extend past the end of the file")
        }
        let size = (Int(header.overflow) + 1) * pageSize
        guard size <= BoltFormat.pageRunBytesMax else {
            throw .corrupt(page: number, reason: "it has \(size) bytes")
        }
        if header.overflow > 0 {
            buffer.reserve(size)
            try source.read(into: buffer.prefix(size), at: number * UInt64(pageSize))
        }
        return try BoltPage(
            UnsafeRawBufferPointer(buffer.prefix(size)), number: number, kind: kind,
            count: Int(header.count))
    }
}

/// A reusable, growable buffer; not thread-safe.
package final class BoltBuffer {
    package private(set) var bytes: UnsafeMutableRawBufferPointer

    package init(byteCount: Int = 0) {
        bytes = .allocate(byteCount: max(byteCount, 16), alignment: 16)
    }

    deinit {
        bytes.deallocate()
    }

    /// Ensures the capacity; growing discards the contents.
    package func reserve(_ byteCount: Int) {
        guard byteCount > bytes.count else { return }
        bytes.deallocate()
        bytes = .allocate(byteCount: byteCount, alignment: 16)
    }

    package func prefix(_ byteCount: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(rebasing: bytes[..<byteCount])
    }
}
