// RollbackSession.swift: keeps a restored etcd equal to this cluster, over one connection.
// Belongs here: the comparison, and the rounds of the replay. Never here: retries (Rollback.swift).
//
// etcd must give each revision the same number. Any other write there, and any lease that expires with keys, takes a
// number and so ends the rollback. After an unknown outcome, the next session waits until no call of the earlier one
// can arrive any more, and then finds out where etcd is by comparing all keys.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

final class RollbackSession: UrgentWork {
    /// A state of this cluster that one round brings etcd to.
    private typealias Goal = (
        revision: Int64, compacted: Int64, leases: [Int64: Int64], began: Tick
    )

    static let restoreAdvice =
        "stop etcd, start \"martlet rollback\" again, and then restore etcd from a new snapshot"
    private static let sliceMilliseconds: UInt64 = 100
    private static let lookaheadCount: Int64 = 100
    /// A round this short can be repeated while writes are held.
    private static let closeMilliseconds: UInt64 = 300
    /// Twice the time after which etcd itself gives up on a proposal.
    private static let uncertainMilliseconds: UInt64 = 15_000

    let store: StandbyStore
    let source: SourceClient
    let number: UInt64
    let leases: TargetLeases
    /// The versions of the users that were found equal.
    private(set) var users: (ours: AuthMark, theirs: UInt64)
    /// Whether the last round was short, and the next has not begun.
    private(set) var isClose = false
    private let clusterID: UInt64
    private var pipeline: ReplayPipeline
    private var goal: Goal?
    private var compacted: Int64 = 0

    init(store: StandbyStore, source: SourceClient, at header: ResponseHeader, number: UInt64) {
        self.store = store
        self.source = source
        self.number = number
        leases = TargetLeases(source)
        pipeline = ReplayPipeline(source, at: header.revision)
        clusterID = header.clusterID
        users = (store.status.published.authMark, 0)
    }

    var now: Tick { store.host.now }

    /// etcd's revision.
    var position: Int64 { pipeline.position }

    func keepUp() throws(StandbyFailure) -> Bool {
        try store.requireRollback(number)
        return try leases.renewDue()
    }

    // MARK: the comparison

    /// Proves that etcd has an earlier state of this cluster, and marks it; changes no key there.
    func verify() throws(StandbyFailure) {
        try store.reload()
        guard try !source.record().phase.isReadOnly else {
            throw .blocked("\(source.endpoint) is read-only")
        }
        // An operator who is about to replace that etcd would discard the writes that it had got.
        guard clusterID != store.record.sourceClusterID else {
            throw .failed(
                "it has the ID of the former source: stop it, and restore etcd with a new --initial-cluster-token"
            )
        }
        try requireKnownPosition()
        store.urgentWork = self
        try leases.load()
        try requireMembers()
        try requireVersion()
        try store.recordRollback(number) {
            $0.stage = .comparing
            $0.reason = ""
            $0.keptAfter = min($0.keptAfter, position)
        }
        try awaitLateCalls()
        try compareUsers()
        try compareKeys()
        _ = try confirmPosition()
        try writing { () throws(StandbyFailure) in try source.grantWitness() }
        try requireEqualMembers()
        try store.recordRollback(number) {
            $0.stage = .replaying
            $0.clusterID = clusterID
            $0.keptAfter = position
        }
    }

    /// Members that were restored from different snapshots form one cluster, but never get the same keys.
    func requireEqualMembers() throws(StandbyFailure) {
        try writing { () throws(StandbyFailure) in try pipeline.drain(through: .max) }
        if let reason = try source.findSeparateCluster(at: position) { throw .diverged(reason) }
    }

    /// A late call could create a key again that the replay has deleted since, which no condition can rule out.
    private func awaitLateCalls() throws(StandbyFailure) {
        #if SIMULATION
            if StandbyBug.lateCallsIgnored.isPlanted { return }
        #endif
        guard store.record.rollback.clusterID == clusterID else { return }
        try store.pause(milliseconds: Self.uncertainMilliseconds)
        pipeline = ReplayPipeline(source, at: try source.header().revision)
        try requireKnownPosition()
    }

