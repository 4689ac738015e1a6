// Publication.swift: up to which revision the store is published, and which event loops want the events.
// Belongs here: keeping that. Never here: publishing (Replica+Apply.swift), watches (WatchHub.swift).
// Source: Architecture.md, "Invariants", 4: events are complete, and each is sent once.

/// What the event loops know of the store.
struct Publication {
    /// The store's revision as published.
    private(set) var revision: Int64 = 1
    /// Which loops want events.
    private var subscriptions: [Bool]

    /// - Parameter loopCount: how many event loops there are.
    init(loopCount: Int) { subscriptions = Array(repeating: false, count: loopCount) }

    /// More is published; returns the first revision that was not before.
    @discardableResult
    mutating func advance(to revision: Int64) -> Int64 {
        defer { self.revision = max(1, revision) }
        return self.revision + 1
    }

    /// All event loops.
    var loops: Range<Int> { subscriptions.indices }

    /// Whether any loop wants events.
    var isWatched: Bool { subscriptions.contains(true) }

    /// Whether a loop wants events.
    func isWatched(by loop: Int) -> Bool { subscriptions[loop] }

    /// A loop wants events from now on, or no more.
    mutating func watch(by loop: Int, _ wants: Bool) { subscriptions[loop] = wants }
}
