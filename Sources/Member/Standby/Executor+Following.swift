// Executor+Following.swift: applies a source's snapshot, events, leases and users to a standby's tip.
// Belongs here: the checks that each change continues the store. Never here: calls to the source (Standby).

internal import Etcd
internal import Raft
package import Storage

extension Executor {
    /// The TTL of a lease whose own is not read yet, or which ended on the source before that.
    package static let unknownLeaseSeconds: Int64 = 60
    /// The cost of erasing a row, in key changes; it keeps a step's dirty pages far below the limit of a batch.
    private static let changesPerErasedRow = 10

    func run(_ command: StandbyCommand) throws(RequestFailure) -> [UInt8] {
        guard command.term == batch.term, command.epoch == standby.epoch else {
            throw .refused(.leaderChanged)
        }
        try refuseIfCorrupt()
        switch command.change {
        case .events(let changes, let timedFrom):
            try admit(changes)
            batch.firstTimedRevision = timedFrom
            try replay(changes)
            return []
        case .rows(let changes): try admit(changes)
        case .finishTask(let task):
            guard task.number == standby.task.number, !standby.task.isFinished,
                !task.hasSucceeded(.cutOver) || standby.holdsWrites(inTerm: batch.term.rawValue)
            else { throw .refused(.canceled) }
        case .rollback(let progress):
            guard mayAdvanceRollback(to: progress) else { throw .refused(.canceled) }
        case .switchBack(let decision):
            guard maySwitchBack(decision) else { throw .refused(.canceled) }
        default: break
        }
        return try changingStandby { () throws(StorageError) in try apply(command.change) }
    }

    private func admit(_ changes: [SourceChange]) throws(RequestFailure) {
        guard changes.contains(where: \.record.isLive) else { return }
        try admit(cost: changes.reduce(0) { $0 + Int64($1.byteCount) })
    }

    private func endCopy(at revision: Int64, of clusterID: UInt64) throws(StorageError) {
        try jump(to: revision)
        if compacted > 0 { try restartCompaction() }
        standby.enter(.following)
        if standby.sourceClusterID != clusterID { standby.memberURLs = [] }
        standby.sourceClusterID = clusterID
        standby.sourceTerm = 0
        standby.sourceIndex = 0
    }

    private func apply(_ change: StandbyCommand.Change) throws(StorageError) -> [UInt8] {
        switch change {
        case .events: preconditionFailure("events can be refused, so `run` applies them")
        case .beginCopy(let revision, let second, let backup):
            if standby.phase != .copying {
                standby.gapSecond = second
                standby.gapBackup = backup
            }
            try beginCopy(compacted: revision)
        case .erase:
            let isEmpty = try HistoryEraser.step(on: keys.reader.connection) {
                noteChanges(Self.changesPerErasedRow)
                return !isBatchFull
            }
            try quotas.restart()
            return isEmpty ? [] : [1]
        case .rows(let changes): try insert(changes)
        case .endCopy(let revision, let clusterID): try endCopy(at: revision, of: clusterID)
        case .leases(let rows, let removed):
            for row in rows { try store(row) }
            for id in removed { try removeIfUnused(lease: id) }
        case .users(let users, let second):
            if let users { try replaceUsers(with: users) }
            standby.usersSecond = second
        case .follow(let source, let clusterID, let term):
            if standby.phase != .following {
                standby.enter(.following)
                // Equal auth revisions prove nothing across a restore or a switch, so copy the users again.
                standby.authRevision = 0
            }
            standby.source = source
            standby.sourceClusterID = clusterID
            standby.sourceTerm = term
        case .compared(let second):
            standby.comparedRevision = keys.revision
            standby.comparedSecond = second
            standby.needsComparison = false
        case .members(let urls): standby.memberURLs = urls
        case .sourceNeedsCertificate(let isNeeded): standby.sourceNeedsCertificate = isNeeded
        case .sourceNeedsLogin(let isNeeded): standby.sourceNeedsLogin = isNeeded
        case .sourceClients(let rule, let authorities):
            standby.sourceClients = rule
            standby.sourceAuthorities = authorities
        case .reachability(let isReached):
            standby.unreachableTerm = isReached ? 0 : batch.term.rawValue
            standby.volunteer = 0
        case .largestWrite(let bytes, let puts):
            standby.writeBytesMax = max(standby.writeBytesMax, bytes)
            standby.putsMax = max(standby.putsMax, puts)
        case .passBarrier(let number): standby.passedBarrier = number
        case .stop(let reason, let revision):
            standby.enter(.stopped)
            standby.stopReason = reason
            standby.stopRevision = revision
            standby.refuseTask(reason)
        case .finishTask(let task): try finish(task)
        case .strayWrite(let revision): standby.strayRevision = revision
        case .directWrites(let writes): if standby.relays { standby.relay.directWrites = writes }
        case .hold(let task): return try hold(for: task)
        case .sourceIndex(let index): standby.sourceIndex = index
        case .needsComparison: standby.needsComparison = true
        case .witness(let witness): standby.witness = witness
        case .rollback(let progress): advanceRollback(to: progress)
        case .switchBack(let decision): try switchBack(decision)
        }
        if standby.relays { standby.relay.memoryBytes = Int64(batch.budget.limitBytes) }
        return []
    }

