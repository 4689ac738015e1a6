// LeaderChecker.swift: checks that no two copies lead at once, and that one leads again in time.
// Belongs here: what the copies' responses prove. Never here: asking them (Subject.swift, ControlAPI.swift).

import Etcd
import SimulationShared

final class LeaderChecker: Checker {
    /// A time throughout which a copy has said that it leads: from its first response to the start of its last one.
    struct Reign {
        let copy: Copy
        let from: Moment
        var to: Moment
    }

    /// A shorter overlap could be made of several changes of the leader between two responses.
    private static let overlapMin = UInt64.milliseconds(300)
    /// How long a second leader is looked for.
    static let observationTime = 5 * overlapMin
    private static let longTTL = "a TTL is too long to wait for a failover; raise --grace"

    private let journal: Journal
    /// The copies that lead at present, the longest first.
    private(set) var reigns: [Reign] = []
    /// When each copy last ceased to lead, by its number.
    private(set) var abdications: [Int: Moment] = [:]
    /// Whether `--leads` asks the copies.
    var hasCommand = false
    private var hasResponses = false
    /// Since when no copy leads; nil before the first leader, and after a finding.
    private var vacancy: (since: Moment, last: Copy)?
    private var ttl: UInt64 = 0
    private var excusedUntil = Moment.zero
    /// Whether the leader has kept its role since the testbed last took its lease or its key.
    private var awaitsAbdication = false

    init(_ journal: Journal) { self.journal = journal }

    var isInUse: Bool { hasCommand || hasResponses }

    /// How long a paused or restarted copy may take to notice that another leads.
    var noticeTime: UInt64 { journal.grace / 3 }

    /// The time that a failover may take: the TTL of the longest lease, and the grace period.
    var failoverTime: UInt64 { min(ttl, ttlMax) + journal.grace }
    private var ttlMax: UInt64 { LeaseChecker.gracePeriodsMax * journal.grace }

    var expectations: [Expectation] {
        let isExcused = isInUse && awaitsAbdication && excusedUntil.age < Self.observationTime
        return (vacancy == nil ? [] : [Expectation(rule: .noLeader, action: "elect a leader")])
            + (isExcused ? [Expectation(rule: .twoLeaders, action: "give up the leadership")] : [])
    }

    func observe(_ observation: Observation) {
        guard case .response(let call, let message) = observation,
            call.method == .leaseGrant || call.method == .leaseKeepAlive,
            let seconds = ReceivedLeaseResponse(valid: message)?.ttl, seconds > 0
        else { return }
        ttl = max(ttl, .seconds(UInt64(min(seconds, 1 << 32))))
    }

    func observe(_ execution: Execution, of call: Call) {}

    /// Allows two leaders for a while, because the testbed has ended a lease early or restored an older state.
    func excuse() {
        excusedUntil = Moment.now.after(microseconds: failoverTime)
        awaitsAbdication = !reigns.isEmpty
    }

    /// Records the response of a copy that was asked at `asked`.
    func record(_ copy: Copy, leads: Bool, asked: Moment) {
        hasResponses = true
        let index = reigns.firstIndex { $0.copy === copy }
        guard leads, copy.isRunning, asked > copy.resumed else {
            guard let index else { return }
            reigns.remove(at: index)
            abdications[copy.number] = .now
            if awaitsAbdication, index == 0 {
                awaitsAbdication = false
                journal.pass(.twoLeaders)
            }
            if reigns.isEmpty { vacancy = (.now, copy) }
            return
        }
        if vacancy.take() != nil { journal.pass(.noLeader) }
        guard let index else { return reigns.append(Reign(copy: copy, from: .now, to: asked)) }
        reigns[index].to = asked
        for other in reigns where other.copy !== copy { compare(reigns[index], other) }
    }

    private func compare(_ one: Reign, _ other: Reign) {
        let (old, new) = one.from < other.from ? (one, other) : (other, one)
        let noticed = [old, new].filter { $0.copy.resumed > .zero }
            .map { $0.copy.resumed.after(microseconds: noticeTime) }
        let from = ([new.from, excusedUntil] + noticed).max() ?? new.from
        let to = min(old.to, new.to)
        guard to > from.after(microseconds: Self.overlapMin) else { return }
        if awaitsAbdication, ttl > ttlMax {
            return journal.leaveUndecided(.twoLeaders, Self.longTTL)
        }
        var evidence = [old, new].map {
            "From \($0.from.text), \($0.copy.name) said that it leads."
        }
        evidence.append("At \(to.text) both still did.")
        if journal.cause == nil {
            evidence.append(
                "There had been no fault. --leads must exit with 0 only for the leader.")
        }
        journal.report(.twoLeaders, in: old.copy.client, evidence)
    }

    /// Reports that no copy has taken over from one that has led until `since`.
    func reportVacancy(since: Moment, after last: Copy) {
        vacancy = nil
        guard ttl <= ttlMax else {
            return journal.leaveUndecided(.noLeader, Self.longTTL)
        }
        let evidence = [
            "From \(since.text), \(last.name) did not lead or could not reach the cluster.",
            "No copy took over within \(durationText(failoverTime)), the longest TTL plus the grace period.",
        ]
        journal.report(.noLeader, in: last.client, evidence)
    }

    func evaluate() {
        guard let (since, last) = vacancy, !journal.isFaultActive,
            max(since, journal.lastDisturbance).age > failoverTime
        else { return }
        reportVacancy(since: since, after: last)
    }

    func forget() {
        hasResponses = false
        awaitsAbdication = false
        reigns = []
        vacancy = nil
    }
}
