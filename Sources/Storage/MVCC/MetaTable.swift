// MetaTable.swift: the few values that belong to the store as a whole.
// Belongs here: names and access. Never here: what follows from a value.

/// Integers and bytes by name, in table `meta`; on the writer's connection or a reader's.
public struct MetaTable {
    /// What is stored.
    public enum Name: String, Sendable {
        /// What a release has to know to read the tables (`FormatTable`).
        case formatVersion = "format"
        /// The lower format to which values are being converted; absent otherwise.
        case formatTarget = "format_target"
        /// The packed revision of the next value to convert; absent when none is left.
        case formatCursor = "format_cursor"
        /// Present until a new cluster has chosen its format.
        case formatUndecided = "format_undecided"
        /// The compacted main revision; absent on a store never compacted (Rules.md C2).
        case compacted
        /// First packed revision that the running compaction has yet to look at; absent when none runs.
        case compactionCursor = "compaction_cursor"
        /// What the last compaction has hashed (`CompactionHash`); absent if it could not.
        case compactionHash = "compaction_hash"
        /// Present while the NOSPACE alarm was raised by a full disk, which then also clears it.
        case diskAlarm = "disk_alarm"
        /// The same for one that the quota raised.
        case quotaAlarm = "quota_alarm"
        /// Cluster id, as a bit pattern.
        case clusterID = "cluster"
        /// A number that the first leader drew, as a bit pattern: it tells this cluster from another that the same
        /// flags began; absent until there was a leader.
        case incarnation
        /// The Raft index at which an in-place migration continued etcd's log; absent in other clusters.
        case migratedIndex = "migrated_index"
        /// The Raft term at that index.
        case migratedTerm = "migrated_term"
        /// The timeline from which a restore or a recovery made this cluster, as a bit pattern.
        case parentTimeline = "parent_timeline"
        /// The revision at which it left that timeline.
        case parentRevision = "parent_revision"
        /// The last revision that an ancestor's restore or rollback may have followed; absent if there was none.
        case earlierRestoredRevision = "earlier_restored_revision"
        /// The jumps of the clock that make recorded times uncertain (`ClockJumpList`); absent if there are none.
        case clockJumps = "clock_jumps"
        /// Where the continuous backup is written, and what operators have asked of it; encoded by the server.
        case archive
        /// The current revision of a store whose newest change is older: a restore raised it.
        case revisionFloor = "revision_floor"
        /// Who votes in the Raft group, encoded by the server; absent until a membership changes.
        case membership
        /// How many members there are to be, where they organise themselves; absent for any number.
        case declaredMembers = "declared_members"
        /// Tells what was declared last from what was before (`DeclareMembersRequest`).
        case declaredVersion = "declared_version"
        /// The number of the StatefulSet's first pod, plus one; 0 where no StatefulSet said it.
        case declaredPodsStart = "declared_pods_start"
        /// 1 while calls are checked against users and roles; absent otherwise.
        case authEnabled = "auth_enabled"
        /// Counts changes of users, roles and permissions; absent stands for 1 (Rules.md A2).
        case authRevision = "auth_revision"
    }

    private let select: Statement
    private let replace: Statement
    private let delete: Statement

    /// The statements on a connection; `meta` must exist by their first use.
    public init(connection: Connection) {
        select = connection.statement("SELECT value FROM meta WHERE name = ?")
        replace = connection.statement("INSERT OR REPLACE INTO meta VALUES(?, ?)")
        delete = connection.statement("DELETE FROM meta WHERE name = ?")
    }

    /// The stored value, or nil.
    public func value(_ name: Name) throws(StorageError) -> Int64? {
        defer { select.reset() }
        select.bind(1, name.rawValue)
        return try select.step() ? select.integer(0) : nil
    }

    /// Stores a value.
    public func set(_ name: Name, to value: Int64) throws(StorageError) {
        replace.bind(1, name.rawValue)
        replace.bind(2, value)
        try replace.run()
    }

    /// The stored bytes, or nil.
    public func bytes(_ name: Name) throws(StorageError) -> [UInt8]? {
        defer { select.reset() }
        select.bind(1, name.rawValue)
        return try select.step() ? Array(select.bytes(0)) : nil
    }

    /// Stores bytes.
    public func set(_ name: Name, to bytes: [UInt8]) throws(StorageError) {
        replace.bind(1, name.rawValue)
        bytes.withUnsafeBytes { replace.bind(2, copying: $0) }
        try replace.run()
    }

    /// Removes a value; absent is no error.
    public func remove(_ name: Name) throws(StorageError) {
        delete.bind(1, name.rawValue)
        try delete.run()
    }
}
