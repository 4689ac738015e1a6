// PageStore+Read.swift: looks up the contents of a page as of a log index.
// Belongs here: the lookup order: versions, cache, file. Never here: pinning (VFS/), eviction (PageBuffers.swift).
// A page comes from its chain of in-memory versions if possible, and otherwise from the file or a cached copy of it.
// A lookup does not hold the lock while it reads, so a checkpoint may overwrite the page in the file at the same time.
// The checkpoint first links the old bytes into the chain if any reader needs them. A reader therefore checks the chain
// again after it has read the page from the file or the cache, and prefers what it finds there.

internal import Synchronization

extension PageStore {
    /// Returns the page as of `index` without copying it, or nil if the page cannot be cached now.
    ///
    /// The caller must be the writer, or have pinned `index` so that its versions are kept. It must call this between
    /// `ReaderSlots.enter` and `leave`, and must not use the bytes after `leave`, when the buffer may be reused.
    ///
    /// - Parameter reader: the slot whose `pageLoads` counts a read from the file.
    @inline(__always)
    func frame(
        of page: UInt32, at index: UInt64, for reader: UnsafeMutablePointer<ReaderSlot>
    ) throws(StorageError) -> Frame? {
        let slot = table[page]
        if let version = slot.pointee.version(at: index) { return version }
        if let raw = slot.pointee.cachedImage.load(ordering: .acquiring) {
            if let version = slot.pointee.version(at: index) { return version }
            let frame = Frame(raw)
            frame.touch()
            return frame
        }
        return try loadIntoCache(page, slot, at: index, for: reader)
    }

    /// Returns the page as of `index`, in `sparePage` if it cannot be cached; writer thread only.
    func bytes(of page: UInt32, at index: UInt64) throws(StorageError) -> UnsafeRawPointer {
        if let frame = try frame(of: page, at: index, for: readers.writer) {
            return UnsafeRawPointer(frame.bytes)
        }
        try copy(page, at: index, to: sparePage.bytes, for: readers.writer)
        return UnsafeRawPointer(sparePage.bytes)
    }

    /// Copies a page as of `index`, reading the file if necessary, without adding the page to the cache.
    ///
    /// Has the same preconditions as `frame(of:at:for:)`; `output` must hold a page and be 8-byte aligned.
    ///
    /// - Parameter reader: the slot whose `pageLoads` counts a read from the file; nil to count nothing.
    func copy(
        _ page: UInt32, at index: UInt64, to output: UnsafeMutableRawPointer,
        for reader: UnsafeMutablePointer<ReaderSlot>? = nil
    ) throws(StorageError) {
        let slot = table[page]
        while true {
            if let version = slot.pointee.version(at: index) {
                output.copyMemory(from: version.bytes, byteCount: PageLimits.pageBytes)
                return
            }
            if let raw = slot.pointee.cachedImage.load(ordering: .acquiring) {
                if slot.pointee.version(at: index) != nil { continue }
                output.copyMemory(from: Frame(raw).bytes, byteCount: PageLimits.pageBytes)
                return
            }
            let image = baseImage(slot)
            try readFile(page, into: output, for: reader)
            if slot.pointee.version(at: index) != nil { continue }
            if try verify(page, output, is: image, slot) { return }
        }
    }

    /// Reads a page of the file into a new frame of the cache.
    private func loadIntoCache(
        _ page: UInt32, _ slot: UnsafeMutablePointer<PageSlot>, at index: UInt64,
        for reader: UnsafeMutablePointer<ReaderSlot>
    ) throws(StorageError) -> Frame? {
        while true {
            let image = baseImage(slot)
            if image.isSuspect { return nil }
            let taken = withLock { $0.takeCacheBuffer(of: page, table, readers) }
            guard let frame = taken else { return nil }
            do {
                try readFile(page, into: frame.bytes, for: reader)
                if let version = slot.pointee.version(at: index) {
                    recycle(frame)
                    return version
                }
                if try !verify(page, frame.bytes, is: image, slot) {
                    recycle(frame)
                    continue
                }
            } catch {
                recycle(frame)
                throw error
            }
            frame.header.pointee.hash = image.hash
            let installed = withLock {
                $0.buffers.cacheImage(frame, slot, expecting: image.index)
            }
            if let installed { return installed }
            // A checkpoint or another reader won the race, so repeat the lookup.
            if let version = slot.pointee.version(at: index) { return version }
            if let raw = slot.pointee.cachedImage.load(ordering: .acquiring),
                slot.pointee.version(at: index) == nil
            {
                return Frame(raw)
            }
        }
    }