    func finish(_ task: StandbyTask) throws(StorageError) {
        allowForHeldRenewals()
        standby.task = task
        standby.task.isFinished = true
        standby.task.revision = keys.revision
        standby.task.milliseconds = now.milliseconds
        if task.hasSucceeded(.startRelay) { standby.relay.isOn = true }
        if task.hasSucceeded(.cutOver) { try promote() }
    }

    // MARK: events

    /// Executes each change as a client's write, and checks that it has the result that it had on the source.
    private func replay(_ changes: [SourceChange]) throws(RequestFailure) {
        var unused = ProtoWriter()
        for change in changes {
            let expected = change.record
            if expected.revision.sub == 0 { keys.finishRequest() }
            guard
                expected.revision
                    == PackedRevision(main: keys.nextRevision, sub: Int64(keys.changeCount))
            else {
                throw .refused(.leaderChanged)
            }
            let live = try liveRecord(of: change.key)
            guard expected.isLive else {
                guard let live else { throw .refused(.keyNotFound) }
                try storing { () throws(StorageError) in try delete(change.key, live) }
                continue
            }
            guard expected.version == (live?.version ?? 0) + 1,
                expected.createRevision == live?.createRevision ?? keys.nextRevision
            else { throw .refused(.keyNotFound) }
            if expected.lease != 0, leases[expected.lease] == nil {
                let row = LeaseRow(
                    id: expected.lease, timeToLive: Self.unknownLeaseSeconds, remaining: 0)
                try storing { () throws(StorageError) in try store(row) }
            }
            let request = PutRequest.with {
                $0.key = change.key
                $0.value = change.value
                $0.lease = expected.lease
            }
            try put(request, header: .empty, into: &unused)
            unused.removeAll()
        }
    }

    // MARK: snapshots

    /// The revision never decreases: it jumps to the snapshot's compacted revision, and stays there until `endCopy`.
    private func beginCopy(compacted revision: Int64) throws(StorageError) {
        if standby.phase != .copying {
            try beginTimeline()
            standby.gapStart = keys.revision
            standby.comparedRevision = 0
            standby.comparedSecond = 0
        }
        standby.enter(.copying)
        try jump(to: max(keys.revision, revision))
        batch.firstTimedRevision = .max
        if standby.gapStart > 0 { standby.gapEnd = keys.revision }
        guard revision > max(0, compacted) else { return }
        compaction.begin(at: revision)
        try compactor.restart(at: revision)
    }

    /// A snapshot may hold rows that the source's compaction has not yet removed.
    private func restartCompaction() throws(StorageError) {
        let revision = compacted
        compaction = CompactionMark(nil)
        compaction.begin(at: revision)
        try compactor.restart(at: revision)
    }

    private func insert(_ changes: [SourceChange]) throws(StorageError) {
        let writer = try HistoryWriter(connection: keys.reader.connection)
        for change in changes where change.record.revision > writer.last {
            try change.key.withUnsafeBytes { (key) throws(StorageError) in
                guard change.record.isLive else {
                    return try writer.delete(key, at: change.record.revision)
                }
                try change.value.withUnsafeBytes { (value) throws(StorageError) in
                    try writer.put(key, change.record, value: value)
                }
            }
            noteChanges(1)
        }
        try quotas.restart()
    }

    // MARK: leases and users

    private func removeIfUnused(lease id: Int64) throws(StorageError) {
        var hasKeys = false
        try keys.reader.forEachKey(ofLease: id, limit: 1) { _, _ in hasKeys = true }
        if !hasKeys { try end(id) }
    }

    private func replaceUsers(with source: EtcdAuth) throws(StorageError) {
        standby.authRevision = source.revision
        let hashes = Dictionary(source.users.map { ($0.name, $0.hash) }) { first, _ in first }
        let old = auth
        let connection = keys.reader.connection
        var users = source.sorted
        guard
            users.isEnabled != old.isEnabled || users.users != old.users || users.roles != old.roles
                || users.revision > old.revision
        else { return }
        for user in old.users where !source.isEnabled || hashes[user.name] != user.hash {
            try logins.removeAll(of: user.name)
        }
        // Event loops cache users by `AuthMark`, so other users need another revision, even from a restored source.
        users.revision = max(source.revision, old.revision + 1)
        try authRegistry.write(raisesRevision: false) { (table) throws(StorageError) in
            for user in old.users { try table.removeUser(user.name) }
            for role in old.roles { try table.removeRole(role.name) }
            try users.write(on: connection)
        }
    }
}

extension EtcdAuth {
    /// Whether a store has exactly these users, passwords and roles.
    package func equals(usersOn connection: Connection) throws(StorageError) -> Bool {
        let ours = try EtcdAuth(on: connection).sorted
        let theirs = sorted
        return (ours.isEnabled, ours.users, ours.roles) == (
            theirs.isEnabled, theirs.users, theirs.roles
        )
    }

    /// The same users and roles, with permissions in the order in which `AuthTable` returns them.
    fileprivate var sorted: EtcdAuth {
        var copy = self
        for index in roles.indices {
            copy.roles[index].permissions.sort {
                (Bytes($0.key), Bytes($0.rangeEnd)) < (Bytes($1.key), Bytes($1.rangeEnd))
            }
        }
        return copy
    }
}
