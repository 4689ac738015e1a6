// PageStore+Apply.swift: applies entries from the leader or the local log directly to pages, without SQL.
// Belongs here: patching, verification, finishing recovery. Never here: which entries are committed.
// An entry is verified before anything changes, so a bad entry leaves the store unchanged. Redo is the replay of the
// local log at startup. It also restores the pages that an interrupted checkpoint may have torn, and verifies the
// database hash only once they are restored.

extension PageStore {
    /// Applies an entry to the tip and verifies that the result matches the leader's; writer thread only.
    ///
    /// Used by followers and by redo. An open writer connection must be reopened afterwards, because SQLite's page
    /// cache is then stale (Pages.md, trap 11).
    /// - Throws: `corrupt` if the payload is malformed or the resulting database hash differs from the leader's;
    ///   `incompatible` if a newer version wrote it; `disk`, `unreadablePage` or `corruptPage` for a page that it
    ///   patches. The tip is unchanged after an error.
    public func apply(index: UInt64, term: UInt64, payload: [UInt8]) throws(StorageError) {
        precondition(
            index > batches.tip.index, "index \(index) is not after the tip \(batches.tip.index)")
        // Drop the pending write of page 1 that SQLite makes whenever a writer is opened on an empty store.
        if batches.tip.pageCount == 0 { dropPending() }
        precondition(
            !pending.hasChanges && pending.encoded == nil, "applying beneath an open batch")
        if let recovery, index > recovery.state.index { try verifyRecovery(recovery) }
        invalidateWriter()
        readers.enter(readers.writer)
        defer { readers.leave(readers.writer) }
        var patched: [Frame] = []
        do {
            let batch = try patch(payload, index: index, term: term, into: &patched)
            withLock { shared in
                table.reserve(through: max(batch.state.pageCount, 1))
                for frame in patched {
                    shared.buffers.push(frame, table[frame.header.pointee.page])
                }
            }
            append(batch)
        } catch {
            withLock { for frame in patched { $0.buffers.recycle(frame) } }
            throw error
        }
    }

    private func patch(
        _ payload: [UInt8], index: UInt64, term: UInt64, into patched: inout [Frame]
    ) throws(StorageError) -> PageBatch {
        try payload.withUnsafeBufferPointer { (all) throws(StorageError) -> PageBatch in
            guard let start = all.baseAddress else { throw Self.malformed(index, "it is empty") }
            if let version = all.first, version != EntryHeader.version {
                throw .incompatible(file: "log", found: "entry \(index) has format \(version)")
            }
            var reader = ByteReader(start, count: all.count)
            guard let entry = EntryHeader(&reader), var body = buffer.decompress(entry, &reader)
            else {
                throw Self.malformed(index, "no header, or another length")
            }
            var state = batches.tip
            state.index = index
            state.term = term
            state.pageCount = entry.pageCount
            state.header = entry.header
            let pages = try patchPages(entry, &body, &state, index, &patched)
            guard body.remaining == 0 else { throw Self.malformed(index, "trailing bytes") }
            try removeHashes(after: entry.pageCount, &state.databaseHash)
            if recovery != nil {
                // Pages read from the file may be torn, so accept the entry's hash for now; `verifyRecovery` checks it.
                state.databaseHash = entry.databaseHash
            } else if state.databaseHash != entry.databaseHash {
                try verifyInputPages(of: pages)
                throw Self.malformed(
                    index, "applying it gives a different database than on the leader")
            }
            return PageBatch(state: state, pages: pages)
        }
    }

    /// Throws `corruptPage` if one of `pages` was already corrupt in memory before the entry patched it.
    ///
    /// Naming the page lets it be repaired alone. This runs only after a database hash mismatch, so that normal entries
    /// do not hash each page twice.
    private func verifyInputPages(of pages: [UInt32]) throws(StorageError) {
        for page in pages where page <= batches.tip.pageCount {
            let old = try bytes(of: page, at: batches.tip.index)
            guard try PageHash.hash(page: page, old) == tipHash(page) else {
                throw diagnoseMemoryCorruption(page).corruption
            }
        }
    }

