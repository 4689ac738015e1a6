// BoltCursor.swift: iterates over a bucket in key order, validating everything it reads.
// Belongs here: B+tree traversal. Never here: the meaning of keys (Offline/Migration).
// Invariants: no page is visited twice, so iteration terminates; keys ascend strictly and respect their branch keys.

/// An iterator over the entries of one bucket; returned bytes are valid until the next call of `next()`.
public final class BoltCursor {
    /// A page on the path from the root to the current entry.
    private struct Level {
        var page: BoltPage
        var buffer: BoltBuffer
        var position: Int
        /// The lower bound for keys on this page; nil if there is none.
        var keyMin: [UInt8]?
    }

    private let database: BoltDatabase
    private var levels: [Level] = []
    private var start: UInt64?
    private var visited: [UInt64]
    private var spare: [BoltBuffer] = []
    private var lastKey: [UInt8] = []
    private var hasKey = false
    private var entry: BoltEntry?
    /// The number of pages read so far, including overflow pages.
    public private(set) var pagesRead: UInt64 = 0

    init(_ database: BoltDatabase, root: UInt64) {
        self.database = database
        start = root
        visited = Array(repeating: 0, count: Int(database.pageCount / 64) + 1)
    }

    /// Creates a cursor over an inline bucket, which is stored inside its parent entry's value.
    private init(_ database: BoltDatabase, inline value: UnsafeRawBufferPointer, page: UInt64)
        throws(BoltError)
    {
        self.database = database
        visited = []
        let buffer = BoltBuffer(byteCount: value.count)
        buffer.bytes.copyMemory(from: value)
        let bytes = UnsafeRawBufferPointer(buffer.prefix(value.count))
        guard bytes.count >= BoltFormat.headerBytes else {
            throw .corrupt(page: page, reason: "a nested bucket is truncated")
        }
        let header = BoltPageHeader(bytes)
        guard header.flags == BoltPageKind.leaf.rawValue, header.overflow == 0 else {
            throw .corrupt(page: page, reason: "a nested bucket has flags \(header.flags)")
        }
        let inline = try BoltPage(bytes, number: page, kind: .leaf, count: Int(header.count))
        levels = [Level(page: inline, buffer: buffer, position: 0, keyMin: nil)]
    }

    /// The key under the cursor.
    public var key: UnsafeRawBufferPointer { current.key }
    /// The value under the cursor; empty for a bucket.
    public var value: UnsafeRawBufferPointer {
        current.isBucket ? UnsafeRawBufferPointer(start: nil, count: 0) : current.value
    }
    /// Whether the current entry is a nested bucket.
    public var isBucket: Bool { current.isBucket }

    private var current: BoltEntry {
        guard let entry else { preconditionFailure("the cursor is not on an entry") }
        return entry
    }

    /// The page that holds the current entry.
    public var pageNumber: UInt64 { levels.last?.page.number ?? 0 }

    /// Moves to the next entry; false at the end.
    public func next() throws(BoltError) -> Bool {
        entry = nil
        if let root = start {
            start = nil
            try enter(root, keyMin: nil)
        }
        while var level = levels.popLast() {
            guard level.position < level.page.count else {
                spare.append(level.buffer)
                continue
            }
            let position = level.position
            level.position += 1
            if level.page.kind == .branch {
                let (child, key) = try level.page.child(position)
                if position > 0 { try checkBranch(level.page, position, key) }
                let keyMin = Array(key)
                levels.append(level)
                try enter(child, keyMin: position == 0 ? level.keyMin : keyMin)
                continue
            }
            let found = try level.page.entry(position)
            try checkOrder(found.key, level)
            levels.append(level)
            entry = found
            return true
        }
        return false
    }

    /// Returns a cursor over the nested bucket at the current entry.
    public func openBucket() throws(BoltError) -> BoltCursor {
        guard current.isBucket else {
            throw .corrupt(page: pageNumber, reason: "a bucket was expected")
        }
        let value = current.value
        guard value.count >= BoltFormat.bucketBytes else {
            throw .corrupt(page: pageNumber, reason: "a bucket of \(value.count) bytes")
        }
        let root = value.boltInteger(at: 0, as: UInt64.self)
        guard root == 0 else { return BoltCursor(database, root: root) }
        return try BoltCursor(
            database, inline: UnsafeRawBufferPointer(rebasing: value[BoltFormat.bucketBytes...]),
            page: pageNumber)
    }

    private func enter(_ number: UInt64, keyMin: [UInt8]?) throws(BoltError) {
        guard levels.count < BoltFormat.depthMax else {
            throw .corrupt(page: number, reason: "the tree is deeper than \(levels.count) pages")
        }
        let buffer = spare.popLast() ?? BoltBuffer(byteCount: database.pageSize)
        let page = try database.readPage(number, into: buffer)
        let count = page.bytes.count / database.pageSize
        for visit in number..<(number + UInt64(count)) {
            let bit = UInt64(1) << (visit & 63)
            guard visited[Int(visit >> 6)] & bit == 0 else {
                throw .corrupt(page: visit, reason: "it is referenced twice in the tree")
            }
            visited[Int(visit >> 6)] |= bit
        }
        pagesRead += UInt64(count)
        levels.append(Level(page: page, buffer: buffer, position: 0, keyMin: keyMin))
    }

    private func checkBranch(
        _ page: BoltPage, _ position: Int, _ key: UnsafeRawBufferPointer
    ) throws(BoltError) {
        let before = try page.child(position - 1).key
        // The branch key must also exceed every key already returned.
        guard boltIsLess(before, key), !hasKey || lastKey.withUnsafeBytes({ boltIsLess($0, key) })
        else {
            throw .corrupt(
                page: page.number, reason: "key \(position) is not greater than the previous key")
        }
    }

    private func checkOrder(_ key: UnsafeRawBufferPointer, _ level: Level) throws(BoltError) {
        let ascends = !hasKey || lastKey.withUnsafeBytes { boltIsLess($0, key) }
        let isWithin = level.keyMin?.withUnsafeBytes { !boltIsLess(key, $0) } ?? true
        guard ascends, isWithin else {
            throw .corrupt(
                page: level.page.number, reason: "element \(level.position - 1) is out of order")
        }
        lastKey.removeAll(keepingCapacity: true)
        lastKey.append(contentsOf: key)
        hasKey = true
    }
}

/// Compares keys lexicographically as unsigned bytes.
func boltIsLess(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Bool {
    let count = min(a.count, b.count)
    for position in 0..<count where a[position] != b[position] {
        return a[position] < b[position]
    }
    return a.count < b.count
}
