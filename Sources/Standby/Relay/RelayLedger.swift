// RelayLedger.swift: what one member has relayed, until it is reported to the standby's leader.
// Belongs here: the content and the times of reports. Never here: what they prove (Attribution.swift).

internal import Etcd
internal import Member
internal import Services

struct RelayLedger {
    static let reportMilliseconds: UInt64 = 1000

    private var revisions: [Int64] = []
    private var leases: Set<Int64> = []
    private var last: (through: Int64, hold: UInt64, sent: Tick)?
    /// When a write last had an unknown outcome; so do the writes of an earlier process.
    var uncertain: Tick

    init(now: Tick) { uncertain = now }

    /// The task for which the last report said that all writes are held.
    var reportedHold: UInt64? { last?.hold }

    mutating func add(_ response: RelayedResponse) {
        if response.hasChangedKeys { revisions.append(response.header.revision) }
        if response.lease != 0 { leases.insert(response.lease) }
    }

    mutating func clear() {
        revisions = []
        leases = []
        last = nil
    }

    /// Returns a report if one is due.
    ///
    /// - Parameters:
    ///   - settled: returns a revision that every open or future write of this member exceeds.
    ///   - hold: the task for which the member holds writes, if none is open; otherwise 0.
    mutating func report(settled: () -> Int64, hold: UInt64, now: Tick) -> RelayReport? {
        let isDue = last.map { now.since($0.sent) >= Self.reportMilliseconds } ?? true
        guard isDue || hold != 0 && hold != reportedHold else { return nil }
        let through = settled()
        let later = revisions.filter { $0 > through }
        guard isDue || later.isEmpty else { return nil }
        let report = RelayReport.with {
            $0.after = last?.through ?? through
            $0.through = through
            $0.revisions.values = revisions.filter { $0 <= through }
            $0.leases.values = leases.sorted()
            $0.certainMilliseconds = now.since(uncertain)
            $0.hold = later.isEmpty ? hold : 0
        }
        revisions = later
        leases = []
        last = (through, report.hold, now)
        return report
    }
}
