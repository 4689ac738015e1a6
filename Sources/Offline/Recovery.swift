// Recovery.swift: the steps that make a member of a lost cluster the only member of a new one.
// Belongs here: inspecting and rewriting the store, and the write order. Never here: flags and prompts.

internal import Etcd
package import Member
internal import Storage

package final class Recovery {
    private let store: StoppedStore
    private let path: String
    private let own: MemberRow
    private let members: [MemberRow]
    /// Whether an earlier recovery rewrote the tables but stopped before updating the file `identity`.
    package let isInterrupted: Bool
    private let name: String
    private let peerURLs: [String]
    /// The recovery keeps this record, so that a standby or a demoted cluster stays read-only.
    private var standby = StandbyRecord.empty
    private var uncommittedEntries = 0
    private var state: StoreState
    private var revision: Int64 = 0
    private var keys = 0

    /// Pass nil for `name` or `peerURLs` to keep the member's current value.
    package init(_ store: StoppedStore, name: String?, peerURLs: [String]?) throws(CommandError) {
        self.store = store
        path = store.directory.root
        state = store.opened.pages.committedState
        let clusterInTables: UInt64
        (members, clusterInTables) = try store.read { (connection) throws(StorageError) in
            let cluster = try MetaTable(connection: connection).value(.clusterID) ?? 0
            return (
                try MemberTable(connection: connection).all(), UInt64(bitPattern: cluster)
            )
        }
        let identity = store.identity.identity
        let id = identity.member
        isInterrupted = clusterInTables != identity.clusterID
        // After an interrupted recovery the tables have the new member ID, and `identity` still has the old one.
        let isNew = isInterrupted && members.count == 1
        guard let row = isNew ? members.first : members.first(where: { $0.member == id }) else {
            throw .refused(
                "\(path): member \(id.idText) is not in its own member list: it was removed, or "
                    + "had not joined yet")
        }
        own = row
        self.name = name ?? row.name
        self.peerURLs = peerURLs ?? row.peerURLs
    }

    /// The names of the members that the recovery drops.
    var otherMembers: [String] {
        members.filter { $0.id != own.id }.map { $0.name.isEmpty ? $0.id.idText : $0.name }
    }

    /// Verifies the pages and collects the statistics for `report`, without changing any file.
    package func inspect() throws(CommandError) {
        try store.checkPages()
        try applyUncommitted()
        (revision, keys) = try store.read { (connection) throws(StorageError) in
            let reader = KeyReader(connection: connection)
            let all = UnsafeRawBufferPointer(start: nil, count: 0)
            return (
                try reader.currentRevision(),
                try reader.countLive(from: all, to: .unbounded, limit: Int.max).count
            )
        }
    }

    /// Applies the log entries beyond the commit index.
    func applyUncommitted() throws(CommandError) {
        uncommittedEntries = try store.applyUncommitted()
        standby = try store.read(StandbyRecord.init(storedOn:))
        state = store.opened.pages.committedState
    }

    /// A description of the directory's contents and of the writes that may be lost.
    package var report: String {
        let identity = store.identity.identity
        var lines = [
            "\(path): member \(identity.member.idText) (\(own.name)) of cluster "
                + "\(identity.clusterID.idText)",
            "  members known: "
                + members.map { "\($0.name.isEmpty ? $0.id.idText : $0.name)" }
                .joined(separator: ", "),
            "  last entry: term \(state.term), index \(state.index)",
            "  revision \(revision), \(keys) keys",
        ]
        if uncommittedEntries > 0 {
            lines.append(
                "  the last \(uncommittedEntries) entries were not known to be committed; they are kept, because "
                    + "they may have been acknowledged to clients")
        }
        if let warning = store.divergenceWarning {
            lines.append("  may be lost: all writes that only the other members have. \(warning)")
            return lines.joined(separator: "\n")
        }
        lines.append(
            """
              may be lost: writes that other members acknowledged after index \(state.index) of term \(state.term).
              If another member's disk is readable, run this command with --dry-run there too, and recover the
              member with the highest term. If the terms are equal, recover the one with the highest index.
            """)
        return lines.joined(separator: "\n")
    }

    /// A description of the changes that the recovery will make.
    package func plan(_ bump: RevisionBump) -> String {
        var lines = [
            "will make this the only member of a new cluster, \(name) at "
                + peerURLs.joined(separator: ",") + ":",
            "  all keys, leases, users and roles are kept; the other "
                + "\(members.count - 1) members are dropped",
            "  the cluster gets a new id: members of the old one cannot connect, and must restart with "
                + "empty directories",
        ]
        guard !standby.phase.isReadOnly else {
            return
                (lines + ["  it stays read-only (\(standby.phase.name)), at revision \(revision)"])
                .joined(
                    separator: "\n")
        }
        lines.append(
            bump.amount > 0
                ? "  the revision becomes \(revision + bump.amount), and everything before is marked as "
                    + "compacted: clients must relist"
                : "  the revision continues from \(revision). If writes were lost, their revisions will be "
                    + "reused: \(RevisionBump.advice)")
        let log = store.directory.logPath
        let also = log.hasPrefix("\(store.directory.path)/") ? "" : " and \(log)"
        lines.append("  to be able to roll back, copy \(path)\(also) first")
        return lines.joined(separator: "\n")
    }

    /// Durably rewrites the tables for the new cluster.
    package func run(_ bump: RevisionBump) throws(CommandError) {
        var generator = SystemRandomNumberGenerator()
        let id = ClusterIdentity.addedMemberID(peerURLs: peerURLs, nonce: generator.next())
        let cluster = NewCluster(
            members: [
                MemberRow(id: id, name: name, peerURLs: peerURLs, clientURLs: [], role: .voter)
            ],
            identity: Identity(
                clusterID: ClusterIdentity.clusterID(memberIDs: [id]), memberID: id))
        let tables = StoppedTables(store)
        try tables.write { (connection) throws(StorageError) in
            try cluster.write(on: connection)
            if !standby.phase.isReadOnly { try bump.write(on: connection) }
            guard standby.phase != .none else { return }
            try standby.write(to: MetaTable(connection: connection))
        }
        try tables.finish()
    }

    /// Writes the new member's identity, which completes the recovery.
    package func finish() throws(CommandError) -> StoredIdentity {
        // Read the new cluster from disk: after an interruption, that is the only record of it.
        let (rows, clusterID) = try Self.cluster(in: store.directory)
        guard let member = rows.first, rows.count == 1 else {
            throw .refused(
                "\(path) belongs to a cluster of \(rows.count) members: nothing was changed")
        }
        var stored = StoredIdentity(
            Identity(clusterID: clusterID, memberID: member.id), peers: rows)
        stored.keepMarks(of: store.identity)
        try withStorageErrors(in: path) { () throws(StorageError) in
            try store.directory.clearDiverged()
            try store.directory.setIdentity(stored)
        }
        return stored
    }

    /// The next steps for the operator.
    package func advice(_ stored: StoredIdentity) -> String {
        let identity = stored.identity
        let name = stored.peers.first?.name ?? ""
        return """
            \(path) is now member \(identity.member.idText) (\(name)) of the new cluster \
            \(identity.clusterID.idText).
            Start it as usual. Then empty the data directory of each other member, and start that too. A new host \
            joins with the command from "martlet token create".
            With etcd's --initial-cluster flags, first run "etcdctl member add NAME --peer-urls=URL" for each \
            member, and start it with --initial-cluster-state=existing.
            """
    }

    private static func cluster(
        in directory: DataDirectory
    ) throws(CommandError) -> ([MemberRow], UInt64) {
        try withStorageErrors(in: directory.path) { () throws(StorageError) in
            let opened = try OpenedStore(directory: directory, disk: directory.disk, seed: 0)
            let reader = try opened.pages.openReader()
            let cluster = try MetaTable(connection: reader.connection).value(.clusterID) ?? 0
            return (
                try MemberTable(connection: reader.connection).all(), UInt64(bitPattern: cluster)
            )
        }
    }
}