    private func requireKnownPosition() throws(StandbyFailure) {
        guard position <= store.revision else {
            throw source.mismatch("is at revision \(position), ahead of this cluster")
        }
        let keptAfter = min(store.record.rollback.keptAfter, try store.read { $1.compacted })
        guard position >= keptAfter else {
            throw .diverged(
                "\(source.endpoint) is at revision \(position), and this cluster keeps its history only after "
                    + "\(keptAfter): \(Self.restoreAdvice)")
        }
    }

    private func compareKeys() throws(StandbyFailure) {
        #if SIMULATION
            if StandbyBug.targetUnchecked.isPlanted { return }
        #endif
        var next: Bytes? = [0]
        while let key = next {
            let page = try store.page(
                from: key, at: position, keysMax: 1000, bytesMax: 2 * store.commandBytes)
            do throws(StandbyFailure) {
                guard try page.compare(with: source) else { throw .overtaken }
            } catch .diverged, .overtaken {
                throw source.mismatch("differs from this cluster at revision \(position)")
            }
            next = page.end
        }
    }

    private func requireMembers() throws(StandbyFailure) {
        let members = (try source.call(.memberList) as BootstrapResponse).members
        if let late = members.first(where: \.clientURLs.isEmpty) {
            throw .failed("the member at \(late.peerURLs.joined(separator: ",")) has not started")
        }
    }

    private func requireVersion() throws(StandbyFailure) {
        guard try source.authStatus() == nil else { return }
        guard (try source.call(.status) as StatusResponse).release >= (3, 5, 0) else {
            throw .blocked("a rollback needs etcd 3.5 or later")
        }
        throw .failed("its members have not agreed on version 3.5 yet")
    }

    private func compareUsers() throws(StandbyFailure) {
        let theirs = try UserMirror(store: store, source: source).users()
        users.theirs = max(1, theirs.revision)
        let isEqual = try store.read { (keys, _) throws(StorageError) in
            try theirs.equals(usersOn: keys.connection)
        }
        guard isEqual else { throw Self.otherUsers }
    }

    static let otherUsers = StandbyFailure.diverged(
        "users or roles have changed since the snapshot: \(restoreAdvice)")

    /// Returns etcd's header, unless something else has changed its keys.
    func confirmPosition() throws(StandbyFailure) -> ResponseHeader {
        let header = try source.header()
        guard header.clusterID == clusterID, header.revision == position else {
            throw source.mismatch(
                "is at revision \(header.revision) after the replay of \(position)")
        }
        return header
    }

    // MARK: the replay

    /// Replays for a moment, or pauses if there is nothing to do.
    func advance() throws(StandbyFailure) {
        if isClose { try store.pause(milliseconds: Self.sliceMilliseconds / 2) }
        try replay(until: now.advanced(milliseconds: Self.sliceMilliseconds))
    }

    /// Brings etcd to the present state.
    func catchUp() throws(StandbyFailure) {
        if goal != nil { try replay(until: Tick(milliseconds: .max)) }
        try replay(until: Tick(milliseconds: .max))
    }

    /// Continues the round, or begins one.
    private func replay(until end: Tick) throws(StandbyFailure) {
        guard users.ours == store.status.published.authMark else { throw Self.otherUsers }
        let goal = if let goal { goal } else { try readGoal() }
        self.goal = goal
        isClose = false
        try writing { () throws(StandbyFailure) in
            while position < goal.revision || !pipeline.isEmpty {
                guard now < end else { return }
                if pipeline.next <= goal.revision, pipeline.admitsNext {
                    try send(pipeline.next, toward: goal)
                } else {
                    try pipeline.takeOldest()
                }
                try pipeline.takeArrived()
            }
            // Only at an equal revision is it certain that the leases which have ended here have no keys there.
            _ = try confirmPosition()
            try leases.reconcile(with: goal.leases)
            if goal.compacted > compacted { try compact(at: goal.compacted) }
            self.goal = nil
            isClose = now.since(goal.began) <= Self.closeMilliseconds
        }
    }

