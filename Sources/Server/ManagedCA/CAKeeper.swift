// CAKeeper.swift: keeps a member's certificates current, and its files in step with the cluster's `CARecord`.
// Belongs here: the thread, fetching keys, and reporting. Never here: the record's rules (CARecord+Rules.swift),
// clients' requests (CAKeeper+Requests.swift), hosts with a token (JoinService.swift).
// Renewal needs neither a quorum nor another member, so it also works after the whole cluster was off.

internal import Calls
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
        /// This member's own key in PEM, and the text of its endorsements, to which it adds that of a new host.
        var ownKey = ""
        var endorsements = ""
    }

    /// The thread's own state.
    private struct Progress {
        var members: [WireMember] = []
        var stored: CARecord?
        var hasUsers = false
        /// What this host has, and from when on new connections use it; nil after a failure.
        var own: (host: CARecord.Host, since: Tick)?
        /// In seconds since 1970.
        var nextRenewal = Int64.min
        var nextCheck = Tick(milliseconds: 0)
        /// The members to which this one has connected again during the last phase of a rotation.
        var relinked: [UInt64] = []
        var lastRequest: (request: CARequest, term: Term, time: Tick, pause: UInt64)?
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
    private weak let peers: PeerNetwork?
    private let metrics: CertificateMetrics
    private let instance = UInt64.random(in: 1 ... .max)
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
        client: BootstrapClient, peers: PeerNetwork, metrics: CertificateMetrics, logger: Logger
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
        self.peers = peers
        self.metrics = metrics
        self.logger = logger
        metrics.ca.withLock { [instance] in
            $0 = .with {
                $0.managesKeys = true
                $0.instance = instance
            }
        }
        metrics.peers.withLock { $0 = client.tls?.dialers }
        // Hosts are checked against the copy until the thread has read the database.
        if case .success(let copy) = Result(catching: folder.record) {
            view.withLock { $0.record = copy }
        }
        var progress = Progress()
        _ = read(&progress)
        enforce(progress)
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
        let hasChanged = read(&progress) || nextDeadline <= WallClock.secondsSince1970
        // A disk that cannot be written must not delay a lock-out.
        if hasChanged { enforce(progress) }
        let now = MonotonicClock.now
        let isRenewalDue =
            progress.failure.isEmpty && WallClock.secondsSince1970 >= progress.nextRenewal
        if hasChanged || isRenewalDue || now >= progress.nextCheck { updateFiles(&progress) }
        let record = view.withLock { $0.record }
        let hasNewLinks = replaceLinks(record, &progress)
        let request = request(for: record, progress, mayAcknowledge: hasNewLinks)
        if let request { submit(request, &progress) } else { progress.lastRequest = nil }
        publish(record, progress)
        guard request == nil, progress.own?.since ?? now <= now else {
            return Self.pendingMilliseconds
        }
        let second = WallClock.secondsSince1970
        let renewal = min(progress.failure.isEmpty ? progress.nextRenewal : .max, nextDeadline)
        let seconds = min(max(renewal, second + 1) - second, Self.pauseSecondsMax)
        return min(UInt64(seconds) * 1000, progress.nextCheck.since(MonotonicClock.now))
    }

    /// When the next overlap ends, in seconds since 1970.
    private var nextDeadline: Int64 {
        view.withLock { $0.record }.withdrawn.filter { $0.deadline > 0 && !$0.isLockedOut }
            .map(\.deadline).min() ?? .max
    }

    private func publish(_ record: CARecord, _ progress: Progress) {
        let report = CAReport.with {
            $0.failure = progress.failure
            $0.managesKeys = true
            $0.instance = instance
            $0.refusesKeys = !record.refusedKeys(hasUsers: progress.hasUsers).isEmpty
            $0.isPrepared = record.isPreparedForRotation
            $0.generation = record.generation
            $0.phase = record.phase
            let names = progress.members.map(\.hostName)
            $0.exposedTo = record.exposed(members: names)
            $0.awaited = record.awaited(members: names)
            $0.listing = record.listing
            $0.absentHosts = record.absentHosts(members: names)
            $0.unboundedKeys = record.unboundedWithdrawals(
                hasUsers: progress.hasUsers, now: WallClock.secondsSince1970
            ).prefix(10).map { String($0.pin.prefix(CARecord.shownPinLength)) }
            $0.lacksRevocations = record.guests.contains { $0.revocations == nil }
        }
        metrics.ca.withLock { $0 = report }
    }

    /// Replaces this member's peer connections before a rotation ends and closes those of the old CA.
    ///
    /// A follower takes a closed connection for its leader's failure, and two that do so together hold an election.
    /// So the hosts take turns, and each replaces the connections to one peer at a time.
    ///
    /// - Returns: whether no connection is left to replace.
    private func replaceLinks(_ record: CARecord, _ progress: inout Progress) -> Bool {
        guard record.phase == .switching, progress.stored?.phase == .switching,
            let (own, since) = progress.own, record.host(withKey: own.pin)?.issuer != own.issuer
        else {
            progress.relinked = []
            return true
        }
        let now = MonotonicClock.now
        guard now >= since, record.nextToSwitch?.has(key: own.pin) == true else { return false }
        guard
            let peer = progress.members.first(where: {
                $0.name != configuration.name && !progress.relinked.contains($0.id)
            })
        else { return true }
        peers?.replaceLinks(to: MemberID(peer.id))
        progress.relinked.append(peer.id)
        progress.own?.since = now.advanced(milliseconds: Self.pendingMilliseconds)
        return false
    }

    /// Retries a request with backoff, because a leader of an older release may ignore it permanently.
    private func submit(_ request: CARequest, _ progress: inout Progress) {
        guard inbox.status.raft.leader != nil else { return }
        let now = MonotonicClock.now
        var pause = Self.retryMilliseconds
        let term = inbox.status.raft.term
        if let last = progress.lastRequest, last.request == request, last.term == term {
            guard now.since(last.time) >= last.pause else { return }
            pause = min(last.pause + last.pause / 2, Self.checkMilliseconds)
        }
        progress.lastRequest = (request, term, now, pause)
        var request = request
        request.now = WallClock.secondsSince1970
        inbox.submit(.ca(request))
    }

    /// Reads the record and the members; returns whether they have changed.
    private func read(_ progress: inout Progress) -> Bool {
        guard let state = records.current else { return false }
        let hasChanged =
            progress.stored != state.ca || progress.members != state.members
            || progress.hasUsers != state.hasUsers
        progress.hasUsers = state.hasUsers
        progress.stored = state.ca
        progress.members = state.members
        return hasChanged
    }

    private func updateFiles(_ progress: inout Progress) {
        var failure = ""
        do throws(CommandError) {
            let own = try followAndRenew(&progress)
            var since = MonotonicClock.now.advanced(milliseconds: Self.reloadMilliseconds)
            if let (former, time) = progress.own,
                (former.pin, former.holds, former.issuer) == (own.pin, own.holds, own.issuer)
            {
                since = time
            }
            progress.own = (own, since)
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

    /// The newer one of the cluster's record and this host's copy, with the withdrawals and removals of both.
    private func newest(_ progress: Progress, copy: CARecord) -> CARecord {
        let now = WallClock.secondsSince1970
        var newer = copy
        if let stored = progress.stored, !stored.isEmpty {
            // A member that catches up passes through records that are older than its copy.
            let isOutdated =
                stored.accepts(seed: copy)
                || stored.timeline == copy.timeline && stored.generation < copy.generation
            newer = isOutdated ? copy : stored
            newer.keep(
                from: isOutdated ? stored : copy, members: progress.members.map(\.hostName),
                now: now)
        }
        return newer
    }

    /// Applies the newest record to new and to open connections.
    private func enforce(_ progress: Progress) {
        var record = newest(progress, copy: view.withLock { $0.record })
        // An overlap also ends without a quorum, but only for as long as this member's clock says so.
        record.endOverlaps(now: WallClock.secondsSince1970)
        let policy = folder.policy(of: record, hasUsers: progress.hasUsers)
        client.tls?.dialers?.enforce(policy)
        for entry in metrics.clients.enforce(policy) {
            logger.info(
                "closed the connections of a key that is no longer accepted",
                metadata: ["name": "\(entry.name)", "address": "\(entry.host)"])
        }
    }

    /// Returns what this host has afterward.
    private func followAndRenew(_ progress: inout Progress) throws(CommandError) -> CARecord.Host {
        let record = try withFolder { () throws(CommandError) in
            let copy = try folder.record()
            let record = newest(progress, copy: copy)
            try folder.follow(record)
            let isCurrent =
                record.timeline == progress.stored?.timeline
                && record.generation == progress.stored?.generation
            if isCurrent, !progress.members.isEmpty { try folder.store(progress.members) }
            return record
        }
        let pins = record.authorities.map(\.pin)
        var keys = try folder.caKeys().filter { pins.contains($0.publicKey.pin) }
        view.withLock {
            $0.record = record
            $0.keys = keys.map(\.pem).joined()
        }
        try client.askOthers(
            among: progress.members.filter { $0.name != configuration.name }, .caKeysRequest, [],
            until: { keys.count >= pins.count }
        ) { (response) throws(CommandError) in
            let pem = String(decoding: response, as: UTF8.self)
            try withFolder { () throws(CommandError) in try folder.add(keys: pem, among: pins) }
            keys = try folder.caKeys().filter { pins.contains($0.publicKey.pin) }
            view.withLock { $0.keys = keys.map(\.pem).joined() }
        }
        let own = try withFolder { () throws(CommandError) in
            // A new key would be useless without the CA's key, which signs its certificate.
            _ = try ManagedCA(record.memberIssuer, in: folder)
            let own = try folder.replaceKeys(following: record)
            // The administrator's key may be new, and has to be admitted before its certificate appears.
            enforce(progress)
            let signer = (try folder.key(of: .member).pem, try folder.endorsements().text)
            view.withLock {
                $0.ownKey = signer.0
                $0.endorsements = signer.1
            }
            progress.nextRenewal = try Self.renew(configuration, logger)
            return own
        }
        guard let own else {
            throw .refused(
                "the cluster knows this member by another key, so a copy of its disk may be in use, or this disk "
                    + "is an old one: see \"Join again\" in ManagedCA.md")
        }
        guard keys.count == pins.count else {
            throw .refused("no member has sent the new CA's key yet")
        }
        return record.report(
            of: configuration.name, withKey: own.current, next: own.next,
            administrators: try folder.administrators())
    }

    /// What the cluster has to learn from this member; nil if nothing.
    private func request(for record: CARecord, _ progress: Progress, mayAcknowledge: Bool)
        -> CARequest?
    {
        guard let stored = progress.stored else { return nil }
        var acknowledgement: CARequest?
        if mayAcknowledge, let (host, since) = progress.own, MonotonicClock.now >= since,
            (stored.timeline, stored.generation) == (record.timeline, record.generation),
            stored.hosts(after: host) != stored.hosts || stored.listing == .unused
        {
            acknowledgement = .with {
                $0.action = .acknowledge
                $0.host = host
            }
            // A leader of 0.12.0 drops the administrators' keys, so repeating those must not hold up a seed.
            var older = host
            older.administrators = stored.host(withKey: host.pin)?.administrators ?? []
            if stored.hosts(after: older) != stored.hosts { return acknowledgement }
        }
        var record = record
        let leader = progress.members.first { $0.id == inbox.status.raft.leader?.rawValue }
        if leader?.name == configuration.name {
            record.endOverlaps(now: WallClock.secondsSince1970)
        }
        var merged = stored
        merged.keep(
            from: record, members: progress.members.map(\.hostName), now: WallClock.secondsSince1970
        )
        guard stored.accepts(seed: record) || merged != stored else { return acknowledgement }
        return .with {
            $0.action = .seed
            $0.record = record.withoutTokens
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
