// NewCluster.swift: the new cluster that a restore or an import bootstraps.
// Belongs here: its members and IDs, derived from etcd's flags. Never here: files (StoreBuilder).
// Source: Rules.md G17; etcdutl/README.md of etcd: each member restores from the same file, with the same flags
// except --name and its own URLs.

internal import Etcd
package import Member
internal import struct Raft.MemberID
package import Settings
package import Storage

/// The initial members of a new cluster, and the identity of the local member.
package struct NewCluster: Equatable {
    package let members: [MemberRow]
    package let identity: Identity

    package init(_ configuration: Configuration, lookup: HostLookup) throws(CommandError) {
        do throws(BootstrapError) {
            let own = try configuration.ownInitialMember()
            try configuration.checkAdvertisedURLs(lookup: lookup)
            members = configuration.initialMemberRows
            identity = Identity(
                clusterID: ClusterIdentity.clusterID(memberIDs: members.map(\.id)),
                memberID: ClusterIdentity.memberID(
                    peerURLs: own.peerURLs, token: configuration.initialClusterToken))
        } catch {
            throw .usage("\(error)")
        }
    }

    init(members: [MemberRow], identity: Identity) {
        self.members = members
        self.identity = identity
    }

    /// Replaces the cluster in the tables with this one, inside the caller's transaction.
    package func write(on connection: Connection) throws(StorageError) {
        if try !Schema.isCurrent(on: connection) { try Schema.upgrade(on: connection) }
        try StandbyRecord.checkComplete(on: connection)
        try connection.execute("DELETE FROM member; DELETE FROM removed_member")
        // Auth tokens are valid only in the cluster that issued them.
        try AuthTokenTable(connection: connection).removeAll()
        let table = MemberTable(connection: connection)
        for member in members { try table.set(member) }
        let meta = MetaTable(connection: connection)
        if let parent = try StoreTimeline(storedOn: connection) {
            let revision = try KeyReader(connection: connection).currentRevision()
            try parent.recordAsParent(at: revision, on: connection)
        }
        try meta.set(.clusterID, to: Int64(bitPattern: identity.clusterID))
        try meta.remove(.incarnation)
        try meta.remove(.timelineSeed)
        try meta.remove(.historyStamps)
        // A standby's data becomes an ordinary cluster.
        try meta.remove(.standby)
        try meta.remove(.sourceDemands)
        // The desired replica count was set for the old cluster only.
        try meta.remove(.declaredMembers)
        try meta.remove(.declaredVersion)
        try meta.remove(.declaredPodsStart)
        try meta.remove(.spareSupporters)
        try meta.remove(.jointSupporters)
        try meta.remove(.outgoingVoters)
    }

    /// The same members with a cluster ID that also depends on the restored content.
    ///
    /// etcd's formula gives the same ID to all clusters bootstrapped with the same flags. Members that start empty or
    /// from another source would then be accepted as peers, and the majority would overwrite the minority's data.
    /// - Parameter content: identifies the source and any revision bump; equal on all members, for any SQLite version.
    package func seeded(with content: [UInt64]) -> NewCluster {
        let id = ClusterIdentity.clusterID(memberIDs: members.map(\.id), content: content)
        return NewCluster(
            members: members, identity: Identity(clusterID: id, memberID: identity.member.rawValue))
    }

    /// The contents of the file `identity`, including the peers to accept before the tables are read.
    package var stored: StoredIdentity { StoredIdentity(identity, peers: members) }
}

/// Raises the revision in a restore, so that clients cannot mistake a new revision for one they saw before.
package struct RevisionBump: Equatable {
    package var amount: Int64 = 0
    /// Whether everything up to the new current revision counts as compacted.
    package var marksCompacted = false

    package init(amount: Int64 = 0, marksCompacted: Bool = false) {
        self.amount = amount
        self.marksCompacted = marksCompacted
    }

    /// The recommended bump, which lets clients notice that writes may have been lost.
    static let advised = RevisionBump(amount: advisedAmount, marksCompacted: true)

    package static let amountMax: Int64 = 1 << 40
    /// More revisions than a cluster is expected to create after its last backup.
    package static let advisedAmount: Int64 = 1_000_000_000
    /// The message to print if the revision is not bumped.
    package static let advice =
        "clients that cache revisions, such as Kubernetes, need --bump-revision=\(advisedAmount) "
        + "--mark-compacted"
    /// The message to print if the revision is bumped.
    package static let effect =
        "all revisions up to this one are marked as compacted: clients that cached one must relist"

    /// Raises the revision; inside the caller's transaction.
    package func write(on connection: Connection) throws(StorageError) {
        guard amount > 0 || marksCompacted else { return }
        let revision = try KeyReader(connection: connection).currentRevision() + amount
        guard revision < 1 << 42 else { throw .tooLarge(what: "revision \(revision)") }
        let meta = MetaTable(connection: connection)
        try meta.set(.revisionFloor, to: revision)
        guard marksCompacted, revision > (try meta.value(.compacted) ?? -1) else { return }
        try Compactor(connection: connection).begin(at: revision)
    }
}
