// PageStore+Write.swift: from pages that SQLite wrote to a sealed batch.
// Belongs here: the writer's tip. Never here: what followers do (+Apply), what readers see
// (+Publish).
// Trap 9: the difference is taken against the store's own image, never against the pager's; a page
// that the database grew over without writing it is a page of zeroes, on every node.

internal import Synchronization

extension PageStore {
    /// Takes a page that SQLite wrote.
    ///
    /// Writer.
    func write(_ page: UInt32, _ bytes: UnsafeRawPointer) {
        let frame = withLock { pendingFrame(page, &$0.buffers) }
        frame.bytes.copyMemory(from: bytes, byteCount: PageLimits.pageBytes)
        // Where SQLite notes its own version, and never looks: members with different ones need the same pages.
        if page == 1 { frame.bytes.storeBytes(of: 0, toByteOffset: 96, as: UInt32.self) }
        pending.wrote(page)
        if pending.pages.count % PageLimits.writesPerCall == 0 { whileLoading() }
    }

    /// The version that is being written of a page, made if there is none.
    ///
    /// Under the gate.
    private func pendingFrame(_ page: UInt32, _ buffers: inout PageBuffers) -> Frame {
        table.reserve(through: page)
        let slot = table[page]
        if let newest = slot.pointee.newest, newest.index == Frame.unsealed { return newest }
        let frame = buffers.take(page: page, index: Frame.unsealed)
        buffers.push(frame, slot)
        pending.add(page)
        return frame
    }

    /// Cuts or extends the database, as SQLite asked.
    ///
    /// Writer.
    func resize(to pageCount: UInt32) {
        pending.resize(to: pageCount)
    }

    /// Whether SQLite wrote anything since the last seal.
    ///
    /// Writer.
    public var hasPendingChanges: Bool { pending.hasChanges }

    /// Turns what SQLite wrote since the last seal into an entry; `seal` then gives it its place.
    ///
    /// Call after COMMIT, on the writer's thread. A batch without changes is an entry too: it
    /// carries the header.
    /// - Throws: `disk` or `corruptPage` if the previous version of a page cannot be read, `tooLarge` if the batch is
    ///   larger than an entry may be, `changedInMemory` if it may succeed when it is executed again. The caller then
    ///   discards what is pending: `discard(after: tipState.index)`.
    public func encode(header: StateHeader) throws(StorageError) -> [UInt8] {
        try encode(header: header, split: nil)[0]
    }

    /// How a large batch is divided among entries, which needs format 2.
    public struct Split: Sendable {
        /// A part ends once it has this many bytes before compression.
        let partBytes: Int
        /// The most bytes of all entries together.
        let bytesMax: Int

        /// Limits for a log whose entries take twice `partBytes`.
        public init(partBytes: Int, bytesMax: Int) {
            (self.partBytes, self.bytesMax) = (partBytes, bytesMax)
        }
    }

    /// The same as `encode(header:)`, as consecutive entries if the batch is large and may be split.
    ///
    /// Each part changes other pages and is applied like any entry, but only the last leads to a consistent database.
    public func encode(header: StateHeader, split: Split?) throws(StorageError) -> [[UInt8]] {
        precondition(pending.encoded == nil, "the last batch was not sealed")
        precondition(recovery == nil, "writing before recovery is complete")
        readers.enter(readers.writer)
        defer { readers.leave(readers.writer) }
        normalizePending()
        guard split != nil || pending.pages.count <= PageLimits.entryPagesMax else {
            throw .tooLarge(what: "a batch of \(pending.pages.count) pages")
        }
        var state = batches.tip
        var rest = pending.pages[...]
        var parts: [PageBatch] = []
        var payloads: [[UInt8]] = []
        var byteCount = 0
        while true {
            let (pages, used) = try encodePart(of: &rest, split, &state.databaseHash)
            if rest.isEmpty {
                (state.header, state.pageCount) = (header, pending.pageCount)
                try removeHashes(after: state.pageCount, &state.databaseHash)
            } else {
                state.pageCount = max(state.pageCount, pages.last ?? 0)
            }
            var entry = EntryHeader(
                pageCount: state.pageCount, changedPages: UInt32(pages.count),
                databaseHash: state.databaseHash, header: state.header)
            entry.isContinued = !rest.isEmpty
            let payload = buffer.payload(entry, count: used)
            byteCount += payload.count
            guard byteCount <= split?.bytesMax ?? .max else {
                throw .tooLarge(what: "a batch this large")
            }
            payloads.append(payload)
            guard entry.isContinued else {
                pending.encode(PageBatch(state: state, pages: pages), after: parts)
                return payloads
            }
            parts.append(PageBatch(state: state, pages: pages))
            whileLoading()
        }
    }

