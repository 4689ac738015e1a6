// StartFacts.swift: everything that a start depends on: the disk, the flags, and what peers say.
// Belongs here: the inputs, each with few enough cases to enumerate. Never here: finding them out, or deciding.

/// What the data directory holds of a Martlet store.
package enum StoreFinding: CaseIterable, Sendable {
    /// Nothing, and no trace of an earlier store.
    case none
    /// An identity and a log.
    case member
    /// A store, and the record that a peer has shown it not to be the cluster's.
    case superseded
    /// The same record in a migrated store. After a rollback or a restore, the peer's data is the outdated one.
    case diverged
    /// No store, but a record that peers refused this member as an initial member.
    case refused
    /// No store, but the guard or the old files that a store leaves beside it.
    case deleted
    /// No store yet, but the record of a migration that has begun.
    case migrating
    /// A restore or an import did not finish.
    case unfinished
    /// Data without the file that says whose it is.
    case identityMissing
    /// An identity without a log.
    case logMissing
    /// A store in each of the two layouts.
    case duplicate
    /// `member` is a dangling link, or was a mount point and is none now.
    case unmounted
}

/// What the data directory and `--wal-dir` hold of etcd's data.
package enum EtcdFinding: CaseIterable, Sendable {
    /// Nothing, or files that were moved aside by a migration.
    case none
    /// Files of an etcd that never persisted anything.
    case unused
    /// A database and its WAL, or a WAL that reaches back to the first entry.
    case complete
    /// The same data that the store beside it was migrated from.
    case migrated
    /// A WAL or snapshot files that can't replace the missing database.
    case databaseMissing
    /// A database without its WAL.
    case walMissing
    /// A WAL in `--wal-dir`, and nothing of etcd in the data directory.
    case strayWAL
    /// A WAL in `--wal-dir`, and a newer one in `member/wal`.
    case twoWALs
}

/// What the other members in `--initial-cluster` say of this one.
package enum PeerFinding: CaseIterable, Sendable {
    case notAsked
    /// None responds, or those that do have no data either.
    case silent
    /// This member has never started, and the leader says so.
    case unstarted
    /// This member has never started according to a follower, whose tables may be old.
    case unconfirmed
    /// This member has started, or may have voted as an initial member: its data is lost.
    case started
    /// This member's id was removed.
    case removed
    /// A peer waits to migrate etcd's data, in which this member has started.
    case migrating
    /// They run a cluster that the flags do not describe.
    case otherCluster
}

/// Where a member without data learns who the other members are.
package enum MemberSource: CaseIterable, Sendable {
    /// From `--initial-cluster`.
    case flags
    /// From a discovery service, DNS, or automatic membership.
    case discovery
    /// From the files of k8s-dqlite, which are also the source of a migration there.
    case k8sDqlite
}

/// The inputs of `StartDecision`.
package struct StartFacts: Equatable, Sendable {
    package var store: StoreFinding
    package var etcd: EtcdFinding
    /// Whether `--initial-cluster-state` is `existing`.
    package var joins: Bool
    package var source: MemberSource
    package var peers: PeerFinding

    package init(
        store: StoreFinding, etcd: EtcdFinding = .none, joins: Bool, source: MemberSource = .flags,
        peers: PeerFinding = .notAsked
    ) {
        (self.store, self.etcd, self.joins) = (store, etcd, joins)
        (self.source, self.peers) = (source, peers)
    }
}
