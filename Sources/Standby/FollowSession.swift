// FollowSession.swift: follows one member of the source, from the proof of its history until a failure.
// Belongs here: probes, events and recurring checks. Never here: reconnecting, and phases (SourceFollower.swift).

internal import Etcd
internal import Member
internal import Settings
internal import Storage

/// A source member that is known to continue the standby's history.
final class FollowSession: UrgentWork {
    /// The source had `revision` at some time after `sent`, which is after barrier `barrier` was requested.
    private typealias Probe = (sent: Tick, revision: Int64, barrier: UInt64)

    private static let probesMax = 64
    /// How long the watch may owe events; each stall in a row doubles it, in case a large revision takes that long.
    private static let stallMilliseconds: (relaying: UInt64, other: UInt64) = (2500, 5000)
    /// How often in a row the recurring checks may fail before another member is tried.
    private static let checkFailuresMax = 3

    let store: StandbyStore
    let source: SourceClient
    let comparison: Comparison
    let started: Tick
    let leases: LeaseMirror
    let users: UserMirror
    /// When the last change arrived, or when the session began.
    private(set) var lastChange: Tick
    private let clusterID: UInt64
    private let events: EventStream
    private var members = Schedule(milliseconds: 5000, pauseFactor: 50)
    /// The probes whose revisions have not been applied yet, oldest first.
    private var probes: [Probe] = []
    private var hasProbed = false
    private var statuses = Schedule(milliseconds: 10_000, pauseFactor: 0)
    private var checkBackoff = Backoff()
    /// Why the recurring checks have last failed; nil if they have succeeded since.
    private(set) var checkFailure: StandbyFailure?
    private lazy var quotaInMetrics = store.host.readQuota(at: source.endpoint)
    /// Since when the watch has owed events without sending a response.
    private var stalledSince: Tick?
    #if SIMULATION
        private var isReceiving = false
    #endif

    var now: Tick { store.host.now }

    /// Records that the standby follows the source.
    init(
        store: StandbyStore, source: SourceClient, events: EventStream,
        at header: ResponseHeader,
        comparison: Comparison
    ) throws(StandbyFailure) {
        self.store = store
        self.source = source
        self.events = events
        self.comparison = comparison
        clusterID = header.clusterID
        started = store.host.now
        lastChange = store.host.now
        leases = LeaseMirror(store: store, source: source)
        users = UserMirror(store: store, source: source)
        try store.follow(header)
        store.urgentWork = self
    }

    /// Does the work that is due, and applies the events that arrive within a moment.
    ///
    /// While the standby relays, a failed check is repeated later, because a reconnection would delay the clients.
    func step() throws(StandbyFailure) {
        guard now >= checkBackoff.nextAttempt else { return try receive(within: .max) }
        do throws(StandbyFailure) {
            try runChecks()
            checkBackoff = Backoff()
            checkFailure = nil
        } catch {
            guard store.record.relays, error.isTransient,
                checkBackoff.failureCount < Self.checkFailuresMax
            else { throw error }
            checkBackoff.failed(
                at: now, cost: exchange(&store.cost, with: SourceCost()), endpointCount: 1)
            checkFailure = error
        }
    }

    private func runChecks() throws(StandbyFailure) {
        // Users come first, because they can reveal a restore that has changed no key.
        if users.isDue(at: now) { try users.synchronize(confirms: false) }
        try source.revokeWitnessIfObsolete()
        try leases.readUnread()
        if leases.schedule.isDue(at: now) { try leases.synchronize() }
        if store.options.settings.discoversMembers, members.isDue(at: now) {
            let start = now
            try source.discoverMembers()
            members.ran(for: now.since(start), until: now)
        }
        if store.record.relays, statuses.isDue(at: now) { try readStatus() }
        comparison.startIfDue()
        let wasComparing = comparison.isRunning
        try advance()
        try attribute()
        guard wasComparing, !comparison.isRunning else { return }
        try users.synchronize(confirms: true)
        try leases.synchronize(readsAll: true)
    }

    private func readStatus() throws(StandbyFailure) {
        let status: StatusResponse = try source.call(.status)
        if status.raftIndex > store.record.sourceIndex {
            try store.apply(.sourceIndex(status.raftIndex))
        }
        statuses.ran(for: 0, until: now)
        if quota(in: status) != .pending { store.progress.sourceQuota = quota(in: status) }
    }

    /// etcd reports its quota in Status from 3.6 on.
    func quota(in status: StatusResponse) -> SourceQuota {
        status.dbSizeQuota > 0 ? .bytes(status.dbSizeQuota) : quotaInMetrics()
    }

    /// Applies events during all other work, if relayed writes wait for them.
    func keepUp() throws(StandbyFailure) -> Bool {
        #if SIMULATION
            if StandbyBug.eventsWaitForCalls.isPlanted, !isReceiving { return false }
        #endif
        guard store.record.relays else { return false }
        return try applyEvents()
    }

