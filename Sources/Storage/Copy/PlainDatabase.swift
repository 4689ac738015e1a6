// PlainDatabase.swift: streams a copy of the database with all values decoded ("plain"), without a temporary file.
// Belongs here: which pages are copied and which are replaced. Never here: pinning the state (SnapshotReader.swift).
// Source: sqlite.org/fileformat2.html, 1.3 (header), 1.5 (freelist) and 1.8 (pointer map).
// Stored values may be compressed, or be deltas against a full value in `value_base`. The copy rebuilds the table `log`
// with decoded values, and empties `value_base` and `value_stale`. The new B-tree of `log` reuses the pages of these
// three tables and of the freelist. Every page of the other tables keeps its number.

/// Generates the pages of the plain SQLite file in order; confined to one thread at a time.
final class PlainDatabase {
    /// Copies a page of the stored state.
    typealias Source = (_ page: UInt32, _ output: UnsafeMutableRawPointer) throws(StorageError) ->
        Void

    /// Limits that keep one call of `measure` to a few milliseconds.
    private static let pageLoadsPerStep = 64
    private static let rowsPerStep = 5000
    private static let classifiedPerStep: UInt32 = 1 << 17
    /// The number of free pages that one freelist trunk page lists.
    private static let freePagesPerTrunk = 1000

    private let connection: Connection
    private let source: Source
    private let storedCount: UInt32
    private let logRoot: UInt32
    private let emptiedRoots: [UInt32]
    private let tree: PlainLogTree
    private var isTreeMeasured = false
    private var map: PageMap
    /// The number of pages in the output; nil until `measure` has finished.
    private(set) var pageCount: UInt32?
    private var nextPage: UInt32 = 1
    private var nextSlot = 0
    /// A pointer map page and the pages after it, buffered until all their entries in the map are filled in.
    private var group: [UInt8] = []

    /// - Parameter connection: has an open transaction on the state that `source` copies.
    init(connection: Connection, pageCount: UInt32, source: @escaping Source) throws(StorageError) {
        self.connection = connection
        self.source = source
        storedCount = pageCount
        func root(_ table: String) throws(StorageError) -> UInt32 {
            let sql = "SELECT rootpage FROM sqlite_master WHERE name = '\(table)'"
            return UInt32(clamping: try connection.integer(sql) ?? 0)
        }
        guard try connection.integer("PRAGMA auto_vacuum") != 0 else {
            throw .incompatible(file: "db", found: "a database without auto_vacuum")
        }
        logRoot = try root("log")
        emptiedRoots = [try root(BaseTable.name), try root(BaseTable.staleName)]
        tree = PlainLogTree(connection: connection, root: logRoot)
        map = PageMap(pageCount: pageCount, replacedRoots: emptiedRoots + [logRoot])
    }

    /// Does a bounded step of computing the output's size; call it until `pageCount` is non-nil.
    func measure() throws(StorageError) {
        guard isTreeMeasured else {
            let loadsEnd = connection.pageLoads + Self.pageLoadsPerStep
            var rows = 0
            isTreeMeasured = try tree.measure {
                rows += 1
                return rows < Self.rowsPerStep && connection.pageLoads < loadsEnd
            }
            if isTreeMeasured, !tree.hasEncodedValues { pageCount = storedCount }
            return
        }
        for _ in 0..<Self.pageLoadsPerStep {
            guard let page = map.nextPointerMap else { break }
            try stored(page).withUnsafeBytes { bytes in bytes.baseAddress.map { map.add($0) } }
        }
        guard map.nextPointerMap == nil, try map.classify(limit: Self.classifiedPerStep) else {
            return
        }
        guard tree.slotCount + Int(storedCount) <= PageLimits.pagesMax else {
            throw .tooLarge(what: "the database with plain values would exceed 1 TiB")
        }
        pageCount = max(storedCount, tree.slotCount > 0 ? map.page(ofSlot: tree.slotCount - 1) : 0)
    }

    /// Generates up to `limit` pages, and returns their number, 0 at the end.
    ///
    /// If values are decoded, the pages are appended to `output` only when their `group` is complete.
    func read(pages limit: Int, into output: inout [UInt8]) throws(StorageError) -> Int {
        guard let pageCount else { preconditionFailure("a copy was read before it was measured") }
        var count = 0
        while count < limit, nextPage <= pageCount {
            if tree.hasEncodedValues {
                group += try content(of: nextPage, among: pageCount)
            } else {
                output += try stored(nextPage)
            }
            nextPage += 1
            count += 1
            guard nextPage > pageCount || PageMap.isPointerMap(nextPage) else { continue }
            output += group
            group.removeAll(keepingCapacity: true)
        }
        return count
    }

    private func content(of page: UInt32, among pageCount: UInt32) throws(StorageError) -> [UInt8] {
        if page == logRoot { return try tree.rootPage(in: map) }
        if emptiedRoots.contains(page) { return TablePage().bytes }
        guard page != map.page(ofSlot: nextSlot) else {
            let built = nextSlot < tree.slotCount ? try tree.next(in: map) : freePage(at: nextSlot)
            nextSlot += 1
            let entry = Int((page - 2) % PageMap.groupPages - 1) * PagePointer.bytes
            group[entry] = built.pointer.kind.rawValue
            group.store(built.pointer.parent, at: entry + 1)
            return built.bytes
        }
        guard page <= storedCount else { return Self.zeros }
        var bytes = try stored(page)
        if page == 1 {
            let freeCount = max(0, map.slots.count - tree.slotCount)
            bytes.store(pageCount, at: 28)
            bytes.store(freeCount > 0 ? map.slots[tree.slotCount] : 0, at: 32)
            bytes.store(UInt32(freeCount), at: 36)
        }
        return bytes
    }

    /// Builds a freelist page for a reusable page (a `PageMap` slot) that the new tree does not need.
    private func freePage(at slot: Int) -> BuiltPage {
        var bytes = Self.zeros
        if (slot - tree.slotCount) % (Self.freePagesPerTrunk + 1) == 0 {
            let leaves = map.slots[(slot + 1)...].prefix(Self.freePagesPerTrunk)
            bytes.store(leaves.endIndex < map.slots.count ? map.slots[leaves.endIndex] : 0, at: 0)
            bytes.store(UInt32(leaves.count), at: 4)
            for (index, leaf) in leaves.enumerated() { bytes.store(leaf, at: 8 + 4 * index) }
        }
        return BuiltPage(bytes: bytes, pointer: PagePointer(kind: .free, parent: 0))
    }

    private static let zeros = [UInt8](repeating: 0, count: PageLimits.pageBytes)

    private func stored(_ page: UInt32) throws(StorageError) -> [UInt8] {
        var bytes = Self.zeros
        try bytes.withUnsafeMutableBufferPointer { (buffer) throws(StorageError) in
            if let start = buffer.baseAddress { try source(page, start) }
        }
        return bytes
    }
}
