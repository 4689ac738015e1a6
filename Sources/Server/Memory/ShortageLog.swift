// ShortageLog.swift: logs what was canceled, refused or queued for lack of memory.
// Belongs here: the names and the texts of the causes. Never here: deciding any of it (MemoryAccount.swift).

internal import Calls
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

extension MemoryShortage {
    /// The cause's name in logs, metrics and reports.
    var name: String {
        switch self {
        case .slowClient: "slow-client"
        case .oldState: "old-state"
        case .responseQueued: "response-queued"
        case .responseDropped: "response-dropped"
        case .requestRefused: "request-refused"
        case .tooLarge: "too-large"
        case .idleConnection: "idle-connection"
        case .connectionRefused: "connection-refused"
        case .streamRefused: "stream-refused"
        case .watchRefused: "watch-refused"
        case .snapshotRefused: "snapshot-refused"
        case .queryRefused: "query-refused"
        }
    }

    var text: String {
        switch self {
        case .slowClient: "canceled calls of a slow client"
        case .oldState: "canceled a read that kept too many old pages in memory"
        case .responseQueued: "delayed a response"
        case .responseDropped: "dropped the response to a write that was executed"
        case .requestRefused: "refused a request"
        case .tooLarge: "refused a request that changes or returns too much"
        case .idleConnection: "closed an idle connection to accept a new one"
        case .connectionRefused: "refused a connection"
        case .streamRefused: "refused a stream"
        case .watchRefused: "refused a watch"
        case .snapshotRefused: "refused a snapshot download"
        case .queryRefused: "refused an SQL query"
        }
    }
}
