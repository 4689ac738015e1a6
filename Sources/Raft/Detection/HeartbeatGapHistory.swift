// HeartbeatGapHistory.swift: recent heartbeat gaps of members that turned out to be alive.
// Belongs here: the longest gap and when it expires. Never here: the failure detector (FastFailoverDetector.swift).
// Why: with packet loss or busy CPUs, missed heartbeats are weaker evidence of a failure.

/// Tracks the longest recent gap between messages from a leader or a quorum.
struct HeartbeatGapHistory: Sendable {
    /// A gap is forgotten after one to two periods of this length.
    private let periodTicks: Int

    /// The current gap between messages, in ticks: near zero under load, one heartbeat interval when idle.
    private(set) var usual = 0

    private var current = 0
    private var previous = 0
    private var age = 0

    init(periodTicks: Int) { self.periodTicks = periodTicks }

    /// The longest remembered gap, in ticks.
    var longest: Int { max(current, previous) }

    mutating func record(_ ticks: Int, usual: Int) {
        self.usual = usual
        current = max(current, ticks)
    }

    mutating func advance(ticks: Int) {
        age += ticks
        guard age >= periodTicks else { return }
        // Rotate only once: if one call spans several periods, a gap is merely remembered longer.
        previous = current
        current = 0
        age = 0
    }
}
