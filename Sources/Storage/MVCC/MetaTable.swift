// MetaTable.swift: the few values that belong to the store as a whole.
// Belongs here: their names and accessors. Never here: interpreting the values.

/// Named integers and blobs in the table `meta`; usable on the writer's or a reader's connection.
public struct MetaTable {
    /// The names of the rows.
    public enum Name: String, Sendable {
        /// The format that a release must support to read the tables, as encoded by `FormatTable`.
        case formatVersion = "format"
        /// The lower format to which values are being converted; absent otherwise.
        case formatTarget = "format_target"
        /// The packed revision of the next value to convert; absent when none is left.
        case formatCursor = "format_cursor"
        /// Present until a new cluster has chosen its format.
        case formatUndecided = "format_undecided"
        /// The compacted main revision; absent on a store never compacted (Rules.md C2).
        case compacted
        /// The first packed revision that the running compaction has not finished; absent if none is running.
        case compactionCursor = "compaction_cursor"
        /// The `CompactionHash` of the last compaction; absent if it could not be computed.
        case compactionHash = "compaction_hash"
        /// Present if a full disk raised the NOSPACE alarm, which is then cleared automatically once space is free.
        case diskAlarm = "disk_alarm"
        /// Like `diskAlarm`, for a NOSPACE alarm that the quota raised.
        case quotaAlarm = "quota_alarm"
        /// Cluster id, as a bit pattern.
        case clusterID = "cluster"
        /// The cluster's random incarnation, as a bit pattern; absent until the first leader has chosen it.
        case incarnation
        /// The Raft index at which an in-place migration continued etcd's log; absent in other clusters.
        case migratedIndex = "migrated_index"
        /// The Raft term at `migratedIndex`.
        case migratedTerm = "migrated_term"
        /// The timeline from which a restore or a recovery made this cluster, as a bit pattern.
        case parentTimeline = "parent_timeline"
        /// The revision at which this cluster branched from `parentTimeline`.
        case parentRevision = "parent_revision"
        /// An upper bound on the revision at which an ancestor timeline was restored or rolled back; absent if none
        /// was.
        case earlierRestoredRevision = "earlier_restored_revision"
        /// The jumps of the clock that make recorded times uncertain (`ClockJumpList`); absent if there are none.
        case clockJumps = "clock_jumps"
        /// The continuous backup's destination and operators' requests for it, encoded by the server.
        case archive
        /// A lower bound on the current revision, set by a restore that raised it above the newest change.
        case revisionFloor = "revision_floor"
        /// The Raft configuration, encoded by the server; absent until the first membership change.
        case membership
        /// The desired cluster size under automatic membership; absent if none is set.
        case declaredMembers = "declared_members"
        /// Orders declarations of the desired size, so that stale ones are detected (`DeclareMembersRequest`).
        case declaredVersion = "declared_version"
        /// The ordinal of the StatefulSet's first pod, plus one; 0 if the size did not come from a StatefulSet.
        case declaredPodsStart = "declared_pods_start"
        /// 1 while authentication is enabled; absent otherwise.
        case authEnabled = "auth_enabled"
        /// Counts changes to users, roles and permissions; absent means 1 (Rules.md A2).
        case authRevision = "auth_revision"
    }

    private let select: Statement
    private let replace: Statement
    private let delete: Statement

    /// Prepares the statements; `meta` must exist before their first use.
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

    /// Removes a value, if it exists.
    public func remove(_ name: Name) throws(StorageError) {
        delete.bind(1, name.rawValue)
        try delete.run()
    }
}
