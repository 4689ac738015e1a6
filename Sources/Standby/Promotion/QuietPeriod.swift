// QuietPeriod.swift: how long the source must have had no write before a promotion.
// Belongs here: deriving that from its history. Never here: the wait (FollowSession+Promotion.swift).
// Source: Kubernetes' pkg/controlplane/reconcilers/lease.go: an API server rewrites its entry every 10 s, with a new
// lease of 15 s, and deletes it when it shuts down.

internal import Etcd
internal import Member
internal import Services
internal import Storage

/// The wait of one promotion.
struct QuietPeriod {
    private static let millisecondsMin: UInt64 = 1000
    private static let millisecondsMax: UInt64 = 600_000
    /// How much history before the last write is searched for pauses.
    private static let historySeconds: Int64 = 120
    private static let apiServerPrefix = "/registry/masterleases"
    private static let apiServersMax = 100

    /// The wait if the clients were cut off now.
    private(set) var milliseconds: UInt64
    /// When the wait ends, counted from the last write.
    private(set) var end: Tick
    /// The longest recent pause between two writes, in seconds, if the period is too short to outlast it.
    private(set) var uncoveredPause: Int64?

    init(_ request: StandbyRequest, in session: FollowSession) throws(StandbyFailure) {
        let limit = min(UInt64(clamping: request.quietMilliseconds), Self.millisecondsMax)
        let now = session.now
        milliseconds = limit
        end = now.advanced(milliseconds: limit)
        guard request.derivesQuietPeriod else { return }
        var (pause, observed) = try Self.pauses(in: session.store)
        #if SIMULATION
            if StandbyBug.pausesIgnored.isPlanted {
                pause = 0
                observed = Self.historySeconds
            }
        #endif
        // Times are whole seconds, so a pause may have been a second longer. A shorter history can hide any pause.
        if UInt64(observed) * 1000 >= limit {
            milliseconds = min(1000 * UInt64(2 * pause + 1), limit)
        }
        if UInt64(pause) * 1000 >= limit { uncoveredPause = pause }
        let entries = try Self.apiServerLeases(in: session)
        let remaining = min(1000 * UInt64(clamping: entries.map(\.ttl).max() ?? 0), limit)
        end = max(
            session.lastChange.advanced(milliseconds: milliseconds),
            now.advanced(milliseconds: max(remaining, Self.millisecondsMin)))
        if !entries.isEmpty { milliseconds = limit }
    }

    /// The longest and the total time between consecutive revisions whose times are known, in seconds.
    private static func pauses(in store: StandbyStore) throws(StandbyFailure) -> (
        longest: Int64, total: Int64
    ) {
        try store.read { (keys, _) throws(StorageError) in
            let times = try RevisionTimes(connection: keys.connection)
            guard var later = try times.span(atOrBefore: .max) else { return (0, 0) }
            let start = later.second - historySeconds
            var longest: Int64 = 0
            var total: Int64 = 0
            // The first revision has the time of the standby's bootstrap.
            while later.second > start, let earlier = try times.span(atOrBefore: later.first - 1),
                earlier.last > 1
            {
                let pause =
                    earlier.last + 1 == later.first ? max(0, later.second - earlier.second) : 0
                longest = max(longest, pause)
                total = total + pause
                later = earlier
            }
            return (longest, total)
        }
    }

    private static func apiServerLeases(in session: FollowSession) throws(StandbyFailure)
        -> [ReceivedLeaseResponse]
    {
        let bounds = KeyBounds(
            key: Bytes("\(apiServerPrefix)/"), rangeEnd: Bytes("\(apiServerPrefix)0"))
        let ids = try session.store.read { (keys, _) throws(StorageError) in
            let cursor = try RangeCursor.make(reader: keys, bounds: bounds, at: nil, values: .none)
            defer { cursor.close() }
            var ids: [Int64] = []
            while ids.count < apiServersMax, try cursor.next() { ids.append(cursor.record.lease) }
            return ids
        }
        return try session.source.leases(ids.filter { $0 != 0 })
    }
}
