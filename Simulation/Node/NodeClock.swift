// NodeClock.swift: one machine's monotonic clock, which can drift, jump forward or freeze.
// Belongs here: the arithmetic. Never here: when a clock jumps (Faults/).
// Invariant: like CLOCK_MONOTONIC, the clock never goes backward.

@testable internal import Etcd
@testable import Member

struct NodeClock {
    /// Positive if the clock runs fast, negative if it runs slow.
    private let driftPerMillion: Int64
    private var base: UInt64
    /// The moment at which the clock read `base`; in the future while the clock is frozen.
    private var since = Moment.zero

    init(startMicroseconds: UInt64, driftPerMillion: Int64) {
        base = startMicroseconds
        self.driftPerMillion = driftPerMillion
    }

    var drifts: Bool { driftPerMillion != 0 }

    func tick(at moment: Moment) -> Tick {
        let passed = Int64(moment.since(since))
        let shown = passed + passed * driftPerMillion / 1_000_000
        return Tick(milliseconds: (base + UInt64(max(0, shown))) / 1000)
    }

    /// The first moment at which the clock reads `tick`, or `now` if that has passed.
    func moment(of tick: Tick, now: Moment) -> Moment {
        let wanted = tick.milliseconds * 1000
        guard wanted > base else { return now }
        let shown = Int64(wanted - base)
        var moment = since.after(
            microseconds: UInt64(shown * 1_000_000 / (1_000_000 + driftPerMillion)))
        while self.tick(at: moment) < tick { moment = moment.after(microseconds: 1) }
        return max(now, moment)
    }

    mutating func jump(microseconds: UInt64, at moment: Moment) {
        advance(to: moment)
        base += microseconds
    }

    /// Stops the clock for a duration; it then continues from the same reading.
    mutating func freeze(microseconds: UInt64, at moment: Moment) {
        advance(to: moment)
        since = max(since, moment.after(microseconds: microseconds))
    }

    /// Ends a freeze early.
    mutating func thaw(at moment: Moment) { since = min(since, moment) }

    private mutating func advance(to moment: Moment) {
        guard moment > since else { return }
        let passed = Int64(moment.since(since))
        base += UInt64(max(0, passed + passed * driftPerMillion / 1_000_000))
        since = moment
    }
}