    /// Applies the events that arrive within a moment, and compares a page if one is due.
    func advance(isPaced: Bool = true) throws(StandbyFailure) {
        try receive(within: isPaced ? comparison.pauseMilliseconds ?? .max : 0)
        guard !isPaced || comparison.pauseMilliseconds == 0 else { return }
        // After a compaction, the page is compared at a later revision.
        _ = try comparison.comparePage(with: source)
    }

    /// Applies events until the standby has the revision that the source has now, and returns its header.
    func catchUp() throws(StandbyFailure) -> ResponseHeader {
        var header = try probe()
        while store.revision < header.revision { try receive(within: .max) }
        header.revision = store.revision
        return header
    }

    /// Applies the events that have arrived, or else waits a moment for some.
    func receive(within milliseconds: UInt64) throws(StandbyFailure) {
        try store.reload()
        if source.heartbeat.isRefused || !hasProbed { try probe() }
        // While the standby relays, every wait applies events.
        if !store.record.relays, try applyEvents() { return }
        #if SIMULATION
            isReceiving = true
            defer { isReceiving = false }
        #endif
        try store.wait(milliseconds: milliseconds)
    }

    /// Returns whether there were any; while the standby relays, this never waits for the source.
    private func applyEvents() throws(StandbyFailure) -> Bool {
        try source.poll()
        if let (probe, header) = source.heartbeat.response.take() { try note(header, for: probe) }
        let responseCount = events.responseCount
        // A snapshot may have supplied the watch's first revisions.
        let changes = try events.next(bytes: store.commandBytes).filter {
            $0.record.revision.main > store.revision
        }
        stalledSince =
            probes.isEmpty || !changes.isEmpty || events.responseCount > responseCount
            ? nil : stalledSince ?? now
        let limit =
            store.record.relays ? Self.stallMilliseconds.relaying : Self.stallMilliseconds.other
        guard now.since(stalledSince ?? now) < limit << min(store.stallCount, 6) else {
            store.stallCount += 1
            // grpc-proxy sends all watches to one member, even if that has no leader.
            if store.stallCount > (store.record.relays ? 2 : 1) { store.needsSnapshot = true }
            throw .failed(
                "the watch sends nothing after revision \(store.revision), although the source has more"
            )
        }
        guard let last = changes.last?.record.revision.main else {
            return events.responseCount > responseCount
        }
        lastChange = now
        store.stallCount = 0
        try leases.note(changes)
        // A forced promotion should find the right TTL for every key, unless clients wait for that.
        if !store.record.relays { try leases.readUnread() }
        try store.apply(changes, timedFrom: firstTimedRevision(through: last))
        try settleProbes()
        return true
    }

    /// Events get the time of their arrival only if they were written just before it.
    ///
    /// The revision that ends a catch-up gets one too, so that later times resolve to it. Earlier times stay
    /// ambiguous, provided that the revision before it has no time.
    private func firstTimedRevision(through last: Int64) -> Int64 {
        if let current = store.progress.currentAt,
            now.since(current) <= ClockReading.toleranceMilliseconds
        {
            return store.revision + 1
        }
        return last >= store.progress.sourceRevision && last > store.revision + 1 ? last : .max
    }

    @discardableResult
    private func probe() throws(StandbyFailure) -> ResponseHeader {
        let probe = Heartbeat.Probe(store)
        let header = try source.header()
        source.heartbeat.isRefused = false
        try note(header, for: probe)
        return header
    }

    private func note(_ header: ResponseHeader, for probe: Heartbeat.Probe) throws(StandbyFailure) {
        guard header.clusterID == clusterID else {
            throw .failed("the endpoint now leads to another cluster")
        }
        try store.require(probe.revision, in: header)
        // A blocking probe and a heartbeat may overtake each other.
        guard probe.sent >= probes.last?.sent ?? store.progress.currentAt ?? probe.sent else {
            return
        }
        try store.follow(header)
        if probes.count == Self.probesMax { probes.removeLast() }
        probes.append((probe.sent, header.revision, probe.barrier))
        hasProbed = true
        store.progress.sourceRevision = header.revision
        #if SIMULATION
            if StandbyBug.barrierPassedEarly.isPlanted {
                try store.apply(.passBarrier(probe.barrier))
            }
        #endif
        try settleProbes()
    }

    private func settleProbes() throws(StandbyFailure) {
        guard let index = probes.lastIndex(where: { $0.revision <= store.revision }) else { return }
        let reached = probes[index]
        probes.removeFirst(index + 1)
        store.progress.currentAt = reached.sent
        if reached.barrier > store.record.passedBarrier {
            try store.apply(.passBarrier(reached.barrier))
        }
    }
}
