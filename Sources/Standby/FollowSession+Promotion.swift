// FollowSession+Promotion.swift: the checks of a planned switch.
// Belongs here: when the source counts as unused. Never here: the promotion itself (Executor+Standby.swift).

internal import Etcd
internal import Member

extension FollowSession {
    /// A comparison this recent proves equality together with the events after it, each of which was checked.
    private static let comparisonAgeMillisecondsMax: UInt64 = 600_000
    /// A comparison this fast is repeated during the outage anyway.
    private static let fastComparisonMilliseconds: UInt64 = 500
    private static let quietMillisecondsMax: UInt64 = 600_000
    /// How long expiring leases may prolong the wait for a quiet period.
    private static let expiryMillisecondsMax: UInt64 = 10_000

    /// Returns the change that concludes a `prepare` or `check` task.
    func run(_ task: StandbyTask) throws(StandbyFailure) -> StandbyCommand.Change {
        let (request, isPreparation) = (task.request, task.request.action == .prepare)
        var quiet = (revision: try catchUp().revision, since: now)
        if request.quietRevision > 0 { quiet.revision = min(quiet.revision, request.quietRevision) }
        if isPreparation || lastComparison.milliseconds < Self.fastComparisonMilliseconds
            || now.since(lastComparison.end) > Self.comparisonAgeMillisecondsMax
        {
            guard try compare() else {
                return task.refused("the source was compacted during the comparison")
            }
        }
        let phase = try source.record().phase
        guard phase != .following else {
            return task.refused(
                "the source is itself a standby: promote that one, and then switch from it")
        }
        let status: SourceStatus = try source.call(.status)
        guard !status.hasCorruptAlarm else {
            return task.refused(
                "the source has a CORRUPT alarm, so the standby may have copied a corrupt member")
        }
        let isFenced = phase == .demoted
        let needsQuiet = !isFenced && !isPreparation
        let period = min(UInt64(clamping: request.quietMilliseconds), Self.quietMillisecondsMax)
        let deadline = now.advanced(milliseconds: Self.expiryMillisecondsMax)
        repeat {
            while needsQuiet, now.since(quiet.since) < period, store.revision == quiet.revision {
                try receive()
            }
            // A member lists leases and sends snapshots from its own state, which this brings up to date.
            var header = try catchUp()
            if !needsQuiet || header.revision == quiet.revision {
                try users.synchronize(confirms: true)
                let all = try leases.synchronize(readsAll: true)
                header = try catchUp()
                if !needsQuiet || header.revision == quiet.revision {
                    return try conclude(task, leases: isFenced ? [] : all)
                }
            }
            #if SIMULATION
                if StandbyBug.writesIgnored.isPlanted { return task.succeeded }
            #endif
            if let revision = try source.write(
                after: quiet.revision, through: header, for: store)
            {
                return task.refused(
                    "a client has just written revision \(revision) to the source: cut all clients off first"
                )
            }
            quiet = (header.revision, now)
        } while now < deadline
        return task.refused(
            "leases keep expiring or being revoked on the source: wait, or lower --quiet-period")
    }

    private func conclude(_ task: StandbyTask, leases all: [SourceLease]) throws(StandbyFailure)
        -> StandbyCommand.Change
    {
        guard
            let (lease, seconds) = try leases.longestWait(
                among: all, interval: task.request.renewalSeconds)
        else {
            return task.succeeded
        }
        let reason =
            "lease \(UInt64(bitPattern: lease.id).idText) has \(lease.remaining) of \(lease.granted) s left on the "
            + "source, so its holder may still be renewing it there"
        return .finishTask(task.number, refusal: reason, retrySeconds: seconds)
    }
}

extension StandbyTask {
    var succeeded: StandbyCommand.Change { refused("") }

    func refused(_ reason: String) -> StandbyCommand.Change {
        .finishTask(number, refusal: reason, retrySeconds: 0)
    }
}
