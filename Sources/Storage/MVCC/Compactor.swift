// Compactor.swift: removing history up to the compacted revision, in small steps.
// Belongs here: which rows go. Never here: when a step runs (Member/Background).
// Source: Rules.md C1-C5. Measured: 1.9 us a revision.

/// Removes compacted history inside the writer's open transaction; confined to the replica loop.
///
/// The compacted revision takes effect at once, as a number in `meta`; the rows go later, in steps, and
/// the step's cursor is stored with them, so that a new leader or a restart goes on where it stopped.
/// A step walks changes in order and (1) removes what each of them replaced, (2) removes tombstones
/// before the compacted revision with their key; a tombstone exactly at it stays (C3). Of what a step takes apart it
/// adds the hash to what HashKV says at the compacted revision (`CompactionHash`).
public final class Compactor {
    private let connection: Connection
    private let meta: MetaTable
    private let walk: Statement
    /// The walk that brings along what is hashed.
    private let hashingWalk: Statement
    private let hasher: ChangeHasher?
    private let removeChange: Statement
    private let removeKey: Statement

    /// Bytes of keys that one step removes from the key index, and one key more: some 20 ms.
    ///
    /// To find a long key there takes as long as reading several others of its length.
    private static let keyBytesPerStepMax = 1 << 20
    /// Pages that one step frees, 32 MiB, and those of a few changes more: about 20 ms.
    private static let pagesFreedPerStepMax: Int64 = 8192
    /// Bytes that one step hashes, and those of a change more: about 10 ms.
    private static let hashedBytesPerStepMax: Int64 = 16 << 20
    /// Changes after which a step looks how many it has freed, and free pages moved at a time.
    private static let changesPerLook = 8
    /// Pages that one step reads from the database file, and those of one change more: 0.1 to 0.2 s where the system
    /// does not have them in memory, for this member and for each that follows.
    public static let pageLoadsPerStepMax = 100

    /// Whether the last step was short because of the pages that it had to read: there may be many more of them.
    public private(set) var hasReadMuch = false
    /// Rows that the last step removed, at most: some may have been gone before.
    public private(set) var removedCount = 0
    /// Fills anew the pages in which these have left holes.
    public let packer: Defragmenter

    /// Adds the bytes of a change to a checksum, as HashKV has them.
    public typealias ChangeHasher = (
        _ checksum: inout RunningChecksum, _ key: UnsafeRawBufferPointer, _ change: KeyRecord,
        _ value: UnsafeRawBufferPointer
    ) -> Void

    /// The statements on a connection.
    ///
    /// - Parameter hasher: for compactions that keep the hash of what they take apart, which needs the whole history
    ///   since the last one.
    public init(connection: Connection, hasher: ChangeHasher? = nil) {
        self.connection = connection
        self.hasher = hasher
        packer = Defragmenter(connection: connection)
        meta = MetaTable(connection: connection)
        walk = connection.statement(
            """
            SELECT rev, prev, ver, CASE WHEN ver = \(Schema.versionBias) THEN key END FROM log \
            WHERE rev >= ? AND rev <= ? ORDER BY rev LIMIT ?
            """)
        hashingWalk = connection.statement(
            """
            SELECT rev, prev, ver, key, crev, ver, lease, val FROM log \
            WHERE rev >= ? AND rev <= ? ORDER BY rev LIMIT ?
            """)
        removeChange = connection.statement("DELETE FROM log WHERE rev = ?")
        removeKey = connection.statement("DELETE FROM cur WHERE key = ? AND rev = ?")
    }

    /// The compacted revision, or nil on a store never compacted (C2).
    public func compacted() throws(StorageError) -> Int64? {
        try meta.value(.compacted)
    }

    /// Whether rows wait to be removed.
    public func isPending() throws(StorageError) -> Bool {
        try meta.value(.compactionCursor) != nil
    }

    /// Makes `revision` the compacted one; the caller has checked that it lies ahead (C1).
    public func begin(at revision: Int64) throws(StorageError) {
        // Changes at the former compacted revision are looked at again, even if a step that still runs has
        // passed them: a tombstone there was kept, and may go now.
        let compacted = try meta.value(.compacted)
        let former = PackedRevision(main: compacted ?? 0).rawValue
        let pending = try meta.value(.compactionCursor)
        let start = min(pending ?? former, former)
        try meta.set(.compacted, to: revision)
        try meta.set(.compactionCursor, to: start)
        // Of what an unfinished compaction has taken, no hash can be made any more; etcd has none then, either.
        if hasher != nil, pending == nil {
            try meta.set(
                CompactionHash(former: compacted ?? -1, revision: revision, start: start))
        } else {
            try meta.remove(.compactionHash)
        }
        #if SIMULATION
            if StorageBug.compactionCutShort.isPlanted {
                try meta.set(.compactionCursor, to: former)
            }
        #endif
    }

