// EtcdMember.swift: the identity and persisted state of a stopped etcd member.
// Belongs here: opening and locking its directory. Never here: whose data the cluster adopts (MigrationVote.swift).

internal import Bolt
internal import Etcd
package import Member
package import Raft
package import Storage

/// A stopped etcd member; this object keeps the database locked, so that etcd cannot start.
package final class EtcdMember {
    package let identity: Identity
    package let members: EtcdMembers
    package let outline: EtcdLogOutline
    /// The size of the database file that a migration reads.
    package let byteCount: UInt64
    /// The result of importing API v2 keys; valid after `copy(into:)`.
    package private(set) var v2Outcome = EtcdV2Outcome.imported(keys: 0)
    /// Whether the database has applied entries that the WAL does not have.
    let isAheadOfLog: Bool
    /// The highest Raft term that the member has persisted.
    package var term: Term { Term(start.term) }
    /// Where a cluster that adopts this member's data continues its log.
    private let start: LogStart
    private let store: EtcdStore
    private let replay: EtcdReplay
    private let v2Content: EtcdV2Content

    /// Reads the member's WAL and the cluster membership.
    package init(_ directory: EtcdDirectory, disk: any Disk) throws(CommandError) {
        let store = try directory.openStore()
        let log = try directory.log(after: store, isCompared: true, disk: disk)
        guard let owner = log.owner else {
            throw .corrupt(
                file: directory.logFolder,
                reason:
                    "the WAL is empty or names no member. Put it back, or move the data directory away and start "
                    + "with --initial-cluster-state=existing")
        }
        var members = try withFileErrors(directory.database) { () throws(BoltError) in
            try EtcdMembers(store.bolt)
        }
        for entry in log.entries where entry.type == EtcdEntry.memberChange {
            do {
                try members.apply(EtcdMemberChange(decoding: entry.data.array))
            } catch {
                throw .corrupt(
                    file: directory.logFolder,
                    reason: "entry \(entry.index), a membership change: \(error)")
            }
        }
        v2Content = EtcdV2Content(beside: store, logFolder: directory.logFolder, disk: disk)
        if case .keys(let keys) = v2Content {
            // Up to 3.5 the v2 store is authoritative: after a 3.4 restore, the database still lists the old members.
            var known = try withFileErrors(directory.logFolder) { () throws(JSONError) in
                try keys.members()
            }
            known.fillMissing(from: members)
            if !known.rows.isEmpty { members = known }
        }
        guard !members.rows.isEmpty else {
            throw .corrupt(file: directory.database, reason: "it names no members")
        }
        var outline = log.outline
        // Only a restore writes a snapshot before the first election, which begins term 2.
        if outline.lastTerm == 1, log.snapshotIndex > 0 {
            outline.restoredRevision = UInt64(max(1, try store.lastRevision()))
        }
        // After a snapshot from the leader, the database is ahead of the last entry in the WAL.
        start = LogStart(
            index: max(1, outline.last, log.snapshotIndex, store.consistentIndex),
            term: max(1, outline.lastTerm, log.currentTerm))
        guard max(start.index, start.term) <= LogStart.numberMax else {
            throw .corrupt(
                file: directory.logFolder,
                reason: "index \(start.index) or term \(start.term) is out of range")
        }
        self.store = store
        identity = owner
        self.members = members
        self.outline = outline
        replay = try directory.replay(log, on: store)
        byteCount = store.file.byteCount
        isAheadOfLog = store.consistentIndex > max(log.outline.last, log.snapshotIndex)
    }

    /// Copies all of the member's data into the tables of a new store.
    func copy(into builder: StoreBuilder) throws(CommandError) {
        let cluster = NewCluster(members: members.rows, identity: identity)
        try EtcdImporter(store, into: builder, cluster: cluster).run()
        try replay.run(on: builder, cluster: cluster)
        try builder.write { (connection) throws(StorageError) in
            let table = RemovedMemberTable(connection: connection)
            for id in members.removed { try table.add(id) }
            try start.write(on: connection)
        }
        v2Outcome = try v2Content.copy(into: builder)
    }
}
