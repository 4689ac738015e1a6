// Schedule.swift: when recurring work on the source is due.
// Belongs here: the bound on its cost. Never here: the work (FollowSession.swift).

internal import Etcd
internal import Member

/// Spaces work so that it takes at most a fixed share of the time, however large the source is.
struct Schedule {
    private let intervalMilliseconds: UInt64
    private let pauseFactor: UInt64
    private var next = Tick(milliseconds: 0)

    /// - Parameter pauseFactor: the minimum pause after the work, as a multiple of its duration.
    init(milliseconds: UInt64, pauseFactor: UInt64) {
        intervalMilliseconds = milliseconds
        self.pauseFactor = pauseFactor
    }

    func isDue(at now: Tick) -> Bool { now >= next }

    mutating func ran(for milliseconds: UInt64, until end: Tick) {
        next = end.advanced(milliseconds: max(intervalMilliseconds, pauseFactor * milliseconds))
    }
}
