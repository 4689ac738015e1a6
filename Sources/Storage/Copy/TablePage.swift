// TablePage.swift: the bytes of a row and of a page of an SQLite table.
// Belongs here: SQLite's file format. Never here: which rows go on which page (PlainLogTree.swift).
// Source: sqlite.org/fileformat2.html, 1.6 (b-tree pages) and 2.1 (records).

/// A row of the table `log` in SQLite's record format, with its value uncompressed.
struct LogRecord {
    let revision: Int64
    private var header: [UInt8] = [0, 0]
    private var numbers: [UInt8] = []
    let byteCount: Int

    /// The maximum bytes of a record that fit on its leaf, and the minimum kept there if the record overflows.
    static let localBytesMax = PageLimits.pageBytes - 35
    private static let localBytesMin = (PageLimits.pageBytes - 12) * 32 / 255 - 23
    static let overflowBytes = PageLimits.pageBytes - 4

    /// - Parameters:
    ///   - row: a statement whose first columns are `rev`, `prev`, `crev`, `ver` and `lease`.
    ///   - valueCount: the value's size in bytes; nil for a tombstone.
    init(_ row: Statement, keyCount: Int, valueCount: Int?) {
        revision = row.integer(0)
        header.append(varint: UInt64(12 + 2 * keyCount))
        for column: Int32 in 1...4 {
            let number = row.integer(column)
            let bits = 65 - (number < 0 ? ~number : number).leadingZeroBitCount
            let width = bits <= 32 ? (bits + 7) / 8 : bits <= 48 ? 6 : 8
            header.append(UInt8(width <= 4 ? width : width / 2 + 2))
            for byte in (0..<width).reversed() {
                numbers.append(UInt8(truncatingIfNeeded: number >> (8 * byte)))
            }
        }
        header.append(varint: valueCount.map { UInt64(12 + 2 * $0) } ?? 0)
        header[0] = UInt8(header.count)
        byteCount = header.count + keyCount + numbers.count + (valueCount ?? 0)
    }

    func bytes(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) -> [UInt8] {
        var bytes = header
        bytes.reserveCapacity(byteCount)
        bytes.append(contentsOf: key)
        bytes.append(contentsOf: numbers)
        bytes.append(contentsOf: value)
        return bytes
    }

    /// The bytes of the record that are stored on its leaf.
    var localCount: Int {
        guard byteCount > Self.localBytesMax else { return byteCount }
        let count = Self.localBytesMin + (byteCount - Self.localBytesMin) % Self.overflowBytes
        return count <= Self.localBytesMax ? count : Self.localBytesMin
    }

    var overflowPageCount: Int {
        (byteCount - localCount + Self.overflowBytes - 1) / Self.overflowBytes
    }

    /// The payload length and the rowid, which precede the record in its cell.
    var cellHeader: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(varint: UInt64(byteCount))
        bytes.append(varint: UInt64(revision))
        return bytes
    }

    /// The bytes that the record occupies on its leaf, including the cell pointer.
    var leafBytes: Int { 2 + cellHeader.count + localCount + (byteCount > localCount ? 4 : 0) }
}

/// A b-tree page that is being filled.
struct TablePage {
    /// The space on a leaf for cells and cell pointers.
    static let leafBytesMax = PageLimits.pageBytes - 8
    /// The first byte of a page.
    static let leafKind: UInt8 = 0x0d
    static let interiorKind: UInt8 = 0x05

    private(set) var bytes = [UInt8](repeating: 0, count: PageLimits.pageBytes)
    private var pointerOffset = 8
    private var contentOffset = PageLimits.pageBytes
    private var cellCount = 0

    /// An empty leaf.
    init() {
        bytes[0] = Self.leafKind
        writeCounts()
    }

    init(rightChild: UInt32) {
        bytes[0] = Self.interiorKind
        bytes.store(rightChild, at: 8)
        pointerOffset = 12
        writeCounts()
    }

    /// Adds the next cell, which must fit.
    mutating func add(_ cell: [UInt8]) {
        contentOffset -= cell.count
        precondition(
            contentOffset >= pointerOffset + 2, "a cell of \(cell.count) bytes does not fit")
        bytes.replaceSubrange(contentOffset..<contentOffset + cell.count, with: cell)
        bytes.store(UInt16(contentOffset), at: pointerOffset)
        pointerOffset += 2
        cellCount += 1
        writeCounts()
    }

    private mutating func writeCounts() {
        bytes.store(UInt16(cellCount), at: 3)
        bytes.store(UInt16(contentOffset), at: 5)
    }
}

extension [UInt8] {
    /// Overwrites bytes with a big-endian number.
    mutating func store(_ number: some FixedWidthInteger, at offset: Int) {
        for index in 0..<number.bitWidth / 8 {
            self[offset + index] = UInt8(
                truncatingIfNeeded: number >> (number.bitWidth - 8 - 8 * index))
        }
    }

    mutating func append(bigEndian number: UInt32) {
        append(contentsOf: repeatElement(0, count: 4))
        store(number, at: count - 4)
    }

    /// Appends an SQLite varint: seven bits per byte, and eight bits in the ninth byte.
    mutating func append(varint number: UInt64) {
        let isLongest = number >> 56 != 0
        let rest = isLongest ? number >> 8 : number
        let groups = isLongest ? 8 : Swift.max(1, (70 - rest.leadingZeroBitCount) / 7)
        for group in (0..<groups).reversed() {
            let continues: UInt8 = group > 0 || isLongest ? 0x80 : 0
            append(UInt8(truncatingIfNeeded: rest >> UInt64(7 * group)) & 0x7f | continues)
        }
        if isLongest { append(UInt8(truncatingIfNeeded: number)) }
    }
}
