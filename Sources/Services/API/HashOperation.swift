// HashOperation.swift: HashKV, in steps: a checksum over the history that equals etcd's for the same history.
// Belongs here: which records count. Never here: reading them (ChangeCursor), their bytes (ChangeHasher).
// Source: Rules.md M6.

internal import Etcd
internal import Member
internal import Storage

/// A HashKV in progress, within one transaction of one reader.
final class HashOperation {
    private static let changesPerStep = 5_000

    private let reader: KeyReader
    private let state: StoreView
    private let revision: Int64
    /// The hash recorded by the compaction at the requested revision; nil if there is none.
    private let compaction: CompactionHash?
    private let cursor: ChangeCursor
    /// Searches for any key that was live at `revision`; nil once `hasLiveKeys` is known.
    private var live: RangeCursor?
    private var hasLiveKeys = false
    /// Where `isIncluded` paused its search for the change under the cursor; nil if no search is paused.
    private var searchPosition: PackedRevision?
    private var checksum = RunningChecksum()
    private let hasher = ChangeHasher()

    /// Starts at the oldest change.
    ///
    /// - Parameters:
    ///   - revision: the last revision to include; 0 or less for the current one.
    ///   - compaction: if given, the result is the hash as it was before the compaction at `revision`.
    init(
        reader: KeyReader, state: StoreView, revision: Int64, compaction: CompactionHash? = nil
    ) throws(StorageError) {
        self.reader = reader
        self.state = state
        self.revision = revision > 0 ? revision : state.revision
        self.compaction = compaction
        if compaction == nil {
            let all = KeyBounds(start: Bytes([0]), end: .unbounded)
            live = try RangeCursor.make(
                reader: reader, bounds: all, at: self.revision, values: .none)
        }
        cursor = try ChangeCursor(reader: reader, from: PackedRevision(main: 0))
        Array("key".utf8).withUnsafeBytes { checksum.add($0) }
    }

    /// Creates the operation for a request whose revision has been validated.
    static func make(
        _ request: HashKVRequest, reader: KeyReader, state: StoreView
    ) throws(StorageError) -> HashOperation {
        var compaction: CompactionHash?
        if request.revision > 0, request.revision == state.compacted {
            compaction = try MetaTable(connection: reader.connection)
                .compactionHash(at: request.revision)
        }
        return try HashOperation(
            reader: reader, state: state, revision: request.revision, compaction: compaction)
    }

    /// Hashes a bounded number of changes; true when all are done.
    func step() throws(StorageError) -> Bool {
        let bound = reader.stepBound
        if let live {
            switch try live.move(until: bound) {
            case .key: hasLiveKeys = true
            case .paused: return false
            case .end: break
            }
            live.close()
            self.live = nil
        }
        // If a search is paused, the cursor has to stay on the change that the search is for.
        try cursor.resume()
        for _ in 0..<Self.changesPerStep {
            if searchPosition == nil, try !cursor.next() { return finish() }
            let position = cursor.revision
            guard position.main <= compaction?.previousRevision ?? revision else {
                cursor.close()
                return finish()
            }
            guard let isCounted = try isIncluded(position, until: bound) else { return false }
            if isCounted { hasher.add(&checksum, cursor.key, cursor.record, try cursor.value()) }
            if reader.isPast(bound) { return false }
        }
        return false
    }

    private func finish() -> Bool {
        if let compaction { checksum.add(compaction.checksum) }
        return true
    }

    /// Suspends the statements between two steps; the next step must run in the same transaction.
    func suspend() {
        live?.suspend()
        cursor.suspend()
    }

    /// Frees the statements of a canceled operation.
    func close() {
        live?.close()
        cursor.close()
    }

    // Excludes changes that a finished compaction would remove, even if their rows still exist. Returns nil if the
    // search for a newer version of the key was paused.
    private func isIncluded(
        _ position: PackedRevision, until bound: ReadBudget
    ) throws(StorageError) -> Bool? {
        guard position.main <= state.compacted else { return true }
        #if SIMULATION
            if ServerBug.hashCountsReplaced.isPlanted { return true }
        #endif
        guard cursor.record.isLive else { return false }
        // etcd keeps the versions live at the requested revision or, if no key is live there, at the compacted one.
        let keepsRequested = hasLiveKeys || compaction != nil
        let kept = PackedRevision.last(of: keepsRequested ? revision : state.compacted)
        if searchPosition == nil { searchPosition = try reader.record(of: cursor.key)?.revision }
        guard let newest = searchPosition else { return false }
        let found = try reader.revision(of: newest, asOf: kept, until: bound)
        guard found <= kept else {
            searchPosition = found
            return nil
        }
        searchPosition = nil
        return found == position
    }

    func response(_ context: LoopContext) -> [UInt8] {
        var writer = ProtoWriter()
        writer.hashKVResponse(
            context.header(revision: state.revision), hash: checksum.value,
            compactRevision: compaction?.previousRevision ?? state.compacted, hashRevision: revision
        )
        return writer.take()
    }
}
