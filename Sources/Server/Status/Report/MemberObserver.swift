// MemberObserver.swift: collects this member's report from its status, metrics and files.
// Belongs here: sampling, and filling in the report. Never here: querying peers (ReportExchange.swift), diagnosis
// (Diagnostics). Only `refresh` rereads files, and never on the replica's loop.

internal import Backup
internal import Calls
internal import Diagnostics
internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import Query
internal import Raft
internal import Settings
internal import Storage
internal import Synchronization
internal import Transport

/// Tracks this member's health; thread-safe.
final class MemberObserver: Sendable {
    /// The latest state published by the peer network.
    struct PeerView {
        var members: [WireMember] = []
        /// Each link's report, with the IP address from which that peer connects.
        var links: [(report: LinkReport, address: String)] = []
        var leaderChanges: [LeaderChange] = []

        func link(to member: UInt64) -> LinkReport? {
            links.first { $0.report.member == member }?.report
        }
    }

    /// Tracks whether a recurring operation has failed since its last success.
    private struct Attempts {
        private var successes = 0.0
        private var failuresAtSuccess: UInt64 = 0
        private(set) var isFailing = false

        mutating func note(successes now: Double, failures: UInt64) {
            if now != successes {
                successes = now
                failuresAtSuccess = failures
            }
            isFailing = failures > failuresAtSuccess
        }
    }

    private struct State {
        var history: LoadHistory
        var peers = PeerView()
        var halfOpenHosts: [String] = []
        var stamps: [FileStamp] = []
        var certificates: [CertificateReport] = []
        var fileError: String?
        var backups = Attempts()
        var uploads = Attempts()
        /// How many snapshots clients have fetched, and when the last one was noticed.
        var snapshots: (count: Double, time: Int64) = (0, 0)
        /// The entry of an oversized batch that this member refuses; obsolete once it is applied or its term ends.
        var refusedEntry: EntryID?
    }

    /// What `ConfigKeeper` has last made of the flags and the cluster settings.
    private struct Followed {
        var configuration: Configuration
        var report: ConfigReport?
        var relayMisconfiguration: String?
        var login = LoginCheck.Verdict()
    }

    /// How far the archive may lag beyond its RPO, for example during a leader change, before the lag is reported.
    private static let archiveGraceSeconds: Int64 = 10

    private let configuration: Configuration
    private let identity: Identity
    private let status: SharedStatus
    private let metrics: Metrics
    private let activity: Activity
    private let sink: LogSink
    private let memory: NodeMemory?
    let restartChecker: RestartChecker
    let leaderChangeFile: LeaderChangeFile
    let events: EventJournal
    let space: SpaceObserver
    let supervisor = Supervisor.current
    private let shownSettings: [String]
    private let dataDirectory: String
    private let began = MonotonicClock.now
    private let state: Mutex<State>
    private let followed: Mutex<Followed>
    let clientFilter: ClientFilter

    init(
        check: RestartCheck, leaderChangeFile: LeaderChangeFile, events: EventJournal,
        status: SharedStatus,
        metrics: Metrics, activity: Activity, sink: LogSink, memory: NodeMemory? = nil
    ) {
        self.memory = memory
        self.leaderChangeFile = leaderChangeFile
        self.events = events
        followed = Mutex(Followed(configuration: check.running))
        clientFilter = check.running.clientFilter
        restartChecker = RestartChecker(check)
        shownSettings = check.source?.shown ?? []
        metrics.restart.bind(restartChecker)
        space = SpaceObserver(configuration: check.running, status: status.published)
        dataDirectory = Configuration.absolutePath(check.running.dataDirectory)
        configuration = check.running
        identity = check.store.identity
        self.status = status
        self.metrics = metrics
        self.activity = activity
        self.sink = sink
        var first = State(
            history: LoadHistory(first: LoadHistory.Sample(milliseconds: began.milliseconds)))
        first.stamps = configuration.tlsFiles.map { FileStamp(path: $0) }
        first.certificates = configuration.certificateReports()
        metrics.certificates.set(first.certificates)
        state = Mutex(first)
    }

