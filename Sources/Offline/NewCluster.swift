// NewCluster.swift: the cluster that a restored or imported store begins.
// Belongs here: its members and ids, from etcd's flags. Never here: files (StoreBuilder).
// Source: Rules.md G17; etcdutl/README.md of etcd: each member restores from the same file, with the same flags
// but --name and its own URLs.

internal import Etcd
package import Member
package import Settings
package import Storage

/// The members of a cluster that begins, and which of them this directory is for.
package struct NewCluster: Equatable {
    package let members: [MemberRow]
    package let identity: Identity

    package init(_ configuration: Configuration) throws(CommandError) {
        do throws(BootstrapError) {
            let own = try configuration.ownInitialMember()
            try configuration.checkAdvertisedURLs(of: own)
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

    /// Writes the cluster into the tables, in place of any other; inside the caller's transaction.
    package func write(on connection: Connection) throws(StorageError) {
        if try !Schema.isCurrent(on: connection) { try Schema.upgrade(on: connection) }
        try connection.execute("DELETE FROM member; DELETE FROM removed_member")
        // A login is for the cluster that it was made in.
        try AuthTokenTable(connection: connection).removeAll()
        let table = MemberTable(connection: connection)
        for member in members { try table.set(member) }
        let meta = MetaTable(connection: connection)
        if let parent = try StoreTimeline(storedOn: connection) {
            let revision = try KeyReader(connection: connection).currentRevision()
            // The parent's own restore or rollback is overwritten below, but still makes earlier times uncertain.
            let wasRolledBack = try ArchiveRecord(storedOn: connection).rollbackSecond > 0
            if let earlier = wasRolledBack ? revision : try meta.value(.parentRevision) {
                try meta.set(.earlierRestoredRevision, to: earlier)
            }
            try meta.set(.parentTimeline, to: Int64(bitPattern: parent.id))
            try meta.set(.parentRevision, to: revision)
        }
        try meta.set(.clusterID, to: Int64(bitPattern: identity.clusterID))
        try meta.remove(.membership)
        try meta.remove(.incarnation)
        // How many members there are to be was said of the other cluster.
        try meta.remove(.declaredMembers)
        try meta.remove(.declaredVersion)
        try meta.remove(.declaredPodsStart)
    }

    /// The same members as the cluster that begins with some content.
    ///
    /// The id of etcd's formula is that of any cluster that the same flags found. Members that were restored from
    /// something else, or begin empty, would meet this one as its own, and whoever is in the majority would "repair"
    /// the others' data away.
    /// - Parameter content: tells the source, and what was done to it; the same on each member, whatever SQLite it has.
    package func seeded(with content: [UInt64]) -> NewCluster {
        let id = ClusterIdentity.clusterID(memberIDs: members.map(\.id), content: content)
        return NewCluster(
            members: members, identity: Identity(clusterID: id, memberID: identity.memberID))
    }

    /// What goes into the file `identity`: whom this member listens to before it reads the tables.
    package var stored: StoredIdentity { StoredIdentity(identity, peers: members) }
}

/// What a restore does to revisions, so that nobody takes a new one for one seen before.
package struct RevisionBump: Equatable {
    /// How much is added to the current revision.
    package var amount: Int64 = 0
    /// Whether everything up to the new current revision counts as compacted.
    package var marksCompacted = false

    package init(amount: Int64 = 0, marksCompacted: Bool = false) {
        (self.amount, self.marksCompacted) = (amount, marksCompacted)
    }

    /// What lets clients notice that writes may be lost.
    static let advised = RevisionBump(amount: advisedAmount, marksCompacted: true)

    package static let amountMax: Int64 = 1 << 40
    /// More than any cluster has got to since its last backup.
    package static let advisedAmount: Int64 = 1_000_000_000
    /// What is said where no revision is added.
    package static let advice =
        "clients that cache revisions, such as Kubernetes, need --bump-revision=\(advisedAmount) "
        + "--mark-compacted"
    /// What is said where one is.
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