    private func patchPages(
        _ entry: EntryHeader, _ body: inout ByteReader, _ state: inout StoreState, _ index: UInt64,
        _ patched: inout [Frame]
    ) throws(StorageError) -> [UInt32] {
        var pages: [UInt32] = []
        // The count is not verified yet, so it bounds only a small reservation.
        pages.reserveCapacity(min(Int(entry.changedPages), 64))
        patched.reserveCapacity(pages.capacity)
        var last: UInt32 = 0
        var added: UInt32 = 0
        for _ in 0..<entry.changedPages {
            guard let step = body.varint(), step > 0, step <= entry.pageCount - last else {
                throw Self.malformed(index, "a page out of order or past the end")
            }
            let page = last + step
            last = page
            let isNew = page > batches.tip.pageCount
            if isNew { added += 1 }
            let frame = withLock { $0.buffers.take(page: page, index: index) }
            patched.append(frame)
            if isNew {
                frame.bytes.initializeMemory(
                    as: UInt8.self, repeating: 0, count: PageLimits.pageBytes)
            } else {
                try copy(page, at: batches.tip.index, to: frame.bytes, for: readers.writer)
                state.databaseHash ^= try tipHash(page)
            }
            guard PageDiff.apply(&body, to: frame.bytes) else {
                throw Self.malformed(index, "ranges that are not those of page \(page)")
            }
            let hash = PageHash.hash(page: page, frame.bytes)
            frame.header.pointee.hash = hash
            state.databaseHash ^= hash
            pages.append(page)
        }
        let growth =
            entry.pageCount > batches.tip.pageCount ? entry.pageCount - batches.tip.pageCount : 0
        guard added == growth else { throw Self.malformed(index, "pages it adds are missing") }
        return pages
    }

    private static func malformed(_ index: UInt64, _ reason: String) -> StorageError {
        .corrupt(file: "log", offset: index, reason: "entry \(index): \(reason)")
    }

    /// Verifies that redo has restored the pages that an interrupted checkpoint may have torn, and admits readers.
    ///
    /// Call on the writer thread after applying and publishing the last entry known to be committed. `apply` runs the
    /// same check when it reaches an entry past the checkpoint. Does nothing if no checkpoint was interrupted.
    /// - Throws: `corruptPage` if a page does not have the hash in the checkpoint's intent, which a crash alone cannot
    ///   cause; `corrupt` if the database hash is wrong or the log ends before the checkpoint. In all cases the
    ///   database must be replaced with a healthy copy.
    public func finishRecovery() throws(StorageError) {
        guard let recovery else { return }
        guard batches.tip.index >= recovery.state.index else {
            throw .corrupt(
                file: "log", offset: batches.tip.index,
                reason:
                    "it ends at \(batches.tip.index), a checkpoint was at \(recovery.state.index)")
        }
        try verifyRecovery(recovery)
    }

    private func verifyRecovery(_ intent: CheckpointIntent) throws(StorageError) {
        // If the intent has no page hashes, the database hash below detects the same errors but cannot name the page.
        for (page, hash) in intent.pages where intent.hasHashes {
            guard try tipHash(page) == hash else {
                throw .corruptPage(
                    page: page,
                    reason: "redo does not lead to what checkpoint \(intent.state.index) wrote")
            }
        }
        var databaseHash: UInt64 = 0
        if batches.tip.pageCount > 0 {
            for page in 1...batches.tip.pageCount { databaseHash ^= try tipHash(page) }
        }
        guard databaseHash == batches.tip.databaseHash, databaseHash == intent.state.databaseHash
        else {
            throw .corrupt(
                file: FileName.sideFile, offset: 0,
                reason: "checksums do not add up to the database's")
        }
        // Clear `isSuspect` (possibly torn) only on the intent's pages, which are now verified. Pages that the
        // checkpoint would have truncated keep the flag, which is harmless because the database no longer has them.
        withLock { _ in
            for (page, _) in intent.pages { table[page].pointee.base.setSuspect(false) }
        }
        endRecovery()
        collect()
    }
}
