// Executor.swift: executes requests on the tip, inside the open transaction of a batch.
// Belongs here: state shared by all requests, dispatch. Never here: Raft, durability, threads (Replica.swift).
// Source: Architecture.md, "The write path", 3; Rules.md G2-G4.

package import Etcd
internal import Formatting
package import Raft
package import Storage
internal import V2Store

/// The cluster and member ids that appear in every response header.
package struct Identity: Equatable, Sendable {
    package let clusterID: UInt64
    package let member: MemberID

    package init(clusterID: UInt64, memberID: UInt64) {
        self.clusterID = clusterID
        member = MemberID(memberID)
    }
}

/// Settings that decide what requests may do.
package struct ExecutorSettings: Equatable, Sendable {
    /// The minimum TTL of a lease, in seconds (Rules.md L1).
    package var minimumLeaseTTL: Int64
    /// The maximum number of bytes in use; nil for no quota (Rules.md M3).
    package var quotaBytes: Int64?
    /// Whether membership changes that could lose the quorum are refused (Rules.md K3).
    package var strictReconfigCheck: Bool
    /// The maximum number of learners (Rules.md K2).
    package var maxLearners: Int
    /// Seconds that a login lives after its last use (Rules.md A4).
    package var tokenTTLSeconds: UInt64
    /// The maximum number of key changes per request; a small memory budget lowers it.
    var changesPerRequestMax: Int
    /// The newest format that this member allows the cluster to use.
    package var acceptedFormat = StoreFormat.plain
    /// False for writes that another store has already accepted.
    package var enforcesQuotaRules = true
    /// Whether auto-compaction is only a standby's default, which ends with its promotion.
    package var compactsOnlyAsStandby = false
    /// Whether a flag or the cluster setting names a source.
    var hasSource = false
    /// The history retention of the cluster settings; nil if the member's flags decide.
    var autoCompaction: AutoCompaction?
    /// Whether only hosts that a token has admitted may join.
    package var managesCA = false
    /// Values below this size are never compressed or delta-encoded; only tests and the simulator change it.
    var encodedBytesMin = KeyWriter.encodedBytesMin
    #if SIMULATION
        /// Whether this member, as leader, behaves like a release without quota rules.
        var predatesQuotaRules = false
    #endif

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

    /// How long the leader keeps a login without a report that its token was used.
    var loginLifetimeMilliseconds: UInt64 {
        tokenTTLSeconds * 1000 + tokenTTLSeconds * 1000 / AuthLimits.renewalsPerLifetime
    }
}