    var history: LoadHistory { state.withLock { $0.history } }

    func follow(
        _ effective: Configuration, _ report: ConfigReport, source: FollowedSource,
        login: LoginCheck.Verdict
    ) {
        followed.withLock {
            $0 = Followed(
                configuration: effective, report: report,
                relayMisconfiguration: source.misconfiguration, login: login)
        }
        space.follow(effective)
        let isInactive =
            report.hasInheritedSettings
            || report.lacksInheritedArchive && !effective.backup.isContinuous
            || report.ignoresBackupFlags || report.successor != 0 || !report.failure.isEmpty
        metrics.archive.inactive.set(isInactive ? 1 : 0)
    }

    private var backup: BackupSettings { followed.withLock { $0.configuration.backup } }

    func startEvents() {
        events.start { [weak self, name = configuration.name, status] in
            self?.ownState().conditions(of: name, contacts: status.assessment.contacts) ?? []
        }
    }

    /// The part of a report from which events are derived; it is cheap, and starts no check.
    private func ownState() -> MemberReport {
        var report = MemberReport(id: identity.member.rawValue)
        report.uptimeSeconds = Int64(MonotonicClock.now.since(began) / 1000)
        report.config = followed.withLock { $0.report }
        addStatus(to: &report)
        state.withLock { add($0, to: &report) }
        return report
    }

    func note(_ record: CARecord?, after former: CARecord?) {
        guard status.raft.leader == identity.member else { return }
        events.note(record, after: former, now: WallClock.secondsSince1970)
    }

    func note(_ peers: PeerView) {
        state.withLock { $0.peers = peers }
        restartChecker.note(peers)
    }

    func note(_ decision: OversizedBatch.Decision, onBatchAt index: LogIndex) {
        let entry = EntryID(term: status.raft.term, index: index)
        state.withLock { $0.refusedEntry = decision == .refuse ? entry : nil }
        if decision == .wait { memory?.clients.record(.tooLarge, client: "the leader") }
    }

    /// Called every `LoadHistory.intervalSeconds`.
    func sample() {
        let sample = LoadHistory.Sample(
            milliseconds: MonotonicClock.now.milliseconds, requests: metrics.requests.total,
            fsyncs: metrics.disk.walFsyncSeconds.total, databaseBytes: status.published.totalBytes,
            committed: status.raft.committed.rawValue,
            refusedConnections: metrics.network.connectionsRefused.value)
        state.withLock { $0.history.add(sample) }
        refresh()
    }

    /// Refreshes the certificates, the half-open connections and the backup state.
    func refresh() {
        let configuration = followed.withLock { $0.configuration }
        let stamps = configuration.tlsFiles.map { FileStamp(path: $0) }
        // Always retry after an error, because fixing a file's permissions does not change its stamp.
        if state.withLock({ $0.stamps != stamps || $0.fileError != nil }) {
            let reports = configuration.certificateReports()
            let fault = configuration.credentialFilesError()
            state.withLock { state in
                state.stamps = stamps
                state.fileError = fault
                // The previous certificates stay in use until the new ones load.
                if fault == nil { state.certificates = reports }
            }
            if fault == nil { metrics.certificates.set(reports) }
        }
        let isCutOff = state.withLock { state in
            state.peers.links.contains {
                !$0.report.isConnected && $0.report.failure?.fault != .refused
            }
        }
        let hosts =
            isCutOff ? HalfOpenConnections.hosts(at: configuration.listenPeerURLs.map(\.port)) : []
        let snapshots =
            metrics.disk.snapshotSeconds.total.count - Double(status.counts.standbySnapshots.now)
        state.withLock { state in
            state.halfOpenHosts = hosts
            if snapshots > state.snapshots.count {
                state.snapshots = (snapshots, WallClock.secondsSince1970)
            }
            guard let backup = metrics.backup else { return }
            state.backups.note(successes: backup.lastSeconds.value, failures: backup.failures.value)
            state.uploads.note(
                successes: backup.uploadedSeconds.value, failures: backup.uploadFailures.value)
        }
    }

