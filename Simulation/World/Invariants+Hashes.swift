// Invariants+Hashes.swift: at the end all members answer HashKV alike, and as their keys have it, and compactions have
// left nothing behind.
// Belongs here: asking the members, reading their keys. Never here: the format (Checkers/ContentHash.swift).
// Source: Architecture.md, "Invariants", 5; Rules.md C3, M6.

@testable import Etcd
@testable import Member
@testable import Services
@testable import Storage

extension Invariants {
    /// Compares the hashes that members give for the newest revision; all stand at the same entry.
    ///
    /// Where pages are equal a wrong hash is wrong everywhere. So one member hashes as if all but the newest had been
    /// compacted away, too: that is told by its live keys.
    func checkHashes() throws(StorageError) {
        try awaitCompaction()
        guard world.failure == nil, let first = world.activeNodes.first?.process,
            let context = first.loops.first?.router.context
        else { return }
        try checkValues(first)
        let revision = world.finalRevision
        // One member's context for all: then the headers are the same.
        let expected = try first.hashKV(at: revision, context)
        for node in world.activeNodes.dropFirst() {
            guard let response = try node.process?.hashKV(at: revision, context), response != expected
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
        // HashKV passes over what should be gone, and all members have the same of it.
        guard let left = try first.compactedRows(), left.changes != left.keys || left.deletions > 0
        else { return }
        world.fail(
            "compacted rows",
            "\(first.node.name) has \(left.changes) changes up to the compacted revision, at which there were "
                + "\(left.keys) keys, and \(left.deletions) rows of keys deleted before it")
    }

    /// Waits until the leader has removed what was compacted away, and all members stand at the same entry again.
    private func awaitCompaction() throws(StorageError) {
        var last: [Int64]?
        var limit = world.now.after(microseconds: world.setup.livenessMicroseconds)
        while world.failure == nil {
            let next = try world.activeNodes.first?.process?.compactionProgress()
            if next == nil, world.isConverged { return }
            // However little is done at a time, it gets on.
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

/// What compactions have left up to the compacted revision.
private struct CompactedRows {
    /// Changes after which a key was there.
    let changes: Int64
    /// Rows of keys that were deleted before that revision.
    let deletions: Int64
    /// Keys that a read at that revision finds.
    let keys: Int64
}

extension MemberProcess {
    /// The server's answer to HashKV.
    ///
    /// - Parameter isCompacted: as if the revision were the compacted one.
    fileprivate func hashKV(
        at revision: Int64, _ context: LoopContext, isCompacted: Bool = false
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

    /// Where the compaction that is under way goes on, and how many changes are left; nil if none is.
    fileprivate func compactionProgress() throws(StorageError) -> [Int64]? {
        try LoopStore(pages: store.pages) { _ in }.read {
            (reader, _) throws(StorageError) -> [Int64]? in
            guard let cursor = try MetaTable(connection: reader.connection).value(.compactionCursor)
            else { return nil }
            return [cursor, try StoreCheck(connection: reader.connection).changeCount()]
        }
    }

    /// What is left of the history up to the compacted revision; nil on a store never compacted.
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

    /// The hash of the live keys, as the index of keys has them.
    fileprivate func contentHash() throws(StorageError) -> UInt32 {
        var live = try liveKeys().live
        live.sort { $0.revision < $1.revision }
        var hash = ContentHash()
        for (position, item) in live { hash.add(item, order: position.sub) }
        return hash.value
    }
}