    private func recycle(_ frame: Frame) {
        withLock { $0.buffers.recycle(frame) }
    }

    /// The expected index and hash of a page in the file, read under the lock so that they are consistent.
    func baseImage(_ slot: UnsafeMutablePointer<PageSlot>) -> BaseImage.Fields {
        withLock { _ in slot.pointee.base.fields }
    }

    private func readFile(
        _ page: UInt32, into output: UnsafeMutableRawPointer,
        for reader: UnsafeMutablePointer<ReaderSlot>?
    ) throws(StorageError) {
        if let reader { countLoad(for: reader) }
        let buffer = UnsafeMutableRawBufferPointer(start: output, count: PageLimits.pageBytes)
        let whileWaiting = reader == readers.writer ? whileBusy : nil
        whileWaiting?()
        do throws(DiskError) {
            if try files.readIfCached(page, into: buffer) { return }
            fileCache.countMiss(ofWriter: reader == readers.writer)
            // SQLite reads page 1 while it begins a transaction.
            guard let reader, !reader.pointee.waitsForDisk, page > 1 else {
                return try files.read(from: page, into: buffer, whileWaiting: whileWaiting)
            }
            reader.pointee.missedPage = page
            reader.pointee.pageLoads -= 1
        } catch {
            return try retryRead(page, into: buffer)
        }
        throw .uncached
    }

    /// Counts a page read from the file, and periodically calls `whileLoading` if the reader is the writer.
    private func countLoad(for reader: UnsafeMutablePointer<ReaderSlot>) {
        reader.pointee.pageLoads += 1
        guard reader == readers.writer, reader.pointee.pageLoads % PageLimits.loadsPerCallback == 0
        else { return }
        whileLoading()
    }

    /// Retries a failed read once; a second I/O error is recorded, so that the page is checked again or repaired.
    private func retryRead(
        _ page: UInt32, into buffer: UnsafeMutableRawBufferPointer
    ) throws(StorageError) {
        do {
            try files.read(from: page, into: buffer)
        } catch {
            guard case .failed = error else { throw .disk(error) }
            #if SIMULATION
                if StorageBug.readErrorIsCorruption.isPlanted {
                    throw .corruptPage(page: page, reason: "\(error)")
                }
            #endif
            let failure = StorageError.unreadablePage(page: page, cause: error)
            recordFailure(failure)
            throw failure
        }
    }

    /// Verifies a page read from the file: throws if it is corrupt, and returns false if a checkpoint replaced it.
    private func verify(
        _ page: UInt32, _ bytes: UnsafeRawPointer, is image: BaseImage.Fields,
        _ slot: UnsafeMutablePointer<PageSlot>
    ) throws(StorageError) -> Bool {
        #if SIMULATION
            if StorageBug.pageChecksumIgnored.isPlanted { return true }
        #endif
        // Accept a possibly torn page unchecked: only log replay reads it, and `verifyRecovery` checks the result.
        if image.isSuspect || PageHash.hash(page: page, bytes) == image.hash { return true }
        guard baseImage(slot).index == image.index else { return false }
        // Record the failure here, since the caller may not; otherwise the page is not repaired until a scrub finds it.
        let corruption = StorageError.corruptPage(
            page: page, reason: "the file's bytes do not match their checksum")
        recordFailure(corruption)
        throw corruption
    }
}
