// ClientMemory.swift: the memory pool that all clients of a member share, and its admission thresholds.
// Belongs here: totals and thresholds. Never here: the pool's size (MemoryBudget.swift), handling refusals.
// Source: MemoryBudget.md, "Thresholds".
//
//   60 %: slow clients are canceled, and large responses are paced
//   80 %: large messages wait or are refused
//  100 %: small requests are refused
//
// These thresholds rise with the long-lived allocations, so that many connections leave memory for their messages.

internal import Synchronization

/// Accounts for the memory held for clients across all event loops; thread-safe.
package final class ClientMemory: Sendable {
    /// The maximum size of a small message, which is admitted at higher usage than a large one.
    package static let smallBytesMax = 16 << 10
    /// A message up to this size is covered by the charge for its call, and never refused.
    package static let tinyBytesMax = 1 << 10

    package let capacity: Int
    private let used = Atomic<Int>(0)
    /// The part of `used` whose lifetime clients control: connections, streams and watches.
    private let longLived = Atomic<Int>(0)
    /// The part of `used` that holds responses until their clients read them.
    private let unread = Atomic<Int>(0)
    /// The usage that the process's free memory allows.
    private let residentLimit = Atomic<Int>(.max)
    /// The bytes that clients have to give up at once, or the process may be killed.
    private let critical = Atomic<Int>(0)
    private let shortages = Mutex([Int](repeating: 0, count: MemoryShortage.allCases.count))
    private let report: Report
    let queueSums = SharedQueue.allCases.map { _ in QueueShare.Sum() }

    package typealias Report = @Sendable (MemoryShortage, _ client: String, ExceededLimit?) -> Void

    /// - Parameter report: called on any thread when a shortage cancels, refuses or queues a client's work.
    package init(
        capacity: Int = 1 << 40,
        report: @escaping Report = { _, _, _ in }
    ) {
        self.capacity = capacity
        self.report = report
    }

    package var usedBytes: Int { used.load(ordering: .relaxed) }
    var longLivedBytes: Int { longLived.load(ordering: .relaxed) }
    var unreadBytes: Int { unread.load(ordering: .relaxed) }
    var largeBytesMax: Int { min(threshold(percent: 80), residentLimit.load(ordering: .relaxed)) }

    /// The usage at which messages fill this part of the memory that long-lived allocations leave.
    func threshold(percent: Int) -> Int {
        capacity / 100 * percent + longLivedBytes / 100 * (100 - percent)
    }

    func add(_ bytes: Int, longLived longLivedBytes: Int, unread unreadBytes: Int = 0) {
        used.wrappingAdd(bytes, ordering: .relaxed)
        if longLivedBytes != 0 { longLived.wrappingAdd(longLivedBytes, ordering: .relaxed) }
        if unreadBytes != 0 { unread.wrappingAdd(unreadBytes, ordering: .relaxed) }
    }

    /// Lowers the threshold for large messages when the process has less free memory than the accounting suggests.
    ///
    /// - Parameters:
    ///   - freeBytes: the bytes that the process may still allocate; may be negative.
    ///   - isCritical: whether the process is about to reach its limit, so that clients must give up the excess now.
    package func update(freeBytes: Int, isCritical: Bool = false) {
        // Keep space for one large message, or a very small limit would refuse large messages permanently.
        let minimum = longLivedBytes + capacity / 4
        let limit = max(usedBytes + freeBytes, minimum)
        residentLimit.store(limit, ordering: .relaxed)
        critical.store(isCritical ? usedBytes - limit : 0, ordering: .relaxed)
    }

    /// The bytes to take from clients without waiting to see which of them are slow.
    package var criticalBytes: Int { max(0, critical.load(ordering: .relaxed)) }

    /// Returns whether the caller should free `bytes` of those, which other event loops then need not.
    package func claimCritical(_ bytes: Int) -> Bool {
        critical.wrappingSubtract(bytes, ordering: .relaxed).oldValue > 0
    }

    /// Counts and reports a shortage that affected a client.
    ///
    /// - Parameter limit: nil if the cause is this member's memory for clients.
    package func record(_ shortage: MemoryShortage, client: String, limit: ExceededLimit? = nil) {
        shortages.withLock { $0[shortage.rawValue] += 1 }
        report(shortage, client, limit)
    }

    package func count(of shortage: MemoryShortage) -> Int {
        shortages.withLock { $0[shortage.rawValue] }
    }
}

/// The ways in which a memory shortage can affect a client.
package enum MemoryShortage: Int, CaseIterable, Sendable {
    case slowClient, oldState, responseQueued, responseDropped, requestRefused, tooLarge
    case idleConnection, connectionRefused, streamRefused, watchRefused, snapshotRefused,
        queryRefused

    /// The cause's name in logs, metrics and reports.
    package var name: String {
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

    /// What the member did, for logs and findings.
    package var text: String {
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

/// Memory that stays charged for as long as this object lives; one thread at a time may use it.
package final class MemoryCharge {
    private let memory: ClientMemory
    private let isLongLived: Bool

    /// The charged size, which the owner updates as its allocation grows or shrinks.
    package var bytes = 0 {
        didSet { memory.add(bytes - oldValue, longLived: isLongLived ? bytes - oldValue : 0) }
    }

    /// - Parameter isLongLived: whether the client controls how long the memory is held.
    package init(_ bytes: Int, to memory: ClientMemory, isLongLived: Bool = false) {
        self.memory = memory
        self.isLongLived = isLongLived
        self.bytes = bytes
        memory.add(bytes, longLived: isLongLived ? bytes : 0)
    }

    deinit { memory.add(-bytes, longLived: isLongLived ? -bytes : 0) }
}
