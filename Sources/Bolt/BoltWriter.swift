// BoltWriter.swift: streams a new bbolt file from sorted entries, in two passes.
// Belongs here: the page layout of the file. Never here: the meaning of entries (Member/Records), I/O.
// Source: BoltFormat.swift. Pages 0 and 1 are meta pages, page 2 is an empty freelist, and the trees follow bottom up.
// The meta pages need the page count, so a sizing pass comes first. Memory use is one page per tree level.

/// A streaming writer of a bbolt file; confined to one thread.
///
/// Both passes must supply the same buckets and entries, and end with `finishPass`. Buckets are written one at a time,
/// and need not be sorted. During the second pass, bytes accumulate in `output`, which the caller drains.
public final class BoltWriter {
    static let pageSize = 4096
    private static let firstTreePage: UInt64 = 3
    private static let emptyPage = [UInt8](repeating: 0, count: pageSize)

    private var nextPage = BoltWriter.firstTreePage
    private var roots: [(name: [UInt8], root: UInt64)] = []
    /// The page count and root page found by the sizing pass; nil during that pass.
    private var layout: (pageCount: UInt64, root: UInt64)?
    /// The encoded bytes that the caller has not drained yet.
    public var output: [UInt8] = []

    /// Begins the first pass.
    public init() {}

    /// Whether this is the first pass, which needs only the sizes of keys and values.
    public var isSizing: Bool { layout == nil }

    /// The length of the file; nil in the first pass.
    public var byteCount: UInt64? { layout.map { $0.pageCount * UInt64(Self.pageSize) } }

    /// Begins a bucket; its `finish` has to be called before the next one begins.
    public func bucket(_ name: String) -> BoltTreeWriter {
        BoltTreeWriter(self, name: Array(name.utf8))
    }

    /// Finishes a pass; after the first pass, emits the meta pages and the freelist.
    ///
    /// - Returns: false if the second pass produced a different layout than the first, which makes the file invalid.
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
        // Both meta pages describe the same tree; page 0 has the higher transaction ID and wins.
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

    /// Appends a tree page and its overflow pages; returns its page number.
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

    /// Pads the output to a page boundary after `byteCount` bytes of content.
    private func pad(_ byteCount: Int) {
        let rest = byteCount % Self.pageSize
        guard rest > 0 else { return }
        output += Self.emptyPage[rest...]
    }
}

/// A streaming writer of one bucket; entries must be added in ascending key order.
public final class BoltTreeWriter {
    private let file: BoltWriter
    private let name: [UInt8]?
    /// The open page of each level, from the leaf up.
    private var levels: [BoltPageDraft]
    private var lastKey: [UInt8] = []
    private var isEmpty = true

    /// Entries of a few kilobytes share a leaf and its overflow pages, as bbolt lets them, or a fifth would be padding.
    private static let leafEntriesMin = 4
    /// A leaf of this size has little padding, and more entries would only take memory.
    private static let sharedLeafBytesMax = 64 << 10

    fileprivate init(_ file: BoltWriter, name: [UInt8]?) {
        self.file = file
        self.name = name
        levels = [BoltPageDraft(isSizing: file.isSizing)]
    }

    /// Adds an entry, whose key must be greater than all previous keys.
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

    /// Accounts for an entry by its sizes alone; valid only in the first pass.
    public func count(keyBytes: Int, valueBytes: Int) {
        precondition(file.isSizing, "the second pass needs the bytes")
        flushIfFull(keyBytes + valueBytes)
        levels[0].count(keyBytes: keyBytes, dataBytes: keyBytes + valueBytes)
    }

    /// Writes the bucket's remaining pages.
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
        let isSparse =
            levels[0].count < Self.leafEntriesMin && levels[0].byteCount < Self.sharedLeafBytesMax
        if !isSparse, !levels[0].hasSpace(for: dataBytes) { flush(0) }
    }

    /// Writes a page and adds it to its parent, flushing the parent first if that is full.
    private func flush(_ level: Int) {
        let number = file.append(levels[level], isLeaf: level == 0)
        let child = BoltPageDraft.Child(
            number: number, keyBytes: levels[level].firstKeyBytes, key: levels[level].firstKey)
        levels[level].removeAll()
        add(child, level: level + 1)
    }

    private func add(_ child: BoltPageDraft.Child, level: Int) {
        if level == levels.count { levels.append(BoltPageDraft(isSizing: file.isSizing)) }
        // A branch needs at least two children, so carry the last child over to the next page.
        if levels[level].count > 2, !levels[level].hasSpace(for: child.keyBytes) {
            let last = levels[level].removeLastChild()
            flush(level)
            levels[level].append(last)
        }
        levels[level].append(child)
    }
}
