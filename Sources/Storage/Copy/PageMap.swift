// PageMap.swift: finds the pages that are available for new content when a database copy rebuilds some tables.
// Belongs here: SQLite's pointer map, and numbering the reusable pages. Never here: their content (PlainLogTree.swift).
// Source: sqlite.org/fileformat2.html, 1.4 (the lock-byte page) and 1.8 (pointer map pages).

/// A page's entry in SQLite's pointer map.
struct PagePointer {
    static let bytes = 5

    enum Kind: UInt8 {
        case root = 1, free, firstOverflow, laterOverflow, child
    }

    let kind: Kind
    /// The page that points to this page; 0 for a root or a free page.
    let parent: UInt32
}

/// Numbers the available pages ("slots"): first the free pages and those of replaced tables, then pages past the end.
struct PageMap {
    /// The size of a group: one pointer map page plus the pages that it describes.
    static let groupPages = UInt32(PageLimits.pageBytes / PagePointer.bytes + 1)
    /// The page at 1 GiB, which SQLite never uses.
    static let lockPage = UInt32((1 << 30) / PageLimits.pageBytes + 1)

    private enum Use: UInt8 {
        case unknown, kept, replaced
    }

    private let pageCount: UInt32
    private let replacedRoots: [UInt32]
    /// `parents` and `uses` are indexed by page number, and freed once `slots` is complete.
    private var parents: [UInt32] = [0, 0]
    private var uses: [Use] = [.kept, .kept]
    private var classifiedCount: UInt32 = 0
    /// The page numbers of the slots within the existing database, in ascending order.
    private(set) var slots: [UInt32] = []

    /// - Parameter replacedRoots: the root pages of the replaced tables, whose non-root pages become slots.
    init(pageCount: UInt32, replacedRoots: [UInt32]) {
        self.pageCount = pageCount
        self.replacedRoots = replacedRoots
    }

    static func isPointerMap(_ page: UInt32) -> Bool { page >= 2 && (page - 2) % groupPages == 0 }

    /// The pointer map page to pass to `add` next; nil after the last.
    var nextPointerMap: UInt32? { uses.count <= pageCount ? UInt32(uses.count) : nil }

    /// Records the entries of the page `nextPointerMap`.
    mutating func add(_ bytes: UnsafeRawPointer) {
        parents.append(0)
        uses.append(.kept)
        for index in 0..<Int(Self.groupPages - 1) where uses.count <= pageCount {
            let entry = bytes + index * PagePointer.bytes
            parents.append(
                UInt32(bigEndian: entry.loadUnaligned(fromByteOffset: 1, as: UInt32.self)))
            switch PagePointer.Kind(rawValue: entry.load(as: UInt8.self)) {
            case .root, nil: uses.append(.kept)
            case .free: uses.append(.replaced)
            case .firstOverflow, .laterOverflow, .child: uses.append(.unknown)
            }
        }
    }

    /// Determines the owning table of up to `limit` more pages; returns whether `slots` is complete.
    mutating func classify(limit: UInt32) throws(StorageError) -> Bool {
        let end = min(pageCount, classifiedCount + limit)
        var path: [UInt32] = []
        while classifiedCount < end {
            classifiedCount += 1
            var page = classifiedCount
            while uses[Int(page)] == .unknown {
                path.append(page)
                page = parents[Int(page)]
                guard page > 0, page <= pageCount, path.count <= pageCount else {
                    throw .corrupt(file: "db", offset: 0, reason: "its pointer map is malformed")
                }
            }
            let use = replacedRoots.contains(page) ? .replaced : uses[Int(page)]
            while let below = path.popLast() { uses[Int(below)] = use }
            if uses[Int(classifiedCount)] == .replaced { slots.append(classifiedCount) }
        }
        guard classifiedCount == pageCount else { return false }
        parents = []
        uses = []
        return true
    }

    /// The page number of a slot; slots count from 0.
    func page(ofSlot slot: Int) -> UInt32 {
        guard slot >= slots.count else { return slots[slot] }
        let usable = pageCount - Self.reserved(through: pageCount) + UInt32(slot - slots.count) + 1
        var page = usable
        while page != usable + Self.reserved(through: page) {
            page = usable + Self.reserved(through: page)
        }
        return page
    }

    /// The number of pointer map and lock-byte pages up to and including `page`.
    private static func reserved(through page: UInt32) -> UInt32 {
        (page < 2 ? 0 : (page - 2) / groupPages + 1) + (page >= lockPage ? 1 : 0)
    }
}
