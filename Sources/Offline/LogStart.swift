// LogStart.swift: the Raft index and term at which the log of a new store starts.
// Belongs here: the value, and its rows in the table `meta`. Never here: reading etcd's log (EtcdMember.swift).
// Clients remember the highest term per cluster ID: Patroni rejects every member that reports a lower one. So a store
// that keeps etcd's cluster ID continues etcd's log. A restore, an import and a recovery change the ID instead.

internal import Storage

/// The log entry that a new store's database corresponds to.
///
/// All members that install the same database must use the same entry, so a migration records it in the database.
package struct LogStart: Equatable {
    var index: UInt64
    var term: UInt64

    /// The log start of a cluster that gets a new ID.
    static let first = LogStart(index: 1, term: 1)
    /// A larger index or term is corruption, and could overflow.
    static let numberMax: UInt64 = 1 << 62
}

extension LogStart {
    /// Reads the start that a migration recorded; `first` for k8s-dqlite data and databases from earlier releases.
    init(storedOn connection: Connection) throws(StorageError) {
        let meta = MetaTable(connection: connection)
        self.init(
            index: UInt64(max(1, try meta.value(.migratedIndex) ?? 1)),
            term: UInt64(max(1, try meta.value(.migratedTerm) ?? 1)))
    }

    /// Writes the start to the table `meta`, inside the caller's transaction.
    func write(on connection: Connection) throws(StorageError) {
        let meta = MetaTable(connection: connection)
        try meta.set(.migratedIndex, to: Int64(index))
        try meta.set(.migratedTerm, to: Int64(term))
    }
}
