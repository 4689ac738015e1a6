// PastDatabase.swift: reads historical keys from a backup, an etcd snapshot or a rebuilt archive.
// Belongs here: opening such a file, and reading keys at a revision. Never here: comparing them (Commands/History).

internal import Bolt
package import Etcd
internal import Member
package import Offline
package import Storage

/// A read-only database; confined to its thread.
package final class PastDatabase {
    package let name: String
    package let reader: KeyReader
    package let revision: Int64
    package let compacted: Int64
    /// Keeps the underlying file open.
    private let owner: AnyObject

    init(_ connection: Connection, name: String, owner: AnyObject) throws(CommandError) {
        let reader = KeyReader(connection: connection)
        self.name = name
        self.reader = reader
        self.owner = owner
        (revision, compacted) = try withFileErrors(name) { () throws(StorageError) in
            guard try Schema.exists(on: connection) else {
                throw .incompatible(file: name, found: "no Martlet tables")
            }
            let compacted = try MetaTable(connection: connection).value(.compacted)
            return (try reader.currentRevision(), compacted ?? 0)
        }
    }

    /// Verifies and opens a backup or a snapshot; from an etcd snapshot, only the keys in `bounds` are loaded.
    package static func open(_ snapshot: SnapshotFile, for bounds: KeyBounds) throws(CommandError)
        -> PastDatabase
    {
        let path = snapshot.path
        guard snapshot.checksum != nil else {
            throw .refused(
                "\(path) has no checksum at its end: it is truncated, or not a backup or snapshot. "
                    + "\"martlet export\" makes one from a data directory")
        }
        try snapshot.checkIntegrity(isQuiet: false)
        guard snapshot.kind == .etcd else {
            let image = try MartletImage(snapshot.file)
            return try PastDatabase(image.connection, name: path, owner: image)
        }
        let tables = try ScratchTables(for: path, beside: ScratchFile.systemSiblingPath)
        try load(try EtcdStore(snapshot.file), bounds, into: tables)
        return try PastDatabase(tables.openConnection(), name: path, owner: tables)
    }

    private static func load(_ store: EtcdStore, _ bounds: KeyBounds, into tables: ScratchTables)
        throws(CommandError)
    {
        let path = store.file.path
        let revision = try store.verify(isQuiet: false).revision
        try tables.write { (connection) throws(StorageError) in
            try Schema.create(on: connection)
            let meta = MetaTable(connection: connection)
            try meta.set(.revisionFloor, to: max(revision, store.compacted ?? 0))
            try meta.set(.compacted, to: store.compacted ?? 0)
        }
        let cursor = try withFileErrors(path) { () throws(BoltError) in try store.bolt.bucket("key")
        }
        let batches = try HistoryBatches(tables)
        while let cursor, try withFileErrors(path, { () throws(BoltError) in try cursor.next() }) {
            let change = try withFileErrors(path) { () throws(BoltError) in try EtcdChange(cursor) }
            switch change {
            case .put(let record, _) where !bounds.contains(record.key): continue
            case .deletion(let key, _) where !bounds.contains(key): continue
            default: break
            }
            try batches.write(cursor.value.count) { (writer) throws(StorageError) in
                try writer.add(change)
            }
        }
        try batches.finish()
    }

    /// Returns the database's timeline ID; nil for an etcd snapshot.
    package func timeline() throws(CommandError) -> UInt64? {
        try withFileErrors(name) { () throws(StorageError) in
            try StoreTimeline(storedOn: reader.connection)?.id
        }
    }

    /// Returns the Unix time of a revision; nil if it was not recorded.
    package func second(of revision: Int64) throws(CommandError) -> Int64? {
        try withFileErrors(name) { () throws(StorageError) in
            try RevisionTimes(connection: reader.connection).second(of: revision)
        }
    }

    /// Resolves a point to a revision; a nil point means the newest revision.
    package func revision(at point: HistoryPoint?) throws(CommandError) -> Int64 {
        guard let point, !point.isNow else { return revision }
        let found: Int64
        switch point.kind {
        case .revision(let number): found = number
        case .time(let second):
            let lookup = try withFileErrors(name) { () throws(StorageError) in
                try RevisionTimes(connection: reader.connection).lookUp(second, now: point.now)
            }
            guard lookup != TimeLookup(revisions: 0...revision) || revision == 1 else {
                throw .refused(
                    "\(name) has no times, as etcd's snapshots never do: name a revision up to \(revision), or none"
                )
            }
            found = try point.revision(from: lookup, in: name)
            guard found < revision else {
                throw .refused(
                    "\(name) has no change as late as \(CivilTime.text(second)), and the cluster may have made others "
                        + "before then. For the state of the file, name revision \(revision)")
            }
        }
        guard found >= compacted, found <= revision else {
            throw .refused(
                "\(name) has revisions \(max(1, compacted)) to \(revision), but not \(found)")
        }
        return found
    }

    /// The keys of a range at a revision, in ascending order: each call returns the next, and nil after the last.
    package func keys(
        in bounds: KeyBounds, at revision: Int64
    ) throws(CommandError) -> () throws(CommandError) -> WireKeyValue? {
        // Use a separate reader, because a reader supports only one cursor at a time.
        let cursor = try withFileErrors(name) { () throws(StorageError) in
            try RangeCursor.make(
                reader: KeyReader(connection: reader.connection), bounds: bounds,
                at: revision == self.revision ? nil : revision, values: .full)
        }
        return { [self] () throws(CommandError) in
            try withFileErrors(name) { () throws(StorageError) -> WireKeyValue? in
                guard try cursor.next() else { return nil }
                let value = try cursor.withValue { Bytes(Array($0)) }
                return .with {
                    $0.key = Bytes(Array(cursor.key))
                    $0.value = value
                    $0.lease = cursor.record.lease
                    $0.modRevision = cursor.record.revision.main
                }
            }
        }
    }
}
