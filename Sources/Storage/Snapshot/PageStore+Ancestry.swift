// PageStore+Ancestry.swift: checks that a received snapshot descends from this store's committed state.
// Belongs here: comparing pages, reading the snapshot. Never here: what a member does about a contradiction (Member/).
// Source: Docs.docc/Pages.md, "Snapshots between members". A page that the sender last changed at or before the local
// committed index is the same here, unless the two members have committed different entries.

extension PageStore {
    /// Returns the committed state as a new reader would see it; any thread.
    ///
    /// - Throws: `recovering` or `queueFull` if it cannot be pinned.
    package func publishedState() throws(StorageError) -> StoreState {
        let (slot, state) = try pinForCopy()
        unpinCopy(slot)
        return state
    }

    /// Returns the committed index if a complete snapshot cannot have followed from the state at that index.
    ///
    /// The pages show nothing if the sender has since rewritten all those in which the two histories differed.
    /// - Parameter contradicts: looks for further evidence in the snapshot's tables.
    /// - Throws: `recovering` or `queueFull` if the committed state cannot be pinned, and the errors of `contradicts`.
    func contradictedIndex(
        by snapshot: StoreState, _ staged: StagedPages,
        _ contradicts: (Connection) throws(StorageError) -> Bool
    ) throws(StorageError) -> UInt64? {
        let (slot, own) = try pinForCopy()
        defer { unpinCopy(slot) }
        guard own.pageCount > 0, snapshot.pageCount > 0, own.index <= snapshot.index else {
            return nil
        }
        guard own.term <= snapshot.term else { return own.index }
        var sum: UInt64 = 0
        for page in 1...snapshot.pageCount {
            if let hash = staged.hash(of: page, changedAfter: own.index) {
                sum ^= hash
            } else if page <= own.pageCount {
                readers.enter(slot)
                sum ^= knownHash(of: page, at: own.index)
                readers.leave(slot)
            }
        }
        guard sum == snapshot.databaseHash else { return own.index }
        let pages = SnapshotPages(state: snapshot, staged: staged) {
            (page, output) throws(StorageError) in
            self.readers.enter(slot)
            defer { self.readers.leave(slot) }
            _ = try self.copyChecked(page, at: own.index, to: output)
        }
        return try contradicts(ReadOnlyVFS.connect(to: pages)) ? own.index : nil
    }
}

/// A complete snapshot before its installation: the staged pages, and the local ones that it reuses.
private final class SnapshotPages: ReadOnlyPages {
    let byteCount: Int
    private let staged: StagedPages
    private let readLocal: (UInt32, UnsafeMutableRawPointer) throws(StorageError) -> Void
    private let records = StagedRecords(capacity: 1)
    private let buffer = UnsafeMutableRawPointer.allocate(
        byteCount: PageLimits.pageBytes, alignment: 64)

    init(
        state: StoreState, staged: StagedPages,
        readLocal: @escaping (UInt32, UnsafeMutableRawPointer) throws(StorageError) -> Void
    ) {
        byteCount = Int(state.pageCount) * PageLimits.pageBytes
        self.staged = staged
        self.readLocal = readLocal
    }

    deinit { buffer.deallocate() }

    func copy(at offset: Int, to output: UnsafeMutableRawBufferPointer) -> Bool {
        let page = UInt32(offset / PageLimits.pageBytes) + 1
        do throws(StorageError) {
            if staged.hash(of: page) == nil {
                try readLocal(page, buffer)
            } else if try !staged.read(page, records, to: buffer) {
                return false
            }
        } catch {
            return false
        }
        let start = buffer + offset % PageLimits.pageBytes
        output.copyMemory(from: UnsafeRawBufferPointer(start: start, count: output.count))
        return true
    }
}
