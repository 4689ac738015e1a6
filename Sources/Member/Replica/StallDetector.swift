// StallDetector.swift: detects that a member has made no progress for too long.
// Belongs here: the rule. Never here: the causes of a stall (FollowerState.swift, Repair.swift), the effect on clients
// (LeaderWatch.swift).

/// Since when a member has been where it is, though it lacks what is committed.
struct StallDetector {
    /// How far it has been since then; nil while nothing keeps it from getting on.
    private var lastProgress: (applied: UInt64, since: Tick)?

    /// Nothing is known to keep this member from getting on.
    mutating func reset() { lastProgress = nil }

    /// Whether nothing has come of what is committed for long.
    ///
    /// - Parameters:
    ///   - isStalled: whether something keeps this member from getting on now.
    ///   - timeout: how long that is, in milliseconds.
    mutating func hasTimedOut(isStalled: Bool, applied: UInt64, now: Tick, timeout: UInt64) -> Bool {
        guard isStalled else {
            lastProgress = nil
            return false
        }
        if lastProgress?.applied != applied { lastProgress = (applied, now) }
        return lastProgress.map { now.since($0.since) >= timeout } ?? false
    }
}
