// Attribution.swift: tells which revisions and renewals on the source have not come through the standby.
// Belongs here: the members' reports, and what they prove. Never here: how long is safe (FollowSession+CutOver.swift).
//
// A revision is relayed if a member claims it, an expiry if it deletes only keys of one lease that has ended, and
// otherwise a direct write. It can be judged once every member has reported past it.

internal import Etcd
internal import Member
internal import Query
internal import Storage

/// The evidence of one leader; a new leader starts without any.
final class Attribution {
    private typealias Heard = (through: Int64, hold: UInt64, arrived: Tick)

    /// Bounds the memory that the others' claims take while one member does not report.
    private static let claimsMax = 200_000
    private static let keysListedMax = 3
    private static let keyBytesListedMax = 200
    /// How many changes of one revision are looked at.
    private static let sampleCount = 16
    private static let expiriesPerCallMax = 100

    private unowned let store: StandbyStore
    /// All revisions up to this one are judged, or precede the evidence.
    private var checked: Int64
    private var claimed: Set<Int64> = []
    private var heard: [UInt64: Heard] = [:]
    /// When a report last named each lease.
    private var renewals: [Int64: Tick] = [:]
    private var prunedCount = 0
    private var members: [MemberRow] = []
    private var direct: DirectWrites
    /// Since when no revision has escaped attribution.
    private(set) var start: Tick
    private(set) var lastDirectWrite: Tick?
    /// When a relayed write last had an unknown outcome, and on which member.
    private(set) var uncertain: (time: Tick, member: UInt64)?

    init(_ store: StandbyStore) {
        self.store = store
        checked = store.revision
        start = store.host.now
        direct = store.record.relay.directWrites
        direct.observedSecond = store.host.second
    }

    private var now: Tick { store.host.now }

    static func text(of key: UnsafeRawBufferPointer) -> String {
        let start = UnsafeRawBufferPointer(rebasing: key.prefix(keyBytesListedMax))
        return String(decoding: ReadableText.of(start, keepsLines: false), as: UTF8.self)
    }

    func name(of member: UInt64) -> String {
        members.first { $0.id == member && !$0.name.isEmpty }?.name ?? member.idText
    }

    /// A member without a report in the last seconds; nil if there is none.
    var unreported: String? {
        members.first {
            now.since(heard[$0.id]?.arrived ?? start) > 3 * RelayLedger.reportMilliseconds
        }.map { name(of: $0.id) }
    }

    /// A member that may still have a write on its way to the source; nil once all hold their writes for the task.
    func unheld(for task: StandbyTask) -> String? {
        members.first { heard[$0.id]?.hold != task.number }.map { name(of: $0.id) }
    }

    /// Whether the last renewal or grant of a lease, whose TTL was read at `time`, came through the standby.
    func hasRelayedRenewal(of lease: ReceivedLeaseResponse, readAt time: Tick) -> Bool {
        // One second makes up for the rounding of `remaining`, and another for the time that the reading took.
        let age = UInt64(clamping: lease.granted - max(0, lease.ttl) + 2)
        return renewals[lease.id].map { time.since($0) <= 1000 * age } ?? false
    }

    /// Takes the reports that have arrived.
    func takeReports() throws(StandbyFailure) {
        let reports = store.status.relay.takeReports()
        guard !reports.isEmpty || members.isEmpty else { return }
        try readMembers()
        for report in reports {
            let known = heard[report.member]?.through ?? checked
            if report.after > max(known, checked) { restart(after: report.after) }
            heard[report.member] = (max(known, report.through), report.hold, now)
            claimed.formUnion(report.revisions.values.lazy.filter { [checked] in $0 > checked })
            for id in report.leases.values { renewals[id] = now }
            let time = Tick(
                milliseconds: now.milliseconds - min(now.milliseconds, report.certainMilliseconds))
            if uncertain.map({ $0.time < time }) ?? true { uncertain = (time, report.member) }
        }
        #if SIMULATION
            if StandbyBug.unknownOutcomeIgnored.isPlanted { uncertain = nil }
        #endif
        if claimed.count > Self.claimsMax { restart(after: store.revision) }
        guard renewals.count > 2 * prunedCount + 1000 else { return }
        let live = Set(try store.leases().map(\.id))
        // A new lease without keys is copied only with the next list.
        renewals = renewals.filter { live.contains($0.key) || now.since($0.value) < 60_000 }
        prunedCount = renewals.count
    }

