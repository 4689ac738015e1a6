// PlainLogTree.swift: rebuilds the b-tree of table `log` page by page, with its compressed and delta values decoded.
// Belongs here: the shape of the tree. Never here: the other pages of the file (PlainDatabase.swift).
// The rows are read twice. The first pass measures them, which assigns each page a "slot": its position in the output
// order, which `PageMap` turns into a page number. The second pass builds the pages. Each leaf follows the overflow
// pages of its rows, and the interior pages come last, level by level.

internal import DequeModule

/// A page and its entry in the pointer map.
struct BuiltPage {
    let bytes: [UInt8]
    let pointer: PagePointer
}

/// Builds the tree from an immutable state; no statement is active between calls.
final class PlainLogTree {
    private struct Node {
        var slot: Int
        var lastRevision: Int64
    }

    /// The maximum children of an interior page, given that a cell takes up to 15 bytes.
    private static let childrenMax = 256

    private let root: UInt32
    private let sizes: Statement
    private let rows: Statement
    private let decoder: ValueDecoder
    /// The pages of each level, leaves first; the last level holds only the root.
    private var levels: [[Node]] = [[]]
    /// The first row that the current pass has not read.
    private var nextRevision: Int64 = 0
    /// Bytes used so far in the leaf that is being measured.
    private var leafBytes = 0
    /// The number of `PageMap` slots that the tree needs; final once it is measured.
    private(set) var slotCount = 0
    /// Whether any value is encoded; if not, the stored tree can be copied unchanged.
    private(set) var hasEncodedValues = false

    private var leaf = TablePage()
    private var leafIndex = 0
    /// The number of leaf and overflow pages built so far, which is also the next slot.
    private var builtCount = 0
    private var builtPages = Deque<BuiltPage>()
    private var nextInterior = (level: 1, index: 0)

    /// - Parameter root: the page number of the table's root, which the new tree keeps.
    init(connection: Connection, root: UInt32) {
        self.root = root
        let numbers = "rev, prev, crev, ver, lease"
        let range = "FROM log WHERE rev >= ? ORDER BY rev"
        sizes = connection.statement(
            "SELECT \(numbers), length(key), \(ValueReference.sizeColumn("val")) \(range)")
        rows = connection.statement("SELECT \(numbers), key, val \(range)")
        decoder = ValueDecoder(connection: connection)
    }

    // MARK: measuring

    /// Measures rows while `mayContinue` returns true; returns whether all rows are measured.
    func measure(while mayContinue: () -> Bool) throws(StorageError) -> Bool {
        defer { sizes.reset() }
        sizes.bind(1, nextRevision)
        while try sizes.step() {
            hasEncodedValues = hasEncodedValues || sizes.storageClass(6) == .text
            let record = LogRecord(
                sizes, keyCount: Int(sizes.integer(5)),
                valueCount: sizes.isNull(6) ? nil : sizes.valueByteCount(6))
            let bytes = record.leafBytes
            if leafBytes + bytes > TablePage.leafBytesMax { endLeaf() }
            leafBytes += bytes
            slotCount += record.overflowPageCount
            nextRevision = record.revision + 1
            guard mayContinue() else { return false }
        }
        endLeaf()
        addInteriorLevels()
        nextRevision = 0
        return true
    }

    private func endLeaf() {
        levels[0].append(Node(slot: slotCount, lastRevision: nextRevision - 1))
        slotCount += 1
        leafBytes = 0
    }

    private func addInteriorLevels() {
        while let below = levels.last, below.count > 1 {
            let count = (below.count + Self.childrenMax - 1) / Self.childrenMax
            levels.append(
                (0..<count).map { index in
                    let last = Self.children(of: index, among: count, below: below.count).upperBound
                    return Node(slot: slotCount + index, lastRevision: below[last - 1].lastRevision)
                })
            slotCount += count
        }
        // The root was counted last, but needs no slot because it keeps its page.
        slotCount -= 1
    }

    /// The children of page `index`; the `below` children are spread evenly over `count` pages, at least two each.
    private static func children(of index: Int, among count: Int, below: Int) -> Range<Int> {
        index * below / count..<(index + 1) * below / count
    }

