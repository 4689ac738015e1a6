// MemoryBudget.swift: divides a member's memory among its caches and buffers.
// Belongs here: the shares. Never here: finding the limit (Server's MemoryLimit.swift), enforcing a share (its owner).
// Source: Installation.md, "Memory". Under a limit, the shares add up to about three fifths of it; the rest is for the
// program, connections and requests in flight.

package import Storage

/// How much each user of memory may take.
package struct MemoryBudget: Equatable, Sendable {
    /// The limit of the whole process; nil if there is none.
    package let limitBytes: Int?

    /// A lower limit is treated as this one, below which a member cannot work.
    package static let limitBytesMin = 64 << 20
    /// What the deletion of one key takes until it is committed: its event, and its pages in two caches and the log.
    private static let bytesPerDeletion = 1536

    package init(limitBytes: Int? = nil) {
        self.limitBytes = limitBytes.map { max($0, Self.limitBytesMin) }
    }

    private func share(_ bytes: Int, ofLimit divisor: Int) -> Int {
        min(bytes, (limitBytes ?? .max) / divisor)
    }

    /// The page cache, and SQLite's own cache for the writer; neither grows beyond the database.
    package var pageOptions: PageStoreOptions {
        PageStoreOptions(
            cacheBytes: share(64 << 20, ofLimit: 8), writerCacheBytes: share(16 << 20, ofLimit: 32))
    }

    /// Changed pages at which a checkpoint begins: half of the database, within bounds.
    ///
    /// A checkpoint writes a page once however often it changed, so scattered updates of a large database cost fewer
    /// bytes the longer it waits.
    func checkpointBytes(databaseBytes: Int) -> Int {
        share(min(max(databaseBytes / 2, 16 << 20), 128 << 20), ofLimit: 8)
    }

    /// Page versions above which a leader slows writes down until a checkpoint has caught up.
    func throttleBytes(databaseBytes: Int) -> Int {
        let bytes = max(
            ReplicaLimits.overlayBytesMax, 2 * checkpointBytes(databaseBytes: databaseBytes))
        return share(bytes, ofLimit: 4)
    }

    /// Page versions above which a follower refuses entries if readers need them; it always does at twice as many.
    var followerBytes: Int { share(ReplicaLimits.followedOverlayBytesMax, ofLimit: 6) }

    /// Applied entries that stay in memory for members that lag a little; older ones are read from the log.
    var retainedEntryBytes: Int { share(8 << 20, ofLimit: 64) }

    /// Receipts of recent entries: those of seven seconds at 30,000 forwarded puts per second.
    var receiptBytes: Int { share(16 << 20, ofLimit: 64) }

    /// Free memory that the allocator keeps at the end of a heap.
    package var allocatorBytes: Int { share(64 << 20, ofLimit: 32) }

    /// The most keys that one request may delete.
    var changesPerRequestMax: Int {
        share(ReplicaLimits.changesPerRequestMax, ofLimit: Self.bytesPerDeletion)
    }
}

extension ReplicaSettings {
    /// Makes the replica keep to a budget.
    package mutating func keep(to budget: MemoryBudget) {
        memory = budget
        overlayBytesMax = budget.followerBytes
        executor.changesPerRequestMax = budget.changesPerRequestMax
    }
}

extension StoreState {
    var byteCount: Int { Int(pageCount) * PageLimits.pageBytes }
}
