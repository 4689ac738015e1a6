// StandbyStore.swift: the standby's own data, as its leader reads and changes it during one Raft term.
// Belongs here: local reads, and sending commands. Never here: calls to the source (SourceClient.swift).

internal import Calls
internal import Etcd
internal import Member
internal import Raft
internal import Settings
internal import Storage

/// Work that must go on during any call, download or pause of the leader.
protocol UrgentWork: AnyObject {
    /// Returns whether there was something to do.
    func keepUp() throws(StandbyFailure) -> Bool
}

/// Each command is committed and published before the next is sent, so reads see all earlier commands.
final class StandbyStore {
    let host: any StandbyHost
    let term: Term
    let options: StandbyOptions
    let status: SharedStatus
    private let reader: LoopStore
    private(set) var record = StandbyRecord.empty
    private(set) var revision: Int64 = 1
    private var readIndex: LogIndex?
    private var sizes = WriteSizes()
    /// The session's watch, which is read between all other steps.
    weak var watch: EventStream?
    /// Whether a watch has failed to deliver the next revision, so that a snapshot has to.
    var needsSnapshot = false
    /// Runs whenever other work waits.
    weak var urgentWork: (any UrgentWork)?
    private var isDoingUrgentWork = false
    private var urgentFailure: StandbyFailure?
    /// The leases that have got keys, and whose TTLs have not been read since.
    var unreadLeases: Set<Int64> = []
    /// Whether this leader has tried the source without a certificate.
    var hasTriedAnonymously = false
    /// How many watches in a row have stalled, how many connections fallen silent, and how many downloads abandoned.
    var silenceCount = 0
    var stallCount = 0
    var abandonedDownloads = 0
    /// The source's work since the standby was last current, or since the last failure.
    var cost = SourceCost()
    /// Nil unless the standby relays writes.
    var attribution: Attribution?
    var holdDeadline: Tick?
    var progress = StandbyProgress() {
        didSet { host.publish(progress) }
    }

    private static let leasesPerCommand = 1000
    /// How long to wait for the source before looking for barriers and tasks again.
    private static let pollMilliseconds: UInt64 = 20

    init(
        options: StandbyOptions, pages: PageStore, status: SharedStatus, term: Term,
        host: any StandbyHost
    ) {
        self.status = status
        self.term = term
        self.options = options
        self.host = host
        reader = LoopStore(pages: pages) { _ in }
    }

    /// The size at which a command with changes is sent; it is small, because each key may dirty another page.
    var commandBytes: Int { min(512 << 10, options.budget.limitBytes / 2048) }

    /// The largest backlog that a watch supplies; relayed writes would wait for a snapshot, so they justify more.
    var backlogRevisionsMax: Int64 { options.backlogRevisionsMax * (record.relays ? 25 : 1) }

    /// Ends waits for the source while members hold their writes.
    func checkHoldDeadline() throws(StandbyFailure) {
        guard let holdDeadline, host.now >= holdDeadline else { return }
        throw .failed("the source has not responded in time")
    }

    /// The operator's request that this leader has to execute.
    var task: StandbyTask? {
        record.task.term == term.rawValue && !record.task.isFinished ? record.task : nil
    }

    func read<Result>(_ body: (KeyReader, StoreView) throws(StorageError) -> Result)
        throws(StandbyFailure) -> Result
    {
        do throws(StorageError) {
            return try reader.read(body)
        } catch {
            throw .failed("the standby cannot read its database: \(error)")
        }
    }

    /// Reloads the record and the revision.
    ///
    /// - Parameter ownChanges: how often the caller has changed the phase since the last reload.
    /// - Throws: `interrupted` if an operator has changed it too, which makes the work in progress obsolete.
    func reload(ownChanges: UInt64 = 0) throws(StandbyFailure) {
        guard status.raft.term == term, !host.isStopping else { throw .interrupted }
        let index = status.published.applied
        let epoch = record.epoch
        guard index != readIndex else { return }
        (record, revision) = try read { (keys, view) throws(StorageError) in
            (try StandbyRecord(storedOn: keys.connection), view.revision)
        }
        readIndex = index
        if !record.relays { attribution = nil }
        guard record.epoch == epoch + ownChanges else { throw .interrupted }
    }

