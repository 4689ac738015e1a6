// LeaderBackoff.swift: how long one member is passed over as the next leader.
// Belongs here: the growth and the expiry of that time. Never here: the choice (LeaderPreference.swift).

internal import Etcd

struct LeaderBackoff {
    /// The longest back-off, which is also that after a fault, in units of `ReplicaSettings.preferenceMilliseconds`.
    static let unitsMax: UInt64 = 30
    /// The minimum time for which a back-off is remembered after its end, in the same units.
    private static let memoryUnits: UInt64 = 12

    private(set) var end = Tick(milliseconds: 0)
    /// The back-off after the last transfer to the member, and when that is forgotten.
    private var last = (milliseconds: UInt64(0), expiry: Tick(milliseconds: 0))

    mutating func extend(to time: Tick) { end = max(end, time) }

    /// Records a transfer to the member; if another is soon needed, this one has failed or not lasted.
    mutating func noteTransfer(unit: UInt64, now: Tick) {
        let length = now < last.expiry ? min(2 * last.milliseconds, Self.unitsMax * unit) : unit
        last = (length, now.advanced(milliseconds: length + max(length, Self.memoryUnits * unit)))
        extend(to: now.advanced(milliseconds: length))
    }
}
