// PageStore+Write.swift: encodes the pages that SQLite wrote as a batch, and seals it (assigns its log index).
// Belongs here: the leader's writes. Never here: followers (PageStore+Apply.swift), publishing
// (PageStore+Publish.swift).
// The pages that SQLite writes are pending until `encode` turns their diffs into a log entry and `seal` gives it an
// index. Diffs are taken against the store's copy of a page, never against SQLite's cached copy. If SQLite extends the
// database and skips a page, that page is all zeros on every member (Pages.md, trap 9).

internal import Synchronization

extension PageStore {
    /// Stores a page that SQLite wrote as a pending version; writer thread only.
    func write(_ page: UInt32, _ bytes: UnsafeRawPointer) {
        let frame = withLock { pendingFrame(page, &$0.buffers) }
        frame.bytes.copyMemory(from: bytes, byteCount: PageLimits.pageBytes)
        // Zero the version number in the header (SQLite never reads it), so that all SQLite versions write equal pages.
        if page == 1 { frame.bytes.storeBytes(of: 0, toByteOffset: 96, as: UInt32.self) }
        pending.recordWrite(page)
        if pending.pages.count % PageLimits.writesPerCallback == 0 { whileLoading() }
    }

    /// Returns the pending version of a page, creating it if necessary; call under the store's lock.
    private func pendingFrame(_ page: UInt32, _ buffers: inout PageBuffers) -> Frame {
        table.reserve(through: page)
        let slot = table[page]
        if let newest = slot.pointee.newest, newest.index == Frame.unsealed { return newest }
        let frame = buffers.take(page: page, index: Frame.unsealed)
        buffers.push(frame, slot)
        pending.add(page)
        return frame
    }

    /// Truncates or extends the database at SQLite's request; writer thread only.
    func resize(to pageCount: UInt32) {
        pending.resize(to: pageCount)
    }

    /// Whether SQLite wrote anything since the last `seal`; writer thread only.
    public var hasPendingChanges: Bool { pending.hasChanges }

    /// Encodes the pages that SQLite wrote since the last `seal` as an entry; `seal` then assigns its log index.
    ///
    /// Call after COMMIT, on the writer thread. A batch without changes still yields an entry, which carries `header`.
    /// - Throws: `disk` or `corruptPage` if the previous version of a page cannot be read; `tooLarge` if the batch
    ///   exceeds the entry limits; `changedInMemory` if only a cached copy of a page was corrupt, so that executing the
    ///   batch again may succeed. After any error the caller must drop the pending writes with
    ///   `discard(after: tipState.index)`.
    public func encode(header: StateHeader) throws(StorageError) -> [UInt8] {
        try encode(header: header, split: nil)[0]
    }

    /// Limits for dividing a large batch among several entries, which requires storage format 2.
    public struct Split: Sendable {
        /// A part ends once it has this many bytes before compression.
        let partBytes: Int
        /// The maximum total size of the batch's entries.
        let bytesMax: Int

        /// Creates the limits; the log must accept entries of twice `partBytes`.
        public init(partBytes: Int, bytesMax: Int) {
            self.partBytes = partBytes
            self.bytesMax = bytesMax
        }
    }

    /// Like `encode(header:)`, but divides a large batch into consecutive entries if `split` is given.
    ///
    /// The parts change disjoint pages and are applied like any entry, but only the last yields a consistent database.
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
                state.header = header
                state.pageCount = pending.pageCount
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
                pending.setEncoded(PageBatch(state: state, pages: pages), after: parts)
                return payloads
            }
            parts.append(PageBatch(state: state, pages: pages))
            whileLoading()
        }
    }

    /// Writes the diffs for one entry into `buffer`, taking pages from `rest`; returns the changed pages and the size.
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
            if pages.count % PageLimits.writesPerCallback == 0 { whileLoading() }
        }
        return (pages, used)
    }

    /// Writes the diff of one page and returns its end, or drops an unchanged page from the batch and returns nil.
    private func encodePage(
        _ page: UInt32, to output: UnsafeMutableRawPointer, _ databaseHash: inout UInt64
    ) throws(StorageError) -> UnsafeMutableRawPointer? {
        let slot = table[page]
        guard let frame = slot.pointee.newest else { preconditionFailure("page \(page) is lost") }
        let isNew = page > batches.tip.pageCount
        let old = isNew ? nil : try bytes(of: page, at: batches.tip.index)
        let oldHash = isNew ? 0 : try tipHash(page)
        // Verify the old page first. A diff against a page with a flipped bit would be replicated as valid. Healthy
        // members could then compute a different hash after applying it, and would look corrupt.
        if let old, PageHash.hash(page: page, old) != oldHash {
            let (corruption, isInFile) = diagnoseMemoryCorruption(page)
            // If only the cached copy was corrupt, the next read reloads the page from disk, and only this batch fails.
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

    /// Builds the error for a page of the tip that is corrupt in memory.
    ///
    /// If the corrupt bytes are only a cached copy of the file's page, this evicts them and returns `isInFile` as true.
    func diagnoseMemoryCorruption(_ page: UInt32) -> (corruption: StorageError, isInFile: Bool) {
        let slot = table[page]
        let isInFile = withLock { shared in
            slot.pointee.version(at: batches.tip.index) == nil && shared.buffers.dropImage(slot)
        }
        let corruption = StorageError.corruptPage(
            page: page, reason: "its bytes in memory do not match their checksum")
        return (corruption, isInFile)
    }

    func tipHash(_ page: UInt32) throws(StorageError) -> UInt64 {
        let slot = table[page]
        if let version = slot.pointee.version(at: batches.tip.index) {
            return version.header.pointee.hash
        }
        let hash = slot.pointee.base.hash
        // A checkpoint may be changing `base.hash`, so look in the chain again and prefer a version found there. If
        // there is none, `hash` is current, because a checkpoint sets `base.hash` before the version is unlinked.
        return slot.pointee.version(at: batches.tip.index)?.header.pointee.hash ?? hash
    }

    /// Removes the tip's pages beyond `pageCount` from the database hash.
    func removeHashes(
        after pageCount: UInt32, _ databaseHash: inout UInt64
    ) throws(StorageError) {
        guard pageCount < batches.tip.pageCount else { return }
        for page in (pageCount + 1)...batches.tip.pageCount { databaseHash ^= try tipHash(page) }
    }

    /// Sorts the pending pages, drops truncated pages, and zero-fills new pages that SQLite did not write.
    private func normalizePending() {
        pending.sort()
        withLock { shared in
            while let page = pending.takeTruncated() { shared.buffers.popNewest(table[page]) }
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

    /// Assigns the encoded batch its log index and advances the tip to it; writer thread only.
    ///
    /// - Parameter index: the index of the batch's last entry.
    public func seal(index: UInt64, term: UInt64) {
        let parts = pending.earlierParts + [pending.sealed(index: index, term: term)]
        for (number, var part) in zip(index - UInt64(parts.count - 1)...index, parts) {
            part.state.index = number
            part.state.term = term
            for page in part.pages {
                table[page].pointee.newest?.header.pointee.index.store(number, ordering: .releasing)
            }
            append(part)
        }
    }

    /// Advances the tip to a batch whose pages have already been added to the store as versions.
    func append(_ batch: PageBatch) {
        batches.append(batch)
        pending.clear(pageCount: batches.tip.pageCount)
    }
}