    /// Does the urgent work, or else waits a moment for the source; every wait of the leader is made of these.
    ///
    /// - Throws: `interrupted` if the urgent work has failed, so that no caller takes that for its own failure.
    func wait(milliseconds: UInt64 = .max) throws(StandbyFailure) {
        watch?.drain()
        try reload()
        try checkHoldDeadline()
        if let urgentWork, !exchange(&isDoingUrgentWork, with: true) {
            defer { isDoingUrgentWork = false }
            do throws(StandbyFailure) {
                if try urgentWork.keepUp() { return }
            } catch {
                urgentFailure = error
                throw .interrupted
            }
        }
        if milliseconds > 0 { host.wait(milliseconds: min(milliseconds, Self.pollMilliseconds)) }
    }

    /// The failure of the urgent work, if that has caused `failure`.
    func cause(of failure: StandbyFailure) -> StandbyFailure { urgentFailure.take() ?? failure }

    /// Lets long work keep its pace, and notice an interruption.
    func pause(milliseconds: UInt64) throws(StandbyFailure) {
        let end = host.now.advanced(milliseconds: milliseconds)
        repeat { try wait(milliseconds: end.since(host.now)) } while host.now < end
    }

    /// - Parameter revision: the standby's revision before the source was asked.
    func require(_ revision: Int64, in header: ResponseHeader) throws(StandbyFailure) {
        guard header.revision < revision else { return }
        throw .diverged(
            "the source is at revision \(header.revision), below the standby's \(revision): it was restored or emptied"
        )
    }

    /// Records the source that the standby follows, if anything about it has changed.
    func follow(_ header: ResponseHeader) throws(StandbyFailure) {
        let source = options.settings.source
        guard
            (record.phase, record.source, record.sourceClusterID, record.sourceTerm)
                != (.following, source, header.clusterID, header.raftTerm)
        else { return }
        try apply(.follow(source: source, clusterID: header.clusterID, term: header.raftTerm))
    }

    func apply(_ events: [SourceChange], timedFrom: Int64) throws(StandbyFailure) {
        try noteSizes(of: events)
        try apply(.events(events, timedFrom: timedFrom))
    }

    func apply(rows: [SourceChange]) throws(StandbyFailure) {
        try noteSizes(of: rows)
        try apply(.rows(rows))
    }

    private func noteSizes(of changes: [SourceChange]) throws(StandbyFailure) {
        sizes.add(changes)
        guard sizes.bytesMax > record.writeBytesMax || sizes.putsMax > record.putsMax else {
            return
        }
        try apply(.largestWrite(bytes: sizes.bytesMax, puts: sizes.putsMax))
    }

    @discardableResult
    func apply(_ change: StandbyCommand.Change) throws(StandbyFailure) -> [UInt8] {
        watch?.drain()
        switch try host.execute(StandbyCommand(change, term: term, epoch: record.epoch)) {
        case .message(let response):
            try reload(ownChanges: changesPhase(change) ? 1 : 0)
            return response
        case .failure(EtcdError.keyNotFound.status):
            try reload()
            throw .diverged(
                "a change of the source after revision \(revision) does not fit the standby's keys")
        case .failure(EtcdError.requestTooLarge.status):
            throw .blocked(
                "a change after revision \(revision) exceeds the memory limit of a member of the standby: raise "
                    + "--martlet-memory-limit, or that of its cgroup"
            )
        case .notTaken, .failure(EtcdError.leaderChanged.status),
            .failure(EtcdError.canceled.status):
            throw .interrupted
        case .failure(let status):
            throw .failed("the standby cannot store a change: \(status.message)")
        }
    }

    private func changesPhase(_ change: StandbyCommand.Change) -> Bool {
        switch change {
        case .beginCopy, .endCopy, .stop, .switchBack: true
        case .follow: record.phase != .following
        case .finishTask(let task): task.hasSucceeded(.cutOver)
        default: false
        }
    }

    func members() throws(StandbyFailure) -> [MemberRow] {
        try read { (keys, _) throws(StorageError) in
            try MemberTable(connection: keys.connection).all()
        }
    }

    func leases() throws(StandbyFailure) -> [LeaseRow] {
        try read { (keys, _) throws(StorageError) in
            try LeaseTable(connection: keys.connection).all()
        }
    }

    func apply(leases: [LeaseRow], removed: [Int64] = []) throws(StandbyFailure) {
        let count = Self.leasesPerCommand
        for start in stride(from: 0, to: max(leases.count, removed.count), by: count) {
            try apply(
                .leases(
                    Array(leases.dropFirst(start).prefix(count)),
                    removed: Array(removed.dropFirst(start).prefix(count))))
        }
    }
}
