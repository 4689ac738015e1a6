// K8sDqliteNode.swift: the membership and data of a stopped k8s-dqlite node.
// Belongs here: opening its directory for an in-place migration. Never here: choosing whose data the cluster uses
// (MigrationVote.swift), reading files (DqliteDirectory.swift).

internal import Etcd
package import Member
package import Storage

/// A stopped node, whose directory stays locked for this object's lifetime if it has a lock file (`DqliteDirectory`).
package final class K8sDqliteNode {
    /// A node as recorded in dqlite's log.
    package struct Peer: Equatable, Sendable {
        package let id: UInt64
        package let address: String
        package let isVoter: Bool
    }

    package let peers: [Peer]
    package let outline: EtcdLogOutline
    package let keyCount: Int
    package let revision: Int64
    /// Warnings about the source that do not prove data loss.
    package let notes: [String]
    /// The new cluster's members and identity; the caller must set this before `copy`.
    package var cluster: (members: [MemberRow], identity: Identity)?
    private let source: KineSource

    /// Reads the whole directory; nil if dqlite has written nothing there.
    ///
    /// - Parameter siblingPath: the scratch database is created next to this path.
    package init?(_ path: String, beside siblingPath: String, disk: any Disk) throws(CommandError) {
        guard let directory = try DqliteDirectory(path, disk: disk) else { return nil }
        guard let source = try KineSource.open([path], beside: siblingPath, disk: disk) else {
            return nil
        }
        let summary = source.summary
        guard summary.corruption.losses.isEmpty || summary.members.count < 2 else {
            throw .refused(
                "\(path) is corrupt: \(summary.corruption.losses.joined(separator: ". ")). Start Martlet on the other "
                    + "nodes. Once they are serving, keep only cluster.crt and cluster.key here, and write init.yaml"
            )
        }
        guard summary.corruption.losses.isEmpty else {
            throw .refused(
                "\(path) is corrupt: \(summary.corruption.losses.joined(separator: ". ")). To import what is readable, "
                    + "run: martlet import \(path) --data-dir=\(siblingPath) --accept-loss")
        }
        outline = try directory.outline()
        peers = summary.members.map {
            Peer(id: $0.id, address: $0.address, isVoter: $0.role == DqliteMember.voter)
        }
        keyCount = summary.keyCount
        revision = summary.revision
        notes = summary.notes
        self.source = source
    }

    /// Returns the directory's current last entry; nil if it has no dqlite files.
    package static func end(
        of path: String, disk: any Disk
    ) throws(CommandError) -> (term: UInt64, index: UInt64)? {
        guard let end = try DqliteDirectory(path, disk: disk)?.end() else { return nil }
        return (end.term, end.index)
    }

    /// Creates the tables of a new store from the node's current keys.
    func copy(into builder: StoreBuilder) throws(CommandError) {
        guard let cluster else { preconditionFailure("a cluster without members") }
        let newCluster = NewCluster(members: cluster.members, identity: cluster.identity)
        _ = try KineImporter(source.content, into: builder, keepsHistory: false).run()
        try builder.write { (connection) throws(StorageError) in
            try newCluster.write(on: connection)
        }
        let losses = source.content.corruption.losses
        guard losses.isEmpty else {
            throw .refused(losses.joined(separator: ". "))
        }
    }
}
