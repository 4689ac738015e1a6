// MemoryBudget.swift: divides a member's memory, and derives every byte limit that depends on it.
// Belongs here: the shares. Never here: finding the limit (Server/Memory), enforcing a share (its owner).
// Source: Memory.md. The store's shares are reserved, so that no client can take memory from replication. Clients share
// the rest through `ClientMemory`.

package import Storage

/// The limits of one member, or of the smallest member of a cluster.
package struct MemoryBudget: Equatable, Sendable {
    /// The limit of the whole process.
    package let limitBytes: Int

    /// A server cannot work with less; only the simulator's members have lower limits.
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

    /// The options of the page store.
    package var pageOptions: PageStoreOptions {
        var options = PageStoreOptions(
            cacheBytes: cacheBytes(databaseBytes: 0), writerCacheBytes: writerCacheBytes)
        options.pinnedBytesMax = pinnedBytes
        return options
    }

    private var cacheAndTableBytes: Int { share(16) }
    private var writerCacheBytes: Int { share(64, atMost: 16 << 20) }

    /// The page cache, which gives up to three quarters of its share to the page table.
    package func cacheBytes(databaseBytes: Int) -> Int {
        let left = cacheAndTableBytes - Self.tableBytes(databaseBytes)
        return min(64 << 20, max(left, cacheAndTableBytes / 4))
    }

    private static func tableBytes(_ databaseBytes: Int) -> Int {
        databaseBytes / PageLimits.pageBytes * PageLimits.tableBytesPerPage
    }

    /// The smallest limit that leaves enough memory beside the page table of a database.
    package static func limitBytes(forDatabaseBytes bytes: Int) -> Int { 8 * tableBytes(bytes) }

    /// What the page table and the leader's leases take from the memory of clients.
    package func overflowBytes(databaseBytes: Int, leases: Int) -> Int {
        let table = max(0, Self.tableBytes(databaseBytes) - cacheAndTableBytes / 4 * 3)
        return min(table + leases * Self.bytesPerLease, clientBytes / 4)
    }

    /// Changed pages at which a checkpoint begins: half of the database, within bounds.
    ///
    /// A checkpoint writes a page once however often it changed, so scattered updates of a large database cost fewer
    /// bytes the longer it waits.
    func checkpointBytes(databaseBytes: Int) -> Int {
        share(20, atMost: min(max(databaseBytes / 2, 16 << 20), 128 << 20))
    }

    /// Page versions above which a leader slows writes down until a checkpoint has caught up.
    func throttleBytes(databaseBytes: Int) -> Int {
        let bytes = max(
            ReplicaLimits.overlayBytesMax, 2 * checkpointBytes(databaseBytes: databaseBytes))
        return share(8, atMost: bytes)
    }

    /// Page versions above which the readers of old states are canceled.
    package var pinnedBytes: Int { share(7, atMost: PageLimits.copiedOverlayBytesMax) }

    /// Page versions at which a leader begins no batch and a follower accepts no entry.
    var versionBytes: Int { share(6, atMost: 1 << 30) }

    // MARK: writes

    /// The largest request, and the largest response that cannot be sent in parts.
    package var messageBytes: Int { share(32, atMost: RangeLimits.unsplitResponseBytesMax) }

    /// Bytes of requests, or of responses, after which a batch takes no further request.
    var batchBytes: Int { share(64, atMost: ReplicaLimits.bytesPerBatchMax) }

    /// The pages that one batch may change.
    var batchPageBytes: Int { share(9, atMost: 1 << 30) }

    /// The log entries of one batch together; they stay in memory until the last is committed.
    var batchEntryBytes: Int { share(20, atMost: 208 << 20) }

    /// Entries that wait for their commit or for the disk, above which no more are proposed or accepted.
    var inFlightBytes: Int { share(64, atMost: ReplicaLimits.bytesInFlightMax) }

    /// Unacknowledged entries for one follower, and the size at which a batch is split.
    var replicationWindowBytes: Int { share(64, atMost: 16 << 20) }

    /// Requests that a follower has forwarded and that have no response yet.
    var forwardWindowBytes: Int { share(128, atMost: ReplicaLimits.forwardedUnacknowledgedBytesMax) }

    /// Responses that wait for one event loop or one follower, above which large ones are dropped.
    package var queuedResponseBytes: Int { share(16, atMost: ForwardFrames.responseBytesMax) }

    /// Responses that wait for a quorum, above which the leader begins no batch and lists no leases.
    var heldResponseBytes: Int { messageBytes }

    /// Applied entries that stay in memory for members that lag a little; older ones are read from the log.
    var retainedEntryBytes: Int { share(128, atMost: 8 << 20) }

    /// Receipts of recent entries: those of seven seconds at 30,000 forwarded puts per second.
    var receiptBytes: Int { share(64, atMost: 16 << 20) }

    /// Events of one batch, and those that wait for an event loop; watches read further ones from the store.
    var eventBytes: Int { share(64, atMost: ReplicaLimits.eventBytesPerLoopMax) }

    /// The most keys that one request may delete, if they are short.
    var changesPerRequestMax: Int { share(1536, atMost: ReplicaLimits.changesPerRequestMax) }

    /// The most rows that one step of compaction removes: each may change a page of its own in several trees.
    var compactionStepMax: Int { batchPageBytes / (4 * PageLimits.pageBytes) }

    /// The most pages that one step moves to shrink the file: each changes its parent and its pointer map too.
    var reclamationStepMax: Int { batchPageBytes / (6 * PageLimits.pageBytes) }

    /// The most leases, which the leader keeps in memory.
    var leasesMax: Int { share(2048) }
    private static let bytesPerLease = 160

    /// Users, roles and permissions.
    ///
    /// The leader and each event loop keep a copy.
    var authBytes: Int { share(128) }

    /// The most logins, which the leader keeps in memory.
    var loginsMax: Int { share(4096, atMost: AuthLimits.loginsMax) }

    // MARK: the rest

    /// Free memory that the allocator keeps at the end of a heap.
    package var allocatorBytes: Int { share(128, atMost: 64 << 20) }

    /// The program's own data, its threads, SQLite's connections and the buffers of the log.
    private var programBytes: Int { share(5, atMost: 12 << 20) }

    /// What the store takes at most in a cluster of three.
    ///
    /// Entries count twice, because the log's queue copies them.
    var storeBytes: Int {
        let pages = cacheAndTableBytes + writerCacheBytes + versionBytes + batchPageBytes
        let entries = 2 * (batchEntryBytes + inFlightBytes) + retainedEntryBytes
        let peers = 2 * (replicationWindowBytes + forwardWindowBytes) + receiptBytes
        return programBytes + pages + entries + peers + eventBytes + allocatorBytes
    }

    /// What clients share.
    ///
    /// An eighth of the limit above 128 MiB is left for the kernel and for fragmentation.
    package var clientBytes: Int { limitBytes - storeBytes - max(0, limitBytes - (128 << 20)) / 8 }

    /// The most event loops for clients: each has buffers and database connections of its own.
    package var loopsMax: Int { max(1, limitBytes / (128 << 20)) }

    /// What one list may hold to order its keys.
    package var listBytes: Int { clientBytes / 5 }

    /// The events that one step of watches holds; a larger revision is streamed to each watch.
    package func watchStepBytes(loops: Int) -> Int { min(16 << 20, clientBytes / 16 / loops) }

    /// The beginnings of lists that one event loop keeps encoded, so that it need not read them twice.
    package func encodedListBytes(loops: Int) -> Int { min(40 << 20, clientBytes / 8 / loops) }

    /// Lists and hashes that one event loop reads at a time: each has buffers for the largest value.
    package func longReadsMax(loops: Int) -> Int {
        min(max(clientBytes / loops / (10 << 20), 2), LoopStore.longReadsMax)
    }

    /// Keepalives that wait on one event loop, at 1 KiB each; those of eight loops fit into the replica's queue.
    package func keepAlivesMax(loops: Int) -> Int {
        min(4000, max(2000, 16_000 / loops), clientBytes / 10 / loops / 1024)
    }

    /// What one snapshot download is charged for its buffers.
    package var snapshotBytes: Int { min(8 << 20, clientBytes / 6) }

    /// What SQLite may allocate for one SQL query; its worker process takes about three times as much.
    package var queryBytes: Int { min(max(clientBytes / 12, 2 << 20), 64 << 20) }

    /// The size of one part of an upload to S3, whose minimum is 5 MiB.
    package var uploadPartBytes: Int { max(5 << 20, share(64, atMost: 16 << 20)) }
}

extension ReplicaSettings {
    /// Makes the replica keep to a budget.
    package mutating func keep(to budget: MemoryBudget) {
        memory = budget
        overlayBytesMax = budget.versionBytes
        executor.changesPerRequestMax = budget.changesPerRequestMax
    }
}

extension StoreState {
    var byteCount: Int { Int(pageCount) * PageLimits.pageBytes }
}
