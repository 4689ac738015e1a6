// CheckedPoll.swift: polls the members until their restart checks are newer than the first poll.
// Belongs here: deciding which checks are new enough. Never here: one round of requests (ClusterPoll.swift).
// Each report says how many checks had begun, and requests another. Comparing these numbers needs no common clock.

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Machine

struct CheckedPoll {
    /// The responses to the first poll.
    let first: [Survey.Attempt]
    private let poll: ClusterPoll
    /// For each run of a member, the number of checks that had begun at the first poll.
    private let begun: [UInt64: UInt64]
    /// The newest check of each run.
    private var checks: [UInt64: RestartReport] = [:]
    /// The responses to the first poll, in the order in which their members are asked again.
    private var relays: [Survey.Attempt]

    /// Makes the first poll; deadlines are in monotonic nanoseconds.
    init(_ endpoints: EndpointFlags, until deadline: UInt64) {
        poll = ClusterPoll(endpoints)
        first = poll.runUntilSettled(until: deadline)
        relays = first
        begun = Dictionary(
            first.flatMap(\.reports).compactMap(\.restart).map { ($0.run, $0.begun) }
        ) { min($0, $1) }
    }

    /// Waits until members neither use certificates nor share a round of reports from before this call.
    ///
    /// They look for changed certificates once per second, and a round takes less than that.
    static func awaitCaches() { usleep(1_100_000) }

    /// Surveys the cluster with only checks that began after this call; all others have the number 0.
    ///
    /// - Returns: also the commit index at the start.
    static func strictSurvey(_ endpoints: EndpointFlags, pollNanoseconds: UInt64) -> (
        survey: Survey, committed: UInt64
    ) {
        awaitCaches()
        var checked = CheckedPoll(endpoints, until: MonotonicClock.nanoseconds + pollNanoseconds)
        checked.awaitChecks(
            until: MonotonicClock.nanoseconds + 5 * pollNanoseconds,
            pollNanoseconds: pollNanoseconds)
        // A member may have failed meanwhile.
        let last = checked.poll.runUntilSettled(until: MonotonicClock.nanoseconds + pollNanoseconds)
        checked.record(last)
        let committed = Survey(attempts: checked.first).reporting.map(\.report.committed).max() ?? 0
        return (Survey(attempts: checked.updating(last, dropsOld: true)), committed)
    }

    mutating func awaitChecks(until deadline: UInt64, pollNanoseconds: UInt64) {
        while MonotonicClock.nanoseconds < deadline,
            !pendingURLs.isEmpty
        {
            usleep(20_000)
            let asked = pendingURLs
            let attempts = poll.run(
                only: asked, until: min(deadline, MonotonicClock.nanoseconds + pollNanoseconds))
            record(attempts)
            let failed = asked.filter { url in
                !attempts.contains { $0.url == url && !$0.reports.isEmpty }
            }
            relays =
                relays.filter { !failed.contains($0.url) }
                + relays.filter { failed.contains($0.url) }
        }
    }

    /// Returns the attempts with the newest known checks in their reports.
    func updating(_ attempts: [Survey.Attempt], dropsOld: Bool = false) -> [Survey.Attempt] {
        attempts.map { attempt in
            var attempt = attempt
            for (index, report) in attempt.reports.enumerated() {
                guard let check = report.restart.map({ checks[$0.run] ?? $0 }) else { continue }
                attempt.reports[index].restart = dropsOld && !isNew(check) ? .empty : check
            }
            return attempt
        }
    }

    /// As few URLs as reach all members whose check is outstanding; one usually relays the reports of all.
    private var pendingURLs: [EndpointURL] {
        var pending = Set(begun.keys.filter { checks[$0].map(isNew) != true })
        return relays.filter { attempt in
            let runs = attempt.reports.compactMap(\.restart?.run)
            defer { pending.subtract(runs) }
            return !pending.isDisjoint(with: runs)
        }.map(\.url)
    }

    private mutating func record(_ attempts: [Survey.Attempt]) {
        for check in attempts.flatMap(\.reports).compactMap(\.restart)
        where check.number >= checks[check.run]?.number ?? 0 {
            checks[check.run] = check
        }
    }

    func isNew(_ check: RestartReport) -> Bool { check.number > begun[check.run] ?? .max }
}
