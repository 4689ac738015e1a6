// MemberProcess+Content.swift: all keys and all pages that a member holds, read from its store.
// Belongs here: reading the store. Never here: checking the contents (Checkers/).

import Raft
import Storage

@testable import Etcd
@testable import Member

extension MemberProcess {
    /// The live keys of the published state, in key order.
    func content() throws(StorageError) -> FinalContent {
        let (revision, live) = try liveKeys()
        return FinalContent(
            member: node.identity.member.rawValue, revision: revision, keyValues: live.map(\.item))
    }

    /// The published revision, and the live keys in key order, each with the revision of its last change.
    func liveKeys() throws(StorageError) -> (
        revision: Int64, live: [(revision: PackedRevision, item: KeyValue)]
    ) {
        var live: [(revision: PackedRevision, item: KeyValue)] = []
        let revision = try LoopStore(pages: store.pages) { _ in }.read {
            (reader, view) throws(StorageError) in
            let cursor = try RangeCursor.make(
                reader: reader, bounds: KeyBounds(start: Bytes([0]), end: .unbounded), at: nil,
                values: .full)
            defer { cursor.close() }
            while try cursor.next() {
                let record = cursor.record
                let item = KeyValue(
                    key: Array(cursor.key), value: try cursor.withValue { Array($0) },
                    createRevision: record.createRevision, modRevision: record.revision.main,
                    version: record.version, lease: record.lease)
                live.append((record.revision, item))
            }
            return view.revision
        }
        return (revision, live)
    }

    /// Whether a scrub finds no corrupt page; also starts the repair of any that it finds.
    var isFileIntact: Bool {
        do throws(StorageError) {
            let count = Int(store.pages.checkpointState.pageCount)
            guard count > 0 else { return true }
            let result = try store.pages.scrub(from: 1, count: count)
            checkpoints.repair(result)
            // A page is postponed if it failed its check but a checkpoint may have changed it in the file. Such a page
            // is not known to be corrupt, but not known to be intact either.
            return result.corruptPages.isEmpty && result.postponedPages == 0
                && replica.corruption == nil
        } catch {
            return false
        }
    }

    /// An FNV-1a hash of each published page, independent of the store's own checksums.
    func pageSums() throws(StorageError) -> [UInt64] {
        var sums: [UInt64] = []
        for page in 0..<store.pages.committedState.pageCount {
            guard let image = try store.pages.image(of: page + 1) else {
                throw .corruptPage(page: page + 1, reason: "the page is missing")
            }
            sums.append(
                image.bytes.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 })
        }
        return sums
    }
}
