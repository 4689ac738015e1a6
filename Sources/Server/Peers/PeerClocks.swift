// PeerClocks.swift: this member's clocks, beside those of the other members.
// Belongs here: keeping what the probes found. Never here: probing (PeerProbe.swift), judging a clock (Storage's
// RevisionClock).

internal import Machine
internal import Storage
internal import Synchronization

/// The witnesses of the wall clock; any thread.
final class PeerClocks: Sendable {
    /// Each peer's wall clock less this member's monotonic clock, so that a jump of its own wall clock shows at once.
    private let offsets = Mutex<[UInt64: Int64]>([:])

    /// Notes how far a peer's clock is ahead of this member's now.
    func note(leadMilliseconds lead: Int64, of member: UInt64) {
        let offset = WallClock.nanosecondsSince1970 / 1_000_000 + lead - BootClock.milliseconds
        offsets.withLock { $0[member] = offset }
    }

    /// Forgets the clocks of all other members.
    func keep(only members: [UInt64]) {
        offsets.withLock { $0 = $0.filter { members.contains($0.key) } }
    }

    func read() -> ClockReading {
        offsets.withLock {
            ClockReading(
                wall: WallClock.nanosecondsSince1970 / 1_000_000, monotonic: BootClock.milliseconds,
                peerOffsets: $0.values)
        }
    }
}