/// Executes requests one after another; confined to the replica loop.
///
/// Each request validates before it writes. If one exceeds a limit after it has begun to write, the replica discards
/// the whole batch. A request's changes are on the tip immediately and visible to the next request; responses are held
/// until the commit.
package final class Executor {
    let flagSettings: ExecutorSettings
    /// `flagSettings`, with the cluster settings of the tip in place of their flags.
    var settings: ExecutorSettings
    let identity: Identity
    let keys: KeyWriter
    let compactor: Compactor
    let converter: FormatConverter
    let leaseTable: LeaseTable
    let meta: MetaTable
    let times: RevisionTimeWriter
    let quotas: QuotaLedger
    /// Set when a request changes a quota rule or is refused by one, until the replica reports it.
    var quotaEvent: ReplicaEvent?
    /// When a rule last refused a write to a prefix that had no headroom left.
    var lastFullPrefix: Tick?
    /// The key tree of API v2.
    private(set) lazy var v2 =
        V2Tree(keys.reader.tree, removalsMax: settings.changesPerRequestMax) {
            [unowned self] in noteChanges(1)
        }
    var authRegistry: AuthRegistry
    var logins: LoginRegistry
    var leases: LeaseClock
    private var leaseIDs: LeaseIDGenerator
    var alarmRegistry: AlarmRegistry
    var memberRegistry: MemberRegistry
    /// Returns the current state of the peers, for changes of the membership or the store format.
    ///
    /// The default reports no reachable peer, so that risky changes are refused.
    var clusterView: () -> ClusterView = { ClusterView() }
    /// The version that another member has recently announced; nil if it has not been heard.
    var announcedVersion: (MemberID) -> ClusterVersion? = { _ in nil }
    var dueVoteChange: () -> VoteChange? = { nil }
    var neverVotes: (MemberID) -> Bool = { _ in false }
    var compaction: CompactionMark
    var standby: StandbyRecord
    var relay: RelayStatus?
    /// Returns whether any of these members is low on disk space, which pauses a format downgrade.
    var isAnyDiskNearlyFull: ([MemberRow]) -> Bool = { _ in false }
    var batch = OpenBatch.none
    var precompressed = PrecompressedValues()
    /// What the current request may delete and return.
    private(set) var limits: RequestLimits
    /// The number of keys that the current request has deleted so far.
    var deletionCount = 0
    /// Returns how many bytes of pages SQLite has written to the page store for the open batch.
    var writtenBytes: () -> Int = { 0 }
    /// The processor time that the current request has left.
    let allowance = ProcessorAllowance()
    private var work: BatchWork
    /// Sends heartbeats; called during long work that would otherwise delay them.
    var sendHeartbeats: () -> Void
    /// Whether the last request changed keys.
    package private(set) var hasChangedKeys = false
    /// The member that received the current request, whose id goes into the response header (G4).
    private(set) var respondingMember: MemberID

    /// Reads the tables of the tip.
    ///
    /// - Parameters:
    ///   - now: the time from which the leases' remaining TTLs count (Rules.md L7).
    ///   - logIndex: the index of the tip's last entry.
    ///   - hasQuotaCounts: the `StateHeader.hasQuotaCounts` of the tip.
    ///   - sendHeartbeats: already called during initialization, because there may be millions of leases.
    package init(
        connection: Connection, identity: Identity, settings: ExecutorSettings,
        leaseIDs: LeaseIDGenerator, now: Tick, leaseGrace: UInt64, logIndex: LogIndex = .zero,
        hasQuotaCounts: Bool = false, sendHeartbeats: @escaping () -> Void = {}
    ) throws(StorageError) {
        self.sendHeartbeats = sendHeartbeats
        work = BatchWork(pageLoads: connection.pageLoads)
        self.identity = identity
        respondingMember = identity.member
        flagSettings = settings
        self.settings = settings.following(try ConfigRecord(storedOn: connection))
        limits = RequestLimits(MemoryBudget(), changesMax: settings.changesPerRequestMax)
        self.leaseIDs = leaseIDs
        keys = try KeyWriter(connection: connection, encodedBytesMin: settings.encodedBytesMin)
        converter = try FormatConverter(keys: keys)
        compactor = Compactor(connection: connection, hasher: ChangeHasher().add)
        leaseTable = LeaseTable(connection: connection)
        meta = MetaTable(connection: connection)
        times = try RevisionTimeWriter(connection: connection)
        quotas = try QuotaLedger(connection: connection, isTrusted: hasQuotaCounts)
        #if SIMULATION
            if settings.predatesQuotaRules { quotas.ignoreRules() }
        #endif
        standby = try StandbyRecord(storedOn: connection)
        // The rows of an unfinished copy may be erased again, so they do not count toward the revision.
        if standby.phase == .copying { keys.revision = try meta.value(.revisionFloor) ?? 1 }
        authRegistry = try AuthRegistry(connection: connection)
        var rowCount = 0
        func onRow() {
            rowCount += 1
            if rowCount % ReplicaLimits.changesPerBatchMax == 0 { sendHeartbeats() }
        }
        logins = try LoginRegistry(
            connection: connection, lifetimeMilliseconds: settings.loginLifetimeMilliseconds,
            now: now, onRow: onRow)
        alarmRegistry = try AlarmRegistry(connection: connection, ownID: identity.member)
        memberRegistry = try MemberRegistry(connection: connection)
        compaction = CompactionMark(try compactor.compacted())
        var leases = LeaseClock()
        try leaseTable.forEach { row in
            leases.insert(Lease(row, now: now, grace: leaseGrace, entry: logIndex))
            onRow()
        }
        self.leases = leases
    }

    /// State that no table stores, and that must survive when discarding a batch replaces the executor.
    struct CarriedState {
        fileprivate let leases: LeaseClock
        fileprivate let logins: LoginClock
        fileprivate let leaseIDs: LeaseIDGenerator
        fileprivate let v2Clock: V2Clock
    }

    var carriedState: CarriedState {
        CarriedState(leases: leases, logins: logins.clock, leaseIDs: leaseIDs, v2Clock: v2.clock)
    }

    /// Adopts the state of the previous executor, whose last batch was discarded.
    func resume(with carriedState: CarriedState) {
        leases.keepDeadlines(of: carriedState.leases)
        logins.keepDeadlines(of: carriedState.logins)
        // Continue the id sequence, or the holder of a reissued lease id could renew or revoke someone else's lease.
        leaseIDs = carriedState.leaseIDs
        v2.clock.resume(from: carriedState.v2Clock)
    }

    package func beginBatch(
        now: Tick, term: Term, bytesInUse: Int64, isDiskFull: Bool, recordsEvents: Bool = true,
        logIndex: LogIndex = .zero, budget: MemoryBudget = MemoryBudget()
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

    var now: Tick { batch.now }

    private var readCounters: BatchWork.ReadCounters {
        BatchWork.ReadCounters(steps: keys.reader.work, pageLoads: keys.reader.connection.pageLoads)
    }

    /// The number of key changes in the open batch; the deletion of a long key counts as several.
    package var changesInBatch: Int { work.changeCount }

    /// The estimated duration of the open batch, in units of key changes.
    var workInBatch: Int { work.total(at: readCounters) }

    /// Whether the open batch has taken so much time or memory that further requests wait for the next one.
    var isBatchFull: Bool {
        isBatchLong || work.responseBytes >= batch.budget.messageBytes / 2
            || writtenBytes() >= batch.budget.batchPageBytes / 4
    }

    /// Whether the open batch has run so long that the replica must yield to network I/O.
    var isBatchLong: Bool {
        workInBatch >= ReplicaLimits.changesPerBatchMax || keys.reader.connection.isOverdue
    }

    /// Fails the open batch if its changed pages exceed the budget of the member with the least memory.
    func checkPageMemory() throws(StorageError) {
        guard writtenBytes() > batch.budget.batchPageBytes else { return }
        throw .tooLarge(
            what: "a batch for the memory limit of \(Units.mebibytes(batch.budget.limitBytes))")
    }

    func turnEnded(after milliseconds: UInt64) {
        work.turnEnded(after: milliseconds, at: readCounters)
    }

    func noteChanges(_ count: Int) {
        work.add(changes: count)
        sendHeartbeatsIfDue()
    }

    func noteResponse(byteCount: Int) { work.add(responseBytes: byteCount) }

    /// Sends heartbeats once enough work has accumulated, so that one large request cannot trigger an election.
    func sendHeartbeatsIfDue() {
        if work.takeHeartbeatDue(at: readCounters) { sendHeartbeats() }
    }

    /// The summary of the tip's state that every log entry carries, so that it can be read without SQL.
    var stateHeader: StateHeader {
        var header = StateHeader(
            revision: keys.revision, compactedRevision: compacted,
            spare: auth.mark.spare(alarmKinds: alarmRegistry.kinds) | standby.access.headerBits,
            format: converter.state.current
        )
        header.hasQuotaCounts = quotas.hasRules
        return header
    }

    func takeEvents() -> [ChangeEvent]? { batch.takeEvents() }

    func takeOperations() -> KeyOperations { batch.takeOperations() }

    /// Returns a pseudorandom positive number.
    func randomID() -> Int64 { leaseIDs.next() }

    /// Returns an unused lease id.
    func makeLeaseID() -> Int64 {
        while true {
            let id = randomID()
            if leases[id] == nil { return id }
        }
    }

    /// Returns a response header with the id of the member that received the current request (G4).
    func header(revision: Int64) -> ResponseHeader {
        header(revision: revision, respondingAs: respondingMember)
    }

    func header(revision: Int64, respondingAs member: MemberID) -> ResponseHeader {
        ResponseHeader(
            clusterID: identity.clusterID, memberID: member.rawValue, revision: revision,
            raftTerm: batch.term.rawValue)
    }

    /// The revision in a transaction's inner responses, which rises by one with its first key change (Rules.md T2).
    var visibleRevision: Int64 { keys.hasChanges ? keys.nextRevision : keys.revision }

    /// Executes one request that changes the store, or reads it in log order.
    ///
    /// Authorization comes first, so that an unauthorized write cannot raise an alarm.
    /// - Parameters:
    ///   - member: the member that received the request from its client; nil for this member.
    ///   - isRetry: whether this request already went to a former leader, which neither committed it nor responded. The
    ///     request may have crashed that leader, so it now runs under much tighter limits.
    package func execute(
        _ body: ReplicaRequest.Body, by principal: Principal = .anonymous,
        respondingAs member: MemberID? = nil, isRetry: Bool = false
    ) throws(RequestFailure) -> [UInt8] {
        respondingMember = member ?? identity.member
        deletionCount = 0
        allowance.begin(milliseconds: (isRetry ? limits.forRetry : limits).processorMilliseconds)
        defer {
            hasChangedKeys = keys.hasChanges
            keys.finishRequest()
        }
        if auth.isEnabled { try authorize(body, by: principal) }
        if refusesWrites { try refuseWrite(body) }
        if standby.rollback.isActive { try refuseChangeOfUsers(body) }
        guard isRetry else { return try dispatch(body, by: principal) }
        let usual = limits
        limits = usual.forRetry
        defer { limits = usual }
        do throws(RequestFailure) {
            return try dispatch(body, by: principal)
        } catch .refused(.requestTooLarge), .refused(.responseTooLarge) {
            // The request might fit the usual limits, so report the leader change and let the client try again.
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
            try checkAdmitted(request)
            return try request.oldID == 0
                ? joinMember(request, nonce: nonce) : replaceMember(request, nonce: nonce)
        case .declareMembers(let request): return try declareMembers(request)
        case .assignVotes: return try assignVotes()
        case .auth(let command): return try change(command)
        case .v2(let command): return try run(command, by: principal)
        case .control(let request): return try run(request)
        case .follow(let command): return try run(command)
        case .leaseKeepAlive, .leaseTimeToLive, .leaseLeases, .moveLeader, .loginUsed, .defragment,
            .readIndex, .subscribe:
            preconditionFailure("\(body) does not go through the log")
        }
    }
}

extension Lease {
    /// Restores a stored lease on a new leader.
    fileprivate init(_ row: LeaseRow, now: Tick, grace: UInt64, entry: LogIndex) {
        #if SIMULATION
            if ServerBug.leaseEndsWithLeader.isPlanted {
                self.init(
                    id: row.id, timeToLive: row.timeToLive, deadline: now,
                    persistedTimeToLive: row.remaining)
                return
            }
        #endif
        // A remaining time of 0 marks a partly deleted lease, which must stay expired and gets no grace period.
        let left = row.remaining > 0 ? UInt64(row.remaining) * 1000 + grace : 0
        self.init(
            id: row.id, timeToLive: row.timeToLive, deadline: now.advanced(milliseconds: left),
            persistedTimeToLive: row.remaining, entry: entry)
    }
}

/// Picks ids for leases whose client left the choice to the server (Rules.md L1).
package struct LeaseIDGenerator: Sendable {
    private var generator: SeededGenerator

    /// - Parameter seed: differs between starts and members, so that the generated ids differ too.
    package init(seed: UInt64) {
        generator = SeededGenerator(seed: seed)
    }

    /// Returns a pseudorandom positive id.
    mutating func next() -> Int64 {
        max(1, Int64(generator.next() & UInt64(Int64.max)))
    }
}
