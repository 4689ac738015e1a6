// ReplayTrend.swift: how fast the writers and the replay of a rollback advance.
// Belongs here: the two rates, and what they predict. Never here: acting on them (Rollback.swift, the switch).

internal import Etcd
internal import Member

/// A measurement that began when the value was made.
struct ReplayTrend {
    /// The time over which the replay must gain on the writers, which is longer than most bursts.
    static let milliseconds: UInt64 = 5000

    /// In revisions per second.
    struct Rates {
        let written: UInt64
        let replayed: UInt64

        var isGaining: Bool { 10 * written < 9 * replayed }

        func clears(_ backlog: UInt64, within milliseconds: UInt64) -> Bool {
            replayed > written && backlog * 1000 / (replayed - written) < milliseconds
        }
    }

    let start: Tick
    private let ours: Int64
    private let theirs: Int64

    init(_ session: RollbackSession) {
        start = session.now
        ours = session.store.revision
        theirs = session.position
    }

    func rates(of session: RollbackSession) -> Rates {
        let milliseconds = max(1, session.now.since(start))
        return Rates(
            written: UInt64(clamping: session.store.revision - ours) * 1000 / milliseconds,
            replayed: UInt64(clamping: session.position - theirs) * 1000 / milliseconds)
    }
}
