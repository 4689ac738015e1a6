// RollbackSession+Switch.swift: ends a rollback, by making etcd the source of this cluster.
// Belongs here: slowing the writers, and the steps under the hold. Never here: their effect (Executor+Rollback.swift).

internal import Etcd
internal import Member
internal import Settings
internal import Storage

extension RollbackSession {
    private static let reportMillisecondsMax: UInt64 = 7000
    /// How long the replay may try to catch up before the writers are slowed.
    private static let unpacedMilliseconds: UInt64 = 1000
    /// Well below the timeout of a request.
    private static let holdMillisecondsMax: UInt64 = 3000

    /// Concludes a `switchBack` task; after a refusal, the replay goes on.
    func switchBack(_ task: StandbyTask) throws(StandbyFailure) {
        try leases.renewAll()
        var refusal = try awaitMembers()
        if refusal == nil { refusal = try slowWriters(for: task) }
        if let refusal {
            try store.apply(task.refused(refusal))
            return
        }
        let renewed: RelayReport = try SourceClient.decode(
            try store.apply(.hold(task: task.number)))
        let start = now
        store.holdDeadline = start.advanced(milliseconds: Self.holdMillisecondsMax)
        defer { store.holdDeadline = nil }
        do throws(StandbyFailure) {
            let header = try sendRest(renewing: renewed.leases.values)
            var task = task
            task.heldMilliseconds = now.since(start)
            let decision = RollbackDecision(
                task, source: store.options.settings.source, header: header,
                authRevision: users.theirs,
                second: store.host.second)
            try store.apply(.switchBack(decision))
        } catch {
            let error = store.cause(of: error)
            if error.isTransient {
                try store.apply(
                    task.refused("while writes were held, \(source.endpoint): \(error)"))
            }
            throw error
        }
    }

    /// Returns a refusal unless every member has a connection to this very etcd, and that has no alarm.
    private func awaitMembers() throws(StandbyFailure) -> String? {
        guard isSettled else { return "a request of an earlier attempt may still reach etcd" }
        var missing = try store.members()
        let deadline = now.advanced(milliseconds: Self.reportMillisecondsMax)
        _ = store.status.relay.takeReports()
        while let member = missing.first {
            guard now < deadline else {
                return
                    "member \(member.name) is down, cannot reach etcd, or reaches a separate cluster"
            }
            try advance()
            for report in store.status.relay.takeReports()
            where report.reachesSource && report.witness == store.record.witness.lease {
                missing.removeAll { $0.id == report.member }
            }
        }
        return (try source.call(.status) as StatusResponse).alarms.first.map {
            "etcd has a \($0.alarm.name) alarm"
        }
    }

    /// Returns a refusal unless the replay catches up in time.
    private func slowWriters(for task: StandbyTask) throws(StandbyFailure) -> String? {
        guard try !comesClose(within: Self.unpacedMilliseconds) else { return nil }
        let limit = min(task.request.limitMilliseconds, 1 << 30)
        let allowed = max(1, rate / 2)
        var backlog: UInt64 { UInt64(clamping: store.revision - position) }
        if backlog * 1000 / allowed < limit {
            try store.recordRollback(number) { $0.writesPerSecond = allowed }
            guard try !comesClose(within: limit) else { return nil }
        }
        return
            "etcd is \(backlog) revisions behind, and does not catch up at \(rate) per second: reduce the load, "
            + "or raise --slow-for"
    }

    private func comesClose(within milliseconds: UInt64) throws(StandbyFailure) -> Bool {
        let deadline = now.advanced(milliseconds: milliseconds)
        repeat { try advance() } while !isClose && now < deadline
        return isClose
    }

    /// Makes etcd equal to this cluster, which no longer changes, and returns its header.
    private func sendRest(renewing renewed: [Int64]) throws(StandbyFailure) -> ResponseHeader {
        // No lease may end earlier there than a renewal here has promised.
        try leases.renew(renewed)
        try catchUp()
        let theirs = try source.authStatus()
        guard theirs.map({ max(1, $0.revision) }) == users.theirs,
            theirs?.isEnabled == users.ours.isEnabled
        else {
            throw Self.otherUsers
        }
        return try confirmPosition()
    }
}
