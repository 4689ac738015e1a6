// RollbackSession+Switch.swift: ends a rollback, by making etcd the source of this cluster.
// Belongs here: slowing the writers, and the steps under the hold. Never here: their effect (Executor+Rollback.swift).

internal import Etcd
internal import Member
internal import Settings
internal import Storage

extension RollbackSession {
    private static let reportMillisecondsMax: UInt64 = 7000
    /// Well below the timeout of a request.
    private static let holdMillisecondsMax: UInt64 = 3000

    /// Concludes a `switchBack` task; after a refusal, the replay goes on.
    func switchBack(_ task: StandbyTask) throws(StandbyFailure) {
        try leases.renewAll()
        var refused = try awaitMembers().map(task.refused)
        if refused == nil { refused = try slowWriters(for: task) }
        if let refused {
            try store.apply(refused)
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
        try requireEqualMembers()
        return (try source.call(.status) as StatusResponse).alarms.first.map {
            "etcd has a \($0.alarm.name) alarm"
        }
    }

    /// Returns a refusal unless the replay catches up in time.
    ///
    /// A delay slows only the clients that wait for one write before the next, so it ends once it shows no such effect.
    private func slowWriters(for task: StandbyTask) throws(StandbyFailure) -> StandbyCommand.Change?
    {
        guard let free = try rates(over: ReplayTrend.milliseconds) else { return nil }
        guard !free.isGaining else {
            var task = task
            task.retrySeconds = 1
            return task.refused("etcd is still catching up")
        }
        let deadline = now.advanced(milliseconds: min(task.request.limitMilliseconds, 1 << 30))
        var backlog: UInt64 { UInt64(clamping: store.revision - position) }
        var helps = true
        while now < deadline {
            try store.recordRollback(number) { $0.writesPerSecond = max(1, free.replayed / 2) }
            let period = min(ReplayTrend.milliseconds, deadline.since(now))
            guard let slowed = try rates(over: period) else { return nil }
            if period == ReplayTrend.milliseconds { helps = slowed.isGaining }
            guard slowed.clears(backlog, within: deadline.since(now)) else { break }
        }
        return task.refused(
            "etcd is \(backlog) revisions behind, and does not catch up: clients write \(free.written) per second, "
                + "and etcd takes \(free.replayed). Reduce the load"
                + (helps ? ", or raise --slow-for" : ""))
    }

    /// Replays for that long, and returns the rates; nil as soon as the replay is close.
    private func rates(over milliseconds: UInt64) throws(StandbyFailure) -> ReplayTrend.Rates? {
        let trend = ReplayTrend(self)
        repeat { try advance() } while !isClose && now.since(trend.start) < milliseconds
        return isClose ? nil : trend.rates(of: self)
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
