// RequestRouter+Invariants.swift: invariants checked after a turn that delivered messages, also in release builds.
// Belongs here: the list of checks. Never here: the counters, which their owners check.

extension RequestRouter {
    /// Traps if a counter has leaked, which would cause spurious "too many requests" errors.
    package func checkInvariants() {
        reads.queue.checkInvariants()
        waiting.checkInvariants()
    }
}
