// MetaTable.swift: the few values that belong to the store as a whole.
// Belongs here: their names and accessors. Never here: interpreting the values.

/// Named integers and blobs in the table `meta`; usable on the writer's or a reader's connection.
public struct MetaTable {
    /// The names of the rows.
    public enum Name: String, Sendable {
        /// The format that a release must support to read the tables, as encoded by `FormatTable`.
        case formatVersion = "format"
        /// The older format to which the store is being downgraded; absent unless a downgrade is in progress.
        case formatTarget = "format_target"
        /// The `PackedRevision` of the next value to convert to another format; absent when none is left.
        case formatCursor = "format_cursor"
        /// Present in a new cluster until its leader has chosen a format that all initial members support.
        case formatUndecided = "format_undecided"
        /// When the last cleanup of stale bases began, in seconds since 1970 (`CleanupState`).
        case cleanupTime = "cleanup_time"
        /// The newest stale base that the running cleanup replaces; absent if none is running.
        case cleanupEnd = "cleanup_end"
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
        /// The rules of the quotas by prefix; encoded by the server, and absent if there are none.
        case quotaRules = "quota_rules"
        /// Like `quotaRules`, for the rules that 0.10.0 would misread.
        case extendedQuotaRules = "quota_rules_extended"
        /// Which changes the table `quota_usage` has counted; encoded by the server.
        case quotaProgress = "quota_progress"
        /// Cluster id, as a bit pattern.
        case clusterID = "cluster"
        /// The lowest release among the members when a request last depended on it; absent for 0.12.0 or earlier.
        case clusterVersion = "cluster_version"
        /// The cluster's random incarnation, as a bit pattern; absent until a migration or the first leader chooses it.
        case incarnation
        /// What shows each member that a snapshot continues its history; encoded by the server.
        case historyStamps = "history_stamps"
        /// The Raft index at which this cluster continued etcd's log after an in-place migration; absent otherwise.
        case migratedIndex = "migrated_index"
        /// The Raft term at `migratedIndex`.
        case migratedTerm = "migrated_term"
        /// The ID of the timeline from which this cluster was restored or recovered, as a bit pattern.
        ///
        /// A timeline is one history of the data; every bootstrap, restore and recovery starts a new one.
        case parentTimeline = "parent_timeline"
        /// The revision at which this cluster branched from `parentTimeline`.
        case parentRevision = "parent_revision"
        /// Set if `parentTimeline` was itself restored or rolled back, which happened at or before this revision.
        ///
        /// A lookup by time that ends there warns that changes may be missing.
        case earlierRestoredRevision = "earlier_restored_revision"
        /// Wall clock jumps, which make the recorded times of revisions uncertain (`ClockJumpList`); absent if none.
        case clockJumps = "clock_jumps"
        /// Where the continuous backup is written, and what operators have asked it to do; encoded by the server.
        case archive
        /// The certificates, hosts, clients and token digests of a managed CA, without any key; encoded by the server.
        case managedCA = "managed_ca"
        /// The cluster settings; encoded by the server.
        case config
        /// The phase and the source of a standby; encoded by the server, and absent in an ordinary cluster.
        case standby
        /// A copy of the fields of `standby` that a leader of 0.12.0 drops; absent if they are empty.
        case sourceDemands = "source_demands"
        /// Replaces `incarnation` as the origin of the timeline's ID, once a standby has started a new timeline.
        case timelineSeed = "timeline_seed"
        /// A lower bound on the current revision, set if a restore or an import leaves it above the newest change.
        case revisionFloor = "revision_floor"
        /// The desired cluster size under automatic membership; absent if none is set.
        case declaredMembers = "declared_members"
        /// The version of the `DeclareMembersRequest` that last set the desired size, to detect stale requests.
        case declaredVersion = "declared_version"
        /// The ordinal of the StatefulSet's first pod, plus one; 0 if it is unknown or there is no StatefulSet.
        case declaredPodsStart = "declared_pods_start"
        /// The members that allow a spare to replace a voter, as hexadecimal IDs with commas between them.
        case spareSupporters = "spare_supporters"
        /// Like `spareSupporters`, the members whose release can finish a joint change of the voters.
        case jointSupporters = "joint_supporters"
        /// Like `spareSupporters`, the voters before a joint change; absent unless one is in progress.
        case outgoingVoters = "outgoing_voters"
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
