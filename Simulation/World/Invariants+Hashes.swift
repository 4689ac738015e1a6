// Invariants+Hashes.swift: final checks that HashKV agrees across members and with the keys, and that compaction left
// no obsolete rows.
// Belongs here: querying members, reading their keys. Never here: the hash format (Checkers/ContentHash.swift).
// Source: Architecture.md, "Invariants", 5; Rules.md C3, M6.

@testable import Etcd
@testable import Member
@testable import Services
@testable import Storage

extension Invariants {
    /// Compares the members' hashes of the newest revision; all members must have applied the same entry.
    ///
    /// Members with identical pages would agree on a wrong hash too. So one member also hashes as if it were compacted
    /// to the newest revision, and that result is compared with a hash computed from its live keys.
    func checkHashes() throws(StorageError) {
        try awaitCompaction()
        guard world.failure == nil, let first = world.activeNodes.first?.process,
            let context = first.loops.first?.router.context
        else { return }
        try checkValues(first)
        let revision = world.finalRevision
        // Use the same context for all members, so that the response headers are identical.
        let expected = try first.hashKV(at: revision, context)
        for node in world.activeNodes.dropFirst() {
            guard let response = try node.process?.hashKV(at: revision, context),
                response != expected
            else { continue }
            world.fail(
                "equal hashes",
                "\(first.node.name) and \(node.name) differ in HashKV of revision \(revision)")
        }
        var writer = ProtoWriter()
        let hash = try first.contentHash()
        writer.hashKVResponse(
            context.header(revision: revision), hash: hash, compactRevision: revision,
            hashRevision: revision)
        let compacted = try first.hashKV(at: revision, context, isCompacted: true)
        guard compacted == writer.take() else {
            return world.fail(
                "hash of the content",
                "HashKV of \(first.node.name) at revision \(revision) does not match its keys")
        }
        // HashKV skips rows that compaction should have removed, so leftovers need their own check.
        guard let left = try first.compactedRows(), left.changes != left.keys || left.deletions > 0
        else { return }
        world.fail(
            "compacted rows",
            "\(first.node.name) has \(left.changes) changes up to the compacted revision, at which there were "
                + "\(left.keys) keys, and \(left.deletions) rows of keys deleted before it")
    }

    /// Waits until the leader has removed all compacted rows and the members have converged again.
    private func awaitCompaction() throws(StorageError) {
        var last: [Int64]?
        var limit = world.now.after(microseconds: world.setup.livenessMicroseconds)
        while world.failure == nil {
            let next = try world.activeNodes.first?.process?.compactionProgress()
            if next == nil, world.isConverged { return }
            // Any progress, however small, extends the deadline.
            if next != last {
                last = next
                limit = world.now.after(microseconds: world.setup.livenessMicroseconds)
            }
            guard world.now < limit else {
                return world.fail(
                    "compacted rows", "a compaction does not finish on an idle cluster")
            }
            let pause: UInt64 = next == nil ? .milliseconds(1) : .milliseconds(100)
            world.run(until: world.now.after(microseconds: pause))
        }
    }
}

/// Counts of the rows that remain at or below the compacted revision.
private struct CompactedRows {
    /// Changes other than deletions.
    let changes: Int64
    /// Tombstones from before the compacted revision.
    let deletions: Int64
    /// Keys visible to a read at the compacted revision.
    let keys: Int64
}

extension MemberProcess {
    /// Returns the encoded HashKV response; `isCompacted` hashes as if the store were compacted to `revision`.
    fileprivate func hashKV(
        at revision: Int64, _ context: ServiceContext, isCompacted: Bool = false
    ) throws(StorageError) -> [UInt8] {
        try LoopStore(pages: store.pages) { _ in }.read {
            (reader, view) throws(StorageError) -> [UInt8] in
            var state = view
            if isCompacted { state.compacted = revision }
            let operation = try HashOperation(reader: reader, state: state, revision: revision)
            while try !operation.step() {}
            return operation.response(context)
        }
    }

    /// Returns the running compaction's cursor and the number of stored changes; nil if no compaction is running.
    fileprivate func compactionProgress() throws(StorageError) -> [Int64]? {
        try LoopStore(pages: store.pages) { _ in }.read {
            (reader, _) throws(StorageError) -> [Int64]? in
            guard let cursor = try MetaTable(connection: reader.connection).value(.compactionCursor)
            else { return nil }
            return [cursor, try StoreCheck(connection: reader.connection).changeCount()]
        }
    }

    /// Counts the history that remains up to the compacted revision; nil if the store was never compacted.
    fileprivate func compactedRows() throws(StorageError) -> CompactedRows? {
        try LoopStore(pages: store.pages) { _ in }.read {
            (reader, view) throws(StorageError) -> CompactedRows? in
            guard view.compacted > 0 else { return nil }
            let first = PackedRevision(main: view.compacted).rawValue
            let last = PackedRevision.last(of: view.compacted).rawValue
            func count(_ rows: String) throws(StorageError) -> Int64 {
                try reader.connection.integer("SELECT count(*) FROM \(rows)") ?? 0
            }
            let deleted = "ver = \(Schema.versionBias) AND rev < \(first)"
            let cursor = try RangeCursor.make(
                reader: reader, bounds: KeyBounds(start: Bytes([0]), end: .unbounded),
                at: view.compacted, values: .none)
            defer { cursor.close() }
            var keys: Int64 = 0
            while try cursor.next() { keys += 1 }
            return CompactedRows(
                changes: try count("log WHERE ver > \(Schema.versionBias) AND rev <= \(last)"),
                deletions: try count("log WHERE \(deleted)") + count("cur WHERE \(deleted)"),
                keys: keys)
        }
    }

    /// Hashes the live keys as read from the key index.
    fileprivate func contentHash() throws(StorageError) -> UInt32 {
        var live = try liveKeys().live
        live.sort { $0.revision < $1.revision }
        var hash = ContentHash()
        for (position, item) in live { hash.add(item, order: position.sub) }
        return hash.value
    }
}
