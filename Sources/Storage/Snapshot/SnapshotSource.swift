// SnapshotSource.swift: produces the pages of one committed state that a receiver lacks, in bounded chunks.
// Belongs here: selecting and reading pages on the sender. Never here: connections, pacing, the receiver.
// Source: Docs.docc/Pages.md, "Snapshots between members". Invariant: in a pinned state, the index of each page's last
// change is fixed, so counting and sending select the same pages.

/// Reads one committed state for one receiver; confined to one thread at a time.
///
/// The state is pinned while this object lives: pages that change keep their old versions in memory (see `isTooOld`).
public final class SnapshotSource {
    private let store: PageStore
    private let slot: UnsafeMutablePointer<ReaderSlot>
    private let buffer = UnsafeMutableRawPointer.allocate(
        byteCount: PageLimits.pageBytes, alignment: 64)
    private var selection: SnapshotSelection
    private var nextPage: UInt32 = 1
    /// The state that the receiver ends up with; it is sent before the chunks.
    public let state: StoreState
    /// The total number of pages in all chunks.
    public let pagesToSend: Int
    /// The number of pages that `next` has returned so far.
    public private(set) var pagesSent = 0

    init(
        store: PageStore, slot: UnsafeMutablePointer<ReaderSlot>, state: StoreState,
        baseline: SnapshotBaseline
    ) {
        self.store = store
        self.slot = slot
        self.state = state
        selection = SnapshotSelection(baseline)
        pagesToSend = Self.count(store, slot, state, baseline)
    }

    deinit {
        store.unpinCopy(slot)
        buffer.deallocate()
    }

    /// Returns the next chunk, at most `bytesMax` long unless a single page exceeds that; nil at the end.
    ///
    /// - Throws: `corruptPage`, `unreadablePage` or `disk`. Earlier chunks remain valid, and the receiver must get
    ///   the rest from another member.
    public func next(bytesMax: Int) throws(StorageError) -> [UInt8]? {
        var writer = SnapshotChunkWriter()
        store.readers.enter(slot)
        defer { store.readers.leave(slot) }
        while nextPage <= state.pageCount, pagesSent < pagesToSend,
            writer.hasSpace(bytesMax: bytesMax)
        {
            let page = nextPage
            nextPage += 1
            // Page buffers cannot be freed while this reader stays in one epoch (`ReaderSlots`), so enter the newest.
            if page % Self.pagesPerEpoch == 0 { store.readers.enter(slot) }
            let index = store.lastChange(of: page, at: state.index)
            guard selection.needs(page, changedAt: index) else { continue }
            let hash = try store.copyChecked(page, at: state.index, to: buffer)
            writer.append(SnapshotPageHeader(page: page, index: index, hash: hash), buffer)
            pagesSent += 1
        }
        return writer.count == 0 ? nil : writer.finish()
    }

    /// Whether this pin retains too many page versions in memory.
    ///
    /// True once a checkpoint is newer than the pinned state and the store's page versions exceed `overlayBytesMax`
    /// bytes. The caller should then drop this source; the receiver resumes the transfer with a newer state.
    public func isTooOld(overlayBytesMax: Int? = nil) -> Bool {
        store.isTooOld(state, overlayBytesMax: overlayBytesMax ?? store.pinnedBytesMax)
    }

    private static let pagesPerEpoch: UInt32 = 4096

    private static func count(
        _ store: PageStore, _ slot: UnsafeMutablePointer<ReaderSlot>, _ state: StoreState,
        _ baseline: SnapshotBaseline
    ) -> Int {
        guard state.pageCount > 0 else { return 0 }
        var selection = SnapshotSelection(baseline)
        var count = 0
        store.readers.enter(slot)
        defer { store.readers.leave(slot) }
        for page in 1...state.pageCount {
            if page % pagesPerEpoch == 0 { store.readers.enter(slot) }
            let index = store.lastChange(of: page, at: state.index)
            if selection.needs(page, changedAt: index) { count += 1 }
        }
        return count
    }
}

extension PageStore {
    /// Pins the committed state to send the pages that `baseline` lacks; any thread, on leaders and followers.
    ///
    /// Scans the last-change index of every page once, at a few nanoseconds each.
    /// - Throws: `recovering` before recovery is complete; `queueFull` if there are too many readers; `busy` if the
    ///   receiver has pages newer than this member's committed state.
    public func openSnapshotSource(
        for baseline: SnapshotBaseline
    ) throws(StorageError) -> SnapshotSource {
        let (slot, state) = try pinForCopy()
        guard baseline.newestIndex <= state.index else {
            unpinCopy(slot)
            throw .busy(
                what: "the receiver has pages as of \(baseline.newestIndex), "
                    + "this member is at \(state.index)")
        }
        withLock { $0.sentSnapshotIndex = state.index }
        return SnapshotSource(store: self, slot: slot, state: state, baseline: baseline)
    }

    /// The log index of the last snapshot that was opened for another member, whose log will start after it.
    package var sentSnapshotIndex: UInt64 { withLock { $0.sentSnapshotIndex } }

    /// The index of the entry that last changed a page as of `index`.
    ///
    /// The caller must have pinned `index`, and be between `ReaderSlots.enter` and `leave`.
    func lastChange(of page: UInt32, at index: UInt64) -> UInt64 {
        let slot = table[page]
        while true {
            if let version = slot.pointee.version(at: index) { return version.index }
            let base = slot.pointee.base.index
            // A checkpoint may have overwritten the page between the two reads above. It keeps the old contents as an
            // in-memory version before it updates `base.index`, so a second version lookup detects that race.
            if slot.pointee.version(at: index) == nil { return base }
        }
    }

    /// Copies a page as of `index` and returns its hash; verifies even pages from memory, so no corrupt page is sent.
    ///
    /// Has the same preconditions as `lastChange`; `output` must hold a page and be 8-byte aligned.
    func copyChecked(
        _ page: UInt32, at index: UInt64, to output: UnsafeMutableRawPointer
    ) throws(StorageError) -> UInt64 {
        try copy(page, at: index, to: output)
        let hash = PageHash.hash(page: page, output)
        guard hash == knownHash(of: page, at: index) else {
            throw .corruptPage(page: page, reason: "its bytes in memory changed unexpectedly")
        }
        return hash
    }

    /// The recorded hash of a page as of `index`; has the same preconditions as `lastChange`.
    func knownHash(of page: UInt32, at index: UInt64) -> UInt64 {
        let slot = table[page]
        while true {
            if let version = slot.pointee.version(at: index) { return version.header.pointee.hash }
            let image = baseImage(slot)
            if slot.pointee.version(at: index) == nil { return image.hash }
        }
    }
}
