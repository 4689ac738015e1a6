// Compactor.swift: removing history up to the compacted revision, in small steps.
// Belongs here: which rows are deleted, and in which order. Never here: when a step runs (Member/Background).
// Source: Rules.md C1-C5.

/// Removes compacted history inside the writer's open transaction; confined to the replica loop.
///
/// A compaction takes effect at once, when its revision is stored in the table `meta`. The rows are deleted later, one
/// window (a run of consecutive changes) at a time, in two phases of several steps each:
/// - Scan: add each change to the hash that HashKV reports at the compacted revision, and list the obsolete rows. These
///   are each change's previous version, and the tombstones before the compacted revision (Rules.md C3).
/// - Remove: delete the listed rows in ascending order, so that each page is read and written only once.
///
/// The compaction cursor in `meta` advances only when a window is finished, so a new leader or a restarted member
/// repeats the unfinished window.
public final class Compactor {
    private let connection: Connection
    private let meta: MetaTable
    private let format: FormatTable
    private let bases: BaseTable
    private let decoder: ValueDecoder
    private let walk: Statement
    /// Like `walk`, but also selects the columns that are hashed.
    private let hashingWalk: Statement
    private let hasher: ChangeHasher?
    private let selectKey: Statement
    private let removeChange: Statement
    private let removeKey: Statement
    private var window: Window?

    /// A step stops once it has removed this many bytes of keys from the key index (table `cur`): about 20 ms of work.
    ///
    /// Long keys are costly, because a lookup in the index reads several other keys of similar length.
    private static let keyBytesPerStepMax = 1 << 20
    /// A step stops within a few changes of freeing this many pages (32 MiB): about 20 ms of work.
    private static let pagesFreedPerStepMax: Int64 = 8192
    /// A step stops after the current change once it has hashed this many bytes: about 10 ms of work.
    private static let hashedBytesPerStepMax: Int64 = 16 << 20
    /// The number of removals between checks of how many pages a step has freed.
    private static let removalsPerCheck = 8
    /// The number of changes that can be scanned in the time of one removal.
    private static let scannedPerRemoval = 4
    /// A window's size in changes, as a multiple of a step's `limit`; at the default `limit`, a window takes 4 MiB.
    private static let stepsPerWindow = 256
    /// The maximum number of changes in a window, whatever the `limit`; one step must sort them, in about 25 ms.
    private static let changesPerWindowMax = 1 << 18
    /// A step stops after the current change once it has read this many pages from the database file.
    ///
    /// Uncached, these reads take 0.1 to 0.2 s, on the leader and again on each follower.
    public static let pageLoadsPerStepMax = 100

    /// Whether the last step stopped at its limit on page reads or time, in which case many more steps may follow.
    public private(set) var wasCutShort = false
    /// An upper bound on the rows that the last step removed; it also counts listed rows that were already gone.
    public private(set) var removedCount = 0
    /// Defragments the pages that compaction has left partly empty.
    public let defragmenter: Defragmenter
    /// Returns free pages to the file system.
    public let space: FreeSpace

    /// Adds a change to a checksum, in the encoding that HashKV uses.
    public typealias ChangeHasher = (
        _ checksum: inout RunningChecksum, _ key: UnsafeRawBufferPointer, _ change: KeyRecord,
        _ value: UnsafeRawBufferPointer
    ) -> Void

    /// Receives the packed revisions of an obsolete change and of the change that superseded it, or 0 for a tombstone.
    public typealias RemovalObserver = (_ revision: Int64, _ successor: Int64) throws(StorageError)
        -> Void

    private struct Removal {
        let revision: Int64
        /// The change that superseded the row, or 0 if the row is listed because it is a tombstone.
        ///
        /// Removing a tombstone also removes its key from the key index, unless the key was created again.
        let successor: Int64
    }

    /// A run of consecutive changes that are first all scanned, and whose obsolete rows are then removed.
    private struct Window {
        /// Where the window starts, which is the value of the compaction cursor in `meta`.
        let start: Int64
        /// The first change that has not been scanned.
        var next: Int64
        var scannedCount = 0
        /// Whether `removals` is complete; it is then sorted in descending order, for `popLast`.
        var isScanned = false
        /// Whether the window reaches the compacted revision.
        var isLast = false
        /// The next window starts no later than this; `begin` lowers it if scanned changes must be scanned again.
        var nextStartMax = Int64.max
        var removals: [Removal] = []
    }

