// PageStore+Scrub.swift: finding pages of the file that went bad, and mending them with a copy.
// Belongs here: looking at the file, serving and taking copies. Never here: pace, peers, whom to
// ask.
// Source: Replication.md, "Corruption and repair": a bad page is fetched from a peer, never served, never replicated.
// Docs.docc/Pages.md, "Scrub and repair".

internal import Synchronization

/// What one call of `PageStore.scrub` found.
public struct ScrubResult: Equatable, Sendable {
    /// Where to go on, or nil if the last page was looked at.
    public var nextPage: UInt32?
    /// Pages that were read and compared.
    public var pagesRead: Int
    /// Pages whose bytes in the file are not what they should be, ascending.
    public var corruptPages: [UInt32]
    /// Pages that cannot be judged now, because a checkpoint is writing them or will write them
    /// again.
    public var postponedPages: Int
}

/// A page as one member hands it to another.
public struct PageImage: Equatable, Sendable {
    /// Counts from 1.
    public var page: UInt32
    /// The entry that last changed it.
    public var index: UInt64
    /// The checksum that a receiver compares with the one it knows.
    public var hash: UInt64
    /// `PageLimits.pageBytes` of them.
    public var bytes: [UInt8]
}

extension PageStore {
    /// What the file is said to hold of some pages, at one moment.
    private struct Expected {
        var base: StoreState
        var images: [(index: UInt64, hash: UInt64, isSuspect: Bool)]
    }

    /// Reads pages of the file, past the cache, and compares them with their checksums; any thread,
    /// one at a time.
    ///
    /// Readers, the writer and a checkpoint go on meanwhile; the pace is the caller's. A page that
    /// cannot be read at all counts as bad.
    /// - Throws: `disk` if it is not the medium that failed.
    public func scrub(from page: UInt32, count: Int) throws(StorageError) -> ScrubResult {
        precondition(page > 0 && count > 0, "\(count) pages from \(page)")
        var result = ScrubResult(nextPage: nil, pagesRead: 0, corruptPages: [], postponedPages: 0)
        let buffer = UnsafeMutableRawPointer.allocate(
            byteCount: PageLimits.runPagesMax * PageLimits.pageBytes, alignment: 64)
        defer { buffer.deallocate() }
        let last = checkpointState.pageCount
        guard page <= last else { return result }
        let through = UInt32(min(UInt64(last), UInt64(page) + UInt64(count) - 1))
        var next = page
        while next <= through {
            let run = Int(min(through - next + 1, UInt32(PageLimits.runPagesMax)))
            try scrubRun(next, run, buffer, &result)
            next += UInt32(run)
        }
        if through < last { result.nextPage = next }
        return result
    }

    private func scrubRun(
        _ first: UInt32, _ count: Int, _ buffer: UnsafeMutableRawPointer, _ result: inout ScrubResult
    ) throws(StorageError) {
        let expected = expected(first, count)
        let isRead = try readPages(first, count, to: buffer)
        for position in 0..<count {
            let page = first + UInt32(position)
            let bytes = buffer + position * PageLimits.pageBytes
            let image = expected.images[position]
            // The run as a whole may be unreadable for the sake of one page.
            let isReadable = isRead ? true : try readPages(page, 1, to: bytes)
            result.pagesRead += 1
            if isReadable && !image.isSuspect && PageHash.hash(page: page, bytes) == image.hash {
                continue
            }
            if isMismatchConclusive(page, image.index, expected.base) {
                result.corruptPages.append(page)
            } else {
                result.postponedPages += 1
            }
        }
    }

    private func expected(_ first: UInt32, _ count: Int) -> Expected {
        withLock { shared in
            let images = (0..<UInt32(count)).map { offset in
                let slot = table[first + offset]
                return (
                    slot.pointee.baseIndex.load(ordering: .relaxed),
                    slot.pointee.baseHash.load(ordering: .relaxed), slot.pointee.isSuspect
                )
            }
            return Expected(base: shared.file.base, images: images)
        }
    }

    /// Reads neighbouring pages; false if the medium failed.
    private func readPages(
        _ first: UInt32, _ count: Int, to buffer: UnsafeMutableRawPointer
    ) throws(StorageError) -> Bool {
        let bytes = UnsafeMutableRawBufferPointer(
            start: buffer, count: count * PageLimits.pageBytes)
        do throws(DiskError) {
            try files.read(from: first, into: bytes)
            return true
        } catch {
            guard case .failed = error else { throw .disk(error) }
            return false
        }
    }

