// LogLeaves.swift: reads the rows of the table `log` straight from its pages, several times faster than SQL does.
// Belongs here: parsing SQLite's file format. Never here: overflow pages or encoded values (HistoryScan.swift).
// Source: sqlite.org/fileformat2.html, 1.6 (b-tree pages) and 2.1 (records).

/// Visits the cells of the table's leaves in order, within one read transaction on a page store.
final class LogLeaves {
    /// A row that lies wholly on its leaf, with a plain value; its bytes are valid until the next move.
    typealias Row = (key: UnsafeRawBufferPointer, record: KeyRecord, value: UnsafeRawBufferPointer)

    private let connection: Connection
    private let page: UnsafeMutableRawBufferPointer
    /// The pages that are still to be visited, with the next one last.
    private var unvisited: [(page: UInt32, depth: Int)]
    private var cells = 0..<0
    private var lastRevision = Int64.min

    /// Deeper than a tree of `PageLimits.pagesMax` pages can be, so only a cycle reaches it.
    private static let depthMax = 32
    private static let malformed = StorageError.corrupt(
        file: "db", offset: 0, reason: "a page of the history is malformed")

    /// Returns nil unless `Connection.canReadPages`.
    init?(_ connection: Connection) throws(StorageError) {
        // This query also makes an open transaction pin its state.
        let root = try connection.integer("SELECT rootpage FROM sqlite_master WHERE name = 'log'")
        guard let root, connection.canReadPages else { return nil }
        self.connection = connection
        page = .allocate(byteCount: PageLimits.pageBytes, alignment: 64)
        unvisited = [(UInt32(clamping: root), 0)]
    }

    deinit { page.deallocate() }

    /// Returns the next row's revision, with the row unless SQL must read it; nil at the end.
    func next() throws(StorageError) -> (revision: PackedRevision, row: Row?)? {
        while cells.isEmpty {
            guard let (number, depth) = unvisited.popLast() else { return nil }
            try visit(number, depth: depth)
        }
        var cell = PageParser(page, cellAt: 8 + 2 * cells.removeFirst())
        let byteCount = cell.varint()
        let rowID = cell.varint()
        guard cell.isValid, rowID > lastRevision else { throw Self.malformed }
        lastRevision = rowID
        let revision = PackedRevision(rawValue: rowID)
        guard byteCount <= LogRecord.localBytesMax else { return (revision, nil) }
        return (revision, Self.row(at: revision, cell, byteCount: Int(byteCount)))
    }

    private func visit(_ number: UInt32, depth: Int) throws(StorageError) {
        guard number > 1, depth < Self.depthMax else { throw Self.malformed }
        try connection.read(page: number, into: page)
        var header = PageParser(page, at: 3)
        let cellCount = Int(header.number(width: 2))
        if page[0] == TablePage.leafKind {
            cells = 0..<cellCount
            return
        }
        guard page[0] == TablePage.interiorKind else { throw Self.malformed }
        let children = (0..<cellCount).map { PageParser(page, cellAt: 12 + 2 * $0) }
        for var child in (children + [PageParser(page, at: 8)]).reversed() {
            unvisited.append((UInt32(child.number(width: 4)), depth + 1))
        }
    }

    private static func row(at revision: PackedRevision, _ start: PageParser, byteCount: Int)
        -> Row?
    {
        var types = start
        var body = start
        _ = body.bytes(Int(types.varint()))
        // The column `rev` is the row ID, and is stored as NULL.
        guard types.varint() == 0 else { return nil }
        let key = body.blob(ofType: types.varint())
        _ = body.integer(ofType: types.varint())
        let record = KeyRecord(
            revision: revision, createRevision: body.integer(ofType: types.varint()),
            version: body.integer(ofType: types.varint()) &- Schema.versionBias,
            lease: body.integer(ofType: types.varint()))
        let value = body.blob(ofType: types.varint())
        let isWhole = types.isValid && body.isValid && body.offset - start.offset == byteCount
        return isWhole ? (key, record, value) : nil
    }
}

/// Reads the fields of a page in order; one that is out of bounds or of another type is empty, and clears `isValid`.
private struct PageParser {
    private let page: UnsafeRawBufferPointer
    private(set) var offset: Int
    private(set) var isValid = true

    init(_ page: UnsafeMutableRawBufferPointer, at offset: Int) {
        self.page = UnsafeRawBufferPointer(page)
        self.offset = offset
    }

    /// Starts at the cell whose offset is stored at `pointer`.
    init(_ page: UnsafeMutableRawBufferPointer, cellAt pointer: Int) {
        self.init(page, at: pointer)
        offset = Int(number(width: 2))
    }

    @inline(__always)
    mutating func bytes(_ count: Int) -> UnsafeRawBufferPointer {
        isValid = isValid && count >= 0 && count <= page.count - offset
        guard isValid else { return UnsafeRawBufferPointer(start: nil, count: 0) }
        offset += count
        return UnsafeRawBufferPointer(rebasing: page[offset - count..<offset])
    }

    /// A big-endian number, without sign extension.
    @inline(__always)
    mutating func number(width: Int) -> Int64 {
        bytes(width).reduce(0) { $0 << 8 | Int64($1) }
    }

    @inline(__always)
    mutating func varint() -> Int64 {
        var value: Int64 = 0
        for _ in 0..<8 {
            let byte = number(width: 1)
            value = value << 7 | byte & 0x7f
            if byte < 0x80 { return value }
        }
        return value << 8 | number(width: 1)
    }

    @inline(__always)
    mutating func integer(ofType type: Int64) -> Int64 {
        if type == 8 || type == 9 { return type - 8 }
        isValid = isValid && (1...6).contains(type)
        guard isValid else { return 0 }
        let width = Int(type <= 4 ? type : 2 * type - 4)
        let unusedBits = 64 - 8 * width
        return (number(width: width) << unusedBits) >> unusedBits
    }

    /// A blob, or no bytes for NULL.
    @inline(__always)
    mutating func blob(ofType type: Int64) -> UnsafeRawBufferPointer {
        bytes(type == 0 ? 0 : type >= 12 && type.isMultiple(of: 2) ? Int(type - 12) / 2 : -1)
    }
}
