// DynatuneDetector.swift: Dynatune's tuning of the election timeout and the heartbeat interval.
// Belongs here: the algorithm. Never here: its name in experiments (DetectorChoice.swift).
// Source: distsys-lab/dynatune at e8aab0809, `handleHeartbeat` and `calculateHeartbeatInterval` in its raft.go, and the
// defaults in embed/config.go. Documentation/internals/Lab.md lists the differences.

import Glibc
import Raft

/// Derives the election timeout from round-trip times, and the heartbeat interval from the timeout and loss rate.
struct DynatuneDetector: FailureDetector {
    /// The measurements of the link to one member.
    private struct Link {
        let member: MemberID
        var roundTrips = SampleWindow(capacity: 1000)
        /// 1 for each lost probe, 0 for each successful one.
        var losses = SampleWindow(capacity: 1000)
        /// Nil until there are enough samples.
        var tuned: (election: Int, heartbeat: Int)?
    }

    private let fixed: Timeouts
    private let safetyFactor: Double
    private var links: [Link] = []
    private var random: SeededGenerator

    /// Tuning begins with more samples than this.
    private static let samplesMin = 100
    /// The probability that at least one heartbeat arrives within a timeout.
    private static let arrivalProbability = 0.99
    /// A timeout of one tick would expire between any two heartbeats.
    private static let ticksMin = 2

    /// - Parameter safetyFactor: standard deviations that are added to the mean round-trip time.
    init(_ configuration: Configuration, safetyFactor: Double) {
        fixed = Timeouts(configuration)
        self.safetyFactor = safetyFactor
        random = SeededGenerator(seed: ~configuration.seed)
    }

    /// Two more heartbeats than the arrival probability needs at a one-way loss rate.
    static func heartbeatsPerTimeout(lossRate: Double) -> Int {
        guard lossRate > 0 else { return 2 }
        return Int((log(1 - arrivalProbability) / log(min(lossRate, 0.99))).rounded(.up)) + 2
    }

    mutating func observe(_ event: DetectorEvent) {
        switch event {
        case .roundTrip(let member, let ticks): note(ticks, to: member)
        // This event also occurs when an election timeout fires. The cause may be that latency has outgrown the tuned
        // timeout, so discard the measurements and return to the configured values.
        case .leaderChanged: links = []
        case .ticksPassed, .leaderHeard, .quorumHeard, .quorumNeverHeard: break
        }
    }

    private mutating func note(_ ticks: Double?, to member: MemberID) {
        let index = links.firstIndex { $0.member == member } ?? links.count
        if index == links.count { links.append(Link(member: member)) }
        links[index].losses.add(ticks == nil ? 1 : 0)
        guard let ticks else { return }
        links[index].roundTrips.add(ticks)
        let link = links[index]
        guard link.roundTrips.count > Self.samplesMin else { return }
        let estimate = link.roundTrips.mean + safetyFactor * link.roundTrips.deviation
        let base = max(Self.ticksMin, Int(estimate.rounded()))
        // Dynatune draws with each heartbeat, and a follower refuses votes until its own draw has expired.
        let timeout = base + Int(random.next(below: UInt64(base)))
        // A probe is lost in either direction, whereas Dynatune counts only the leader's heartbeats.
        let count = Self.heartbeatsPerTimeout(lossRate: 1 - (1 - link.losses.mean).squareRoot())
        links[index].tuned = (timeout, max(1, timeout / count))
    }

    func timeouts(while situation: Timeouts.Situation) -> Timeouts {
        var timeouts = fixed
        timeouts.heartbeat =
            links.lazy.map { $0.tuned?.heartbeat ?? fixed.heartbeat }.min() ?? fixed.heartbeat
        if situation == .following, let tuned = links.first?.tuned {
            timeouts.election = tuned.election
            timeouts.jitter = 0
        }
        return timeouts
    }
}