    /// Whether bytes that do not match are the medium's fault.
    ///
    /// Not if the file was about to change, nor if a version of the page is in memory: a checkpoint is
    /// writing it, or one that was torn has written it already, and the next writes it in any case.
    private func isMismatchConclusive(_ page: UInt32, _ index: UInt64, _ before: StoreState) -> Bool {
        let slot = table[page]
        return withLock { shared in
            !shared.file.isTaken && shared.file.base == before && !slot.pointee.isSuspect
                && slot.pointee.baseIndex.load(ordering: .relaxed) == index
                && slot.pointee.newest == nil
        }
    }

    // MARK: copies

    /// What the file should hold of a page: the entry that changed it last, and its checksum; any thread.
    ///
    /// Nil if there is no such page, or if it is not known before recovery is complete.
    public func expected(of page: UInt32) -> (index: UInt64, hash: UInt64)? {
        withLock { shared in
            guard page > 0, page <= shared.file.base.pageCount, !table[page].pointee.isSuspect
            else { return nil }
            return (
                table[page].pointee.baseIndex.load(ordering: .relaxed),
                table[page].pointee.baseHash.load(ordering: .relaxed)
            )
        }
    }

    /// A good copy of a page, for a peer or for this store's own file; any thread.
    ///
    /// The committed state is looked at first, then what this member's file holds, which may be
    /// older.
    /// - Parameters:
    ///   - page: counts from 1.
    ///   - limit: the newest entry that may have changed it.
    /// - Returns: nil if this member has no such version.
    /// - Throws: `corruptPage` or `disk` if its own copy cannot be read; `busy` as `openSnapshot`.
    public func image(
        of page: UInt32, notAfter limit: UInt64 = .max
    ) throws(StorageError) -> PageImage? {
        let (slot, state) = try pinForCopy()
        defer { unpinCopy(slot) }
        guard page > 0, page <= state.pageCount else { return nil }
        let buffer = UnsafeMutableRawPointer.allocate(
            byteCount: PageLimits.pageBytes, alignment: 64)
        defer { buffer.deallocate() }
        readers.enter(slot)
        defer { readers.leave(slot) }
        var index = lastChange(of: page, at: state.index)
        if index > limit {
            let image = baseImage(table[page])
            guard image.index <= limit, !image.isSuspect, try readPages(page, 1, to: buffer),
                PageHash.hash(page: page, buffer) == image.hash
            else { return nil }
            index = image.index
        } else {
            _ = try copyChecked(page, at: state.index, to: buffer)
        }
        let bytes = UnsafeRawBufferPointer(start: buffer, count: PageLimits.pageBytes)
        return PageImage(
            page: page, index: index, hash: PageHash.hash(page: page, buffer), bytes: Array(bytes))
    }

    /// Writes good copies over bad pages of the file and makes them durable; no checkpoint runs
    /// meanwhile.
    ///
    /// - Parameter copies: pages as `expected` says, such as `image` of a peer, or of this store if
    ///   a page is still in memory.
    /// - Throws: `corruptPage` if one of them has other bytes; nothing is written then. `busy` while
    ///   a checkpoint is being written. `disk`; of that only a full one is not final, as for a
    ///   checkpoint.
    public func repair(_ copies: [PageImage]) throws(StorageError) {
        guard !copies.isEmpty else { return }
        try beginRepair(copies.map { (page: $0.page, hash: $0.computedHash) })
        defer { endRepair(copies) }
        do throws(DiskError) {
            for copy in copies {
                try copy.bytes.withUnsafeBufferPointer { (bytes) throws(DiskError) in
                    try files.write(UnsafeRawBufferPointer(bytes), from: copy.page)
                }
            }
        } catch {
            if case .full = error { throw .disk(error) }
            throw failCheckpoint(.disk(error))
        }
        do throws(DiskError) {
            try files.sync()
        } catch {
            throw failCheckpoint(.disk(error))
        }
    }

    private func beginRepair(_ copies: [(page: UInt32, hash: UInt64?)]) throws(StorageError) {
        try withLock { (shared) throws(StorageError) in
            try shared.file.takeForRepair()
            for (page, hash) in copies {
                guard page > 0, page <= shared.file.base.pageCount,
                    !table[page].pointee.isSuspect,
                    table[page].pointee.baseHash.load(ordering: .relaxed) == hash
                else {
                    shared.file.release()
                    throw .corruptPage(
                        page: page, reason: "the copy offered is not what the file should hold")
                }
            }
        }
    }

    private func endRepair(_ copies: [PageImage]) {
        withLock { shared in
            shared.file.release()
            for copy in copies { shared.buffers.dropImage(table[copy.page]) }
        }
    }
}

extension PageImage {
    /// The checksum of the bytes as they are; nil if they are not a page.
    var computedHash: UInt64? {
        bytes.withUnsafeBytes { all in
            guard let start = all.baseAddress, all.count == PageLimits.pageBytes else { return nil }
            return PageHash.hash(page: page, start)
        }
    }
}
