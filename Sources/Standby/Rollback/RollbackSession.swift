// RollbackSession.swift: keeps a restored etcd equal to this cluster, over one connection.
// Belongs here: the comparison, and the rounds of the replay. Never here: retries (Rollback.swift).
//
// Each revision is sent once, after the one before it was confirmed, and etcd must give it the same number. Any other
// write there, and any lease that expires with keys, takes a number and so ends the rollback. After an unknown outcome
// the next session finds out where etcd is by comparing all keys.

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
    /// A round this short can be repeated while writes are held.
    private static let closeMilliseconds: UInt64 = 300
    /// Twice the time after which etcd itself gives up on a proposal.
    private static let uncertainMilliseconds: UInt64 = 15_000

    let store: StandbyStore
    let source: SourceClient
    let number: UInt64
    let leases: TargetLeases
    /// etcd's revision.
    private(set) var position: Int64
    /// The versions of the users that were found equal.
    private(set) var users: (ours: AuthMark, theirs: UInt64)
    /// Whether the last round was short, and the next has not begun.
    private(set) var isClose = false
    private let clusterID: UInt64
    private let settled: Tick
    private var sent = (count: UInt64(0), milliseconds: UInt64(0))
    private var goal: Goal?
    private var compacted: Int64 = 0

    init(store: StandbyStore, source: SourceClient, at header: ResponseHeader, number: UInt64) {
        self.store = store
        self.source = source
        self.number = number
        leases = TargetLeases(source)
        position = header.revision
        clusterID = header.clusterID
        users = (store.status.published.authMark, 0)
        let wasUsed = store.record.rollback.clusterID == header.clusterID
        settled = store.host.now.advanced(milliseconds: wasUsed ? Self.uncertainMilliseconds : 0)
    }

    var now: Tick { store.host.now }

    /// How many revisions etcd takes in a second.
    var rate: UInt64 { max(1, sent.count) * 1000 / max(1, sent.milliseconds) }

    /// Whether no request of an earlier session can still arrive.
    var isSettled: Bool { now >= settled }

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
        guard position <= store.revision else {
            throw mismatch("is at revision \(position), ahead of this cluster")
        }
        let keptAfter = min(store.record.rollback.keptAfter, try store.read { $1.compacted })
        guard position >= keptAfter else {
            throw .diverged(
                "\(source.endpoint) is at revision \(position), and this cluster keeps its history only after "
                    + "\(keptAfter): \(Self.restoreAdvice)")
        }
        store.urgentWork = self
        try leases.load()
        try requireMembers()
        try requireVersion()
        try store.recordRollback(number) {
            $0.stage = .comparing
            $0.reason = ""
            $0.keptAfter = min($0.keptAfter, position)
        }
        try compareUsers()
        try compareKeys()
        _ = try confirmPosition()
        try writing { () throws(StandbyFailure) in try source.grantWitness() }
        if let reason = try source.findSeparateCluster() { throw .diverged(reason) }
        try store.recordRollback(number) {
            $0.stage = .replaying
            $0.clusterID = clusterID
            $0.keptAfter = position
        }
    }

    private func mismatch(_ finding: String) -> StandbyFailure {
        .diverged(
            "\(source.endpoint) \(finding). It has other data, a client has written to it, or a lease has expired "
                + "there: \(Self.restoreAdvice)")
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
                throw mismatch("differs from this cluster at revision \(position)")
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
            throw unexpected(header)
        }
        return header
    }

    private func unexpected(_ header: ResponseHeader) -> StandbyFailure {
        let finding = "is at revision \(header.revision) after the replay of \(position)"
        // A revision of an earlier session may have arrived late, which the next comparison shows.
        return isSettled ? mismatch(finding) : .failed("it \(finding)")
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
            while position < goal.revision {
                guard now < end else { return }
                let start = now
                try send(position + 1, leases: goal.leases)
                sent = (sent.count + 1, sent.milliseconds + now.since(start))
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

    private func send(_ revision: Int64, leases ours: [Int64: Int64]) throws(StandbyFailure) {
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
        try leases.grantMissing(changes.leases, as: ours)
        let header: ResponseHeader
        if let lease = changes.revokedLease, try leases.keyCount(of: lease) == changes.count {
            header = try leases.revoke([lease])[0]
        } else {
            let response: ReceivedTxnResponse = try source.call(.txn, changes.transaction.encoded())
            guard response.succeeded else { throw unexpected(response.header) }
            header = response.header
        }
        guard header.revision == revision else { throw unexpected(header) }
        position = revision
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
