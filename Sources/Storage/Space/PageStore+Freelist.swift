// PageStore+Freelist.swift: reorders SQLite's freelist directly in the page store, bypassing SQLite.
// Belongs here: reading and writing those pages. Never here: the order (Freelist.swift), when it is needed (Member).

internal import CSQLite

extension PageStore {
    /// Reorders the freelist so that an incremental vacuum finds the next `count` pages that it needs at the head.
    ///
    /// Call on the writer thread after COMMIT and before `encode` turns the batch's page changes into a log entry. The
    /// changed freelist pages become part of that entry; no table's contents change.
    ///
    /// - Parameter writer: the writer connection, whose cache is emptied so that it reads the new list.
    /// - Throws: the errors of `encode`, and `busy` if the writer has an active statement.
    public func orderFreelist(count: Int, beneath writer: Connection) throws(StorageError) {
        try writer.emptyCache()
        readers.enter(readers.writer)
        defer { readers.leave(readers.writer) }
        var list = Freelist(pageCount: pending.pageCount)
        var next = UInt32(
            bigEndian: try bytes(of: 1, at: Frame.unsealed).load(
                fromByteOffset: 32, as: UInt32.self))
        while next != 0 {
            next = try list.add(next, bytes: try bytes(of: next, at: Frame.unsealed))
        }
        var old: [UInt32: (leaves: [UInt32], next: UInt32)] = [:]
        for (index, trunk) in list.trunks.enumerated() {
            old[trunk.page] = (trunk.leaves, list.trunks.dropFirst(index + 1).first?.page ?? 0)
        }
        for trunk in list.ordered(count: count).reversed() {
            defer { next = trunk.page }
            if let same = old[trunk.page], same == (trunk.leaves, next) { continue }
            try store([next, UInt32(trunk.leaves.count)] + trunk.leaves, at: 0, of: trunk.page)
        }
        try store([next], at: 32, of: 1)
    }

    private func store(_ words: [UInt32], at offset: Int, of page: UInt32) throws(StorageError) {
        var content = [UInt8](repeating: 0, count: PageLimits.pageBytes)
        // If this batch added the page and freed it again, SQLite may never have written it, so start from zeros.
        if page <= batches.tip.pageCount {
            content = Array(
                UnsafeRawBufferPointer(
                    start: try bytes(of: page, at: Frame.unsealed), count: content.count))
        }
        content.withUnsafeMutableBytes { bytes in
            for (index, word) in words.enumerated() {
                bytes.storeBytes(
                    of: word.bigEndian, toByteOffset: offset + 4 * index, as: UInt32.self)
            }
            if let start = bytes.baseAddress { write(page, start) }
        }
    }
}

extension Connection {
    /// Evicts every page from SQLite's cache; throws `busy` if some are still in use.
    fileprivate func emptyCache() throws(StorageError) {
        sqlite3_db_release_memory(handle)
        var bytes: Int32 = 0
        var highest: Int32 = 0
        let code = sqlite3_db_status(handle, SQLITE_DBSTATUS_CACHE_USED, &bytes, &highest, 0)
        // Even with an empty cache, SQLite reports the memory of one scratch buffer and of the pager itself.
        guard code == SQLITE_OK, bytes < 2 * PageLimits.pageBytes else {
            throw .busy(what: "SQLite keeps \(bytes) bytes of cached pages")
        }
    }
}
