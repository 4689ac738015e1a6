// SourceSnapshot.swift: a snapshot in etcd's format that a standby has downloaded from its source.
// Belongs here: the temporary file and its records. Never here: the connection, or applying the records (Standby).

internal import Bolt
package import Etcd
internal import Formatting
package import Member
package import Storage

/// A verified snapshot in an unlinked temporary file; confined to one thread.
package final class SourceSnapshot {
    /// Writes the parts of a snapshot to disk as they arrive, so that the source never waits for the standby's Raft.
    package final class Spool {
        private let file: ScratchFile
        private let digest = SHA256()
        private var byteCount: UInt64 = 0
        /// The last part is the checksum, so each part is written only after the next one arrives.
        private var last = Bytes()

        package init(beside path: String) throws(CommandError) {
            file = try ScratchFile(for: "the source's snapshot", beside: path)
        }

        package func add(_ part: SnapshotPart) throws(CommandError) {
            if last.isEmpty, let free = file.freeBytes,
                part.remainingBytes > free - min(free / 2, ScratchFile.reserveBytes)
            {
                throw .refused(
                    "the source's snapshot has \(Units.size(part.remainingBytes)), and only \(Units.size(free)) are "
                        + "free: set TMPDIR to a directory with more space")
            }
            try last.withUnsafeBytes { (bytes) throws(CommandError) in
                try file.write(bytes, at: byteCount)
                digest.update(bytes)
            }
            byteCount += UInt64(last.count)
            last = part.blob
        }

        package func finish() throws(CommandError) -> SourceSnapshot {
            guard digest.finish() == last.array else {
                throw .refused("the source's snapshot is incomplete or was corrupted in transit")
            }
            let input = try file.reader()
            guard try input.bytes(at: 0, SnapshotFile.sqliteMagic.count) != SnapshotFile.sqliteMagic
            else {
                throw .refused(
                    "the source sends SQLite snapshots: upgrade it, or remove --martlet-snapshot-format"
                )
            }
            return SourceSnapshot(try EtcdStore(input))
        }
    }

    private let store: EtcdStore
    private var cursor: BoltCursor?
    /// The revision to which the last restore of the source has bumped it, once all changes were read; 0 for none.
    package private(set) var bumpedRevision: Int64 = 0

    private init(_ store: EtcdStore) { self.store = store }

    package var compacted: Int64 { store.compacted ?? 0 }

    package func users() throws(CommandError) -> EtcdAuth {
        try withFileErrors(store.file.path) { () throws(BoltError) in try EtcdAuth(store.bolt) }
    }

    package func leases() throws(CommandError) -> [LeaseRow] {
        try withFileErrors(store.file.path) { () throws(BoltError) in try store.leases() }
    }

    /// Makes `nextChange` start again.
    package func rewind() { cursor = nil }

    /// Returns the changes in order, and nil after the last.
    package func nextChange() throws(CommandError) -> SourceChange? {
        try withFileErrors(store.file.path) { () throws(BoltError) -> SourceChange? in
            if cursor == nil { cursor = try store.bolt.bucket("key") }
            while let cursor, try cursor.next() {
                switch try EtcdChange(cursor) {
                case .put(let kv, let revision): return SourceChange(kv, at: revision)
                case .deletion(let key, let revision):
                    return SourceChange(.with { $0.key = key }, at: revision)
                case .floor(let main): bumpedRevision = main
                }
            }
            return nil
        }
    }
}
