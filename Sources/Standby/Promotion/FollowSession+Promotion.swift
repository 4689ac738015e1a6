// FollowSession+Promotion.swift: the checks of a planned switch.
// Belongs here: when the source counts as unused. Never here: the promotion itself (Executor+Standby.swift).

internal import Etcd
internal import Member
internal import Storage

extension FollowSession {
    /// A comparison this recent proves equality together with the events after it, each of which was checked.
    static let comparisonAgeSecondsMax: Int64 = 600
    /// A comparison this fast is repeated during the outage anyway.
    private static let fastComparisonMilliseconds: UInt64 = 500
    /// How long expiring leases may prolong the final checks.
    private static let expiryMillisecondsMax: UInt64 = 10_000

    /// Returns the change that concludes a `prepare` or `check` task.
    func run(_ task: StandbyTask) throws(StandbyFailure) -> StandbyCommand.Change {
        var task = task
        let revision = try catchUp().revision
        let phase = try source.record().phase
        guard phase != .following else {
            return task.refused(
                "the source is itself a standby: promote that one, and then switch from it")
        }
        let status: StatusResponse = try source.call(.status)
        guard !status.alarms.contains(where: { $0.alarm == .corrupt }) else {
            return task.refused(
                "the source has a CORRUPT alarm, so the standby may have copied a corrupt member")
        }
        task.warnings = try limitWarnings(status)
        if store.record.relays { return try checkEvidence(task) }
        comparison.restart(for: task)
        if task.request.action == .prepare { return try prepare(task, isFenced: phase == .demoted) }
        guard phase == .demoted else {
            let quietRevision = task.request.quietRevision
            return try check(
                task, after: quietRevision > 0 ? min(revision, quietRevision) : revision)
        }
        try finishComparison()
        _ = try copyLeasesAndUsers()
        return task.succeeded
    }

    private func prepare(_ task: StandbyTask, isFenced: Bool) throws(StandbyFailure)
        -> StandbyCommand.Change
    {
        while comparison.isRunning { try advance() }
        let all = try copyLeasesAndUsers().leases
        guard !isFenced else { return task.succeeded }
        var task = try awaitingRenewals(task, among: all)
        let quiet = try QuietPeriod(task.request, in: self)
        task.quietSeconds = Int64((quiet.milliseconds + 999) / 1000)
        let expiry = try expiryWarning(all, seconds: max(task.quietSeconds, task.retrySeconds))
        task.warnings += [expiry, quiet.uncoveredPause.map(Self.pauseWarning)].compactMap { $0 }
        return .finishTask(task)
    }

    private static func pauseWarning(seconds: Int64) -> String {
        "The source's writes have paused for \(seconds) s, so the promotion could miss a client: raise --quiet-period."
    }

    /// Refuses the task if a client writes after revision `start`.
    private func check(_ task: StandbyTask, after start: Int64) throws(StandbyFailure)
        -> StandbyCommand.Change
    {
        var task = task
        var checked = start
        func refusal(through header: ResponseHeader) throws(StandbyFailure) -> StandbyCommand
            .Change?
        {
            defer { checked = header.revision }
            #if SIMULATION
                if StandbyBug.writesIgnored.isPlanted { return nil }
            #endif
            return try write(after: checked, through: header).map {
                task.refused(
                    "a client has just written revision \($0) to the source: cut all clients off first"
                )
            }
        }
        let quiet = try QuietPeriod(task.request, in: self)
        if let pause = quiet.uncoveredPause {
            task.warnings.append(Self.pauseWarning(seconds: pause))
        }
        repeat {
            while now < quiet.end, store.revision == checked { try advance() }
            if let refusal = try refusal(through: try catchUp()) { return refusal }
        } while now < quiet.end
        try finishComparison()
        let deadline = now.advanced(milliseconds: Self.expiryMillisecondsMax)
        repeat {
            let (all, header) = try copyLeasesAndUsers()
            if header.revision == checked {
                return .finishTask(try awaitingRenewals(task, among: all))
            }
            if let refusal = try refusal(through: header) { return refusal }
        } while now < deadline
        return task.refused("leases keep expiring or being revoked on the source: try again later")
    }

    /// A revision that a client wrote; only the source can tell a deletion from the expiry of a lease.
    private func write(after start: Int64, through header: ResponseHeader) throws(StandbyFailure)
        -> Int64?
    {
        let changes = try store.read { (keys, _) throws(StorageError) in
            try keys.lastChanges(count: 100)
        }
        if let put = changes.first(where: \.record.isLive)?.record.revision.main, put > start {
            return put
        }
        return try source.write(after: start, through: header)
    }

    /// Compares without pauses, now that the source has no clients; gives up soon if the last comparison is recent.
    private func finishComparison() throws(StandbyFailure) {
        let start = now
        while comparison.isRunning,
            comparison.age > Self.comparisonAgeSecondsMax
                || now.since(start) < Self.fastComparisonMilliseconds
        {
            try advance(isPaced: false)
        }
    }

    /// Returns all leases, and the source's header afterward.
    private func copyLeasesAndUsers() throws(StandbyFailure) -> (
        leases: [ReceivedLeaseResponse], header: ResponseHeader
    ) {
        // A member lists leases and sends snapshots from its own state, which this brings up to date.
        _ = try catchUp()
        try users.synchronize(confirms: true)
        return (try leases.synchronize(readsAll: true), try catchUp())
    }

    /// Adds a refusal to the task if a lease may still be renewed.
    private func awaitingRenewals(_ task: StandbyTask, among all: [ReceivedLeaseResponse])
        throws(StandbyFailure)
        -> StandbyTask
    {
        guard
            let (lease, seconds) = try leases.longestWait(
                among: all, interval: task.request.renewalSeconds)
        else { return task }
        var task = task
        task.refusal =
            "lease \(UInt64(bitPattern: lease.id).idText) has \(lease.ttl) of \(lease.granted) s left on the "
            + "source, so its holder may still be renewing it there"
        task.retrySeconds = seconds
        return task
    }
}

extension StandbyTask {
    var succeeded: StandbyCommand.Change { refused("") }

    func refused(_ reason: String) -> StandbyCommand.Change {
        var task = self
        task.refusal = reason
        return .finishTask(task)
    }
}
