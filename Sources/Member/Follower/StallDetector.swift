// StallDetector.swift: detects that a member has made no progress for too long.
// Belongs here: the rule. Never here: the causes of a stall (FollowerState.swift, Repair.swift), the effect on clients
// (LeaderRequirement.swift).

internal import Etcd
internal import Raft

/// Measures how long a blocked member has gone without applying an entry.
struct StallDetector {
    /// The applied index and when it was first seen; nil while the member is not blocked.
    private var lastProgress: (applied: LogIndex, since: Tick)?

    mutating func reset() { lastProgress = nil }

    /// Returns whether `applied` has not changed for `timeout` milliseconds while `isStalled` was true.
    mutating func hasTimedOut(isStalled: Bool, applied: LogIndex, now: Tick, timeout: UInt64)
        -> Bool
    {
        guard isStalled else {
            lastProgress = nil
            return false
        }
        if lastProgress?.applied != applied { lastProgress = (applied, now) }
        return lastProgress.map { now.since($0.since) >= timeout } ?? false
    }
}
