// FollowSession+CutOver.swift: turns relaying on, and promotes a standby that relays without cutting clients off.
// Belongs here: which evidence suffices, and the steps under the hold. Never here: collecting it (Attribution.swift).

internal import Etcd
internal import Member
internal import Storage

extension FollowSession {
    /// Several times the interval at which an API server, or Patroni by default, writes.
    private static let quietMillisecondsDefault: UInt64 = 60_000
    /// Twice the time after which etcd itself gives up on a proposal.
    private static let uncertainMilliseconds: UInt64 = 15_000
    /// How long the members may take to finish their open writes.
    private static let drainMillisecondsMax: UInt64 = 700
    /// How long they hold writes if the source is slow.
    private static let holdMillisecondsMax: UInt64 = 2000

    /// Collects evidence while relaying is on.
    func attribute() throws(StandbyFailure) {
        guard store.record.relays else { return }
        try attribution.takeReports()
        try attribution.judge(with: source)
        let unreported = attribution.unreported ?? ""
        if unreported != store.progress.unreportedMember {
            store.progress.unreportedMember = unreported
        }
    }

    private var attribution: Attribution {
        let attribution = store.attribution ?? Attribution(store)
        store.attribution = attribution
        return attribution
    }

    /// Returns the change that concludes a `startRelay` task.
    func startRelay(_ task: StandbyTask) throws(StandbyFailure) -> StandbyCommand.Change {
        guard try !source.record().phase.isReadOnly else {
            return task.refused("the source is read-only: it is a standby, or was demoted")
        }
        guard try users.hasChanged() != nil else {
            return task.refused(
                "the source has users, and runs etcd 3.4, which does not report changes of their permissions: "
                    + "upgrade it to 3.5 first")
        }
        try users.synchronize(confirms: true)
        try source.grantWitness()
        if let reason = try source.findSeparateCluster() { return task.refused(reason) }
        return task.succeeded
    }

    /// Returns the change that concludes a `prepare` or `check` task while clients keep working.
    func checkEvidence(_ task: StandbyTask) throws(StandbyFailure) -> StandbyCommand.Change {
        if task.request.action == .prepare || comparison.age > Self.comparisonAgeSecondsMax {
            comparison.restart(for: task)
            while comparison.isRunning { try step() }
        }
        _ = try catchUp()
        try users.synchronize(confirms: true)
        let time = now
        let all = try leases.synchronize(readsAll: true)
        // The members' next reports cover the renewals and revisions up to now.
        let end = now.advanced(milliseconds: RelayLedger.reportMilliseconds * 3 / 2)
        while now < end { try step() }
        guard store.record.relays else { throw .interrupted }
        var task = task
        let others = all.filter { !attribution.hasRelayedRenewal(of: $0, readAt: time) }
        if let (lease, seconds) = try leases.longestWait(
            among: others, interval: task.request.renewalSeconds)
        {
            task.refusal = try directRenewal(of: lease)
            task.retrySeconds = seconds
        }
        if let (reason, seconds) = doubt(task.request), seconds == 0 || seconds > task.retrySeconds
        {
            task.refusal = reason
            task.retrySeconds = seconds
        }
        return .finishTask(task)
    }

    private func directRenewal(of lease: ReceivedLeaseResponse) throws(StandbyFailure) -> String {
        var key = "no key"
        try store.read { (keys, _) throws(StorageError) in
            try keys.forEachKey(ofLease: lease.id, limit: 1) { first, _ in
                key = "key \(Attribution.text(of: first))"
            }
        }
        return
            "a client may still be renewing lease \(UInt64(bitPattern: lease.id).idText) (\(key)) directly on the "
            + "source, where it has \(lease.ttl) of \(lease.granted) s left. Move that client; if there is none, "
            + "set --renewal-interval to the longest time between renewals"
    }

    /// Why the source may have writes that a promotion would lose, and after how long that is ruled out; 0 for never.
    private func doubt(_ request: StandbyRequest) -> (reason: String, seconds: Int64)? {
        if let name = attribution.unreported {
            return (
                "member \(name) does not report the outcome of its forwarded writes: start, upgrade or remove it",
                0
            )
        }
        let quiet =
            request.derivesQuietPeriod
            ? Self.quietMillisecondsDefault : UInt64(clamping: request.quietMilliseconds)
        func ago(_ time: Tick) -> String { "\(now.since(time) / 1000) s ago" }
        var doubts: [(since: Tick, milliseconds: UInt64, reason: String)] = [
            (
                attribution.start, quiet,
                "the standby began to look for direct writes only \(ago(attribution.start))"
            )
        ]
        let uncertain = attribution.uncertain
        let direct = attribution.lastDirectWrite

        if let (time, member) = uncertain {
            let reason =
                "member \(attribution.name(of: member)) started, or gave up on a forwarded write, \(ago(time)), so the "
                + "outcome of a write may be unknown"
            doubts.append((time, Self.uncertainMilliseconds, reason))
        }
        if let time = direct {
            let keys = store.record.relay.directWrites.keys.joined(separator: ", ")
            // Under the hold, even a quiet period of 0 must not let a direct write pass.
            doubts.append(
                (
                    time, max(quiet, 1000),
                    "a client wrote \(keys) directly to the source \(ago(time))"
                ))
        }
        let waits = doubts.map {
            ($0.reason, $0.since.advanced(milliseconds: $0.milliseconds).since(now))
        }
        guard let (reason, milliseconds) = waits.max(by: { $0.1 < $1.1 }), milliseconds > 0 else {
            return nil
        }
        // A direct write names the client that the operator has to move, so it comes first.
        let named = direct == nil ? nil : waits.last.flatMap { $0.1 > 0 ? $0.0 : nil }
        return (named ?? reason, Int64((milliseconds + 999) / 1000))
    }

    /// Holds all writes, and returns the change that promotes the standby or releases them to the source.
    func cutOver(_ task: StandbyTask) throws(StandbyFailure) -> StandbyCommand.Change {
        guard !store.record.needsComparison else {
            return task.refused(
                "the standby has just reconnected, and has to compare its keys: run the command again"
            )
        }
        _ = try catchUp()
        let start = now
        try store.apply(.hold(task: task.number))
        do throws(StandbyFailure) {
            var task = task
            (task.refusal, task.retrySeconds) = try checkUnderHold(task) ?? ("", 0)
            task.heldMilliseconds = now.since(start)
            return .finishTask(task)
        } catch {
            let error = store.cause(of: error)
            guard error != .interrupted else { throw error }
            // The writes must not stay held while another endpoint is tried.
            var task = task
            task.retrySeconds = 1
            try store.apply(task.refused("\(source.endpoint): \(error)"))
            throw error
        }
    }

    private func checkUnderHold(_ task: StandbyTask) throws(StandbyFailure) -> (String, Int64)? {
        let deadline = now.advanced(milliseconds: Self.drainMillisecondsMax)
        store.holdDeadline = now.advanced(milliseconds: Self.holdMillisecondsMax)
        defer { store.holdDeadline = nil }
        // A member that joins later sees the hold before it relays anything.
        try attribution.readMembers()
        while let name = attribution.unheld(for: task) {
            guard now < deadline else {
                return ("member \(name) has not finished its forwarded writes in time", 1)
            }
            try receive(within: 2)
            try attribution.takeReports()
        }
        // A member lists leases from its own state, which this brings up to date.
        _ = try catchUp()
        guard try users.hasChanged() == false else {
            return ("the source's users have just changed", 1)
        }
        try leases.synchronize()
        _ = try catchUp()
        try attribution.judge(with: source, isHeld: true)
        return doubt(task.request)
    }
}
