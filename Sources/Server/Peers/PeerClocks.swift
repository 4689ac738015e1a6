// PeerClocks.swift: this member's clocks, and the offsets of its peers' wall clocks.
// Belongs here: storing probe results. Never here: probing (PeerProbe.swift), judging a clock (RevisionClock).

internal import Machine
internal import Raft
internal import Storage
internal import Synchronization

/// The peers' wall clocks, against which the local wall clock is checked; thread-safe.
final class PeerClocks: Sendable {
    /// Each peer's wall clock minus the local monotonic clock, so that a jump of the local wall clock shows at once.
    private let offsets = Mutex<[MemberID: Int64]>([:])

    /// Records how far a peer's wall clock is currently ahead of this member's.
    func note(leadMilliseconds lead: Int64, of member: MemberID) {
        let offset = WallClock.nanosecondsSince1970 / 1_000_000 + lead - BootClock.milliseconds
        offsets.withLock { $0[member] = offset }
    }

    func keep(only members: [MemberID]) {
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
