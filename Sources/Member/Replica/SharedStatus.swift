// SharedStatus.swift: the few numbers of the replica that every thread may read.
// Belongs here: atomics. Never here: anything two of which must agree (that is a read transaction).

internal import Etcd
package import Raft
package import Storage
internal import Synchronization

/// Where the replica stands; written by its loop, read by any thread.
package final class SharedStatus: Sendable {
    private let atomicTerm = Atomic<UInt64>(0)
    private let atomicLeader = Atomic<UInt64>(0)
    private let atomicLeaderLost = Atomic<UInt64>(0)
    private let atomicLeaderCount = Atomic<Int>(0)
    private let atomicIncarnation = Atomic<UInt64>(0)
    private let atomicMigration = Atomic<UInt64>(0)
    private let atomicUnreached = Atomic<Bool>(false)
    private let atomicURLUnconfirmed = Atomic<Bool>(false)
    private let atomicHasLostEntries = Atomic<Bool>(false)
    private let lostEntries = Mutex<[LostEntries]>([])
    /// Here because the host attaches them to messages as it encodes those.
    let receipts = Mutex(ReceiptTable())
    private let atomicLastTerm = Atomic<UInt64>(0)
    private let atomicLastIndex = Atomic<UInt64>(0)
    private let atomicCommitted = Atomic<UInt64>(0)
    private let atomicApplied = Atomic<UInt64>(0)
    private let atomicAppliedTerm = Atomic<UInt64>(0)
    private let atomicReadsLocally = Atomic<Bool>(false)
    private let atomicLearner = Atomic<Bool>(false)
    private let atomicLearnersServe = Atomic<Bool>(false)
    private let atomicLocalCorruption = Atomic<Bool>(false)
    private let atomicDiskFull = Atomic<Bool>(false)
    private let atomicStalled = Atomic<Bool>(false)
    private let atomicStoreFailed = Atomic<Bool>(false)
    private let atomicHungLoop = Atomic<Int>(-1)
    private let atomicOldestSave = Atomic<UInt64>(0)
    private let atomicPending = Atomic<Int>(0)
    private let atomicFailed = Atomic<Int>(0)
    private let atomicLeases = Atomic<Int>(0)
    private let atomicDesiredSize = Atomic<Int>(0)
    private let atomicAlarms = Atomic<UInt8>(0)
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
    private let atomicWithoutV2Users = Atomic<Bool>(false)

    /// The current term.
    package var term: UInt64 {
        get { atomicTerm.load(ordering: .relaxed) }
        set { atomicTerm.store(newValue, ordering: .relaxed) }
    }

    /// The leader's member id; 0 if none is known.
    package var leader: UInt64 {
        get { atomicLeader.load(ordering: .acquiring) }
        set {
            // First: whoever then sees no leader still sees that there was one.
            if newValue != 0 { atomicLeaderCount.wrappingAdd(1, ordering: .releasing) }
            atomicLeader.store(newValue, ordering: .releasing)
        }
    }

    /// When the last leader was lost; the clock's beginning if there was none yet.
    ///
    /// To be set before `leader` is 0.
    package var leaderLost: Tick {
        get { Tick(milliseconds: atomicLeaderLost.load(ordering: .relaxed)) }
        set { atomicLeaderLost.store(newValue.milliseconds, ordering: .relaxed) }
    }

    /// The time without a leader that this moment is part of; nil while there is one.
    package var leaderlessPeriod: Int? {
        let leaderCount = atomicLeaderCount.load(ordering: .acquiring)
        return leader == 0 ? leaderCount : nil
    }

    /// Whether no leader was known since the process began.
    package var hadNoLeader: Bool { leaderlessPeriod == 0 }

    /// What tells the cluster that this member's data is of from one begun anew (`MetaTable.Name.incarnation`); 0 is
    /// not known yet.
    package var incarnation: UInt64 {
        get { atomicIncarnation.load(ordering: .relaxed) }
        set { atomicIncarnation.store(newValue, ordering: .relaxed) }
    }

    /// As `PeerHistory.migration`.
    var migration: UInt64 {
        get { atomicMigration.load(ordering: .relaxed) }
        set { atomicMigration.store(newValue, ordering: .relaxed) }
    }

    /// As `PeerHistory.isUnreached`.
    var isUnreached: Bool {
        get { atomicUnreached.load(ordering: .relaxed) }
        set { atomicUnreached.store(newValue, ordering: .relaxed) }
    }

    /// As `PeerHistory.isURLUnconfirmed`.
    package var isURLUnconfirmed: Bool {
        get { atomicURLUnconfirmed.load(ordering: .relaxed) }
        set { atomicURLUnconfirmed.store(newValue, ordering: .relaxed) }
    }

    /// Where the log ended lately.
    ///
    /// A term beside the index of another moment costs at most one refusal, after which this member tries again.
    package var last: EntryID {
        EntryID(
            term: Term(atomicLastTerm.load(ordering: .relaxed)),
            index: LogIndex(atomicLastIndex.load(ordering: .relaxed)))
    }

    /// Notes where the log ends.
    func note(last: EntryID) {
        atomicLastTerm.store(last.term.rawValue, ordering: .relaxed)
        atomicLastIndex.store(last.index.rawValue, ordering: .relaxed)
    }

    /// Whether data that begins with a number may be of the same cluster: nobody knows better.
    package func isSameIncarnation(_ other: UInt64) -> Bool {
        let own = incarnation
        return other == own || other == 0 || own == 0
    }

    /// The last index known to be committed.
    package var committed: UInt64 {
        get { atomicCommitted.load(ordering: .relaxed) }
        set { atomicCommitted.store(newValue, ordering: .relaxed) }
    }

    /// The last index whose pages are published.
    package var applied: UInt64 {
        get { atomicApplied.load(ordering: .acquiring) }
        set { atomicApplied.store(newValue, ordering: .releasing) }
    }

    /// The term of that entry: a leader that has one of its own has all that was committed before.
    package var appliedTerm: UInt64 { atomicAppliedTerm.load(ordering: .relaxed) }

    /// Whether the published state is linearizable as it stands: a sole voter that leads (G7).
    ///
    /// Nobody else can acknowledge a write, and its own are published before they are acknowledged.
    package var readsLocally: Bool {
        get { atomicReadsLocally.load(ordering: .acquiring) }
        set {
            atomicReadsLocally.store(newValue, ordering: .releasing)
            if !newValue { sharedLeases.clear() }
        }
    }

    /// Whether this member does not vote.
    package var isLearner: Bool {
        get { atomicLearner.load(ordering: .relaxed) }
        set { atomicLearner.store(newValue, ordering: .relaxed) }
    }

    /// Whether learners serve clients as followers do: where members organise themselves one may be left over for good.
    ///
    /// Its ports open once it has what is committed, and the leader's quorum confirms what it reads and passes
    /// on.
    package var learnersServe: Bool {
        get { atomicLearnersServe.load(ordering: .relaxed) }
        set { atomicLearnersServe.store(newValue, ordering: .relaxed) }
    }

    /// Whether clients are refused here as by etcd's learners.
    package var refusesAsLearner: Bool { isLearner && !learnersServe }

    /// Whether something of this member's database is known to be damaged.
    package var hasLocalCorruption: Bool {
        get { atomicLocalCorruption.load(ordering: .relaxed) }
        set { atomicLocalCorruption.store(newValue, ordering: .relaxed) }
    }

    /// Whether this member's disk has no space for what grows the store.
    package var isDiskFull: Bool {
        get { atomicDiskFull.load(ordering: .relaxed) }
        set { atomicDiskFull.store(newValue, ordering: .relaxed) }
    }

    /// Whether this member lacks what is committed and does not get on: for its clients there is no leader.
    ///
    /// They would wait for its state in vain, to see a change or to hear what became of their own.
    package var isStalled: Bool {
        get { atomicStalled.load(ordering: .relaxed) }
        set { atomicStalled.store(newValue, ordering: .relaxed) }
    }

    /// Whether this member's store can't go on: it takes part in nothing any more, and the process is about to end.
    package var hasFailed: Bool { atomicStoreFailed.load(ordering: .acquiring) }

    /// Notes that the store of this member can't go on: if it led, it does so no more.
    func noteFailure(of member: UInt64, now: Tick) {
        readsLocally = false
        if leader == member {
            leaderLost = now
            leader = 0
        }
        atomicStoreFailed.store(true, ordering: .releasing)
    }

    /// The first event loop that no longer reacts; nil if all do.
    ///
    /// 0 is the replica's, the others are those of clients. Set by `Watchdog` alone.
    package var hungLoop: Int? {
        get {
            let loop = atomicHungLoop.load(ordering: .relaxed)
            return loop < 0 ? nil : loop
        }
        set { atomicHungLoop.store(newValue ?? -1, ordering: .relaxed) }
    }

    /// What messages to other members say of this one.
    package var stamp: SenderStamp {
        SenderStamp(
            incarnation: incarnation, isDiskFull: isDiskFull, acceptedFormat: acceptedFormat)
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

    /// The newest format to which this member lets the cluster go.
    var acceptedFormat: StoreFormat {
        get { StoreFormat(version: atomicAcceptedFormat.load(ordering: .relaxed)) }
        set { atomicAcceptedFormat.store(newValue.version, ordering: .relaxed) }
    }

    /// The stamp of one message, with the receipts of its entries and the entries that its receiver has lost.
    package func stamp(for message: Message) -> SenderStamp {
        var stamp = stamp
        switch message.body {
        case .append(_, let entries, _) where !entries.isEmpty:
            stamp.receipts = receipts.withLock { $0.receipts(of: entries) }
        case .heartbeat, .heartbeatAnswer, .preVoteRequest, .preVoteAnswer, .voteRequest,
            .voteAnswer:
            stamp.capacity = capacity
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

    /// Linearizable reads, and answers of a leader from memory, that have begun to wait for a read index since the
    /// start: how many share one (`Coalescer`).
    package var readsBegun: Int { atomicReadsBegun.load(ordering: .relaxed) }

    package func countRead() { atomicReadsBegun.wrappingAdd(1, ordering: .relaxed) }

    /// Whether a connected member's release does not know the users of API v2.
    package var hasMemberWithoutV2Users: Bool {
        get { atomicWithoutV2Users.load(ordering: .relaxed) }
        set { atomicWithoutV2Users.store(newValue, ordering: .relaxed) }
    }

    /// Whether a connected member's release does not know API v2.
    package var hasMemberWithoutV2: Bool {
        get { atomicWithoutV2.load(ordering: .relaxed) }
        set { atomicWithoutV2.store(newValue, ordering: .relaxed) }
    }

    /// Has a loop hear of the next state that is published, once (`LoopMessage.published`).
    ///
    /// To be said before the store is read: then no change falls between the two.
    package func notifyOnNextPublish(loop: Int32) {
        atomicPublishWaiters.bitwiseOr(1 << UInt64(loop & 63), ordering: .sequentiallyConsistent)
    }

    /// The loops that wish to know of a state; those that share a bit all hear of it.
    func takePublishWaiters(_ loops: Range<Int>) -> [Int] {
        guard atomicPublishWaiters.load(ordering: .sequentiallyConsistent) != 0 else { return [] }
        let waiters = atomicPublishWaiters.exchange(0, ordering: .sequentiallyConsistent)
        return loops.filter { waiters & 1 << UInt64($0 & 63) != 0 }
    }

    /// What event loops count.
    package let counts = LoopCounts()

    /// What event loops may renew without the replica.
    package let sharedLeases = SharedLeases()

    package init() {}

    /// When the log was asked for the oldest save that it has not finished; nil if it has finished all.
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

    /// Writes that failed since the start: by the store, or for want of a leader or a quorum.
    ///
    /// Each is counted once: by the leader whose store failed, else by the member that was asked.
    package var failedProposals: Int { atomicFailed.load(ordering: .relaxed) }

    package func countFailedProposals(_ count: Int) {
        atomicFailed.wrappingAdd(count, ordering: .relaxed)
    }

    /// Leases on this member.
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

    /// Whether the alarm CORRUPT is raised.
    package var isCorrupt: Bool { alarmKinds & 1 << UInt8(AlarmType.corrupt.rawValue) != 0 }

    /// Which auth tables the published state has: where it changes, they have to be read anew.
    package var authMark: AuthMark { AuthMark(rawValue: atomicAuthMark.load(ordering: .acquiring)) }

    /// Bytes of the database.
    package var totalBytes: Int64 {
        Int64(atomicPages.load(ordering: .relaxed) >> 32) * Self.pageBytes
    }

    /// Bytes of it that hold data: what quotas count (S4).
    package var bytesInUse: Int64 {
        Int64(atomicPages.load(ordering: .relaxed) & 0xffff_ffff) * Self.pageBytes
    }

    private static let pageBytes = Int64(PageLimits.pageBytes)

    /// The hash of all pages.
    package var databaseHash: UInt64 { atomicHash.load(ordering: .relaxed) }

    /// The published revision and the compacted one, for metrics.
    package var revision: Int64 { atomicRevision.load(ordering: .relaxed) }
    package var compactedRevision: Int64 { atomicCompacted.load(ordering: .relaxed) }

    /// Notes what the published state looks like.
    func publish(_ state: StoreState, freePages: UInt32) {
        let inUse = state.pageCount - min(freePages, state.pageCount)
        atomicPages.store(UInt64(state.pageCount) << 32 | UInt64(inUse), ordering: .relaxed)
        atomicHash.store(state.databaseHash, ordering: .relaxed)
        atomicRevision.store(max(1, state.header.revision), ordering: .relaxed)
        atomicCompacted.store(
            state.header.revision == 0 ? -1 : state.header.compactedRevision, ordering: .relaxed)
        alarmKinds = UInt8(truncatingIfNeeded: state.header.spare)
        atomicAuthMark.store(AuthMark(header: state.header).rawValue, ordering: .releasing)
        atomicFormat.store(state.header.format.version, ordering: .relaxed)
        atomicAppliedTerm.store(state.term, ordering: .relaxed)
        applied = state.index
    }
}
