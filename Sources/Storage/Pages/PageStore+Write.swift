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
        let frame = underGate { pendingFrame(page, &$0.buffers) }
        frame.bytes.copyMemory(from: bytes, byteCount: PageLimits.pageBytes)
        // Where SQLite notes its own version, and never looks: members with different ones need the same pages.
        if page == 1 { frame.bytes.storeBytes(of: 0, toByteOffset: 96, as: UInt32.self) }
        pending.wrote(page)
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
    /// - Throws: `disk` or `corruptPage` if the previous version of a page cannot be read, `busy`
    ///   if the batch is larger than an entry may be. The caller then discards what is pending:
    ///   `discard(after: tipState.index)`.
    public func encode(header: StateHeader) throws(StorageError) -> [UInt8] {
        precondition(pending.encoded == nil, "the last batch was not sealed")
        precondition(recovery == nil, "writing before recovery is complete")
        readers.enter(readers.writer)
        defer { readers.leave(readers.writer) }
        settlePending()
        guard pending.pages.count <= PageLimits.entryPagesMax else {
            throw .busy(what: "a batch of \(pending.pages.count) pages")
        }
        var state = batches.tip
        state.header = header
        state.pageCount = pending.pageCount
        var pages: [UInt32] = []
        pages.reserveCapacity(pending.pages.count)
        var used = 0
        var last: UInt32 = 0
        for page in pending.pages {
            guard used < PageLimits.entryBytesMax else { throw .busy(what: "a batch this large") }
            buffer.reserve(used + PageDiff.bytesMax + VarInt.bytesMax, keeping: used)
            let start = buffer.start + used
            let output = VarInt.write(page - last, to: start)
            guard let end = try encodePage(page, to: output, &state.databaseHash) else { continue }
            used += end - start
            last = page
            pages.append(page)
        }
        try removeHashes(after: state.pageCount, &state.databaseHash)
        let entry = EntryHeader(
            pageCount: state.pageCount, changedPages: UInt32(pages.count),
            databaseHash: state.databaseHash, header: header)
        guard used <= PageLimits.entryBytesMax else { throw .busy(what: "a batch this large") }
        pending.encode(PageBatch(state: state, pages: pages))
        return buffer.payload(entry, count: used)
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
            let (damage, isInFile) = changedInMemory(page)
            // The next who needs it reads it anew: only what was built on it is lost.
            guard !isInFile else { throw .busy(what: "page \(page) had changed in memory") }
            note(damage)
            throw damage
        }
        var end = PageDiff.encode(old: old, new: frame.bytes, to: output)
        if end == output {
            guard isNew else {
                underGate { $0.buffers.popNewest(slot) }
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
    func changedInMemory(_ page: UInt32) -> (damage: StorageError, isInFile: Bool) {
        let slot = table[page]
        let isInFile = underGate { shared in
            slot.pointee.version(at: batches.tip.index) == nil && shared.buffers.dropImage(slot)
        }
        let damage = StorageError.corruptPage(
            page: page, reason: "its bytes in memory do not match their checksum")
        return (damage, isInFile)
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
    private func settlePending() {
        pending.sort()
        underGate { shared in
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
    public func seal(index: UInt64, term: UInt64) {
        let batch = pending.sealed(index: index, term: term)
        for page in batch.pages {
            table[page].pointee.newest?.header.pointee.index.store(index, ordering: .releasing)
        }
        append(batch)
    }

    /// Makes a batch whose versions are in place the tip.
    func append(_ batch: PageBatch) {
        batches.append(batch)
        pending.clear(pageCount: batches.tip.pageCount)
    }
}
