// StoreTimeline.swift: the identity of one history of a cluster, and of the history that it was restored from.
// Belongs here: deriving it from the tables. Never here: the archive's files.

internal import Etcd
package import Storage

/// A timeline is one history of a cluster; every bootstrap, restore and disaster recovery starts a new one.
package struct StoreTimeline: Equatable, Sendable {
    package let id: UInt64
    /// The timeline that this one was restored from; 0 for none.
    package let parent: UInt64
    /// The revision at which this timeline branched from its parent.
    package let parentRevision: Int64

    /// Reads the timeline of a database; nil if its cluster has never had a leader.
    package init?(storedOn connection: Connection) throws(StorageError) {
        let meta = MetaTable(connection: connection)
        guard let incarnation = try meta.value(.incarnation) else { return nil }
        id = Self.id(ofIncarnation: try meta.value(.timelineSeed) ?? incarnation)
        parent = UInt64(bitPattern: try meta.value(.parentTimeline) ?? 0)
        parentRevision = try meta.value(.parentRevision) ?? 0
    }

    /// Records that the database's next timeline branches from this one at `revision`.
    package func recordAsParent(at revision: Int64, on connection: Connection) throws(StorageError)
    {
        let meta = MetaTable(connection: connection)
        // If this timeline was itself restored or rolled back, keep that fact: lookups by time warn about it.
        let wasRolledBack = try ArchiveRecord(storedOn: connection).rollbackSecond > 0
        if let earlier = wasRolledBack ? revision : try meta.value(.parentRevision) {
            try meta.set(.earlierRestoredRevision, to: earlier)
        }
        try meta.set(.parentTimeline, to: Int64(bitPattern: id))
        try meta.set(.parentRevision, to: revision)
    }

    /// Derives a timeline's ID from the cluster's incarnation.
    ///
    /// The ID is a hash because the incarnation must stay secret: members use it to prove they have the cluster's data.
    package static func id(ofIncarnation incarnation: Int64) -> UInt64 {
        let digest = SHA256()
        digest.update(Array("timeline \(incarnation)".utf8))
        return digest.finish().prefix(8).reduce(0) { $0 << 8 | UInt64($1) } | 1 << 63
    }
}
