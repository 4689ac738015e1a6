// Publication.swift: the published revision, and which event loops subscribe to watch events.
// Belongs here: that state. Never here: publishing (Publisher.swift), watches (WatchHub.swift).
// Source: Architecture.md, "Invariants", 4: events are complete, and each is sent once.

struct Publication {
    private(set) var revision: Int64 = 1
    /// Whether each event loop subscribes to events.
    private var subscriptions: [Bool]

    init(loopCount: Int) { subscriptions = Array(repeating: false, count: loopCount) }

    /// Advances the published revision; returns the first newly published revision.
    @discardableResult
    mutating func advance(to revision: Int64) -> Int64 {
        defer { self.revision = max(1, revision) }
        return self.revision + 1
    }

    /// The indexes of all event loops.
    var loops: Range<Int> { subscriptions.indices }

    var isWatched: Bool { subscriptions.contains(true) }

    func isWatched(by loop: Int) -> Bool { subscriptions[loop] }

    mutating func setSubscription(by loop: Int, _ wants: Bool) { subscriptions[loop] = wants }
}
