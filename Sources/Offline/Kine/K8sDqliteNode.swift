// K8sDqliteNode.swift: a node of k8s-dqlite whose process has ended: who belongs to its cluster, and all that it has.
// Belongs here: opening its directory for a server in its place. Never here: who goes on with the cluster
// (MigrationVote.swift), reading files (DqliteDirectory.swift).

internal import Etcd
package import Member
package import Storage

/// A stopped node, which can't start as long as this lives, if it is of 2024 or later.
package final class K8sDqliteNode {
    /// A node as dqlite's log names it.
    package struct Peer: Equatable, Sendable {
        package let id: UInt64
        package let address: String
        package let isVoter: Bool
    }

    package let peers: [Peer]
    package let outline: EtcdLogOutline
    package let keyCount: Int
    package let revision: Int64
    /// What may be missing, though nothing shows that it is.
    package let notes: [String]
    /// What the cluster is from now on; known once the caller has decided it.
    package var cluster: (members: [MemberRow], identity: Identity)?
    private let source: KineSource

    /// Reads the whole directory; nil if dqlite has written nothing there.
    ///
    /// - Parameter siblingPath: beside which its database lies meanwhile.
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
        (keyCount, revision, notes) = (summary.keyCount, summary.revision, summary.notes)
        self.source = source
    }

    /// The last entry of a directory as it is now; nil if dqlite has none there.
    package static func end(
        of path: String, disk: any Disk
    ) throws(CommandError) -> (term: UInt64, index: UInt64)? {
        guard let end = try DqliteDirectory(path, disk: disk)?.end() else { return nil }
        return (end.term, end.index)
    }

    /// Makes the tables of a new store, with all that the node had.
    func copy(into builder: StoreBuilder) throws(CommandError) {
        guard let cluster else { preconditionFailure("a cluster without members") }
        let newCluster = NewCluster(members: cluster.members, identity: cluster.identity)
        _ = try KineImporter(source.content, into: builder, keepsHistory: false).run()
        try builder.write { (connection) throws(StorageError) in try newCluster.write(on: connection) }
        let losses = source.content.corruption.losses
        guard losses.isEmpty else {
            throw .refused(losses.joined(separator: ". "))
        }
    }
}
