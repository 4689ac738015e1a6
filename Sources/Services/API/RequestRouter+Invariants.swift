// RequestRouter+Invariants.swift: what holds after a turn in which calls had their messages; checked in release builds too.
// Belongs here: the list of checks. Never here: what is counted, which its owner checks.

extension RequestRouter {
    /// Traps if something is still counted for calls that are gone: what is refused as too many goes by that.
    package func checkInvariants() {
        reads.queue.checkInvariants()
        waiting.checkInvariants()
    }
}