    private func readGoal() throws(StandbyFailure) -> Goal {
        try store.read { (keys, view) throws(StorageError) in
            var leases: [Int64: Int64] = [:]
            try LeaseTable(connection: keys.connection).forEach { leases[$0.id] = $0.timeToLive }
            return (view.revision, view.compacted, leases, now)
        }
    }

    private func send(_ revision: Int64, toward goal: Goal) throws(StandbyFailure) {
        try store.wait(milliseconds: 0)
        let changes = try store.read { (keys, _) throws(StorageError) in
            try ReplayedRevision(revision: revision, keys: keys)
        }
        // The rows are complete only if the rollback has kept them until now.
        try store.reload()
        try store.requireRollback(number)
        guard changes.count > 0 else {
            throw .diverged("this cluster lacks revision \(revision): \(Self.restoreAdvice)")
        }
        try pipeline.drain(through: lastAwaited(by: changes, leases: goal.leases))
        guard pipeline.next == revision else { return }
        let upcoming =
            try changes.leases.contains(where: leases.lacks)
            ? leaseIDs(after: revision, in: goal) : []
        try leases.grantMissing(
            changes.leases.union(upcoming.filter(leases.lacks)), as: goal.leases)
        if let lease = changes.revokedLease, try leases.keyCount(of: lease) == changes.count {
            try pipeline.confirm(revision, by: try leases.revoke([lease])[0])
        } else {
            pipeline.send(changes)
        }
    }

    /// The last revision whose call must have ended before these changes are sent.
    ///
    /// A revocation has no condition, and a key is absent both before its creation and after its deletion.
    private func lastAwaited(by changes: ReplayedRevision, leases ours: [Int64: Int64]) -> Int64 {
        let revokes =
            changes.revokedLease != nil
            || changes.leases.contains { leases.hasOtherTTL($0, than: ours) }
        #if SIMULATION
            if StandbyBug.deletionOvertakes.isPlanted, !revokes { return 0 }
        #endif
        return revokes ? .max : changes.undoneRevision
    }

    /// The leases of the next revisions, which are granted together because each grant stalls the replay.
    private func leaseIDs(after revision: Int64, in goal: Goal) throws(StandbyFailure) -> Set<Int64>
    {
        try store.read { (keys, _) throws(StorageError) in
            var ids: Set<Int64> = []
            for next in stride(
                from: revision + 1, through: min(goal.revision, revision + Self.lookaheadCount),
                by: 1)
            {
                ids.formUnion(try ReplayedRevision(revision: next, keys: keys).leases)
            }
            return ids
        }
    }

    private func compact(at revision: Int64) throws(StandbyFailure) {
        compacted = revision
        do throws(StandbyFailure) {
            let request = CompactionRequest.with { $0.revision = revision }
            _ = try source.call(.compact, request.encoded()) as ReceivedHeaderResponse
        } catch .refused(let status) where status.isAny(of: .compacted) {
            return
        }
    }

    /// Gives up if etcd refuses a write for one of its limits.
    private func writing(_ body: () throws(StandbyFailure) -> Void) throws(StandbyFailure) {
        do throws(StandbyFailure) {
            try body()
        } catch .refused(let status)
            where [.invalidArgument, .resourceExhausted].contains(status.code)
            && !status.isAny(of: .tooManyRequests)
        {
            throw .blocked(
                "etcd refuses a write after revision \(position) (\(status.message)): start it with the limits that "
                    + "\"martlet rollback --dry-run\" prints, or higher ones")
        }
    }
}

extension SourceClient {
    /// The failure of a rollback whose etcd does not have a state of this cluster.
    func mismatch(_ finding: String) -> StandbyFailure {
        .diverged(
            "\(endpoint) \(finding). It has other data, a client has written to it, or a lease has expired "
                + "there: \(RollbackSession.restoreAdvice)")
    }
}