    /// Looks at up to `limit` changes, and at fewer where what goes is large, or has to be read from the disk; returns
    /// whether more may be left.
    ///
    /// - Parameter pageLoadsMax: pages to read from the database file, and those of one change more. Half of them at
    ///   most go into the walk: so each step gets on.
    public func step(
        limit: Int, pageLoadsMax: Int = Compactor.pageLoadsPerStepMax
    ) throws(StorageError) -> Bool {
        removedCount = 0
        guard let start = try meta.value(.compactionCursor),
            let compacted = try meta.value(.compacted)
        else { return false }
        var hash = try hasher == nil ? nil : meta.compactionHash(at: compacted, next: start)
        let hashed = hash?.checksum.byteCount ?? 0
        let walk = hash == nil ? walk : hashingWalk
        var work: [(place: Int64, previous: Int64, deletedKey: [UInt8]?, hash: CompactionHash?)] =
            []
        var keyBytes = 0
        var isCut = false
        let loads = connection.pageLoads
        walk.bind(1, start)
        walk.bind(2, PackedRevision.last(of: compacted).rawValue)
        walk.bind(3, Int64(limit))
        while !isCut, try walk.step() {
            var isOldTombstone =
                walk.integer(2) == Schema.versionBias
                && PackedRevision(rawValue: walk.integer(0)).main < compacted
            #if SIMULATION
                if StorageBug.newestDeletionCompacted.isPlanted {
                    isOldTombstone = walk.integer(2) == Schema.versionBias
                }
            #endif
            let key = isOldTombstone ? Array(walk.bytes(3)) : nil
            keyBytes += key?.count ?? 0
            add(walk, to: &hash)
            work.append((walk.integer(0), walk.integer(1), key, hash))
            isCut =
                keyBytes >= Self.keyBytesPerStepMax
                || (hash?.checksum.byteCount ?? 0) - hashed >= Self.hashedBytesPerStepMax
                || connection.pageLoads - loads >= pageLoadsMax / 2
        }
        walk.reset()
        let free = try freePages()
        var done = 0
        for change in work {
            if change.previous != 0 { try remove(change.previous) }
            if let key = change.deletedKey {
                try remove(change.place)
                try remove(key: key, at: change.place)
            }
            done += 1
            if connection.pageLoads - loads >= pageLoadsMax { break }
            guard done % Self.changesPerLook == 0 else { continue }
            if try freePages() - free >= Self.pagesFreedPerStepMax { break }
        }
        hasReadMuch = done < limit && connection.pageLoads - loads >= pageLoadsMax / 2
        guard isCut || done < work.count || done == limit, done > 0 else {
            try meta.remove(.compactionCursor)
            hash?.finish()
            if let hash { try meta.set(hash) }
            return false
        }
        try meta.set(.compactionCursor, to: work[done - 1].place + 1)
        if let hash = work[done - 1].hash { try meta.set(hash) }
        return true
    }

    /// Hashes the change on which `hashingWalk` stands.
    private func add(_ row: Statement, to hash: inout CompactionHash?) {
        guard let hasher, hash != nil else { return }
        let place = PackedRevision(rawValue: row.integer(0))
        hash?.take(place) { checksum in
            hasher(&checksum, row.bytes(3), KeyRecord(at: place, row, from: 4), row.bytes(7))
        }
    }

    private func remove(_ place: Int64) throws(StorageError) {
        removeChange.bind(1, place)
        try removeChange.run()
        removedCount += 1
    }

    private func remove(key: [UInt8], at place: Int64) throws(StorageError) {
        var failure: StorageError?
        key.withUnsafeBytes { bytes in
            do throws(StorageError) {
                removeKey.bind(1, bytes)
                removeKey.bind(2, place)
                try removeKey.run()
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
        removedCount += 1
    }

    /// All pages of the database file.
    public func pages() throws(StorageError) -> Int64 {
        try connection.integer("PRAGMA page_count") ?? 0
    }

    /// Free pages of the database file, which `giveBack` can remove.
    public func freePages() throws(StorageError) -> Int64 {
        try connection.integer("PRAGMA freelist_count") ?? 0
    }

    /// Moves up to `pages` free pages to the end of the file and cuts them off; fewer where much has to be read.
    public func giveBack(pages: Int) throws(StorageError) {
        let loads = connection.pageLoads
        var left = pages
        while left > 0, connection.pageLoads - loads < Self.pageLoadsPerStepMax {
            let count = min(left, Self.changesPerLook)
            try connection.execute("PRAGMA incremental_vacuum(\(count))")
            left -= count
        }
    }
}

extension MetaTable {
    /// Whether what a compaction at `revision` removes is gone; later ones may have rows left (C4).
    public func hasRemovedRows(through revision: Int64) throws(StorageError) -> Bool {
        guard let cursor = try value(.compactionCursor) else { return true }
        return cursor > PackedRevision.last(of: revision).rawValue
    }
}
