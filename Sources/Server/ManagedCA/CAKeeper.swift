// CAKeeper.swift: keeps a member's certificates current, and its files in step with the cluster's `CARecord`.
// Belongs here: the thread, fetching keys, and reporting. Never here: the record's rules (CARecord+Rules.swift),
// clients' requests (CAKeeper+Requests.swift), hosts with a token (JoinService.swift).
// Renewal needs neither a quorum nor another member, so it also works after the whole cluster was off.

internal import Diagnostics
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Offline
internal import Raft
internal import Settings
internal import Storage
internal import Synchronization
internal import Transport

final class CAKeeper: Sendable {
    /// What other threads may read without waiting for the disk.
    struct View {
        var record = CARecord.empty
        /// Those keys of the record's CAs that this member has, in PEM.
        var keys = ""
    }

    /// The thread's own state.
    private struct Progress {
        var members: [WireMember] = []
        var stored: CARecord?
        /// What this host has, and from when on new connections use it; nil after a failure.
        var own: (host: CARecord.Host, since: Tick)?
        /// In seconds since 1970.
        var nextRenewal = Int64.min
        var nextCheck = Tick(milliseconds: 0)
        var lastRequest: (request: CARequest, time: Tick)?
        var failure = ""
    }

    let folder: CAFolder
    let view = Mutex(View())
    /// Held while the folder changes.
    let folderLock = Monitor()
    let logger: Logger
    private let configuration: Configuration
    private let records: ClusterRecords
    private let inbox: ReplicaInbox
    private let client: BootstrapClient
    private let metrics: CertificateMetrics
    let worker = Worker("certificates")

    /// The pause while the cluster has yet to learn something from this member.
    private static let pendingMilliseconds: UInt64 = 500
    /// The longest pause, because renewals follow the wall clock, which can step.
    private static let pauseSecondsMax: Int64 = 5
    /// How long a listener may go on using the files that it has loaded.
    private static let reloadMilliseconds: UInt64 = 1500
    private static let retryMilliseconds: UInt64 = 3000
    /// How often the files are checked if nothing has changed, in case one was deleted.
    private static let checkMilliseconds: UInt64 = 60_000

    /// Nil unless the member manages a CA.
    init?(
        configuration: Configuration, records: ClusterRecords, inbox: ReplicaInbox,
        client: BootstrapClient, metrics: CertificateMetrics, logger: Logger
    ) {
        guard let folder = CAFolder(of: configuration) else { return nil }
        var quiet = client
        quiet.failureLevel = .debug
        quiet.stopping = worker.stopping
        self.folder = folder
        self.configuration = configuration
        self.records = records
        self.inbox = inbox
        self.client = quiet
        self.metrics = metrics
        self.logger = logger
        metrics.ca.withLock { $0 = .empty }
        // Hosts are checked against the copy until the thread has read the database.
        if case .success(let copy) = Result(catching: folder.record) {
            view.withLock { $0.record = copy }
        }
    }

    /// Renews the certificates before they are loaded; the thread reports a failure later.
    static func renewAtStart(_ configuration: Configuration, _ logger: Logger) {
        do throws(CommandError) {
            _ = try renew(configuration, logger)
        } catch {
            logger.warning("cannot renew the certificates", metadata: ["error": "\(error)"])
        }
    }

    /// Returns when the next renewal is due.
    private static func renew(_ configuration: Configuration, _ logger: Logger)
        throws(CommandError) -> Int64
    {
        let urls = configuration.advertiseClientURLs + configuration.initialAdvertisePeerURLs
        let hosts = urls.filter { $0.scheme == .https }.map(\.certificateHost)
        let result = try CAFolder(of: configuration)?.renew(name: configuration.name, hosts: hosts)
        for file in result?.files ?? [] {
            logger.info("renewed a certificate", metadata: ["file": "\(file)"])
        }
        return result?.next ?? .max
    }

    func start() {
        worker.start { [self] in
            var progress = Progress()
            while worker.wait(milliseconds: step(&progress)) {}
        }
    }

    func stop() { worker.stop() }