    /// Prepares the statements on `connection`.
    ///
    /// - Parameter hasher: if set, each compaction records a `CompactionHash`, unless it begins before the previous
    ///   compaction has finished.
    public init(connection: Connection, hasher: ChangeHasher? = nil) {
        self.connection = connection
        self.hasher = hasher
        defragmenter = Defragmenter(connection: connection)
        space = FreeSpace(connection: connection)
        meta = MetaTable(connection: connection)
        format = FormatTable(connection: connection)
        bases = BaseTable(connection: connection)
        decoder = ValueDecoder(connection: connection)
        let range = "FROM log WHERE rev >= ? AND rev <= ? ORDER BY rev"
        walk = connection.statement("SELECT rev, prev, ver \(range)")
        hashingWalk = connection.statement(
            "SELECT rev, prev, ver, key, crev, ver, lease, val \(range)")
        selectKey = connection.statement("SELECT key FROM log WHERE rev = ?")
        removeChange = connection.statement("DELETE FROM log WHERE rev = ?")
        removeKey = connection.statement("DELETE FROM cur WHERE key = ? AND rev = ?")
    }

    /// The compacted revision, or nil on a store never compacted (Rules.md C2).
    public func compacted() throws(StorageError) -> Int64? {
        try meta.value(.compacted)
    }

    /// Whether rows wait to be removed.
    public func isPending() throws(StorageError) -> Bool {
        try meta.value(.compactionCursor) != nil
    }

    /// Starts a compaction at `revision`; the caller must check that it is above the compacted one (Rules.md C1).
    public func begin(at revision: Int64) throws(StorageError) {
        // Start no later than the previous compacted revision, even if an unfinished compaction is already past it.
        // That compaction had to keep the tombstones at exactly its revision, and this one can remove them.
        let compacted = try meta.value(.compacted)
        let former = PackedRevision(main: compacted ?? 0).rawValue
        let pending = try meta.value(.compactionCursor)
        let start = min(pending ?? former, former)
        try meta.set(.compacted, to: revision)
        try meta.set(.compactionCursor, to: start)
        // Keep the current window, and only note where to scan again after it. If each new compaction discarded the
        // window, frequent compactions could prevent any window from finishing.
        if let current = window, current.next > former {
            window?.nextStartMax = min(current.nextStartMax, former)
        }
        window?.isLast = false
        // Record no hash if the previous compaction is unfinished, because it has deleted rows that the new hash would
        // need. etcd has no hash in that case either.
        if hasher != nil, pending == nil {
            try meta.set(
                CompactionHash(previousRevision: compacted ?? -1, revision: revision, start: start))
        } else {
            try meta.remove(.compactionHash)
        }
        #if SIMULATION
            if StorageBug.compactionCutShort.isPlanted {
                try meta.set(.compactionCursor, to: former)
            }
        #endif
    }

    /// Starts a compaction of rows that have replaced all earlier ones, so it keeps no progress and records no hash.
    package func restart(at revision: Int64) throws(StorageError) {
        window = nil
        try meta.set(.compacted, to: revision)
        try meta.set(.compactionCursor, to: 0)
        try meta.remove(.compactionHash)
    }

    /// Runs one step, which costs about as much as removing `limit` changes; returns whether work may remain.
    ///
    /// A step does less if the rows are large or have to be read from the disk.
    ///
    /// - Parameters:
    ///   - pageLoadsMax: the maximum pages to read from the database file, exceeded by at most one change.
    ///   - willRemove: called before each removal, also of a row that is already gone.
    public func step(
        limit: Int, pageLoadsMax: Int = Compactor.pageLoadsPerStepMax,
        willRemove: RemovalObserver? = nil
    ) throws(StorageError) -> Bool {
        removedCount = 0
        guard let start = try meta.value(.compactionCursor),
            let compacted = try meta.value(.compacted)
        else { return false }
        var current =
            window.take().flatMap { $0.start == start ? $0 : nil }
            ?? Window(start: start, next: start)
        let loadsEnd = connection.pageLoads + pageLoadsMax
        defer { wasCutShort = !mayContinue(until: loadsEnd) }
        if !current.isScanned {
            try scan(&current, through: compacted, limit: limit, loadsEnd: loadsEnd)
        }
        if current.isScanned {
            try remove(&current.removals, limit: limit, loadsEnd: loadsEnd, willRemove)
        }
        guard current.isScanned, current.removals.isEmpty else {
            window = current
            return true
        }
        guard current.isLast, current.nextStartMax == .max else {
            try meta.set(.compactionCursor, to: min(current.next, current.nextStartMax))
            return true
        }
        try meta.remove(.compactionCursor)
        return false
    }

    private func mayContinue(until loadsEnd: Int) -> Bool {
        connection.pageLoads < loadsEnd && !connection.isOverdue
    }