    func readMembers() throws(StandbyFailure) {
        let current = try store.members()
        // The last writes of a removed member have an unknown outcome.
        for former in members where !current.contains(where: { $0.id == former.id }) {
            heard[former.id] = nil
            uncertain = (now, former.id)
        }
        members = current
    }

    private func restart(after revision: Int64) {
        checked = revision
        start = now
        direct.observedSecond = store.host.second
        claimed = claimed.filter { $0 > revision }
    }

    /// Judges the revisions that all members have reported past, and records the last direct write.
    ///
    /// - Parameter isHeld: whether all members hold their writes, so that they have caused no later revision either.
    func judge(with source: SourceClient, isHeld: Bool = false) throws(StandbyFailure) {
        let reported = members.map { heard[$0.id]?.through ?? checked }.min() ?? checked
        let end = isHeld ? store.revision : min(store.revision, reported)
        if end > checked {
            if let revision = try lastDirectRevision(through: end, source) {
                let keys = try changes(at: revision).prefix(Self.keysListedMax)
                direct.revision = revision
                direct.second = store.host.second
                direct.keys = keys.map(\.key)
                lastDirectWrite = now
                #if SIMULATION
                    if StandbyBug.directWritesIgnored.isPlanted { lastDirectWrite = nil }
                #endif
            }
            checked = end
            claimed = claimed.filter { $0 > end }
        }
        if direct != store.record.relay.directWrites { try store.apply(.directWrites(direct)) }
        // The calls above apply events while they wait.
        if isHeld, store.revision > checked { try judge(with: source, isHeld: true) }
    }

    private func lastDirectRevision(through end: Int64, _ source: SourceClient)
        throws(StandbyFailure) -> Int64?
    {
        var expiries: [(revision: Int64, lease: Int64)] = []
        func firstAlive() throws(StandbyFailure) -> Int64? {
            let alive = try source.leases(expiries.map(\.lease)).filter { $0.ttl > 0 }
            return exchange(&expiries, with: []).first { alive.map(\.id).contains($0.lease) }?
                .revision
        }
        for revision in (checked + 1...end).reversed() where !claimed.contains(revision) {
            let leases = Set(try changes(at: revision).map(\.deletedLease))
            guard leases.count == 1, let lease = leases.first, lease != 0 else {
                return try firstAlive() ?? revision
            }
            expiries.append((revision, lease))
            if expiries.count == Self.expiriesPerCallMax, let found = try firstAlive() {
                return found
            }
        }
        return try firstAlive()
    }

    /// The first changes of a revision; `deletedLease` is 0 unless the change has deleted a key with a lease.
    private func changes(at revision: Int64) throws(StandbyFailure)
        -> [(key: String, deletedLease: Int64)]
    {
        try store.read { (keys, _) throws(StorageError) in
            let cursor = try ChangeCursor(reader: keys, from: PackedRevision(main: revision))
            defer { cursor.close() }
            var changes: [(key: String, deletedLease: Int64)] = []
            while changes.count < Self.sampleCount, try cursor.next(),
                cursor.revision.main == revision
            {
                let key = Self.text(of: cursor.key)
                let lease =
                    cursor.record.isLive
                    ? nil
                    : try keys.withRecord(at: cursor.previous) { _, record, _ in record.lease }
                changes.append((key, lease ?? 0))
            }
            return changes
        }
    }
}
