// Tick.swift: the time that a host passes to the deterministic modules.
// Belongs here: the value and its arithmetic. Never here: reading a clock (Clocks.swift).

/// A monotonic time in milliseconds, with an arbitrary origin.
package struct Tick: Hashable, Comparable, Sendable {
    package let milliseconds: UInt64

    package init(milliseconds: UInt64) {
        self.milliseconds = milliseconds
    }

    package static func < (left: Tick, right: Tick) -> Bool {
        left.milliseconds < right.milliseconds
    }

    package func advanced(milliseconds: UInt64) -> Tick {
        Tick(milliseconds: self.milliseconds + milliseconds)
    }

    /// The milliseconds since `earlier`; 0 if that time is in the future.
    package func since(_ earlier: Tick) -> UInt64 {
        milliseconds > earlier.milliseconds ? milliseconds - earlier.milliseconds : 0
    }
}
