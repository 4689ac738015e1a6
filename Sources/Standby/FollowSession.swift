// FollowSession.swift: follows one member of the source, from the proof of its history until a failure.
// Belongs here: probes, events and recurring checks. Never here: reconnecting, and phases (SourceFollower.swift).

internal import Etcd
internal import Member
internal import Settings
internal import Storage

/// A source member that is known to continue the standby's history.
final class FollowSession {
    /// The source had `revision` at some time after `sent`, which is after barrier `barrier` was requested.
    private typealias Probe = (sent: Tick, revision: Int64, barrier: UInt64)

    private static let probeMilliseconds: UInt64 = 500
    private static let probesMax = 64
    /// How long to wait for events before looking for barriers and tasks again.
    private static let pollMilliseconds: UInt64 = 20
    /// How long the watch may owe events; each stall in a row doubles it, in case a large revision takes that long.
    private static let stallMilliseconds: UInt64 = 5000

    let store: StandbyStore
    let source: SourceClient
    let comparison: Comparison
    let started: Tick
    let leases: LeaseMirror
    var users: UserMirror
    /// When the last change arrived, or when the session began.
    private(set) var lastChange: Tick
    private let clusterID: UInt64
    private let events: EventStream
    private var members = Schedule(milliseconds: 5000, pauseFactor: 50)
    /// The probes whose revisions have not been applied yet, oldest first.
    private var probes: [Probe] = []
    private var lastProbe: Probe?
    /// Since when the watch has owed events without sending a response.
    private var stalledSince: Tick?

    var now: Tick { store.host.now }

    /// Records that the standby follows the source.
    init(
        _ store: StandbyStore, _ source: SourceClient, _ events: EventStream,
        at header: ResponseHeader,
        _ comparison: Comparison
    ) throws(StandbyFailure) {
        (self.store, self.source, self.events, self.comparison) = (
            store, source, events, comparison
        )
        (clusterID, started, lastChange) = (header.clusterID, store.host.now, store.host.now)
        (leases, users) = (LeaseMirror(store, source), UserMirror(store, source))
        try store.follow(header)
    }

    /// Does the work that is due, and applies the events that arrive within a moment.
    func step() throws(StandbyFailure) {
        // Users come first, because they can reveal a restore that has changed no key.
        if users.isDue(at: now) { try users.synchronize(confirms: false, meanwhile: keepUp) }
        if leases.schedule.isDue(at: now) { try leases.synchronize() }
        if store.options.settings.discoversMembers, members.isDue(at: now) {
            let start = now
            try source.discoverMembers()
            members.ran(for: now.since(start), until: now)
        }
        comparison.startIfDue()
        let wasComparing = comparison.isRunning
        try advance()
        try attribute()
        guard wasComparing, !comparison.isRunning else { return }
        try users.synchronize(confirms: true, meanwhile: keepUp)
        try leases.synchronize(readsAll: true, meanwhile: keepUp)
    }

    /// Applies the events that have arrived during slow work, if relayed writes wait for them.
    func keepUp() throws(StandbyFailure) {
        if store.record.relays { try receive(within: 0) }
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

    func receive(within milliseconds: UInt64) throws(StandbyFailure) {
        try store.reload()
        try store.checkHoldDeadline()
        if lastProbe.map({
            now.since($0.sent) >= Self.probeMilliseconds || $0.barrier < store.record.barrier
        }) ?? true {
            try probe()
        }
        let responseCount = events.responseCount
        // A snapshot may have supplied the watch's first revisions.
        let changes = try events.next(
            within: min(milliseconds, Self.pollMilliseconds), bytes: store.commandBytes
        ).filter { $0.record.revision.main > store.revision }
        stalledSince =
            probes.isEmpty || !changes.isEmpty || events.responseCount > responseCount
            ? nil : stalledSince ?? now
        guard now.since(stalledSince ?? now) < Self.stallMilliseconds << min(store.stallCount, 6)
        else {
            store.stallCount += 1
            // grpc-proxy sends all watches to one member, even if that has no leader.
            if store.stallCount > 1 { store.needsSnapshot = true }
            throw .failed(
                "the watch sends nothing after revision \(store.revision), although the source has more"
            )
        }
        guard let last = changes.last?.record.revision.main else { return }
        (lastChange, store.stallCount) = (now, 0)
        try leases.addLeases(of: changes)
        try store.apply(changes, timedFrom: firstTimedRevision(through: last))
        try settleProbes()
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
        let (sent, barrier) = (now, store.record.barrier)
        let header = try source.header()
        try check(header)
        if probes.count == Self.probesMax { probes.removeLast() }
        probes.append((sent, header.revision, barrier))
        (lastProbe, store.progress.sourceRevision) = (probes.last, header.revision)
        #if SIMULATION
            if StandbyBug.barrierPassedEarly.isPlanted { try store.apply(.passBarrier(barrier)) }
        #endif
        try settleProbes()
        return header
    }

    private func check(_ header: ResponseHeader) throws(StandbyFailure) {
        guard header.clusterID == clusterID else {
            throw .failed("the endpoint now leads to another cluster")
        }
        try store.requireRevision(in: header)
        try store.follow(header)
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
