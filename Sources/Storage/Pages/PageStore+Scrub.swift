// PageStore+Scrub.swift: finds corrupt pages in the database file, and repairs them from good copies.
// Belongs here: verifying the file, serving and writing copies. Never here: pacing, choosing peers.
// Source: Replication.md, "Corruption and repair": a bad page is fetched from a peer, never served, never replicated.
// Docs.docc/Pages.md, "Scrub and repair".

/// What one call of `PageStore.scrub` found.
public struct ScrubResult: Equatable, Sendable {
    /// The page at which to continue, or nil if the scrub reached the end of the file.
    public var nextPage: UInt32?
    /// The number of pages that were read and verified.
    public var pagesRead: Int
    /// The pages that are unreadable or fail their checksum, ascending.
    public var corruptPages: [UInt32]
    /// The number of pages whose failed check proves nothing, because a checkpoint may have changed them in the file.
    public var postponedPages: Int
    /// The disk's error for each of `corruptPages` that could not be read, and so may well be intact.
    public var readErrors: [UInt32: DiskError] = [:]

    /// What is wrong with one of `corruptPages`.
    public func error(of page: UInt32) -> StorageError {
        if let cause = readErrors[page] { return .unreadablePage(page: page, cause: cause) }
        return .corruptPage(page: page, reason: "its bytes do not match their checksum")
    }
}

/// A copy of a page that one member sends to another.
public struct PageImage: Equatable, Sendable {
    /// The 1-based page number.
    public var page: UInt32
    /// The index of the entry that last changed the page.
    public var index: UInt64
    /// The page's checksum, which the receiver compares with the checksum that it expects.
    public var hash: UInt64
    /// The page's contents, `PageLimits.pageBytes` long.
    public var bytes: [UInt8]
}

extension PageStore {
    /// What the file should hold: the last checkpoint's state, and the indexes and hashes of consecutive pages.
    private struct ExpectedPages {
        var base: StoreState
        var images: [BaseImage.Fields]
    }

    /// Reads pages from the file, bypassing the page store's cache, and verifies their checksums.
    ///
    /// Call from any one thread at a time; the caller sets the pace. Readers, the writer and a checkpoint may run
    /// concurrently.
    /// - Throws: `disk` for failures other than I/O errors.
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
        _ first: UInt32, _ count: Int, _ buffer: UnsafeMutableRawPointer,
        _ result: inout ScrubResult
    ) throws(StorageError) {
        let expected = expected(first, count)
        let isRead = try readPages(first, count, to: buffer) == nil
        for position in 0..<count {
            let page = first + UInt32(position)
            let bytes = buffer + position * PageLimits.pageBytes
            let image = expected.images[position]
            // One bad page can fail the whole read, so retry each page separately.
            let readError: DiskError? = isRead ? nil : try readPages(page, 1, to: bytes)
            result.pagesRead += 1
            if readError == nil, !image.isSuspect, PageHash.hash(page: page, bytes) == image.hash {
                continue
            }
            if isMismatchConclusive(page, image.index, expected.base) {
                result.corruptPages.append(page)
                result.readErrors[page] = readError
            } else {
                result.postponedPages += 1
            }
        }
    }

    private func expected(_ first: UInt32, _ count: Int) -> ExpectedPages {
        withLock { shared in
            let images = (0..<UInt32(count)).map { table[first + $0].pointee.base.fields }
            return ExpectedPages(base: shared.file.base, images: images)
        }
    }

    /// Reads consecutive pages; returns the I/O error, if any.
    private func readPages(
        _ first: UInt32, _ count: Int, to buffer: UnsafeMutableRawPointer
    ) throws(StorageError) -> DiskError? {
        let bytes = UnsafeMutableRawBufferPointer(
            start: buffer, count: count * PageLimits.pageBytes)
        do throws(DiskError) {
            try files.read(from: first, into: bytes)
            return nil
        } catch {
            guard case .failed = error else { throw .disk(error) }
            return error
        }
    }

    /// Whether a checksum mismatch proves corruption on disk.
    ///
    /// A mismatch proves nothing if the file may have changed during the read. The same holds while a version of the
    /// page is in memory, because a running or interrupted checkpoint may have written that version.
    private func isMismatchConclusive(_ page: UInt32, _ index: UInt64, _ before: StoreState) -> Bool
    {
        let slot = table[page]
        return withLock { shared in
            !shared.file.isClaimed && shared.file.base == before && !slot.pointee.base.isSuspect
                && slot.pointee.base.index == index && slot.pointee.newest == nil
        }
    }

    // MARK: copies

    /// The expected checksum of a page in the file, and the index of the entry that last changed it; any thread.
    ///
    /// Returns nil if the page does not exist, or may have been torn by an interrupted checkpoint.
    public func expected(of page: UInt32) -> (index: UInt64, hash: UInt64)? {
        withLock { shared in
            guard page > 0, page <= shared.file.base.pageCount, !table[page].pointee.base.isSuspect
            else { return nil }
            return (table[page].pointee.base.index, table[page].pointee.base.hash)
        }
    }

    /// Returns a verified copy of a page, for a peer or for repairing this store's own file; any thread.
    ///
    /// Uses the committed version, or the older image in the file if the committed version is newer than `limit`.
    /// - Parameters:
    ///   - page: the 1-based page number.
    ///   - limit: the maximum acceptable index of the entry that last changed the page.
    /// - Returns: nil if this member has no such version.
    /// - Throws: `corruptPage`, `unreadablePage` or `disk` if the local copy cannot be read; `recovering` or
    ///   `queueFull` like `openSnapshot`.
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
            guard image.index <= limit, !image.isSuspect, try readPages(page, 1, to: buffer) == nil,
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

    /// Durably overwrites corrupt pages in the file with good copies; no checkpoint can start meanwhile.
    ///
    /// - Parameter copies: pages whose hashes match `expected(of:)`. They come from `image(of:notAfter:)`, called on a
    ///   peer, or on this store if the page is still in memory.
    /// - Throws: `corruptPage`, before writing anything, if a copy has the wrong checksum; `busy` while a checkpoint
    ///   runs; `disk` if a write or the sync fails. A `disk` error also disables checkpoints permanently, except when a
    ///   write found the disk full.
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
                    !table[page].pointee.base.isSuspect, table[page].pointee.base.hash == hash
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
    /// The checksum computed from `bytes`; nil if their length is not one page.
    var computedHash: UInt64? {
        bytes.withUnsafeBytes { all in
            guard let start = all.baseAddress, all.count == PageLimits.pageBytes else { return nil }
            return PageHash.hash(page: page, start)
        }
    }
}
