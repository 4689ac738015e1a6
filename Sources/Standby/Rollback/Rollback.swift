// Rollback.swift: what the leader does while its cluster returns to etcd.
// Belongs here: the stages, retries, and giving up. Never here: calls (RollbackSession.swift), the switch.
// Source: Rollback.md.
//
//   waiting --> comparing --> replaying <--> ready --(task: slow the writers, hold, switch)--> a standby that relays
//      ^-----------'--------------'------------'  any failure, or a new leader: etcd is compared again

internal import Etcd
internal import Member
internal import Storage

/// One rollback during one Raft term.
final class Rollback {
    /// The leases of a restored etcd begin to run when it starts, so it has to be found soon.
    private static let retryMilliseconds: (outage: UInt64, refusal: UInt64) = (150, 500)
    private static let progressMilliseconds: UInt64 = 1000

    let number: UInt64
    private let store: StandbyStore
    private var endpoints: SourceEndpoints
    private var succession: Succession
    private var nextAttempt = Tick(milliseconds: 0)
    private var session: RollbackSession?
    private var recorded = Tick(milliseconds: 0)
    private var trend: ReplayTrend?
    private var wasGaining = true

    init(_ store: StandbyStore) {
        succession = Succession(store)
        self.store = store
        number = store.record.rollback.number
        endpoints = SourceEndpoints(store)
    }

    private var now: Tick { store.host.now }

    func step() throws(StandbyFailure) {
        do throws(StandbyFailure) {
            try advance()
        } catch {
            session = nil
            try handle(store.cause(of: error))
        }
    }

    private func advance() throws(StandbyFailure) {
        // A task that has failed must not keep its hold or its pace while etcd is compared again.
        if session == nil, var task = store.task {
            task.retrySeconds = 1
            try store.apply(task.refused("the connection to etcd was lost"))
        }
        if store.record.rollback.startSecond == 0 {
            try store.recordRollback(number) { $0.startSecond = store.host.second }
        }
        if let reason = try reasonToGiveUp() { throw .blocked(reason) }
        guard let session else { return try connect() }
        if let task = store.task { return try session.switchBack(task) }
        try session.advance()
        guard now.since(recorded) >= Self.progressMilliseconds else { return }
        recorded = now
        if let trend, now.since(trend.start) >= ReplayTrend.milliseconds {
            wasGaining = trend.rates(of: session).isGaining
            self.trend = ReplayTrend(session)
        }
        let isReady = session.isClose || !wasGaining
        try store.recordRollback(number) {
            $0.stage = isReady ? .ready : .replaying
            $0.keptAfter = session.position
        }
    }

    private func reasonToGiveUp() throws(StandbyFailure) -> String? {
        let record = store.record.rollback
        guard store.host.second - record.startSecond <= record.limitMilliseconds / 1000 else {
            return "it has not finished within --wait"
                + (record.reason.isEmpty ? "" : " (\(record.reason))")
        }
        let (compacted, usesV2) = try store.read { (keys, view) throws(StorageError) in
            (view.compacted, try keys.tree.exist() ? try keys.tree.firstExpiring() != nil : false)
        }
        guard !usesV2 else {
            return
                "API v2 has keys with a TTL, which their clients would lose: move those to API v3, or stop them"
        }
        let isNearQuota =
            store.status.published.bytesInUse > (store.options.quotaBytes ?? .max) / 10 * 9
        return store.status.published.isOutOfSpace || isNearQuota && compacted > record.keptAfter
            ? "this cluster lacks the space to keep its history: raise its quota, or free disk space"
            : nil
    }

    private func connect() throws(StandbyFailure) {
        if store.record.rollback.stage != .waiting {
            try store.recordRollback(number) { $0.stage = .waiting }
        }
        guard now >= nextAttempt else { return try store.wait() }
        // Each member may know only the etcd on its own host, and that of the leader may be the last to start.
        try succession.step(endpointCount: endpoints.count, patienceMilliseconds: 0)
        succession.noteAttempt()
        let (source, header) = try endpoints.connect()
        try succession.noteSuccess()
        let session = RollbackSession(store: store, source: source, at: header, number: number)
        try session.verify()
        self.session = session
        recorded = now
        trend = ReplayTrend(session)
        wasGaining = true
    }

    private func handle(_ failure: StandbyFailure) throws(StandbyFailure) {
        guard failure != .interrupted else { throw failure }
        guard failure.isTransient else {
            return try store.recordRollback(number) {
                $0.stage = .none
                $0.reason = "\(failure)"
            }
        }
        // A member that responds is kept, and otherwise one endpoint speaks for all, so that the reason is steady.
        let isNews =
            store.record.rollback.reason.isEmpty || !failure.isOutage || endpoints.isAtFirst
        let reason = isNews ? "\(endpoints.current): \(failure)" : store.record.rollback.reason
        if !succession.hasReachedSource || store.record.rollback.stage != .waiting {
            endpoints.advance()
        }
        let pauses = Self.retryMilliseconds
        nextAttempt = now.advanced(milliseconds: failure.isOutage ? pauses.outage : pauses.refusal)
        try store.recordRollback(number) {
            $0.stage = .waiting
            $0.reason = reason
        }
    }
}

extension StandbyStore {
    /// - Throws: `interrupted` if the rollback with this number has ended.
    func requireRollback(_ number: UInt64) throws(StandbyFailure) {
        guard record.rollback.isActive, record.rollback.number == number else { throw .interrupted }
    }

    func recordRollback(_ number: UInt64, _ change: (inout RollbackRecord) -> Void)
        throws(StandbyFailure)
    {
        try requireRollback(number)
        var progress = record.rollback
        change(&progress)
        if progress != record.rollback { try apply(.rollback(progress)) }
    }
}
