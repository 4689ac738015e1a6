// ReaderPrecedence.swift: decides when bulk background work yields to snapshots and long lists on any member.
// Belongs here: the members' announcements, and the limit on yielding. Never here: the steps (BackgroundWork.swift).
// Why: every member applies the pages that compaction, defragmentation, value rewriting and space reclamation change. A
// long read keeps their old versions in memory, and is canceled when those exceed `MemoryBudget.pinnedBytes`.

internal import Etcd
internal import Raft

/// Tracks which members have a long read that bulk work would endanger; older releases announce none.
struct ReaderPrecedence {
    /// The peers that have announced such a read, and when each announcement expires.
    private var peers: [(id: MemberID, expires: Tick)] = []
    /// How much longer the work may yield; it grows again while no member has such a read.
    ///
    /// A stalled reader, or a series of readers, therefore cannot stop compaction permanently.
    private var creditMilliseconds = Self.yieldMillisecondsMax
    private var lastUpdate = Tick(milliseconds: 0)
    private var hadReader = false

    /// Enough to download a database of the default quota at 15 MB/s.
    static let yieldMillisecondsMax: UInt64 = 600_000
    /// Work that yields is retried at every tick, so a longer gap between updates means that none was waiting.
    private static let gapMillisecondsMax: UInt64 = 1000

    /// Whether bulk work has to wait, as of the last update.
    var yields: Bool { hadReader && creditMilliseconds > 0 }

    /// Records what a peer's message says; `expires` keeps a peer that has failed from holding up the work.
    mutating func note(hasReader: Bool, on id: MemberID, expires: Tick) {
        if !peers.isEmpty { peers.removeAll { $0.id == id } }
        if hasReader { peers.append((id, expires)) }
    }

    /// Accounts for the time since the last call; called in every turn.
    mutating func update(hasLocalReader: Bool, now: Tick) {
        let elapsed = now.since(lastUpdate)
        if hadReader {
            creditMilliseconds -= min(creditMilliseconds, elapsed, Self.gapMillisecondsMax)
        } else {
            creditMilliseconds = min(creditMilliseconds + elapsed, Self.yieldMillisecondsMax)
        }
        lastUpdate = now
        hadReader = hasLocalReader || peers.contains { $0.expires > now }
    }
}
