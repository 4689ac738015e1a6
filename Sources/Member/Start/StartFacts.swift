// StartFacts.swift: the inputs of the startup decision: the disk, the flags and the peers' responses.
// Belongs here: the inputs, each with few enough cases to enumerate. Never here: collecting them, or deciding.

/// The state of the Martlet store in the data directory.
package enum StoreFinding: CaseIterable, Sendable {
    /// Nothing, and no trace of an earlier store.
    case none
    /// An identity and a log.
    case member
    /// A store, and a marker left when a peer showed that the store does not match the running cluster.
    case superseded
    /// Like `superseded`, but the peer may be the outdated one: the store was migrated, or has committed other writes.
    case diverged
    /// No store, but a record that peers refused this member as an initial member.
    case refused
    /// No store, but traces of one: the file that keeps etcd from starting here, or leftovers of a migration.
    case deleted
    /// No store yet, but the record of a migration that has begun.
    case migrating
    /// A restore or an import did not finish.
    case unfinished
    /// Data without an identity file.
    case identityMissing
    /// An identity without a log.
    case logMissing
    /// Two stores, one in each of the two directory layouts.
    case duplicate
    /// The directory `member/` is a dangling symlink, or a former mount point with nothing mounted.
    case unmounted
}

/// The state of etcd's files in the data directory and in `--wal-dir`.
package enum EtcdFinding: CaseIterable, Sendable {
    /// Nothing, or files that were moved aside by a migration.
    case none
    /// Files of an etcd that never persisted anything.
    case unused
    /// A database and its WAL, or a WAL that reaches back to the first entry.
    case complete
    /// The data from which the existing Martlet store was migrated.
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

/// What the other members in `--initial-cluster` report about this member.
package enum PeerFinding: CaseIterable, Sendable {
    case notAsked
    /// No peer responds, or the peers that respond have no data either.
    case noData
    /// The leader reports that this member has never started.
    case unstarted
    /// A follower reports that this member has never started, but the follower's data may be stale.
    case unconfirmed
    /// This member has started before, or may have voted as an initial member, so it must have lost its data.
    case started
    /// This member's id was removed.
    case removed
    /// A peer is waiting to migrate, and its etcd data shows that this member has started before.
    case migrating
    /// The peers run a cluster that the flags do not describe.
    case otherCluster
}

/// Where a member without data learns who the other members are.
package enum MemberSource: CaseIterable, Sendable {
    /// From `--initial-cluster`.
    case flags
    /// From a discovery service, DNS, or automatic membership.
    case discovery
    /// From the files of k8s-dqlite, whose data is also what a migration imports.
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
        self.store = store
        self.etcd = etcd
        self.joins = joins
        self.source = source
        self.peers = peers
    }
}