    private func page(level: Int, index: Int, in map: PageMap) -> UInt32 {
        level == levels.count - 1 ? root : map.page(ofSlot: levels[level][index].slot)
    }

    private func pointer(level: Int, index: Int, in map: PageMap) -> PagePointer {
        let parent = ((index + 1) * levels[level + 1].count - 1) / levels[level].count
        return PagePointer(kind: .child, parent: page(level: level + 1, index: parent, in: map))
    }

    // MARK: building pages

    /// Builds the root page; must be called before the first call of `next`.
    func rootPage(in map: PageMap) throws(StorageError) -> [UInt8] {
        guard levels.count == 1 else { return interior(level: levels.count - 1, index: 0, in: map) }
        try addLeaf(in: map)
        return leaf.bytes
    }

    /// Builds the page for the next slot; call it `slotCount` times.
    func next(in map: PageMap) throws(StorageError) -> BuiltPage {
        if builtPages.isEmpty, leafIndex < levels[0].count { try addLeaf(in: map) }
        if let page = builtPages.popFirst() { return page }
        let (level, index) = nextInterior
        nextInterior = index + 1 < levels[level].count ? (level, index + 1) : (level + 1, 0)
        return BuiltPage(
            bytes: interior(level: level, index: index, in: map),
            pointer: pointer(level: level, index: index, in: map))
    }

    private func interior(level: Int, index: Int, in map: PageMap) -> [UInt8] {
        let below = levels[level - 1]
        let children = Self.children(of: index, among: levels[level].count, below: below.count)
        var page = TablePage(rightChild: map.page(ofSlot: below[children.upperBound - 1].slot))
        for child in below[children].dropLast() {
            var cell: [UInt8] = []
            cell.append(bigEndian: map.page(ofSlot: child.slot))
            cell.append(varint: UInt64(child.lastRevision))
            page.add(cell)
        }
        return page.bytes
    }

    /// Queues the overflow pages of the next leaf's rows, then the leaf; at most eight rows of a leaf can overflow.
    private func addLeaf(in map: PageMap) throws(StorageError) {
        let node = levels[0][leafIndex]
        let number = page(level: 0, index: leafIndex, in: map)
        leaf = TablePage()
        defer { rows.reset() }
        rows.bind(1, nextRevision)
        while nextRevision <= node.lastRevision {
            guard try rows.step() else { throw KeyReader.missingRowError }
            let isTombstone = rows.isNull(6)
            let key = rows.bytes(5)
            let value = try decoder.value(rows, 6)
            let record = LogRecord(
                rows, keyCount: key.count, valueCount: isTombstone ? nil : value.count)
            let bytes = record.bytes(key: key, value: value)
            var cell = record.cellHeader + bytes[..<record.localCount]
            if bytes.count > record.localCount {
                cell.append(bigEndian: map.page(ofSlot: builtCount))
                addOverflow(bytes[record.localCount...], of: number, in: map)
            }
            leaf.add(cell)
            nextRevision = record.revision + 1
        }
        guard builtCount == node.slot else { throw KeyReader.missingRowError }
        if levels.count > 1 {
            builtPages.append(
                BuiltPage(bytes: leaf.bytes, pointer: pointer(level: 0, index: leafIndex, in: map)))
            builtCount += 1
        }
        leafIndex += 1
    }

    private func addOverflow(_ content: ArraySlice<UInt8>, of leaf: UInt32, in map: PageMap) {
        var rest = content
        var pointer = PagePointer(kind: .firstOverflow, parent: leaf)
        while !rest.isEmpty {
            var bytes: [UInt8] = []
            bytes.reserveCapacity(PageLimits.pageBytes)
            let isLast = rest.count <= LogRecord.overflowBytes
            bytes.append(bigEndian: isLast ? 0 : map.page(ofSlot: builtCount + 1))
            bytes += rest.prefix(LogRecord.overflowBytes)
            bytes += repeatElement(0, count: PageLimits.pageBytes - bytes.count)
            builtPages.append(BuiltPage(bytes: bytes, pointer: pointer))
            pointer = PagePointer(kind: .laterOverflow, parent: map.page(ofSlot: builtCount))
            builtCount += 1
            rest = rest.dropFirst(LogRecord.overflowBytes)
        }
    }
}
