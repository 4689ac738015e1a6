// BoltWriter.swift: a new bbolt file as a stream: its pages in their order, from sorted entries given twice.
// Belongs here: pages and their order in the file. Never here: what entries mean (Member/Records), where bytes go.
// Source: BoltFormat.swift. Pages: 0 and 1 meta, 2 an empty freelist, then trees, bottom up. The metas name the last
// page, so a first pass counts the pages that the second one writes. Memory: one page for each level of one tree.

/// A bbolt file on its way; confined to one thread.
///
/// Each of two passes gives the same buckets with the same entries, one bucket after the other in any order, and ends
/// with `finishPass`. From the second one on bytes gather in `output`, for the caller to take away.
public final class BoltWriter {
    static let pageSize = 4096
    private static let firstTreePage: UInt64 = 3
    private static let emptyPage = [UInt8](repeating: 0, count: pageSize)

    private var nextPage = BoltWriter.firstTreePage
    private var roots: [(name: [UInt8], root: UInt64)] = []
    /// The pages of the file with the one that names the buckets; nil in the first pass.
    private var layout: (pageCount: UInt64, root: UInt64)?
    /// What is written and not taken yet.
    public var output: [UInt8] = []

    /// Begins the first pass.
    public init() {}

    /// Whether pages are only counted: the bytes of keys and values are not needed yet.
    public var isSizing: Bool { layout == nil }

    /// The length of the file; nil in the first pass.
    public var byteCount: UInt64? { layout.map { $0.pageCount * UInt64(Self.pageSize) } }

    /// Begins a bucket; its `finish` has to be called before the next one begins.
    public func bucket(_ name: String) -> BoltTreeWriter {
        BoltTreeWriter(self, name: Array(name.utf8))
    }

    /// Ends a pass; the first one is followed by the head of the file.
    ///
    /// - Returns: false if the second pass had other entries than the first: the file is worthless then.
    public func finishPass() -> Bool {
        let tree = BoltTreeWriter(self, name: nil)
        for (name, root) in roots.sorted(by: { $0.name.lexicographicallyPrecedes($1.name) }) {
            var value: [UInt8] = []
            value.appendBolt(root)
            value.appendBolt(UInt64(0))
            name.withUnsafeBytes { name in
                value.withUnsafeBytes { tree.add(name, $0, flags: BoltFormat.bucketFlag) }
            }
        }
        let root = tree.finishTree()
        let found = (pageCount: nextPage, root: root)
        guard let layout else {
            layout = found
            nextPage = Self.firstTreePage
            roots = []
            writeMetaAndFreelist(found)
            return true
        }
        return layout == found
    }

    private func writeMetaAndFreelist(_ layout: (pageCount: UInt64, root: UInt64)) {
        // Both metas name the same state; the one in page 0 counts.
        for page in [UInt64(0), 1] {
            BoltPageHeader(id: page, kind: .meta, count: 0, overflow: 0).append(to: &output)
            BoltMeta(
                pageSize: UInt32(Self.pageSize), root: layout.root, freelist: 2,
                highWater: layout.pageCount, transaction: 2 - page
            ).append(to: &output)
            pad(BoltFormat.headerBytes + BoltFormat.metaBytes)
        }
        BoltPageHeader(id: 2, kind: .freelist, count: 0, overflow: 0).append(to: &output)
        pad(BoltFormat.headerBytes)
    }

    fileprivate func recordRoot(_ name: [UInt8]?, root: UInt64) {
        if let name { roots.append((name, root)) }
    }

    /// Adds a page of a tree, with as many behind it as it needs; returns its number.
    fileprivate func append(_ page: BoltPageDraft, isLeaf: Bool) -> UInt64 {
        let number = nextPage
        let pages = (page.byteCount + Self.pageSize - 1) / Self.pageSize
        nextPage += UInt64(pages)
        guard !isSizing else { return number }
        BoltPageHeader(
            id: number, kind: isLeaf ? .leaf : .branch, count: UInt16(page.count),
            overflow: UInt32(pages - 1)
        ).append(to: &output)
        page.appendContent(to: &output, isLeaf: isLeaf)
        pad(page.byteCount)
        return number
    }

    /// Fills the last page of something with so many bytes.
    private func pad(_ byteCount: Int) {
        let rest = byteCount % Self.pageSize
        guard rest > 0 else { return }
        output += Self.emptyPage[rest...]
    }
}

/// One bucket on its way: entries come in ascending order of their keys.
public final class BoltTreeWriter {
    private let file: BoltWriter
    private let name: [UInt8]?
    /// The leaf, then the branches above it.
    private var levels: [BoltPageDraft]
    private var lastKey: [UInt8] = []
    private var isEmpty = true

    fileprivate init(_ file: BoltWriter, name: [UInt8]?) {
        self.file = file
        self.name = name
        levels = [BoltPageDraft(isSizing: file.isSizing)]
    }

    /// Adds an entry whose key is above all before it.
    public func add(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        add(key, value, flags: 0)
    }

    fileprivate func add(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, flags: UInt32
    ) {
        guard !file.isSizing else { return count(keyBytes: key.count, valueBytes: value.count) }
        precondition(
            isEmpty || lastKey.withUnsafeBytes { boltIsLess($0, key) }, "keys are not in order")
        isEmpty = false
        lastKey.removeAll(keepingCapacity: true)
        lastKey.append(contentsOf: key.assumingMemoryBound(to: UInt8.self))
        flushIfFull(key.count + value.count)
        levels[0].append(key, value, flags: flags)
    }

    /// Counts an entry in the first pass, which needs no more of it.
    public func count(keyBytes: Int, valueBytes: Int) {
        precondition(file.isSizing, "the second pass needs the bytes")
        flushIfFull(keyBytes + valueBytes)
        levels[0].count(keyBytes: keyBytes, dataBytes: keyBytes + valueBytes)
    }

    /// Ends the bucket.
    public func finish() {
        file.recordRoot(name, root: finishTree())
    }

    fileprivate func finishTree() -> UInt64 {
        var level = 0
        while level < levels.count - 1 {
            flush(level)
            level += 1
        }
        // The topmost page is the root; an empty bucket has an empty leaf.
        return file.append(levels[level], isLeaf: level == 0)
    }

    private func flushIfFull(_ dataBytes: Int) {
        if levels[0].count > 0, !levels[0].hasSpace(for: dataBytes) { flush(0) }
    }

    /// Writes a page and names it in the one above, which is written first if it is full.
    private func flush(_ level: Int) {
        let number = file.append(levels[level], isLeaf: level == 0)
        let child = BoltPageDraft.Child(
            number: number, keyBytes: levels[level].firstKeyBytes, key: levels[level].firstKey)
        levels[level].removeAll()
        add(child, level: level + 1)
    }

    private func add(_ child: BoltPageDraft.Child, level: Int) {
        if level == levels.count { levels.append(BoltPageDraft(isSizing: file.isSizing)) }
        // A branch has two children at least: the last one moves on to the next page.
        if levels[level].count > 2, !levels[level].hasSpace(for: child.keyBytes) {
            let last = levels[level].removeLastChild()
            flush(level)
            levels[level].append(last)
        }
        levels[level].append(child)
    }
}