    func refreshQuotas() { metrics.quotas.refresh() }

    /// The reports as a caller may see them.
    ///
    /// - Parameter seesNames: see `RequestRouter.seesNames`.
    func shown(
        _ shared: [MemberReport], for request: ReportRequest, rights: Rights, seesNames: Bool
    )
        -> [MemberReport]
    {
        var reports = shared
        let isOperator = seesNames && rights >= .operator
        for index in reports.indices {
            if index == 0, request.hasAllEvents { reports[0].events = events.log(isComplete: true) }
            if index == 0, request.hasClients {
                reports[0].seenClients = isOperator ? metrics.certificates.seenClients : nil
                reports[0].hidesNames = !isOperator
            }
            if !seesNames { reports[index].hideKeys(metrics.quotas.alias) }
            if !isOperator { reports[index].hideAccessEvents() }
        }
        return reports
    }

    func bundle() -> MemberBundle {
        .with {
            $0.settings = shownSettings
            $0.events = sink.recentEvents.lines
            $0.metrics = String(decoding: metrics.exposition(), as: UTF8.self)
        }
    }

    /// Also requests a restart check, whose result appears in a later report.
    func report() -> MemberReport {
        var report = MemberReport(id: identity.member.rawValue, clusterID: identity.clusterID)
        report.release = Product.version
        report.config = followed.withLock { $0.report }
        report.events = events.log()
        report.incarnationDigest = status.replica.incarnation == 0 ? 0 : digest(of: "")
        report.time = WallClock.nanosecondsSince1970 / 1_000_000
        report.uptimeSeconds = Int64(MonotonicClock.now.since(began) / 1000)
        report.recentError = sink.recentError ?? ""
        report.memoryLimitBytes = Int64(memory?.budget.limitBytes ?? 0)
        for (shortage, limit) in memory?.shortages.recent ?? [] { report.add(shortage, at: limit) }
        report.space = space.report
        report.ca = metrics.certificates.caReport
        report.expiringClients = metrics.certificates.expiringClients
        report.orphanedClients = metrics.certificates.orphanedClients
        report.restart = restartChecker.request()
        report.quotas = metrics.quotas.report
        report.standby = standbyReport
        addStatus(to: &report)
        addSettings(to: &report)
        addClients(to: &report)
        state.withLock { add($0, to: &report) }
        return report
    }

    /// Reads the trusted CAs again, because they can change without a restart.
    func trust(in record: StandbyRecord) -> RelayState.SourceTrust {
        let authorities = clientFilter.authorities(in: record)
        guard !authorities.isEmpty else { return .none }
        let trusted = readableCertificates(in: configuration.trustedCAFile).map(\.keyDigest)
        return trusted.contains(where: authorities.contains)
            ? clientFilter.trust(in: record) : .none
    }

    private var standbyReport: StandbyReport {
        let followed = followed.withLock { $0 }
        let source = followed.configuration.standby
        let users = status.published.authMark
        var report = metrics.standby.report
        report.isConfigured = source.isOn
        report.relay?.misconfiguration = followed.relayMisconfiguration ?? ""
        report.relay?.verifiesCertificates = configuration.requiresClientCertificate
        if report.record.phase.hasSourceData {
            report.relay?.sourceTrust = trust(in: report.record)
        }
        report.relay?.target = .with {
            $0.endpoints = source.endpoints.map(\.description)
            $0.requestBytesMax = Int64(configuration.requestBytesMax)
            $0.operationsMax = Int64(configuration.maxTxnOps)
            $0.hasTLSFiles = !source.caFile.isEmpty || !source.certFile.isEmpty
            guard users.isEnabled else { return }
            $0.isLoginUnchecked = followed.login.users != users
            $0.loginProblem = followed.login.problem
            $0.loginNeedsTLS = source.user.isEmpty
        }
        return report
    }

