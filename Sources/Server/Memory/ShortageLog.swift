// ShortageLog.swift: logs what was canceled, refused or queued for lack of memory.
// Belongs here: limiting the rate, and recent causes. Never here: deciding any of it (MemoryAccount.swift).

internal import Calls
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Synchronization

/// Logs each cause at most once in ten seconds, and remembers when it last occurred; thread-safe.
final class ShortageLog: Sendable {
    private typealias Occurrence = (time: Tick, limit: ExceededLimit?)

    private let warnings: [RateLimitedWarning]
    private let lastSeen = Mutex(
        [Occurrence?](repeating: nil, count: MemoryShortage.allCases.count))
    private let limitBytes: Int

    /// How long a cause stays in the member's status report.
    private static let recentMilliseconds: UInt64 = 60_000

    init(_ budget: MemoryBudget, logger: Logger) {
        limitBytes = budget.limitBytes
        warnings = MemoryShortage.allCases.map { _ in RateLimitedWarning(logger, seconds: 10) }
    }

    func note(_ shortage: MemoryShortage, client: String, limit: ExceededLimit?) {
        let now = MonotonicClock.now
        lastSeen.withLock { $0[shortage.rawValue] = (now, limit) }
        var metadata: Logger.Metadata = ["cause": "\(shortage.name)", "remote": "\(client)"]
        if let limit {
            metadata["exceeded"] = "\(limit.text)"
            if limit.member != 0 { metadata["limit-of"] = "\(limit.member.idText)" }
        }
        let bytes = limit.map { Int($0.memoryMebibytes) << 20 } ?? limitBytes
        if bytes > 0 { metadata["limit"] = "\(bytes)" }
        warnings[shortage.rawValue].log("memory budget: \(shortage.text)", metadata, at: now)
    }

    /// The causes of the last minute, each with the limit of its last occurrence.
    var recent: [(shortage: MemoryShortage, limit: ExceededLimit?)] {
        let seen = lastSeen.withLock { $0 }
        let now = MonotonicClock.now
        return MemoryShortage.allCases.compactMap { shortage in
            guard let last = seen[shortage.rawValue], now.since(last.time) < Self.recentMilliseconds
            else { return nil }
            return (shortage, last.limit)
        }
    }
}
