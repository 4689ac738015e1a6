// MemoryBudget.swift: divides a member's memory, and derives every byte limit that depends on it.
// Belongs here: the shares. Never here: finding the limit (Server/Memory), enforcing a share (its owner).
// Source: Memory.md. The store's shares are reserved, so that no client can take memory from replication. Clients share
// the rest through `ClientMemory`.
// A page version is an in-memory copy of a changed database page, kept until a checkpoint has written it and no reader
// needs it. The page table has a slot for every page of the database. A list is a large range read.

package import Storage

/// The limits of one member, or of the smallest member of a cluster.
package struct MemoryBudget: Equatable, Sendable {
    /// The memory limit of the whole process.
    package let limitBytes: Int

    /// The minimum for a real server; only simulated members have lower limits.
    package static let limitBytesMin = 64 << 20
    /// A limit at which every share has its maximum size.
    package static let unlimitedBytes = 1 << 40

    package init(limitBytes: Int? = nil) {
        self.limitBytes = min(limitBytes ?? .max, Self.unlimitedBytes)
    }

    private func share(_ divisor: Int, atMost bytes: Int = .max) -> Int {
        min(bytes, limitBytes / divisor)
    }

    /// Whether the member trades some CPU time for smaller buffers in the allocator and in sockets.
    package var isTight: Bool { limitBytes < 2 << 30 }

    // MARK: pages

    package var pageOptions: PageStoreOptions {
        var options = PageStoreOptions(
            cacheBytes: cacheBytes(databaseBytes: 0), writerCacheBytes: writerCacheBytes)
        options.pinnedBytesMax = pinnedBytes
        return options
    }

    private var cacheAndTableBytes: Int { share(16) }
    private var writerCacheBytes: Int { share(64, atMost: 16 << 20) }

    /// The size of the page cache: the share for cache and page table, minus the table.
    ///
    /// The cache gets at least a quarter of that share, and never more than 64 MiB.
    package func cacheBytes(databaseBytes: Int) -> Int {
        let left = cacheAndTableBytes - Self.tableBytes(databaseBytes)
        return min(64 << 20, max(left, cacheAndTableBytes / 4))
    }

    private static func tableBytes(_ databaseBytes: Int) -> Int {
        databaseBytes / PageLimits.pageBytes * PageLimits.tableBytesPerPage
    }

    /// The smallest memory limit for a database of this size: one at which the page table takes an eighth.
    package static func limitBytes(forDatabaseBytes bytes: Int) -> Int { 8 * tableBytes(bytes) }

    /// The bytes deducted from the clients' share for the leader's leases and for a page table that outgrew its share.
    package func overflowBytes(databaseBytes: Int, leases: Int) -> Int {
        let table = max(0, Self.tableBytes(databaseBytes) - cacheAndTableBytes / 4 * 3)
        return min(table + leases * Self.bytesPerLease, clientBytes / 4)
    }

    /// The size of dirty pages that triggers a checkpoint: half of the database, within bounds.
    ///
    /// A checkpoint writes a page once however often it changed, so scattered updates of a large database cost fewer
    /// bytes when checkpoints are further apart.
    func checkpointBytes(databaseBytes: Int) -> Int {
        share(20, atMost: min(max(databaseBytes / 2, 16 << 20), 128 << 20))
    }

    /// The size of page versions above which a leader throttles writes until a checkpoint has caught up.
    func throttleBytes(databaseBytes: Int) -> Int {
        let bytes = max(
            ReplicaLimits.overlayBytesMax, 2 * checkpointBytes(databaseBytes: databaseBytes))
        return share(8, atMost: bytes)
    }

    /// The size of page versions above which readers of old states are canceled.
    package var pinnedBytes: Int { share(7, atMost: PageLimits.copiedOverlayBytesMax) }

    /// The size of page versions from which background work yields to long reads.
    ///
    /// A list loses its pin at half of `pinnedBytes`. The margin is for the steps that the leader has begun before it
    /// learns of the reader, so under a small limit the work yields to every long read.
    var yieldBytes: Int { max(0, pinnedBytes / 2 - (64 << 20)) }

    /// The size of page versions at which a leader starts no batch and a follower accepts no entry.
    var versionBytes: Int { share(6, atMost: 1 << 30) }

    // MARK: writes

    /// The largest request, and the largest response that cannot be sent in parts.
    package var messageBytes: Int { share(32, atMost: RangeLimits.unsplitResponseBytesMax) }

    /// The bytes of requests after which a batch takes no further request.
    var batchBytes: Int { share(64, atMost: ReplicaLimits.bytesPerBatchMax) }

    /// The maximum size of the pages that one batch may change.
    var batchPageBytes: Int { share(9, atMost: 1 << 30) }

    /// The maximum total size of one batch's log entries, which stay in memory until the last is committed.
    var batchEntryBytes: Int { share(20, atMost: 208 << 20) }

    /// The memory that a follower spends on a batch beyond its budget if the quorum needs it (`OversizedBatch`).
    var oversizedBatchBytes: Int { 2 * share(3) }

    /// The size of uncommitted or unsaved entries above which no more are proposed or accepted.
    var inFlightBytes: Int { share(64, atMost: ReplicaLimits.bytesInFlightMax) }

    /// The limit on unacknowledged entries per follower, and the size at which a batch is split.
    var replicationWindowBytes: Int { share(64, atMost: 16 << 20) }

    /// The limit on requests that a follower has forwarded and that have no response yet.
    var forwardWindowBytes: Int {
        share(128, atMost: ReplicaLimits.forwardedUnacknowledgedBytesMax)
    }

    /// The size of responses queued for the event loops, or for one follower, above which large responses are dropped.
    package var queuedResponseBytes: Int { share(16, atMost: ForwardFrames.responseBytesMax) }

    /// The size of responses awaiting a quorum above which the leader starts no batch and lists no leases.
    var heldResponseBytes: Int { messageBytes }

    /// The maximum number of responses that wait for the commit of other requests; each takes less than 1 KiB.
    var dependentResponsesMax: Int { max(1024, share(16 << 10, atMost: 32_768)) }

    /// The limit on applied entries kept in memory for slightly lagging members; older entries are read from the log.
    var retainedEntryBytes: Int { share(128, atMost: 8 << 20) }

    /// The limit on receipts (Receipt.swift); 16 MiB holds seven seconds' worth at 30,000 forwarded puts per second.
    var receiptBytes: Int { share(64, atMost: 16 << 20) }

    /// The limit on events per batch; watches read any further events from the store.
    var eventBytes: Int { share(64, atMost: ReplicaLimits.eventBytesPerLoopMax) }

    /// The limit on events queued for one event loop; loops that fall behind at different times hold different events.
    func queuedEventBytes(loops: Int) -> Int { share(64 * loops, atMost: eventBytes) }

    /// The maximum number of keys that one request may delete, if the keys are short.
    var changesPerRequestMax: Int { share(1536, atMost: ReplicaLimits.changesPerRequestMax) }

    /// The maximum number of rows per compaction step; each row may dirty a separate page in several B-trees.
    var compactionStepMax: Int { batchPageBytes / (4 * PageLimits.pageBytes) }

    /// The maximum pages moved per step to shrink the file; each move also dirties a parent and a pointer map page.
    var reclamationStepMax: Int { batchPageBytes / (6 * PageLimits.pageBytes) }

    /// The maximum number of leases, which the leader keeps in memory.
    var leasesMax: Int { share(2048) }
    private static let bytesPerLease = 160

    /// The limit on users, roles and permissions, of which the leader and each event loop keep a copy.
    var authBytes: Int { share(128) }

    /// The maximum number of logins, which the leader keeps in memory.
    var loginsMax: Int { share(4096, atMost: AuthLimits.loginsMax) }

    // MARK: other shares

    /// The free memory that malloc keeps at the top of a heap instead of returning it to the system.
    package var allocatorBytes: Int { share(128, atMost: 64 << 20) }

    /// The program's own data, its threads, SQLite's connections and the buffers of the log.
    private var programBytes: Int { share(5, atMost: 12 << 20) }

    /// The maximum memory use of the store in a three-member cluster.
    ///
    /// Entries count twice, because the log's queue copies them.
    var storeBytes: Int {
        let pages = cacheAndTableBytes + writerCacheBytes + versionBytes + batchPageBytes
        let entries = 2 * (batchEntryBytes + inFlightBytes) + retainedEntryBytes
        let peers = 2 * (replicationWindowBytes + forwardWindowBytes) + receiptBytes
        return programBytes + pages + entries + peers + eventBytes + allocatorBytes
    }

    /// The memory that all clients share.
    ///
    /// Of the part of the limit that exceeds 128 MiB, an eighth is left for the kernel and for fragmentation.
    package var clientBytes: Int { limitBytes - storeBytes - max(0, limitBytes - (128 << 20)) / 8 }

    /// The maximum number of client event loops; each has its own buffers and database connections.
    package var loopsMax: Int { max(1, limitBytes / (128 << 20)) }

    /// The values of waiting requests that may also be held in compressed form (`Precompressor`).
    var precompressedBytes: Int { min(limitBytes / 256, 16 << 20) }

    /// The memory that one list may use to sort its keys.
    package var listBytes: Int { clientBytes / 5 }

    /// The limit on events that lagging watches read in one step; a larger revision is streamed to each watch.
    package func watchStepBytes(loops: Int) -> Int { min(16 << 20, clientBytes / 16 / loops) }

    /// The limit on the leading parts of lists that one event loop keeps encoded, to avoid reading their rows twice.
    package func encodedListBytes(loops: Int) -> Int { min(40 << 20, clientBytes / 8 / loops) }

    /// The maximum concurrent lists and hashes per event loop; each has buffers for the largest value.
    package func longReadsMax(loops: Int) -> Int {
        min(max(clientBytes / loops / (10 << 20), 2), LoopStore.longReadsMax)
    }

    /// The maximum pending keepalives of a member, at 1 KiB each; the leader's queue holds those of five members.
    package var keepAlivesMax: Int { min(4000, clientBytes / 10 / 1024) }

    /// The memory charged to one snapshot download for its buffers.
    package var snapshotBytes: Int { min(8 << 20, clientBytes / 6) }

    /// What SQLite may allocate for one SQL query; its worker process takes about three times as much.
    package var queryBytes: Int { min(max(clientBytes / 12, 2 << 20), 64 << 20) }

    /// The size of one part of an upload to S3, whose minimum is 5 MiB.
    package var uploadPartBytes: Int { max(5 << 20, share(64, atMost: 16 << 20)) }
}

extension ReplicaSettings {
    package mutating func constrain(to budget: MemoryBudget) {
        memory = budget
        overlayBytesMax = budget.versionBytes
        executor.changesPerRequestMax = budget.changesPerRequestMax
    }
}

extension StoreState {
    var byteCount: Int { Int(pageCount) * PageLimits.pageBytes }
}