    private func addStatus(to report: inout MemberReport) {
        report.term = status.raft.term.rawValue
        report.leader = status.raft.leader?.rawValue ?? 0
        report.lastTerm = status.raft.last.term.rawValue
        report.lastIndex = status.raft.last.index.rawValue
        report.committed = status.raft.committed.rawValue
        report.applied = status.published.applied.rawValue
        let membership = status.raft.membership
        report.voters = membership.voters.map(\.idText)
        report.outgoingVoters = membership.outgoing.map(\.idText)
        report.revision = status.published.revision
        report.compactedRevision = max(0, status.published.compactedRevision)
        report.lastCompaction = Int64(metrics.mvcc.compactionLastSeconds.value)
        report.databaseBytes = status.published.totalBytes
        report.bytesInUse = status.published.bytesInUse
        report.desiredSize = Int64(status.members.desiredSize)
        report.diskWaitMilliseconds = Int64(
            status.saves.oldestSave.map(MonotonicClock.now.since) ?? 0)
        for (kind, name) in [(AlarmType.noSpace, "NOSPACE"), (AlarmType.corrupt, "CORRUPT")]
        where status.published.alarmKinds & 1 << UInt8(kind.rawValue) != 0 {
            report.alarms.append(name)
        }
        let health = status.health
        report.state = health.state
        report.set(.turnsClientsAway, if: health.turnsClientsAway)
        report.set(.diskFull, if: status.resources.isDiskFull)
        report.set(.corrupt, if: status.corruption.hasLocalCorruption)
        report.set(.stalled, if: status.appends.isStalled)
        report.set(.hung, if: status.threads.hungLoop != nil)
        report.set(.receivingSnapshot, if: metrics.peers.isReceivingSnapshot)
        let lackedSpaceAt = metrics.peers.lackedSnapshotSpaceAt.withLock { $0 }
        report.set(.lacksSnapshotSpace, if: lackedSpaceAt == status.published.applied)
    }

    private func addSettings(to report: inout MemberReport) {
        let configuration = followed.withLock { $0.configuration }
        report.dataDirectory = dataDirectory
        report.supervisor = supervisor
        report.advertisedURLs = configuration.initialAdvertisePeerURLs.map(\.description)
        report.quotaBytes = configuration.quotaBackendBytes ?? 0
        report.heartbeatMilliseconds = Int64(configuration.heartbeatIntervalMilliseconds)
        report.electionMilliseconds = Int64(configuration.electionTimeoutMilliseconds)
        report.failoverMilliseconds = Int64(configuration.failoverTimeoutMilliseconds)
        if let backup = metrics.backup, !configuration.backup.directory.isEmpty {
            report.backupIntervalSeconds = max(1, configuration.backup.interval.components.seconds)
            report.backupRequests = UInt64(backup.servedRequests.value)
        }
        report.set(.hasFixedFailoverTimeout, if: !configuration.isFailoverAdaptive)
        report.set(.failsOverFast, if: configuration.fastFailover && configuration.preVote)
        report.set(
            .compactsAutomatically,
            if: configuration.autoCompaction != .off || status.published.access != .readWrite)
        report.set(.hasManualMembership, if: !configuration.allowsAutomaticJoin)
        report.leaderPriority = configuration.leaderPriority
        report.failureDomain = configuration.failureDomain
        report.set(.movesVotes, if: configuration.voting != .fixed)
        report.set(.neverVotes, if: configuration.voting == .never)
        report.set(.skipsFsync, if: configuration.unsafeNoFsync)
    }

