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
    let parentRevision: Int64

    /// Reads the timeline of a database; nil if its cluster has never had a leader.
    package init?(storedOn connection: Connection) throws(StorageError) {
        let meta = MetaTable(connection: connection)
        guard let incarnation = try meta.value(.incarnation) else { return nil }
        id = Self.id(ofIncarnation: incarnation)
        parent = UInt64(bitPattern: try meta.value(.parentTimeline) ?? 0)
        parentRevision = try meta.value(.parentRevision) ?? 0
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
