// RequestRouter+Invariants.swift: invariants checked after a turn that delivered messages, also in release builds.
// Belongs here: the list of checks. Never here: the counters, which their owners check.

extension RequestRouter {
    /// Traps if something is still counted for calls that are gone: what is refused as too many goes by that.
    package func checkInvariants() {
        reads.queue.checkInvariants()
        waiting.checkInvariants()
    }
}
