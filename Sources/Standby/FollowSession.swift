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

    let store: StandbyStore
    let source: SourceClient
    var leases: LeaseMirror
    var users: UserMirror
    private let sourceName: String
    private let clusterID: UInt64
    private var events: EventStream
    /// The probes whose revisions have not been applied yet, oldest first.
    private var probes: [Probe] = []
    private var lastProbe: Probe?
    /// Since when the watch has owed events without sending a response.
    private var stalledSince: Tick?
    private var comparisons: Schedule
    private(set) var lastComparison = (end: Tick(milliseconds: 0), milliseconds: UInt64(0))

    var now: Tick { store.host.now }

    /// Proves that the source continues the standby's history, and records that the standby follows it.
    init(
        _ store: StandbyStore, _ source: SourceClient, at header: ResponseHeader,
        _ settings: StandbySettings,
        spoolPath: String
    ) throws(StandbyFailure) {
        (self.store, self.source, sourceName, clusterID) = (
            store, source, settings.source, header.clusterID
        )
        (leases, users) = (
            LeaseMirror(store, source), UserMirror(store, source, spoolPath: spoolPath)
        )
        comparisons = Schedule(
            milliseconds: UInt64(settings.compareInterval.milliseconds), pauseFactor: 100)
        // The watch comes first, so that the source cannot be replaced unnoticed between the proof and the watch.
        events = try EventStream(
            after: store.revision, at: header, from: source, for: store)
        try check(header)
        #if SIMULATION
            if StandbyBug.historyUnchecked.isPlanted { return }
        #endif
        guard try compare() else {
            throw .diverged(
                "the source has compacted revision \(store.revision), which is the standby's last: it was restored, "
                    + "or the standby was behind for too long")
        }
    }

    /// Does the work that is due, and applies the events that arrive within a moment.
    func step() throws(StandbyFailure) {
        // Users come first, because they can reveal a restore that has changed no key.
        if users.schedule.isDue(at: now) { try users.synchronize(confirms: false) }
        if leases.schedule.isDue(at: now) { try leases.synchronize() }
        try receive()
        if events.isFragmented, probes.isEmpty { try watchWithoutFragments() }
        guard comparisons.isDue(at: now) else { return }
        let start = now
        _ = try compare()
        try users.synchronize(confirms: true)
        try leases.synchronize(readsAll: true)
        comparisons.ran(from: start, to: now)
    }

    private func watchWithoutFragments() throws(StandbyFailure) {
        store.needsFragments = false
        let header = ResponseHeader(
            clusterID: clusterID, memberID: 0, revision: store.revision, raftTerm: 0)
        events = try EventStream(after: store.revision, at: header, from: source, for: store)
        // The connection of the proof still works, so the new watch has reached the same source.
        try probe()
    }

    /// Returns false if the source has compacted the standby's revision.
    func compare() throws(StandbyFailure) -> Bool {
        let start = now
        guard try Comparison(store: store, source: source).run() else { return false }
        lastComparison = (now, now.since(start))
        comparisons.ran(from: start, to: now)
        try store.apply(
            .compared(source: sourceName, clusterID: clusterID, second: store.host.second))
        return true
    }

    /// Applies events until the standby has the revision that the source has now, and returns its header.
    func catchUp() throws(StandbyFailure) -> ResponseHeader {
        var header = try probe()
        while store.revision < header.revision { try receive() }
        header.revision = store.revision
        return header
    }

    func receive() throws(StandbyFailure) {
        try store.reload()
        if lastProbe.map({
            now.since($0.sent) >= Self.probeMilliseconds || $0.barrier < store.record.barrier
        }) ?? true {
            try probe()
        }
        let responseCount = events.responseCount
        let changes = try events.next(within: Self.pollMilliseconds, bytes: store.commandBytes)
        stalledSince =
            probes.isEmpty || !changes.isEmpty || events.responseCount > responseCount
            ? nil : stalledSince ?? now
        guard now.since(stalledSince ?? now) < events.stallMilliseconds else {
            throw .failed(
                "the watch sends nothing after revision \(store.revision), although the source has more"
            )
        }
        guard let last = changes.last?.record.revision.main else { return }
        try leases.addLeases(of: changes)
        try store.apply(.events(changes, timedFrom: firstTimedRevision(through: last)))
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
        guard header.revision >= store.revision else {
            throw .diverged(
                "the source is at revision \(header.revision), below the standby's \(store.revision): it was "
                    + "restored or emptied")
        }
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
