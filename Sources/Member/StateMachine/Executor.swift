// Executor.swift: carries out requests on the writer's tip, inside the open transaction of a batch.
// Belongs here: state shared by all requests, dispatch. Never here: Raft, durability, threads (Replica.swift).
// Source: Architecture.md, "The write path", 4; Rules.md G2-G4.

internal import Etcd
internal import Raft
package import Storage

/// Who this member is, in every header.
package struct Identity: Equatable, Sendable {
    package let clusterID: UInt64
    package let memberID: UInt64

    package init(clusterID: UInt64, memberID: UInt64) {
        (self.clusterID, self.memberID) = (clusterID, memberID)
    }
}

/// Settings that decide what requests may do.
package struct ExecutorSettings: Equatable, Sendable {
    /// The least time to live of a lease in seconds (L1).
    package var minimumLeaseTTL: Int64
    /// The greatest number of bytes in use; nil for none (M3).
    package var quotaBytes: Int64?
    /// Whether membership changes that could lose the quorum are refused (K3).
    package var strictReconfigCheck: Bool
    /// The most learners at a time (K2).
    package var maxLearners: Int
    /// Seconds that a login lives after its last use (A4).
    package var tokenTTLSeconds: UInt64
    /// The most changes of keys that one request may make; less than the room for them in tests only.
    var changesPerRequestMax: Int
    /// The newest format to which this member lets the cluster go.
    package var acceptedFormat = StoreFormat.plain
    /// Smaller values stay plain in every format; changed in tests and in the simulator only.
    var encodedBytesMin = KeyWriter.encodedBytesMin

    package init(
        minimumLeaseTTL: Int64 = 2, quotaBytes: Int64? = nil, strictReconfigCheck: Bool = true,
        maxLearners: Int = 1, tokenTTLSeconds: UInt64 = 300,
        changesPerRequestMax: Int = ReplicaLimits.changesPerRequestMax
    ) {
        self.minimumLeaseTTL = minimumLeaseTTL
        self.quotaBytes = quotaBytes
        self.strictReconfigCheck = strictReconfigCheck
        self.maxLearners = maxLearners
        self.tokenTTLSeconds = tokenTTLSeconds
        self.changesPerRequestMax = changesPerRequestMax
    }

    /// How long the leader keeps a login of which it hears nothing, in milliseconds.
    var loginLifetimeMilliseconds: UInt64 {
        tokenTTLSeconds * 1000 + tokenTTLSeconds * 1000 / AuthLimits.renewalsPerLifetime
    }
}

