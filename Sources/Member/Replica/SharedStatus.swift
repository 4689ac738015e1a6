// SharedStatus.swift: the replica's status values that any thread may read.
// Belongs here: atomics. Never here: values that must be mutually consistent (use a read transaction).

package import Etcd
package import Raft
package import Storage
internal import Synchronization

/// The replica's status; written mostly by its loop, and read by any thread.
package final class SharedStatus: Sendable {
    private let atomicTerm = Atomic<UInt64>(0)
    private let atomicLeader = Atomic<UInt64>(0)
    private let atomicLeaderLost = Atomic<UInt64>(0)
    private let atomicLeaderCount = Atomic<Int>(0)
    private let atomicIncarnation = Atomic<UInt64>(0)
    private let atomicMigration = Atomic<UInt64>(0)
    private let atomicHasNoInboundPeer = Atomic<Bool>(false)
    private let atomicURLUnconfirmed = Atomic<Bool>(false)
    private let atomicHasLostEntries = Atomic<Bool>(false)
    private let lostEntries = Mutex<[LostEntries]>([])
    /// Records of which forwarded requests each entry holds; shared because the host attaches them to messages.
    let receipts = Mutex(ReceiptTable())
    private let atomicLastTerm = Atomic<UInt64>(0)
    private let atomicLastIndex = Atomic<UInt64>(0)
    private let atomicCommitted = Atomic<UInt64>(0)
    private let atomicApplied = Atomic<UInt64>(0)
    private let atomicAppliedTerm = Atomic<UInt64>(0)
    private let atomicLeadsAsSoleVoter = Atomic<Bool>(false)
    private let atomicLearner = Atomic<Bool>(false)
    private let atomicLearnersServe = Atomic<Bool>(false)
    private let atomicLocalCorruption = Atomic<Bool>(false)
    private let atomicReadErrors = Atomic<UInt8>(0)
    private let atomicDiskFull = Atomic<Bool>(false)
    private let atomicLongReader = Atomic<Bool>(false)
    private let atomicStalled = Atomic<Bool>(false)
    private let atomicStoreFailed = Atomic<Bool>(false)
    private let atomicHungLoop = Atomic<Int>(-1)
    private let atomicMayDivert = Atomic<Bool>(false)
    private let atomicStarved = Atomic<Bool>(false)
    private let atomicReplicaBlocked = Atomic<Bool>(false)
    private let atomicOldestSave = Atomic<UInt64>(0)
    private let atomicPending = Atomic<Int>(0)
    private let atomicFailed = Atomic<Int>(0)
    private let atomicLeases = Atomic<Int>(0)
    private let atomicDesiredSize = Atomic<Int>(0)
    private let atomicAlarms = Atomic<UInt8>(0)
    private let atomicAccess = Atomic<UInt8>(0)
    private let atomicAuthMark = Atomic<UInt64>(0)
    private let atomicPages = Atomic<UInt64>(0)
    private let atomicHash = Atomic<UInt64>(0)
    private let atomicRevision = Atomic<Int64>(1)
    private let atomicCompacted = Atomic<Int64>(-1)
    private let atomicReadsBegun = Atomic<Int>(0)
    private let atomicFormat = Atomic<UInt8>(1)
    private let atomicAcceptedFormat = Atomic<UInt8>(1)
    private let atomicCapacity = Atomic<UInt64>(0)
    private let atomicPublishWaiters = Atomic<UInt64>(0)
    private let atomicWithoutV2 = Atomic<Bool>(false)
    private let lockedCandidacy = Mutex(Candidacy())
    private let lockedHealth = Mutex(MemberHealth())
    private let lockedTransferCause = Mutex(TransferCause.request)

    package var term: Term {
        get { Term(atomicTerm.load(ordering: .relaxed)) }
        set { atomicTerm.store(newValue.rawValue, ordering: .relaxed) }
    }

    /// The leader's member id; nil if none is known.
    package var leader: MemberID? {
        get {
            let id = atomicLeader.load(ordering: .acquiring)
            return id == 0 ? nil : MemberID(id)
        }
        set {
            // Count before storing, so that a thread that later finds no leader can tell that there has been one.
            let id = newValue?.rawValue ?? 0
            if id != 0 { atomicLeaderCount.wrappingAdd(1, ordering: .releasing) }
            atomicLeader.store(id, ordering: .releasing)
        }
    }

    /// When the last leader was lost, or zero if there was none yet; must be set before `leader` becomes nil.
    package var leaderLostAt: Tick {
        get { Tick(milliseconds: atomicLeaderLost.load(ordering: .relaxed)) }
        set { atomicLeaderLost.store(newValue.milliseconds, ordering: .relaxed) }
    }

    /// A number that identifies the current period without a leader; nil while there is a leader.
    package var leaderlessPeriod: Int? {
        let leaderCount = atomicLeaderCount.load(ordering: .acquiring)
        return leader == nil ? leaderCount : nil
    }

    /// Whether no leader was known since the process began.
    package var hasNeverHadLeader: Bool { leaderlessPeriod == 0 }

    /// The cluster incarnation of this member's data (`MetaTable.Name.incarnation`); 0 if not yet known.
    package var incarnation: UInt64 {
        get { atomicIncarnation.load(ordering: .relaxed) }
        set { atomicIncarnation.store(newValue, ordering: .relaxed) }
    }

    /// Identifies the in-place migration that this member's data comes from; 0 for none (`PeerHistory.migration`).
    var migration: UInt64 {
        get { atomicMigration.load(ordering: .relaxed) }
        set { atomicMigration.store(newValue, ordering: .relaxed) }
    }

    /// Whether no member has connected to this process yet (`PeerHistory.hasNoInboundPeer`).
    var hasNoInboundPeer: Bool {
        get { atomicHasNoInboundPeer.load(ordering: .relaxed) }
        set { atomicHasNoInboundPeer.store(newValue, ordering: .relaxed) }
    }

    /// Whether `hasNoInboundPeer` holds and the member table lists none of this member's advertised peer URLs.
    package var isURLUnconfirmed: Bool {
        get { atomicURLUnconfirmed.load(ordering: .relaxed) }
        set { atomicURLUnconfirmed.store(newValue, ordering: .relaxed) }
    }

    /// The ID of the log's last entry, possibly slightly out of date.
    ///
    /// Term and index are read separately, so they may belong to different entries. At worst, a connection between two
    /// members is then refused once and retried.
    package var last: EntryID {
        EntryID(
            term: Term(atomicLastTerm.load(ordering: .relaxed)),
            index: LogIndex(atomicLastIndex.load(ordering: .relaxed)))
    }

    func note(last: EntryID) {
        atomicLastTerm.store(last.term.rawValue, ordering: .relaxed)
        atomicLastIndex.store(last.index.rawValue, ordering: .relaxed)
    }

    /// Returns whether an incarnation matches this member's; 0, meaning unknown, matches any incarnation.
    package func isSameIncarnation(_ other: UInt64) -> Bool {
        let own = incarnation
        return other == own || other == 0 || own == 0
    }

    /// The last index known to be committed.
    package var committed: LogIndex {
        get { LogIndex(atomicCommitted.load(ordering: .relaxed)) }
        set { atomicCommitted.store(newValue.rawValue, ordering: .relaxed) }
    }

    /// The last index whose pages are published.
    package var applied: LogIndex {
        get { LogIndex(atomicApplied.load(ordering: .acquiring)) }
        set { atomicApplied.store(newValue.rawValue, ordering: .releasing) }
    }

    /// The term of the last applied entry; once it is the leader's own term, all earlier commits are applied.
    package var appliedTerm: Term { Term(atomicAppliedTerm.load(ordering: .acquiring)) }

    /// Whether this leader is the sole voter, so that reads are linearizable without a read index (Rules.md G7).
    ///
    /// No other member can acknowledge a write, and this member publishes its writes before acknowledging them.
    package var leadsAsSoleVoter: Bool {
        get { atomicLeadsAsSoleVoter.load(ordering: .acquiring) }
        set {
            atomicLeadsAsSoleVoter.store(newValue, ordering: .releasing)
            if !newValue { sharedLeases.clear() }
        }
    }

    package var isLearner: Bool {
        get { atomicLearner.load(ordering: .relaxed) }
        set { atomicLearner.store(newValue, ordering: .relaxed) }
    }

    /// Whether learners serve clients like followers; true where the leader assigns the votes (`VotingPolicy`).
    ///
    /// A learner opens its client ports once it has caught up, and the leader's quorum confirms its reads and writes.
    package var learnersServe: Bool {
        get { atomicLearnersServe.load(ordering: .relaxed) }
        set { atomicLearnersServe.store(newValue, ordering: .relaxed) }
    }

    /// Whether this member refuses client requests, as etcd's learners do.
    package var refusesAsLearner: Bool { isLearner && !learnersServe }

    /// Whether this member's database is known to be corrupt.
    package var hasLocalCorruption: Bool {
        get { atomicLocalCorruption.load(ordering: .relaxed) }
        set { atomicLocalCorruption.store(newValue, ordering: .relaxed) }
    }

    package var readErrors: ReadErrors {
        get { ReadErrors(rawValue: atomicReadErrors.load(ordering: .relaxed)) ?? .absent }
        set { atomicReadErrors.store(newValue.rawValue, ordering: .relaxed) }
    }

    /// Whether this member's disk is too full for requests that grow the store.
    package var isDiskFull: Bool {
        get { atomicDiskFull.load(ordering: .relaxed) }
        set { atomicDiskFull.store(newValue, ordering: .relaxed) }
    }

    /// Whether this member lacks committed entries and makes no progress.
    ///
    /// Its clients are told that there is no leader, because they would otherwise wait in vain for events and
    /// responses.
    package var isStalled: Bool {
        get { atomicStalled.load(ordering: .relaxed) }
        set { atomicStalled.store(newValue, ordering: .relaxed) }
    }

    /// Whether the store has failed; the member no longer takes part in the cluster, and the process is about to exit.
    package var hasFailed: Bool { atomicStoreFailed.load(ordering: .acquiring) }

    /// Records that this member's store has failed, which also ends its leadership.
    func noteFailure(of member: MemberID, now: Tick) {
        leadsAsSoleVoter = false
        if leader == member {
            leaderLostAt = now
            leader = nil
        }
        atomicStoreFailed.store(true, ordering: .releasing)
    }

    /// The first unresponsive loop, where 0 is the replica's and the rest serve clients; nil if all loops respond.
    ///
    /// Only `Watchdog` sets it.
    package var hungLoop: Int? {
        get {
            let loop = atomicHungLoop.load(ordering: .relaxed)
            return loop < 0 ? nil : loop
        }
        set { atomicHungLoop.store(newValue ?? -1, ordering: .relaxed) }
    }

    /// Whether this member has a long read that bulk work would endanger (`ReaderPrecedence`).
    var hasLongReader: Bool {
        get { atomicLongReader.load(ordering: .relaxed) }
        set { atomicLongReader.store(newValue, ordering: .relaxed) }
    }

    var candidacy: Candidacy {
        get { lockedCandidacy.withLock { $0 } }
        set { lockedCandidacy.withLock { $0 = newValue } }
    }

    /// Why this member last began a leadership transfer.
    var transferCause: TransferCause {
        get { lockedTransferCause.withLock { $0 } }
        set { lockedTransferCause.withLock { $0 = newValue } }
    }

    /// The replica's last assessment, with what other threads have found since: it may be hung, or asleep.
    package var health: MemberHealth {
        var health = lockedHealth.withLock { $0 }
        if health.state.serves, relay.condition.isUnavailable { health.state = .cannotRelay }
        if hungLoop != nil { health.state = .hung }
        if isReplicaBlocked { health = MemberHealth(state: .hung, turnsClientsAway: true) }
        return health
    }

    /// Whether the replica's last assessment found a peer to which it could leave its clients.
    package var mayDivert: Bool {
        get { atomicMayDivert.load(ordering: .relaxed) }
        set { atomicMayDivert.store(newValue, ordering: .relaxed) }
    }

    /// Only `BlockageDetector` sets this and the next.
    package var isStarved: Bool {
        get { atomicStarved.load(ordering: .relaxed) }
        set { atomicStarved.store(newValue, ordering: .relaxed) }
    }

    package var isReplicaBlocked: Bool {
        get { atomicReplicaBlocked.load(ordering: .relaxed) }
        set { atomicReplicaBlocked.store(newValue, ordering: .relaxed) }
    }

    func note(_ health: MemberHealth) { lockedHealth.withLock { $0 = health } }

    /// The sender metadata that is attached to this member's messages.
    package var stamp: SenderStamp {
        SenderStamp(
            incarnation: incarnation, isDiskFull: isDiskFull, acceptedFormat: acceptedFormat,
            hasLongReader: hasLongReader)
    }

    /// This member's memory limit and free disk space.
    var capacity: MemberCapacity {
        get {
            let both = atomicCapacity.load(ordering: .relaxed)
            return MemberCapacity(
                memoryMebibytes: UInt32(both >> 32), diskMebibytes: UInt32(truncatingIfNeeded: both)
            )
        }
        set {
            atomicCapacity.store(
                UInt64(newValue.memoryMebibytes) << 32 | UInt64(newValue.diskMebibytes),
                ordering: .relaxed)
        }
    }

    /// The format of the published state.
    package var format: StoreFormat { StoreFormat(version: atomicFormat.load(ordering: .relaxed)) }

    /// The newest format that this member allows the cluster to use.
    var acceptedFormat: StoreFormat {
        get { StoreFormat(version: atomicAcceptedFormat.load(ordering: .relaxed)) }
        set { atomicAcceptedFormat.store(newValue.version, ordering: .relaxed) }
    }

    /// The sender metadata for one message, with receipts for its entries and a note if its receiver has lost entries.
    package func stamp(for message: Message) -> SenderStamp {
        var stamp = stamp
        switch message.body {
        case .append(_, let entries, _) where !entries.isEmpty:
            stamp.receipts = receipts.withLock { $0.receipts(of: entries) }
        case .heartbeat, .preVoteRequest, .preVoteAnswer, .voteRequest: stamp.capacity = capacity
        case .heartbeatAnswer, .voteAnswer:
            (stamp.capacity, stamp.candidacy) = (capacity, candidacy)
        case .timeoutNow: stamp.transferCause = transferCause
        default: break
        }
        guard atomicHasLostEntries.load(ordering: .relaxed) else { return stamp }
        stamp.lostThrough =
            lostEntries.withLock { $0.first { $0.member == message.to }?.through } ?? .zero
        return stamp
    }

    /// Publishes which members have lost entries that they acknowledged.
    func note(lost: [LostEntries]) {
        lostEntries.withLock { $0 = lost }
        atomicHasLostEntries.store(!lost.isEmpty, ordering: .relaxed)
    }

    /// The number of reads since startup that have waited for a read index (for `Coalescer`).
    ///
    /// It includes responses that the leader serves from memory, such as lease renewals.
    package var readsBegun: Int { atomicReadsBegun.load(ordering: .relaxed) }

    package func countRead() { atomicReadsBegun.wrappingAdd(1, ordering: .relaxed) }

    /// Whether a connected member's release does not know API v2.
    package var hasMemberWithoutV2: Bool {
        get { atomicWithoutV2.load(ordering: .relaxed) }
        set { atomicWithoutV2.store(newValue, ordering: .relaxed) }
    }

    /// Requests a single `LoopMessage.published` for a loop when the next state is published.
    ///
    /// Call this before reading the store, so that no change is missed in between. That relies on the sequentially
    /// consistent accesses of `PublishedState`, so reading `applied` or `revision` instead of the store is not enough.
    package func notifyOnNextPublish(loop: Int32) {
        atomicPublishWaiters.bitwiseOr(1 << UInt64(loop & 63), ordering: .sequentiallyConsistent)
    }

    /// Takes the loops that wait for the next publish; beyond 64, loops share bits, so others may be included.
    func takePublishWaiters(_ loops: Range<Int>) -> [Int] {
        guard atomicPublishWaiters.load(ordering: .sequentiallyConsistent) != 0 else { return [] }
        let waiters = atomicPublishWaiters.exchange(0, ordering: .sequentiallyConsistent)
        return loops.filter { waiters & 1 << UInt64($0 & 63) != 0 }
    }

    package let counts = LoopCounts()

    /// The leases that event loops may renew without the replica.
    package let sharedLeases = SharedLeases()

    package let relay = RelayStatus()

    package init() {}

    /// When the oldest unfinished log save was requested; nil if all saves have finished.
    package var oldestSave: Tick? {
        get {
            let time = atomicOldestSave.load(ordering: .relaxed)
            return time == 0 ? nil : Tick(milliseconds: time)
        }
        set { atomicOldestSave.store(newValue?.milliseconds ?? 0, ordering: .relaxed) }
    }

    /// Requests of this member's own clients that wait for their commit, here or at the leader.
    package var pendingProposals: Int {
        get { atomicPending.load(ordering: .relaxed) }
        set { atomicPending.store(newValue, ordering: .relaxed) }
    }

    /// Writes that failed since startup, because of a storage error or the lack of a leader or quorum.
    ///
    /// The leader counts those that fail in a discarded batch, and the member that received a request counts the rest.
    package var failedProposals: Int { atomicFailed.load(ordering: .relaxed) }

    package func countFailedProposals(_ count: Int) {
        atomicFailed.wrappingAdd(count, ordering: .relaxed)
    }

    /// The number of leases when this member last proposed a batch; 0 if it has not led since startup.
    package var leases: Int {
        get { atomicLeases.load(ordering: .relaxed) }
        set { atomicLeases.store(newValue, ordering: .relaxed) }
    }

    /// The desired cluster size; 0 if none is set.
    package var desiredSize: Int {
        get { atomicDesiredSize.load(ordering: .relaxed) }
        set { atomicDesiredSize.store(newValue, ordering: .relaxed) }
    }

    /// Which kinds of alarm are raised, one bit each.
    package var alarmKinds: UInt8 {
        get { atomicAlarms.load(ordering: .relaxed) }
        set { atomicAlarms.store(newValue, ordering: .relaxed) }
    }

    package var isCorrupt: Bool { alarmKinds & 1 << UInt8(AlarmType.corrupt.rawValue) != 0 }
    package var isOutOfSpace: Bool { alarmKinds & 1 << UInt8(AlarmType.noSpace.rawValue) != 0 }

    /// What the published state may serve.
    package var access: StoreAccess {
        StoreAccess(rawValue: atomicAccess.load(ordering: .acquiring)) ?? .incomplete
    }

    /// Identifies the version of the published auth tables; when it changes, readers must reload them.
    package var authMark: AuthMark { AuthMark(rawValue: atomicAuthMark.load(ordering: .acquiring)) }

    /// The size of the database.
    package var totalBytes: Int64 {
        Int64(atomicPages.load(ordering: .relaxed) >> 32) * Self.pageBytes
    }

    /// The bytes of the database that hold data, which count against the quota (Rules.md S4).
    package var bytesInUse: Int64 {
        Int64(atomicPages.load(ordering: .relaxed) & 0xffff_ffff) * Self.pageBytes
    }

    private static let pageBytes = Int64(PageLimits.pageBytes)

    /// The hash of all pages; a read that begins afterward sees this state or a newer one.
    package var databaseHash: UInt64 { atomicHash.load(ordering: .acquiring) }

    /// The published revision; a read that begins afterward sees at least this revision.
    package var revision: Int64 { atomicRevision.load(ordering: .acquiring) }
    /// The compacted revision, for metrics.
    package var compactedRevision: Int64 { atomicCompacted.load(ordering: .relaxed) }

    /// Updates the values that describe the published state.
    func publish(_ state: StoreState, freePages: UInt32) {
        let inUse = state.pageCount - min(freePages, state.pageCount)
        atomicPages.store(UInt64(state.pageCount) << 32 | UInt64(inUse), ordering: .relaxed)
        atomicAccess.store(StoreAccess(header: state.header).rawValue, ordering: .releasing)
        atomicHash.store(state.databaseHash, ordering: .releasing)
        atomicRevision.store(max(1, state.header.revision), ordering: .releasing)
        atomicCompacted.store(
            state.header.revision == 0 ? -1 : state.header.compactedRevision, ordering: .relaxed)
        alarmKinds = UInt8(truncatingIfNeeded: state.header.spare)
        atomicAuthMark.store(AuthMark(header: state.header).rawValue, ordering: .releasing)
        atomicFormat.store(state.header.format.version, ordering: .relaxed)
        atomicAppliedTerm.store(state.term, ordering: .releasing)
        applied = state.logIndex
    }
}