    /// Scans the next changes of a window, hashes them, and lists the rows to remove.
    private func scan(
        _ window: inout Window, through compacted: Int64, limit: Int, loadsEnd: Int
    ) throws(StorageError) {
        var hash = try meta.compactionHash(at: compacted, reaching: window.start)
        if hasher == nil, hash.take() != nil { try meta.remove(.compactionHash) }
        let hashedEnd = (hash?.checksum.byteCount ?? 0) + Self.hashedBytesPerStepMax
        let windowEnd = min(limit * Self.stepsPerWindow, Self.changesPerWindowMax)
        let stepEnd = min(window.scannedCount + limit * Self.scannedPerRemoval, windowEnd)
        let walk = hash == nil ? walk : hashingWalk
        defer { walk.reset() }
        walk.bind(1, window.next)
        walk.bind(2, PackedRevision.last(of: compacted).rawValue)
        repeat {
            window.isLast = try !walk.step()
            if window.isLast { break }
            try add(walk, to: &hash)
            listObsoleteRows(walk, in: &window, compacted: compacted)
        } while window.scannedCount < stepEnd && mayContinue(until: loadsEnd)
            && hash?.checksum.byteCount ?? 0 < hashedEnd
        if window.isLast { hash?.finish() }
        if let hash { try meta.set(hash) }
        guard window.isLast || window.scannedCount >= windowEnd else { return }
        // A tombstone whose key was later recreated is listed twice: as a tombstone (successor 0) and as a superseded
        // row. The entry with successor 0 must be popped first, because removing the key from `cur` needs the row.
        window.removals.sort { ($0.revision, $0.successor) > ($1.revision, $1.successor) }
        window.isScanned = true
    }

    /// Lists the rows that the change in `row` makes obsolete.
    private func listObsoleteRows(_ row: Statement, in window: inout Window, compacted: Int64) {
        let revision = row.integer(0)
        let previous = row.integer(1)
        var isOldTombstone =
            row.integer(2) == Schema.versionBias
            && PackedRevision(rawValue: revision).main < compacted
        #if SIMULATION
            if StorageBug.newestDeletionCompacted.isPlanted {
                isOldTombstone = row.integer(2) == Schema.versionBias
            }
        #endif
        if previous != 0 {
            window.removals.append(Removal(revision: previous, successor: revision))
        }
        if isOldTombstone { window.removals.append(Removal(revision: revision, successor: 0)) }
        window.next = revision + 1
        window.scannedCount += 1
    }

    /// Hashes the current row of `hashingWalk`, unless an earlier scan of the same window already did.
    private func add(_ row: Statement, to hash: inout CompactionHash?) throws(StorageError) {
        let position = PackedRevision(rawValue: row.integer(0))
        guard let hasher, hash?.isUnprocessed(position) == true else { return }
        let value = try decoder.value(row, 7)
        hash?.include(position) { checksum in
            hasher(&checksum, row.bytes(3), KeyRecord(at: position, row, from: 4), value)
        }
    }

    private func remove(
        _ removals: inout [Removal], limit: Int, loadsEnd: Int, _ willRemove: RemovalObserver?
    ) throws(StorageError) {
        let hasBases = try format.current() >= .encodedValues
        let freeEnd = try space.freePages() + Self.pagesFreedPerStepMax
        var count = 0
        var keyBytes = 0
        while let removal = removals.popLast() {
            try willRemove?(removal.revision, removal.successor)
            if removal.successor == 0 {
                keyBytes += try removeKey(deletedAt: removal.revision)
            } else if hasBases {
                try releaseBase(of: removal)
            }
            removeChange.bind(1, removal.revision)
            try removeChange.run()
            removedCount += 1
            count += 1
            guard count < limit, keyBytes < Self.keyBytesPerStepMax,
                mayContinue(until: loadsEnd)
            else { return }
            if count % Self.removalsPerCheck == 0, try space.freePages() >= freeEnd { return }
        }
    }

    /// Removes a deleted key from the key index; returns the key's length.
    private func removeKey(deletedAt revision: Int64) throws(StorageError) -> Int {
        defer { selectKey.reset() }
        selectKey.bind(1, revision)
        guard try selectKey.step() else { return 0 }
        removeKey.bind(1, selectKey.bytes(0))
        removeKey.bind(2, revision)
        try removeKey.run()
        removedCount += 1
        return selectKey.count(0)
    }

    /// Removes the base value that the removed change uses, unless the next version of its key uses it too.
    ///
    /// A large value is stored as a delta against a base (`BaseTable`). Checking the next version is enough, because
    /// older versions are already removed, and the versions that share a base are consecutive.
    private func releaseBase(of removal: Removal) throws(StorageError) {
        guard let base = try bases.reference(of: removal.revision)?.base else { return }
        var isShared = try bases.reference(of: removal.successor)?.base == base
        #if SIMULATION
            if StorageBug.compactionDropsSharedBase.isPlanted { isShared = false }
            if StorageBug.compactionKeepsBase.isPlanted { return }
        #endif
        guard isShared else { return try bases.remove(base) }
        if base == removal.revision { try bases.markStale(base) }
    }
}

extension MetaTable {
    /// Whether the compaction at `revision` has removed all its rows, even if a later one is running (Rules.md C4).
    public func hasRemovedRows(through revision: Int64) throws(StorageError) -> Bool {
        guard let cursor = try value(.compactionCursor) else { return true }
        return cursor > PackedRevision.last(of: revision).rawValue
    }
}