    private func addClients(to report: inout MemberReport) {
        let statistics = activity.statistics
        guard let busiest = statistics.clients.max(by: { $0.value[0] < $1.value[0] }) else {
            return
        }
        let total = statistics.clients.values.reduce(0.0) { $0 + Double($1[0]) }
        report.requestsPerSecond = Int64(total / statistics.seconds)
        report.busiestPerSecond = Int64(Double(busiest.value[0]) / statistics.seconds)
        report.busiestClient = digest(of: "\(busiest.key.address) \(busiest.key.user)")
    }

    private func add(_ state: State, to report: inout MemberReport) {
        report.members = state.peers.members
        report.leaderChanges = state.peers.leaderChanges
        report.links = state.peers.links.map { link, address in
            var link = link
            link.isHalfOpen = !link.isConnected && state.halfOpenHosts.contains(address)
            return link
        }
        report.certificates = state.certificates
        report.fileError = state.fileError ?? ""
        report.earlierCommitted = state.history.sample(secondsAgo: 5).committed
        let fsync = state.history.fsyncSeconds(until: metrics.disk.walFsyncSeconds.total)
        report.fsyncMicroseconds = Int64((fsync * 1e6).rounded(.up))
        report.lastBackup = max(state.snapshots.time, Int64(metrics.backup?.lastSeconds.value ?? 0))
        addArchive(to: &report)
        if let entry = state.refusedEntry {
            report.set(
                .refusesBatch,
                if: entry.term == status.raft.term && entry.index > status.published.applied)
        }
        report.set(.backupFailing, if: state.backups.isFailing)
        report.set(.uploadFailing, if: state.uploads.isFailing)
        report.set(.backsUpAsFollower, if: configuration.backup.source == .member)
        let refused = state.history.sample(secondsAgo: 60).refusedConnections
        report.set(.atConnectionLimit, if: metrics.network.connectionsRefused.value > refused)
    }

    private func addArchive(to report: inout MemberReport) {
        let backup = backup
        report.set(.archives, if: backup.isContinuous)
        let lacksFlags = metrics.archive.monitor.withLock { $0.lacksFlags }
        report.set(.lacksArchiveFlags, if: lacksFlags && report.config?.failure.isEmpty != false)
        report.archive = metrics.archive.progress
        guard let progress = report.archive else { return }
        let lag = Int64(clamping: progress.lagMilliseconds / 1000)
        // Prefer the RPO reported with the archive: a member without the backup flags knows only the default.
        let rpo =
            progress.rpoMilliseconds > 0
            ? Int64(progress.rpoMilliseconds / 1000) : backup.rpo.components.seconds
        if metrics.backup == nil { report.lastBackup = WallClock.secondsSince1970 - lag }
        report.set(.archiveLags, if: lag > rpo + Self.archiveGraceSeconds)
    }

    /// The archive progress to send to peers each second; nil unless this member is the leader or the archive's writer.
    var archiveReport: MemberReport? {
        let progress = metrics.archive.progress ?? .empty
        guard status.raft.leader == identity.member || progress.writer == identity.member.rawValue
        else {
            return nil
        }
        return MemberReport(id: identity.member.rawValue, archive: progress)
    }

    /// Records the archive progress that a peer reported.
    func note(_ progress: ArchiveProgress, of member: MemberID) {
        metrics.archive.monitor.withLock {
            $0.receive(progress, from: member, now: MonotonicClock.now)
        }
    }

    /// A hash of `text` keyed with the incarnation, so that all members agree on it but outsiders cannot guess the
    /// text.
    func digest(of text: String) -> UInt64 {
        let hash = SHA256.of(Array("\(status.replica.incarnation) \(text)".utf8))
        return hash.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}

extension Histogram {
    var total: LoadHistory.Total {
        let now = snapshot()
        return LoadHistory.Total(count: Double(now.cumulative.last ?? 0), seconds: now.sum)
    }
}
