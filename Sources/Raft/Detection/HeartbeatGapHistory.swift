// HeartbeatGapHistory.swift: recent heartbeat gaps of members that turned out to be alive.
// Belongs here: the longest gap and when it expires. Never here: the failure detector (FastFailoverDetector.swift).
// Why: with packet loss or busy CPUs, missed heartbeats are weaker evidence of a failure.

/// The longest silence of a leader, or of a quorum, that ended by itself.
struct HeartbeatGapHistory: Sendable {
    /// A gap is forgotten after one to two of these, in ticks.
    private let periodTicks: Int

    /// How long the others are silent between two messages at present, in ticks: hardly at all under load, and for a
    /// heartbeat's time without any.
    private(set) var usual = 0

    private var current = 0
    private var previous = 0
    private var age = 0

    init(periodTicks: Int) { self.periodTicks = periodTicks }

    /// The longest silence that is remembered, in ticks.
    var longest: Int { max(current, previous) }

    /// Notes a silence that is over.
    mutating func record(_ ticks: Int, usual: Int) {
        self.usual = usual
        current = max(current, ticks)
    }

    /// Lets time pass.
    mutating func advance(ticks: Int) {
        age += ticks
        guard age >= periodTicks else { return }
        // Nobody sleeps for a whole period.
        (previous, current, age) = (current, 0, 0)
    }
}
