// FollowSession+Promotion.swift: the checks of a planned switch.
// Belongs here: when the source counts as unused. Never here: a forced promotion (Executor+Standby.swift).

internal import Etcd
internal import Member

extension FollowSession {
    /// A comparison this recent proves equality together with the events after it, each of which was checked.
    private static let comparisonAgeMillisecondsMax: UInt64 = 600_000
    /// A comparison this fast is repeated during the outage anyway.
    private static let fastComparisonMilliseconds: UInt64 = 500
    private static let quietMillisecondsMax: UInt64 = 600_000

    /// Returns the change that concludes a `prepare` or `promote` task.
    func run(_ task: StandbyTask) throws(StandbyFailure) -> StandbyCommand.Change {
        let (request, isPreparation) = (task.request, task.request.action == .prepare)
        let current = try catchUp()
        let (start, quietRevision) = (
            now, request.quietRevision > 0 ? request.quietRevision : current
        )
        if isPreparation || lastComparison.milliseconds < Self.fastComparisonMilliseconds
            || now.since(lastComparison.end) > Self.comparisonAgeMillisecondsMax
        {
            guard try compare() else {
                return task.refused("the source was compacted during the comparison")
            }
        }
        let isFenced = try source.phase() == .demoted
        let quiet =
            isFenced || isPreparation
            ? 0 : min(UInt64(clamping: request.quietMilliseconds), Self.quietMillisecondsMax)
        while now.since(start) < quiet, lastWrite <= quietRevision { try receive() }
        // A member lists leases and sends snapshots from its own state, which this brings up to date.
        try catchUp()
        try users.synchronize(confirms: true)
        let all = try leases.synchronize(readsAll: true)
        try catchUp()
        #if SIMULATION
            if StandbyBug.writesIgnored.isPlanted, lastWrite > quietRevision {
                return .promote(task: task.number)
            }
        #endif
        guard lastWrite <= quietRevision || isFenced || isPreparation else {
            return task.refused(
                "a client has just written revision \(lastWrite) to the source: cut all clients off first"
            )
        }
        if !isFenced,
            let (lease, seconds) = try leases.longestWait(
                among: all, interval: request.renewalSeconds)
        {
            let reason =
                "lease \(UInt64(bitPattern: lease.id).idText) has \(lease.remaining) of \(lease.granted) s left on the "
                + "source, so its holder may still be renewing it there"
            return .finishTask(task.number, refusal: reason, retrySeconds: seconds)
        }
        return isPreparation ? task.succeeded : .promote(task: task.number)
    }
}

extension StandbyTask {
    var succeeded: StandbyCommand.Change { refused("") }

    func refused(_ reason: String) -> StandbyCommand.Change {
        .finishTask(number, refusal: reason, retrySeconds: 0)
    }
}