    /// Returns the milliseconds until the next step.
    private func step(_ progress: inout Progress) -> UInt64 {
        let hasChanged = read(&progress)
        let now = MonotonicClock.now
        let isRenewalDue =
            progress.failure.isEmpty && WallClock.secondsSince1970 >= progress.nextRenewal
        if hasChanged || isRenewalDue || now >= progress.nextCheck { updateFiles(&progress) }
        let record = view.withLock { $0.record }
        let request = request(for: record, progress)
        if let request, inbox.status.raft.leader != nil,
            progress.lastRequest.map({
                $0.request != request || now.since($0.time) >= Self.retryMilliseconds
            })
                ?? true
        {
            progress.lastRequest = (request, now)
            inbox.submit(.ca(request))
        }
        let report = CAReport.with {
            $0.failure = progress.failure
            $0.generation = record.generation
            $0.phase = record.phase
            let names = progress.members.map(\.hostName)
            $0.exposedTo = record.exposed(members: names)
            $0.awaited = record.awaited(members: names)
        }
        metrics.ca.withLock { $0 = report }
        guard request == nil, progress.own?.since ?? now <= now else {
            return Self.pendingMilliseconds
        }
        let second = WallClock.secondsSince1970
        let renewal = progress.failure.isEmpty ? progress.nextRenewal : .max
        let seconds = min(max(renewal, second + 1) - second, Self.pauseSecondsMax)
        return min(UInt64(seconds) * 1000, progress.nextCheck.since(MonotonicClock.now))
    }

    /// Reads the record and the members; returns whether they have changed.
    private func read(_ progress: inout Progress) -> Bool {
        guard let state = records.current else { return false }
        let hasChanged = progress.stored != state.ca || progress.members != state.members
        progress.stored = state.ca
        progress.members = state.members
        return hasChanged
    }

    private func updateFiles(_ progress: inout Progress) {
        var failure = ""
        do throws(CommandError) {
            let own = try followAndRenew(&progress)
            if own != progress.own?.host {
                progress.own = (
                    own, MonotonicClock.now.advanced(milliseconds: Self.reloadMilliseconds)
                )
            }
        } catch {
            failure = "\(error)"
            progress.own = nil
            if failure != progress.failure, !worker.stopping.isTriggered {
                logger.warning(
                    "cannot maintain the certificates", metadata: ["error": "\(failure)"])
            }
        }
        progress.failure = failure
        progress.nextCheck = MonotonicClock.now.advanced(
            milliseconds: failure.isEmpty ? Self.checkMilliseconds : Self.retryMilliseconds)
    }

    /// Returns what this host has afterward.
    private func followAndRenew(_ progress: inout Progress) throws(CommandError) -> CARecord.Host {
        let record = try withFolder { () throws(CommandError) in
            let copy = try folder.record()
            // A member that catches up passes through records that are older than its copy.
            guard let stored = progress.stored, !stored.isEmpty, !stored.accepts(seed: copy),
                stored.timeline != copy.timeline || stored.generation >= copy.generation
            else {
                try folder.follow(copy)
                return copy
            }
            try folder.follow(stored)
            if !progress.members.isEmpty { try folder.store(progress.members) }
            return stored
        }
        let pins = record.authorities.map(\.pin)
        var keys = try folder.caKeys().filter { pins.contains($0.publicKey.pin) }
        view.withLock { $0 = View(record: record, keys: keys.map(\.pem).joined()) }
        try client.askOthers(
            among: progress.members.filter { $0.name != configuration.name }, .caKeysRequest, [],
            until: { keys.count >= pins.count }
        ) { (response) throws(CommandError) in
            let pem = String(decoding: response, as: UTF8.self)
            try withFolder { () throws(CommandError) in try folder.add(keys: pem, among: pins) }
            keys = try folder.caKeys().filter { pins.contains($0.publicKey.pin) }
            view.withLock { $0.keys = keys.map(\.pem).joined() }
        }
        progress.nextRenewal = try withFolder { () throws(CommandError) in
            try Self.renew(configuration, logger)
        }
        let pin = try folder.key(of: .member).publicKey.pin
        guard record.hosts.contains(where: { $0.pin == pin }) else {
            throw .refused(
                "the cluster has not recorded this host's key: replace it with \"martlet join\"")
        }
        guard keys.count == pins.count else {
            throw .refused("no member has sent the new CA's key yet")
        }
        return .with {
            $0.name = configuration.name
            $0.pin = pin
            $0.holds = pins
            $0.issuer = record.memberIssuer?.pin ?? ""
        }
    }

    /// What the cluster has to learn from this member; nil if nothing.
    private func request(for record: CARecord, _ progress: Progress) -> CARequest? {
        guard let stored = progress.stored else { return nil }
        if stored.accepts(seed: record) {
            return .with {
                $0.action = .seed
                $0.record = record.withoutTokens
            }
        }
        guard let (host, since) = progress.own, MonotonicClock.now >= since, stored == record,
            !stored.hosts.contains(host)
        else { return nil }
        return .with {
            $0.action = .acknowledge
            $0.host = host
        }
    }

    func withFolder<Result>(_ body: () throws(CommandError) -> Result) throws(CommandError)
        -> Result
    {
        folderLock.lock()
        defer { folderLock.unlock() }
        return try body()
    }
}
