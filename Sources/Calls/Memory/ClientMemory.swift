// ClientMemory.swift: the memory that all clients of a member share, and the order in which they are refused it.
// Belongs here: the totals and the thresholds. Never here: its size (Member's MemoryBudget.swift), what a refusal does.
// Source: Memory.md, "When memory runs short".
//
//   0 % ------ 60 %: slow clients are canceled ------ 80 %: large messages wait or are refused ------ 100 %: small ones

internal import Synchronization

/// Counts what clients hold on all event loops; thread-safe.
package final class ClientMemory: Sendable {
    /// A message up to this size is small.
    package static let smallBytesMax = 16 << 10
    /// A message up to this size is covered by the charge for its call, and never refused.
    package static let tinyBytesMax = 1 << 10

    package let capacity: Int
    private let used = Atomic<Int>(0)
    /// The part of `used` that clients may hold for as long as they like.
    private let longLived = Atomic<Int>(0)
    private let largeLimit: Atomic<Int>
    private let shortages = Mutex([Int](repeating: 0, count: MemoryShortage.allCases.count))
    private let report: @Sendable (MemoryShortage, _ client: String) -> Void

    /// - Parameter report: called on any thread for everything that is canceled, refused or queued.
    package init(
        capacity: Int = 1 << 40,
        report: @escaping @Sendable (MemoryShortage, _ client: String) -> Void = { _, _ in }
    ) {
        (self.capacity, self.report) = (capacity, report)
        largeLimit = Atomic(capacity / 100 * 80)
    }

    /// The bytes that are charged.
    package var usedBytes: Int { used.load(ordering: .relaxed) }
    var longLivedBytes: Int { longLived.load(ordering: .relaxed) }
    var largeBytesMax: Int { largeLimit.load(ordering: .relaxed) }

    func add(_ bytes: Int, longLived longLivedBytes: Int) {
        used.wrappingAdd(bytes, ordering: .relaxed)
        if longLivedBytes != 0 { longLived.wrappingAdd(longLivedBytes, ordering: .relaxed) }
    }

    /// Lowers the threshold for large messages while the process is closer to its limit than the charges explain.
    ///
    /// - Parameter freeBytes: what the process may still allocate; it may be negative.
    package func update(freeBytes: Int) {
        // One large message always fits, or a limit that is too small would refuse them permanently.
        let minimum = longLivedBytes + capacity / 4
        largeLimit.store(
            min(capacity / 100 * 80, max(usedBytes + freeBytes, minimum)), ordering: .relaxed)
    }

    /// Counts and reports a shortage that affected a client.
    package func record(_ shortage: MemoryShortage, client: String) {
        shortages.withLock { $0[shortage.rawValue] += 1 }
        report(shortage, client)
    }

    /// How often a shortage has occurred.
    package func count(of shortage: MemoryShortage) -> Int {
        shortages.withLock { $0[shortage.rawValue] }
    }
}

/// Why something was canceled, refused or queued.
package enum MemoryShortage: Int, CaseIterable, Sendable {
    case slowClient, oldState, responseQueued, responseDropped, requestRefused, tooLarge
    case idleConnection, connectionRefused, streamRefused, watchRefused, snapshotRefused,
        queryRefused
}

/// Memory that stays charged for as long as this object lives; one thread at a time may use it.
package final class MemoryCharge {
    private let memory: ClientMemory
    private let isLongLived: Bool

    /// The charged size, which its owner changes as it grows or shrinks.
    package var bytes = 0 {
        didSet { memory.add(bytes - oldValue, longLived: isLongLived ? bytes - oldValue : 0) }
    }

    /// - Parameter isLongLived: whether the client decides how long it is held.
    package init(_ bytes: Int, to memory: ClientMemory, isLongLived: Bool = false) {
        (self.memory, self.isLongLived, self.bytes) = (memory, isLongLived, bytes)
        memory.add(bytes, longLived: isLongLived ? bytes : 0)
    }

    deinit { memory.add(-bytes, longLived: isLongLived ? -bytes : 0) }
}
