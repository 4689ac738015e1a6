// Freelist.swift: SQLite's list of free pages, and the order in which a vacuum needs them.
// Belongs here: trunk pages, and choosing the pages. Never here: reading and writing pages (PageStore+Freelist.swift).
// Source: sqlite.org/fileformat2.html, 1.5. To drop the last page of the file, SQLite searches the list from its head.
// If the last page is free, it looks for that page; otherwise it looks for a free page to move the contents to. With
// the right pages at the head, each search ends immediately.

struct Freelist {
    /// A freelist trunk page, which lists other free pages (its leaves).
    struct Trunk: Equatable {
        var page: UInt32
        var leaves: [UInt32]
    }

    /// The maximum number of leaves in a new trunk; SQLite allows 1,016.
    private static let leavesMax = 1000

    /// The trunks in list order, head first.
    private(set) var trunks: [Trunk] = []
    private let pageCount: UInt32
    private var isFree: [Bool]
    private var freeCount: UInt32 = 0

    init(pageCount: UInt32) {
        self.pageCount = pageCount
        isFree = Array(repeating: false, count: Int(pageCount) + 1)
    }

    /// Parses and appends a trunk page; returns the page number of the next trunk, or 0 at the end.
    mutating func add(_ page: UInt32, bytes: UnsafeRawPointer) throws(StorageError) -> UInt32 {
        func word(_ index: Int) -> UInt32 {
            UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: 4 * index, as: UInt32.self))
        }
        let count = Int(word(1))
        guard count <= PageLimits.pageBytes / 4 - 2, word(0) <= pageCount else {
            throw Self.malformed
        }
        let leaves = (0..<count).map { word(2 + $0) }
        for free in leaves + [page] {
            guard free > 1, free <= pageCount, !isFree[Int(free)] else { throw Self.malformed }
            isFree[Int(free)] = true
        }
        freeCount += UInt32(count) + 1
        trunks.append(Trunk(page: page, leaves: leaves))
        return word(0)
    }

    private static let malformed = StorageError.corrupt(
        file: "db", offset: 0, reason: "its list of free pages is malformed")

    /// The list, reordered to start with the free pages that SQLite needs to shrink the file by `count` pages.
    func ordered(count: Int) -> [Trunk] {
        let first = pagesTakenByVacuum(count: count)
        var isTaken = [Bool](repeating: false, count: isFree.count)
        for page in first { isTaken[Int(page)] = true }
        var result = stride(from: 0, to: first.count, by: Self.leavesMax + 1).map { start in
            let end = min(first.count, start + Self.leavesMax + 1) - 1
            return Trunk(page: first[end], leaves: Array(first[start..<end]))
        }
        for var trunk in trunks {
            // Remove the leaves that moved to the front. The last leaf fills each gap, so that few bytes change.
            for index in trunk.leaves.indices.reversed() where isTaken[Int(trunk.leaves[index])] {
                trunk.leaves.swapAt(index, trunk.leaves.count - 1)
                trunk.leaves.removeLast()
            }
            if isTaken[Int(trunk.page)] {
                guard let leaf = trunk.leaves.popLast() else { continue }
                trunk.page = leaf
            }
            result.append(trunk)
        }
        return result
    }

    /// The free pages that SQLite takes off the list to shrink the file by `count` pages, in the order that it does so.
    ///
    /// If the file's last page is free, a step takes that page. Otherwise it takes the lowest free page, and moves the
    /// last page's contents there.
    private func pagesTakenByVacuum(count: Int) -> [UInt32] {
        var pages: [UInt32] = []
        var low = UInt32(2)
        var high = pageCount
        while pages.count < min(count, Int(freeCount)), low <= high {
            defer { high -= 1 }
            if isFree[Int(high)] {
                pages.append(high)
            } else if !PageMap.isPointerMap(high), high != PageMap.lockPage {
                while low < high, !isFree[Int(low)] { low += 1 }
                if low < high { pages.append(low) }
                low += 1
            }
        }
        return pages
    }
}
