// MonotonicClock+Tick.swift: the monotonic clock in the unit of the deterministic modules.
// Belongs here: the conversion. Never here: reading the clock (Clocks.swift).

package import Etcd
package import Machine

extension MonotonicClock {
    /// The current time in milliseconds, the resolution that the replica uses.
    package static var now: Tick { Tick(milliseconds: nanoseconds / 1_000_000) }
}
