// StandbyThread.swift: the thread that follows the source while this member leads a standby.
// Belongs here: clocks, waiting for the replica, and log lines. Never here: any decision (Standby).

internal import Backup
internal import Calls
internal import Etcd
internal import Glibc
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Raft
internal import Settings
internal import Standby
internal import Storage
internal import Synchronization

/// The source as a member's flags and the cluster setting make it.
struct FollowedSource: Equatable {
    let settings: StandbySettings
    /// Why the member cannot forward to it.
    let misconfiguration: String?
}

/// Also runs on a member without a source once its cluster is a standby, which that member must still report.
final class StandbyThread: StandbyHost, @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards the vars after it; the others belong to the thread.
    private let configuration: Configuration
    private let identity: Identity
    private var options: StandbyOptions
    private let pages: PageStore
    private let backups: Backups
    private let archive: ArchiveMetrics
    private let inbox: ReplicaInbox
    private let metrics: StandbyMetrics
    private let logger: Logger
    private let failures: RateLimitedWarning
    private let reader: LoopStore
    private let worker = Worker("standby")
    private let events: EventJournal
    let relay: RelayLoop
    /// The options with the newest source, and whether the member has started.
    private let wanted: Mutex<(options: StandbyOptions, isStarted: Bool)>
    /// Whether `options` has an older source.
    private let isOutdated = Atomic<Bool>(false)
    private var follower: SourceFollower?
    private var scout: SourceScout?
    private var record: StandbyRecord?
    private var loggedPhase: StandbyRecord.Phase?
    private var readIndex = LogIndex.zero
    private let monitor = Monitor()
    private let responded = MonitorCondition()
    private var awaited: UInt64 = 0
    private var outcome: RequestOutcome?
    /// Whether a connection has had news since the last wait.
    private var hasNews = false

    private static let pollMilliseconds: UInt64 = 100
    private static let ordinaryPollMilliseconds: UInt64 = 1000
    private static let stopMilliseconds: UInt64 = 1000

    init(
        configuration: Configuration, identity: Identity, pages: PageStore, directory: String,
        inbox: ReplicaInbox, backups: Backups, metrics: Metrics, events: EventJournal,
        logger: Logger
    ) {
        self.configuration = configuration
        self.identity = identity
        self.pages = pages
        self.backups = backups
        archive = metrics.archive
        self.inbox = inbox
        self.metrics = metrics.standby
        self.events = events
        self.logger = logger
        failures = RateLimitedWarning(logger)
        var options = StandbyOptions(
            StandbySettings(), clusterID: identity.clusterID,
            budget: configuration.memoryBudget,
            spoolPath: "\(directory)/db")
        options.quotaBytes = configuration.quotaBackendBytes
        options.requestBytesMax = configuration.requestBytesMax
        options.operationsMax = configuration.maxTxnOps
        self.options = options
        wanted = Mutex((options, false))
        relay = RelayLoop(
            of: identity, pages: pages, inbox: inbox, metrics: metrics.standby, logger: logger)
        reader = LoopStore(pages: pages) { _ in }
    }

    func start() { change { $0.isStarted = true } }

    /// Any thread may call this, also before the start.
    func follow(_ source: FollowedSource) {
        change {
            $0.options.settings = source.settings
            $0.options.misconfiguration = source.misconfiguration
        }
    }

    private func change(_ body: (inout (options: StandbyOptions, isStarted: Bool)) -> Void) {
        wanted.withLock { wanted in
            body(&wanted)
            guard wanted.isStarted else { return }
            isOutdated.store(true, ordering: .releasing)
            relay.follow(wanted.options)
            if wanted.options.settings.isOn { resume() }
        }
    }

    /// Called when the cluster's records have changed.
    func note(_ stage: StandbyStage, after former: StandbyStage?) {
        if inbox.status.raft.leader == identity.member { events.note(stage, after: former) }
        if stage.phase.isReadOnly { resume() }
    }

    /// Starts or wakes the thread.
    private func resume() {
        worker.start { [self] in
            while worker.wait(milliseconds: step()) {}
            follower = nil
            scout = nil
        }
        worker.wake()
    }

    /// Abandons the thread if it is blocked, as in a DNS lookup.
    func stop() {
        worker.cancel()
        relay.stop()
        worker.join(withinMilliseconds: Self.stopMilliseconds)
    }

    /// The term in which this member leads and has applied all earlier entries.
    private var leadingTerm: Term? {
        let status = inbox.status
        let term = inbox.status.raft.term
        return status.raft.leader == identity.member && status.published.appliedTerm == term
            && status.replica.incarnation != 0 ? term : nil
    }

    /// Returns the pause before the next step, in milliseconds.
    private func step() -> UInt64 {
        if isOutdated.exchange(false, ordering: .acquiring) {
            options = wanted.withLock { $0.options }
            follower = nil
            scout = nil
        }
        guard
            options.settings.isOn || inbox.status.published.access != .readWrite
                || record?.phase.isReadOnly == true
        else {
            if record != nil { forgetRecord() }
            return Self.ordinaryPollMilliseconds
        }
        let term = leadingTerm
        let quota = inbox.status.settings.quotaBytes(or: configuration.quotaBackendBytes)
        if term != follower?.term || quota != options.quotaBytes {
            options.quotaBytes = quota
            follower = term.map {
                SourceFollower(options, term: $0, pages: pages, status: inbox.status, host: self)
            }
            metrics.state.withLock { $0.progress = term.map { _ in StandbyProgress() } }
        }
        publishRecord()
        if let follower { return follower.step() }
        scoutIfAsked()
        return Self.pollMilliseconds
    }

    private func scoutIfAsked() {
        let term = inbox.status.raft.term
        guard record?.unreachableTerm == term.rawValue else { return scout = nil }
        if scout?.term != term {
            scout = SourceScout(
                options, member: identity.member, term: term, pages: pages, status: inbox.status,
                host: self)
        }
        scout?.step()
    }

    /// An ordinary cluster without a source reports nothing of its past as a standby.
    private func forgetRecord() {
        record = nil
        readIndex = .zero
        metrics.state.withLock {
            $0.record = .empty
            $0.progress = nil
        }
    }

    private func publishRecord() {
        let index = inbox.status.published.applied
        guard index != readIndex, inbox.status.replica.incarnation != 0 else { return }
        do throws(StorageError) {
            try reader.read { (keys, view) throws(StorageError) in
                let stored = try StandbyRecord(storedOn: keys.connection)
                let second =
                    try RevisionTimes(connection: keys.connection).span(atOrBefore: .max)?.second
                    ?? 0
                metrics.state.withLock {
                    $0.record = stored
                    $0.revision = view.revision
                    $0.changeSecond = second
                }
                if exchange(&loggedPhase, with: stored.phase) != stored.phase {
                    log(stored, revision: view.revision)
                }
                if stored.relays != (record?.relays ?? false), stored.phase == .following {
                    logger.info(
                        stored.relays
                            ? "forwarding writes to the source" : "stopped forwarding writes")
                }
                if stored.rollback.isActive != (record?.rollback.isActive ?? false), !stored.relays
                {
                    logger.info(
                        stored.rollback.isActive
                            ? "began a rollback to etcd" : "gave up the rollback to etcd",
                        metadata: ["reason": "\(stored.rollback.reason)"])
                }
                if !relay.isStarted {
                    inbox.status.relay.condition.isUnavailable = stored.relay.isOn
                }
                record = stored
                readIndex = index
            }
        } catch {
            logger.debug("failed to read the standby's record", metadata: ["error": "\(error)"])
        }
    }

    private func log(_ record: StandbyRecord, revision: Int64) {
        var metadata: Logger.Metadata = ["source": "\(record.source)", "revision": "\(revision)"]
        switch record.phase {
        case .copying where record.gapStart > 0:
            metadata["revision"] = "\(record.gapStart)"
            metadata["backup"] = "\(record.gapBackup)"
            logger.warning(
                "replacing the standby's data, which leaves a gap in its history",
                metadata: metadata)
        case .copying: logger.info("copying the source")
        case .following: logger.info("following the source", metadata: metadata)
        case .promoted:
            logger.info("the cluster is promoted, and accepts writes", metadata: metadata)
        case .demoted: logger.warning("the cluster is demoted, and refuses writes")
        case .stopped:
            metadata["reason"] = "\(record.stopReason)"
            logger.error("stopped following the source; the data is kept", metadata: metadata)
        default:
            guard configuration.standby.isOn, options.settings.isOn else { return }
            logger.warning(
                "this cluster is not a standby: --martlet-standby-of needs a new or a demoted cluster, or a rollback"
            )
        }
    }

    /// Called on the replica's thread.
    func commandEnded(_ number: UInt64, _ result: RequestOutcome) {
        monitor.withLock {
            if number == awaited { outcome = result }
            responded.signal()
        }
    }

    // MARK: StandbyHost

    var now: Tick { MonotonicClock.now }
    var second: Int64 { WallClock.secondsSince1970 }
    var isStopping: Bool {
        worker.stopping.isTriggered || leadingTerm != follower?.term
            || isOutdated.load(ordering: .relaxed)
    }

    func wait(milliseconds: UInt64) {
        // A long wait must not hide a forced promotion from the metrics.
        publishRecord()
        monitor.withLock {
            let end = MonotonicClock.nanoseconds + milliseconds * 1_000_000
            if !hasNews { responded.wait(monitor, untilNanoseconds: end) }
            hasNews = false
        }
    }

    func sleep(microseconds: UInt64) { usleep(UInt32(clamping: microseconds)) }

    func readQuota(at endpoint: EndpointURL) -> () -> SourceQuota {
        let reading = Parallel<SourceQuota>()
        reading.start { [settings = options.settings] in
            settings.quotaBytes(at: endpoint).map(SourceQuota.bytes) ?? .unknown
        }
        return { reading.wait(forMoreThan: 0, until: 0)[0] ?? .pending }
    }

    func tryWithoutCertificate(at endpoint: EndpointURL) -> () -> AnonymousTrial {
        let trial = Parallel<AnonymousTrial>()
        trial.start { [settings = options.settings] in
            settings.requiresCertificate(at: endpoint).map { $0 ? .refused : .admitted } ?? .unknown
        }
        return { trial.wait(forMoreThan: 0, until: 0)[0] ?? .pending }
    }

    var sourceAuthorities: [String] { configuration.sourceAuthorities(of: options.settings) }

    func backUp(revision: Int64) -> BackupState {
        if let progress = archive.progress, progress.hash != 0, progress.revision == revision,
            !progress.hasConflict
        {
            return .done(name: "chain \(progress.chain) of the archive")
        }
        guard let scheduler = backups.scheduler else {
            return backups.isContinuous ? .pending : .notConfigured
        }
        return scheduler.requestBackup(of: revision).map { .done(name: $0.text) } ?? .pending
    }

    func submit(_ body: ReplicaRequest.Body) {
        // No command has the number 0, so the outcome is ignored.
        var request = [
            ReplicaRequest(
                origin: follower == nil ? .nobody : .sourceFollower(0), body: body, byteCount: 0)
        ]
        inbox.add(&request)
    }

    func connect(to endpoint: EndpointURL, windowBytes: Int32) -> any SourceConnection {
        SourceChannel(
            to: options.settings.target(endpoint), on: SourceChannel.followerLoop,
            windowBytes: windowBytes,
            messageBytesMax: options.budget.sourceMessageBytes
        ) { [weak self] in
            guard let self else { return }
            monitor.withLock { hasNews = true }
            responded.signal()
        }
    }

    func execute(_ command: StandbyCommand) throws(StandbyFailure) -> RequestOutcome {
        let number = monitor.withLock {
            awaited = awaited + 1
            outcome = nil
            return awaited
        }
        // The size does not count against the queue, because there is only one command at a time.
        var request = [
            ReplicaRequest(origin: .sourceFollower(number), body: .follow(command), byteCount: 0)
        ]
        inbox.add(&request)
        guard request.isEmpty else { return .failure(EtcdError.tooManyRequests.status) }
        while !isStopping {
            let result = monitor.withLock {
                let end = MonotonicClock.nanoseconds + Self.pollMilliseconds * 1_000_000
                if outcome == nil { responded.wait(monitor, untilNanoseconds: end) }
                return outcome
            }
            guard let result else { continue }
            publishRecord()
            return result
        }
        throw .interrupted
    }

    func publish(_ progress: StandbyProgress) {
        let former = metrics.state.withLock {
            exchange(&$0.progress, with: progress)?.failure ?? ""
        }
        guard progress.failure != former else { return }
        guard !progress.failure.isEmpty else { return logger.info("caught up with the source") }
        failures.log("cannot follow the source", ["error": "\(progress.failure)"], at: now)
    }
}