    /// Writes the next pages into `buffer`; returns those that changed, and the bytes written.
    private func encodePart(
        of rest: inout ArraySlice<UInt32>, _ split: Split?, _ databaseHash: inout UInt64
    ) throws(StorageError) -> (pages: [UInt32], used: Int) {
        let pagesMax = split == nil ? .max : PageLimits.pagesPerPart
        var pages: [UInt32] = []
        pages.reserveCapacity(min(rest.count, pagesMax))
        var used = 0
        while used < split?.partBytes ?? .max, pages.count < pagesMax, let page = rest.popFirst() {
            buffer.reserve(used + PageDiff.bytesMax + VarInt.bytesMax, keeping: used)
            let start = buffer.start + used
            let output = VarInt.write(page - (pages.last ?? 0), to: start)
            guard let end = try encodePage(page, to: output, &databaseHash) else { continue }
            used += end - start
            guard used <= PageLimits.entryBytesMax else {
                throw .tooLarge(what: "a batch this large")
            }
            pages.append(page)
            if pages.count % PageLimits.writesPerCall == 0 { whileLoading() }
        }
        return (pages, used)
    }

    /// Writes the ranges of one page; nil if the page is what it was, and is dropped from the
    /// batch.
    private func encodePage(
        _ page: UInt32, to output: UnsafeMutableRawPointer, _ databaseHash: inout UInt64
    ) throws(StorageError) -> UnsafeMutableRawPointer? {
        let slot = table[page]
        guard let frame = slot.pointee.newest else { preconditionFailure("page \(page) is lost") }
        let isNew = page > batches.tip.pageCount
        let old = isNew ? nil : try bytes(of: page, at: batches.tip.index)
        let oldHash = isNew ? 0 : try tipHash(page)
        // A bit that turned over in memory would go out as the truth, and the others would mend what is whole by it.
        if let old, PageHash.hash(page: page, old) != oldHash {
            let (corruption, isInFile) = diagnoseMemoryCorruption(page)
            // The next who needs it reads it anew: only what was built on it is lost.
            guard !isInFile else { throw .changedInMemory(page: page) }
            recordFailure(corruption)
            throw corruption
        }
        var end = PageDiff.encode(old: old, new: frame.bytes, to: output)
        if end == output {
            guard isNew else {
                withLock { $0.buffers.popNewest(slot) }
                return nil
            }
            end = VarInt.write(0, to: output)
        }
        let hash = PageHash.hash(page: page, frame.bytes)
        frame.header.pointee.hash = hash
        databaseHash ^= hash ^ oldHash
        return end
    }

    /// What to say of a page of the tip whose bytes in memory are not what they were, and whether they were but a
    /// copy of the file's, which is dropped.
    func diagnoseMemoryCorruption(_ page: UInt32) -> (corruption: StorageError, isInFile: Bool) {
        let slot = table[page]
        let isInFile = withLock { shared in
            slot.pointee.version(at: batches.tip.index) == nil && shared.buffers.dropImage(slot)
        }
        let corruption = StorageError.corruptPage(
            page: page, reason: "its bytes in memory do not match their checksum")
        return (corruption, isInFile)
    }

    /// The hash of a page of the tip.
    func tipHash(_ page: UInt32) throws(StorageError) -> UInt64 {
        let slot = table[page]
        if let version = slot.pointee.version(at: batches.tip.index) {
            return version.header.pointee.hash
        }
        let hash = slot.pointee.baseHash.load(ordering: .acquiring)
        // A checkpoint lets go of a version only after it has noted its hash.
        return slot.pointee.version(at: batches.tip.index)?.header.pointee.hash ?? hash
    }

    /// Takes the pages of the tip past a new end out of its hash.
    func removeHashes(
        after pageCount: UInt32, _ databaseHash: inout UInt64
    ) throws(StorageError) {
        guard pageCount < batches.tip.pageCount else { return }
        for page in (pageCount + 1)...batches.tip.pageCount { databaseHash ^= try tipHash(page) }
    }

    /// Sorts what is pending, drops what lies past the end, fills in what the database grew over.
    private func normalizePending() {
        pending.sort()
        withLock { shared in
            while let page = pending.takeCut() { shared.buffers.popNewest(table[page]) }
            guard pending.pageCount > batches.tip.pageCount else { return }
            let written = pending.pages.drop { $0 <= batches.tip.pageCount }.count
            guard written < Int(pending.pageCount - batches.tip.pageCount) else { return }
            for page in (batches.tip.pageCount + 1)...pending.pageCount {
                table.reserve(through: page)
                if let newest = table[page].pointee.newest, newest.index == Frame.unsealed {
                    continue
                }
                let frame = pendingFrame(page, &shared.buffers)
                frame.bytes.initializeMemory(
                    as: UInt8.self, repeating: 0, count: PageLimits.pageBytes)
            }
            pending.sort()
        }
    }

    /// Gives the encoded batch its place in the log; the tip moves on to it.
    ///
    /// Writer.
    ///
    /// - Parameter index: of its last entry.
    public func seal(index: UInt64, term: UInt64) {
        let parts = pending.earlierParts + [pending.sealed(index: index, term: term)]
        for (number, var part) in zip(index - UInt64(parts.count - 1)...index, parts) {
            (part.state.index, part.state.term) = (number, term)
            for page in part.pages {
                table[page].pointee.newest?.header.pointee.index.store(number, ordering: .releasing)
            }
            append(part)
        }
    }

    /// Makes a batch whose versions are in place the tip.
    func append(_ batch: PageBatch) {
        batches.append(batch)
        pending.clear(pageCount: batches.tip.pageCount)
    }
}
