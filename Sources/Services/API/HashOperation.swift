// HashOperation.swift: computes HashKV in bounded steps: a checksum of the key history that equals etcd's.
// Belongs here: which records count. Never here: reading them (ChangeCursor), their bytes (ChangeHasher).
// Source: Rules.md M6.

internal import Etcd
package import Member
package import Storage

/// A HashKV in progress, which reads everything within one SQLite transaction.
package final class HashOperation {
    private static let changesPerStep = 5_000

    private let reader: KeyReader
    private let state: StoreView
    private let revision: Int64
    /// The checksum recorded by a compaction at the requested revision; nil if there is none.
    private let compaction: CompactionHash?
    private let cursor: ChangeCursor
    /// A cursor that checks whether any key existed at `revision`; nil once `hasLiveKeys` is known.
    private var liveKeyCursor: RangeCursor?
    private var hasLiveKeys = false
    /// Where `isIncluded` paused its walk back through the current key's versions; nil if no walk is paused.
    private var searchPosition: PackedRevision?
    package private(set) var checksum = RunningChecksum()
    private let hasher = ChangeHasher()

    /// Starts at the oldest change.
    ///
    /// - Parameters:
    ///   - revision: the last revision to include; 0 or less for the current one.
    ///   - compaction: if given, the result is the hash as it was before the compaction at `revision`.
    package init(
        reader: KeyReader, state: StoreView, revision: Int64, compaction: CompactionHash? = nil
    ) throws(StorageError) {
        self.reader = reader
        self.state = state
        self.revision = revision > 0 ? revision : state.revision
        self.compaction = compaction
        if compaction == nil {
            let all = KeyBounds(start: Bytes([0]), end: .unbounded)
            liveKeyCursor = try RangeCursor.make(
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
    package func step() throws(StorageError) -> Bool {
        let bound = reader.stepBudget
        if let liveKeyCursor {
            switch try liveKeyCursor.move(until: bound) {
            case .key: hasLiveKeys = true
            case .paused: return false
            case .end: break
            }
            liveKeyCursor.close()
            self.liveKeyCursor = nil
        }
        // Return to the same change: if `isIncluded` was paused, the loop below must finish that change first.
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
        liveKeyCursor?.suspend()
        cursor.suspend()
    }

    /// Frees the statements of a canceled operation.
    package func close() {
        liveKeyCursor?.close()
        cursor.close()
    }

    // Whether the change at `position` counts toward the hash; nil if the step's budget ran out before that was known.
    // Changes that a finished compaction would remove do not count, even if their rows still exist.
    private func isIncluded(
        _ position: PackedRevision, until bound: ReadBudget
    ) throws(StorageError) -> Bool? {
        guard position.main <= state.compacted else { return true }
        #if SIMULATION
            if ServerBug.hashCountsReplaced.isPlanted { return true }
        #endif
        guard cursor.record.isLive else { return false }
        // Of the compacted changes, etcd hashes only the version of each key that was current at the requested
        // revision. If no key at all existed at that revision, etcd uses the compacted revision instead.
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

    func response(_ context: ServiceContext) -> [UInt8] {
        var writer = ProtoWriter()
        writer.hashKVResponse(
            context.header(revision: state.revision), hash: checksum.value,
            compactRevision: compaction?.previousRevision ?? state.compacted, hashRevision: revision
        )
        return writer.take()
    }
}
