// SlowBatchPause.swift: the short period after a slow batch in which the leader executes only light requests.
// Belongs here: when that period begins and ends. Never here: which are light (ReplicaRequest+Cost.swift).
// Why: a slow request may block the replica for a second. Without the pause, a small write could wait for three of
// them: one before the write is read from the socket, one ahead of it in the queue, and one that delays its commit.

internal import Etcd

/// Delays the next ordinary batch until the light requests that arrived during a slow one have their responses.
///
/// At least one ordinary batch runs between two pauses, so light requests cannot starve the others.
enum SlowBatchPause: Equatable {
    case none
    /// A slow batch has ended in this turn, and the pause begins with the next turn.
    case due
    /// Only light requests run until this time. The next batch then waits until all earlier ones are committed.
    case until(Tick)

    /// Records a batch that took this long.
    mutating func noteBatch(milliseconds: UInt64) {
        if self == .none, milliseconds >= ReplicaLimits.slowBatchMilliseconds { self = .due }
    }

    /// Advances the pause, and returns whether the next batch may contain only light requests.
    mutating func admitsOnlyLight(now: Tick) -> Bool {
        if self == .due {
            self = .until(now.advanced(milliseconds: ReplicaLimits.slowBatchPauseMilliseconds))
        }
        if hasElapsed(now: now) { self = .none }
        return self != .none
    }

    /// When the replica must take a turn so that the pause advances; nil if only a commit can advance it.
    func nextWake(now: Tick) -> Tick? {
        switch self {
        case .none: nil
        case .due: now.advanced(milliseconds: ReplicaLimits.slowBatchPauseMilliseconds)
        case .until(let end): end > now ? end : nil
        }
    }

    /// Whether the time for light requests is over, but the next batch has not begun yet.
    func hasElapsed(now: Tick) -> Bool {
        if case .until(let end) = self { end <= now } else { false }
    }
}
