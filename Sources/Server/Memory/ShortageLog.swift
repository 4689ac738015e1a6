// ShortageLog.swift: logs what was canceled, refused or queued for lack of memory.
// Belongs here: limiting the rate, and recent causes. Never here: deciding any of it (MemoryAccount.swift).

internal import Calls
internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Synchronization

/// Logs each cause at most once in ten seconds, and remembers when it last occurred; thread-safe.
final class ShortageLog: Sendable {
    private let warnings: [RateLimitedWarning]
    private let lastSeen = Mutex([Tick?](repeating: nil, count: MemoryShortage.allCases.count))
    private let limitBytes: Int

    /// How long a cause stays in the member's status report.
    private static let recentMilliseconds: UInt64 = 60_000

    init(_ budget: MemoryBudget, logger: Logger) {
        limitBytes = budget.limitBytes
        warnings = MemoryShortage.allCases.map { _ in RateLimitedWarning(logger, seconds: 10) }
    }

    func note(_ shortage: MemoryShortage, client: String) {
        let now = MonotonicClock.now
        lastSeen.withLock { $0[shortage.rawValue] = now }
        warnings[shortage.rawValue].log(
            "memory budget: \(shortage.text)",
            ["cause": "\(shortage.name)", "remote": "\(client)", "limit": "\(limitBytes)"], at: now)
    }

    /// The causes of the last minute.
    var recent: [MemoryShortage] {
        let (times, now) = (lastSeen.withLock { $0 }, MonotonicClock.now)
        return MemoryShortage.allCases.filter {
            times[$0.rawValue].map { now.since($0) < Self.recentMilliseconds } ?? false
        }
    }
}