/// Carries out requests one after another; confined to the replica loop.
///
/// Each request validates before it writes, so that one which is refused has written nothing. What it
/// changes is on the tip at once and visible to the next request; answers are kept until the commit.
package final class Executor {
    let settings: ExecutorSettings
    let identity: Identity
    let keys: KeyWriter
    let compactor: Compactor
    let converter: FormatConverter
    let leaseTable: LeaseTable
    let meta: MetaTable
    let times: RevisionTimeWriter
    /// What API v2 shows.
    private(set) lazy var v2 =
        V2Tree(keys.reader.tree, removalsMax: settings.changesPerRequestMax) {
            [unowned self] in noteChanges(1)
        }
    /// Users, roles and permissions as stored.
    var authRegistry: AuthRegistry
    var logins: LoginRegistry
    var leases: LeaseClock
    private var leaseIDs: LeaseIDGenerator
    /// The alarms that are raised.
    var alarmRegistry: AlarmRegistry
    /// The members as stored.
    var memberRegistry: MemberRegistry
    /// What is known of the other members now; asked for by membership changes only.
    ///
    /// Until somebody sets it nobody can be heard, so that changes are refused rather than dared.
    var clusterView: () -> ClusterView = { ClusterView() }
    /// The compacted revision.
    var compaction: CompactionMark
    /// Whether one of these members is short of disk space; a lowering of the format pauses then.
    var isAnyDiskNearlyFull: ([MemberRow]) -> Bool = { _ in false }
    /// What the open batch goes by, and what it has done.
    var batch = OpenBatch.none
    /// What the current request may delete and return.
    private(set) var limits: RequestLimits
    /// The keys that it has deleted so far.
    var deletionCount = 0
    /// Bytes of the open batch's pages that SQLite has passed on to the page store.
    var writtenBytes: () -> Int = { 0 }
    /// The processor time that the current request has left.
    let allowance = ProcessorAllowance()
    /// How long the open batch has taken.
    private var work: BatchWork
    /// Tells the other members that their leader lives; called in the midst of work that keeps it from its heartbeats.
    var sendHeartbeats: () -> Void
    /// Whether the last request changed keys.
    package private(set) var hasChangedKeys = false
    /// Who answers the client: the member that it asked (G4).
    private var respondingMember: UInt64

    /// Reads the tables of the tip.
    ///
    /// - Parameters:
    ///   - now: leases get their remaining time from here on (L7).
    ///   - logIndex: the entry that the tip ends with.
    ///   - sendHeartbeats: see there; called from the beginning on, for there may be millions of leases.
    package init(
        connection: Connection, identity: Identity, settings: ExecutorSettings,
        leaseIDs: LeaseIDGenerator, now: Tick, leaseGrace: UInt64, logIndex: UInt64 = 0,
        sendHeartbeats: @escaping () -> Void = {}
    ) throws(StorageError) {
        self.sendHeartbeats = sendHeartbeats
        work = BatchWork(pageLoads: connection.pageLoads)
        self.identity = identity
        respondingMember = identity.memberID
        self.settings = settings
        limits = RequestLimits(MemoryBudget(), changesMax: settings.changesPerRequestMax)
        self.leaseIDs = leaseIDs
        keys = try KeyWriter(connection: connection, encodedBytesMin: settings.encodedBytesMin)
        converter = try FormatConverter(keys: keys)
        compactor = Compactor(connection: connection, hasher: ChangeHasher().add)
        leaseTable = LeaseTable(connection: connection)
        meta = MetaTable(connection: connection)
        times = try RevisionTimeWriter(connection: connection)
        authRegistry = try AuthRegistry(connection: connection)
        var rowCount = 0
        func onRow() {
            rowCount += 1
            if rowCount % ReplicaLimits.changesPerBatchMax == 0 { sendHeartbeats() }
        }
        logins = try LoginRegistry(
            connection: connection, lifetimeMilliseconds: settings.loginLifetimeMilliseconds,
            now: now, onRow: onRow)
        alarmRegistry = try AlarmRegistry(connection: connection, own: identity.memberID)
        memberRegistry = try MemberRegistry(connection: connection)
        compaction = CompactionMark(try compactor.compacted())
        var leases = LeaseClock()
        try leaseTable.forEach { row in
            leases.insert(Lease(row, now: now, grace: leaseGrace, entry: logIndex))
            onRow()
        }
        self.leases = leases
    }

    /// What a leader knows and no table does: the writer after this one goes on with it.
    struct CarriedState {
        fileprivate let leases: LeaseClock
        fileprivate let logins: LoginClock
        fileprivate let leaseIDs: LeaseIDGenerator
        fileprivate let v2Clock: V2Clock
    }

    var carriedState: CarriedState {
        CarriedState(leases: leases, logins: logins.clock, leaseIDs: leaseIDs, v2Clock: v2.clock)
    }

    /// Goes on where the writer before this one was, whose last batch is void.
    func resume(with carriedState: CarriedState) {
        leases.keepDeadlines(of: carriedState.leases)
        logins.keepDeadlines(of: carriedState.logins)
        // An id is given out once: whoever had it before may still keep it alive, or revoke it.
        leaseIDs = carriedState.leaseIDs
        v2.clock.resume(from: carriedState.v2Clock)
    }

    /// Begins a batch.
    package func beginBatch(
        now: Tick, term: UInt64, bytesInUse: Int64, isDiskFull: Bool, recordsEvents: Bool = true,
        logIndex: UInt64 = 0, budget: MemoryBudget = MemoryBudget()
    ) {
        batch = OpenBatch(
            now: now, term: term, logIndex: logIndex, bytesInUse: bytesInUse,
            isDiskFull: isDiskFull, recordsEvents: recordsEvents, budget: budget)
        limits = RequestLimits(budget, changesMax: settings.changesPerRequestMax)
        work.begin(at: readCounters)
        memberRegistry.beginBatch()
        #if SIMULATION
            authRegistry.beginBatch()
        #endif
    }

    /// The time of the open batch.
    var now: Tick { batch.now }

    /// What has been read of the tip so far.
    private var readCounters: BatchWork.ReadCounters {
        BatchWork.ReadCounters(steps: keys.reader.work, pageLoads: keys.reader.connection.pageLoads)
    }

    /// Changes of keys in the open batch; deletions of long keys count several times.
    package var changesInBatch: Int { work.changeCount }

    /// How long the open batch has taken, in changes of keys.
    var workInBatch: Int { work.total(at: readCounters) }

    /// Whether the open batch has taken so much time or memory that further requests wait for the next one.
    var isBatchFull: Bool {
        isBatchLong || work.responseBytes >= batch.budget.messageBytes / 2
            || writtenBytes() >= batch.budget.batchPageBytes / 4
    }

    /// Whether the open batch has taken so long that the connections need their turn.
    var isBatchLong: Bool {
        workInBatch >= ReplicaLimits.changesPerBatchMax || keys.reader.connection.isOverdue
    }

    /// Fails the open batch if it has changed more pages than the smallest member can hold.
    func checkPageMemory() throws(StorageError) {
        guard writtenBytes() > batch.budget.batchPageBytes else { return }
        throw .tooLarge(
            what: "a batch for the memory limit of \(batch.budget.limitBytes >> 20) MiB")
    }

    /// Takes the length of the turn that ends now, in milliseconds.
    func turnEnded(after milliseconds: UInt64) {
        work.turnEnded(after: milliseconds, at: readCounters)
    }

    /// Counts changes of keys.
    func noteChanges(_ count: Int) {
        work.add(changes: count)
        sendHeartbeatsIfDue()
    }

    /// Counts an answer of the open batch.
    func noteResponse(byteCount: Int) { work.add(responseBytes: byteCount) }

    /// Has the other members hear of this one if the open batch has taken long since they last did.
    ///
    /// One request may change or read so much that they would take its leader for gone.
    func sendHeartbeatsIfDue() {
        if work.takeHeartbeatDue(at: readCounters) { sendHeartbeats() }
    }

    /// What readers of the tip will find in its header.
    var stateHeader: StateHeader {
        StateHeader(
            revision: keys.revision, compactedRevision: compacted,
            spare: auth.mark.spare(alarmKinds: alarmRegistry.kinds), format: converter.state.current)
    }

    /// Hands over the batch's changes.
    func takeEvents() -> [ChangeEvent]? { batch.takeEvents() }

    /// Hands over what the batch did to keys.
    func takeOperations() -> KeyOperations { batch.takeOperations() }

    /// An id that no lease has.
    func makeLeaseID() -> Int64 {
        while true {
            let id = leaseIDs.next()
            if leases[id] == nil { return id }
        }
    }

    /// A header at a revision, of the member that the client of the present request asked (G4).
    func header(revision: Int64) -> ResponseHeader {
        header(revision: revision, respondingAs: respondingMember)
    }

    /// A header at a revision, of a member (G4).
    func header(revision: Int64, respondingAs member: UInt64) -> ResponseHeader {
        ResponseHeader(
            clusterID: identity.clusterID, memberID: member, revision: revision,
            raftTerm: batch.term)
    }

    /// The revision an answer inside a transaction shows: one more as soon as something changed (T2).
    var visibleRevision: Int64 { keys.hasChanges ? keys.nextRevision : keys.revision }

    /// Carries out one request that changes the store, or reads it in the order of the log.
    ///
    /// Whether its caller may ask for it comes first: who may not write causes no alarm either.
    /// - Parameters:
    ///   - member: the one that the client asked; nil for this one.
    ///   - isRetry: whether a leader failed while it had this request.
    package func execute(
        _ body: ReplicaRequest.Body, by principal: Principal = .anonymous,
        respondingAs member: UInt64? = nil, isRetry: Bool = false
    ) throws(RequestFailure) -> [UInt8] {
        respondingMember = member ?? identity.memberID
        deletionCount = 0
        allowance.begin(milliseconds: (isRetry ? limits.forRetry : limits).processorMilliseconds)
        defer {
            hasChangedKeys = keys.hasChanges
            keys.finishRequest()
        }
        if auth.isEnabled { try authorize(body, by: principal) }
        guard isRetry else { return try dispatch(body, by: principal) }
        let usual = limits
        limits = usual.forRetry
        defer { limits = usual }
        do throws(RequestFailure) {
            return try dispatch(body, by: principal)
        } catch .refused(.requestTooLarge), .refused(.responseTooLarge) {
            // The request had no effect, and its client decides whether to send it again.
            throw .refused(.leaderChanged)
        }
    }

    private func dispatch(
        _ body: ReplicaRequest.Body, by principal: Principal
    ) throws(RequestFailure) -> [UInt8] {
        switch body {
        case .put(let request): return try put(request)
        case .deleteRange(let request): return try deleteRange(request)
        case .txn(let request): return try txn(request)
        case .compact(let request): return try compact(request)
        case .leaseGrant(let request): return try grant(request)
        case .leaseRevoke(let request): return try revoke(request)
        case .alarm(let request): return try alarm(request)
        case .memberAdd(let request, let nonce): return try addMember(request, nonce: nonce)
        case .memberRemove(let request): return try removeMember(request)
        case .memberUpdate(let request): return try updateMember(request)
        case .memberPromote(let request): return try promoteMember(request)
        case .publishMember(let request): return try publishMember(request)
        case .memberReplace(let request, let nonce):
            return try request.oldID == 0
                ? joinMember(request, nonce: nonce) : replaceMember(request, nonce: nonce)
        case .declareMembers(let request): return try declareMembers(request)
        case .auth(let command): return try change(command)
        case .v2(let command): return try run(command, by: principal)
        case .format(let request): return try format(request)
        case .archive(let request): return try archive(request)
        case .leaseKeepAlive, .leaseTimeToLive, .leaseLeases, .moveLeader, .loginUsed, .defragment,
            .readIndex, .subscribe:
            preconditionFailure("\(body) does not go through the log")
        }
    }
}

extension Lease {
    /// A lease as it is stored, under a new leader.
    fileprivate init(_ row: LeaseRow, now: Tick, grace: UInt64, entry: UInt64) {
        #if SIMULATION
            if ServerBug.leaseEndsWithLeader.isPlanted {
                self.init(
                    id: row.id, timeToLive: row.timeToLive, deadline: now,
                    checkpointed: row.remaining)
                return
            }
        #endif
        // Nobody may keep one alive of which some keys are gone: its time is over.
        let left = row.remaining > 0 ? UInt64(row.remaining) * 1000 + grace : 0
        self.init(
            id: row.id, timeToLive: row.timeToLive, deadline: now.advanced(milliseconds: left),
            checkpointed: row.remaining, entry: entry)
    }
}

/// Picks ids for leases whose client left the choice to the server (L1).
package struct LeaseIDGenerator: Sendable {
    private var generator: SeededGenerator

    /// - Parameter seed: differs between starts and members, so that ids do.
    package init(seed: UInt64) {
        generator = SeededGenerator(seed: seed)
    }

    /// A positive number, well spread.
    mutating func next() -> Int64 {
        max(1, Int64(generator.next() & UInt64(Int64.max)))
    }
}
