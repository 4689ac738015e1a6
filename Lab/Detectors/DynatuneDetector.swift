// DynatuneDetector.swift: a tuner of election timeout and heartbeat interval in the style of Dynatune.
// Belongs here: the algorithm. Never here: its name in experiments (DetectorChoice.swift).
// Source: Shiozaki and Nakamura, "Dynatune: Dynamic Tuning of Raft Election Parameters Using Network Measurement"
// (arXiv 2507.15154). Here a leader has one heartbeat interval for all followers, the shortest that any needs.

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

    private static let samplesMin = 10
    /// The probability that at least one heartbeat arrives within a timeout.
    private static let arrivalProbability = 0.999

    /// - Parameter safetyFactor: standard deviations that are added to the mean round-trip time.
    init(_ configuration: Configuration, safetyFactor: Double) {
        fixed = Timeouts(configuration)
        self.safetyFactor = safetyFactor
    }

    /// How many heartbeats have to be sent within a timeout at a loss rate.
    static func heartbeatsPerTimeout(lossRate: Double) -> Int {
        guard lossRate > 0 else { return 1 }
        return Int((log(1 - arrivalProbability) / log(min(lossRate, 0.99))).rounded(.up))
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
        if !links.contains(where: { $0.member == member }) { links.append(Link(member: member)) }
        for index in links.indices where links[index].member == member {
            links[index].losses.add(ticks == nil ? 1 : 0)
            if let ticks { links[index].roundTrips.add(ticks) }
            guard links[index].roundTrips.count >= Self.samplesMin else { return }
            let (mean, deviation) = (
                links[index].roundTrips.mean, links[index].roundTrips.deviation
            )
            let timeout = max(1, Int((mean + safetyFactor * deviation).rounded(.up)))
            let count = Self.heartbeatsPerTimeout(lossRate: links[index].losses.mean)
            // Add one tick, because members' ticks are not aligned.
            links[index].tuned = (timeout + 1, max(1, timeout / count))
        }
    }

    func timeouts(while situation: Timeouts.Situation) -> Timeouts {
        var timeouts = fixed
        for link in links {
            guard let tuned = link.tuned else { continue }
            timeouts.heartbeat = min(timeouts.heartbeat, tuned.heartbeat)
            if situation == .following {
                (timeouts.election, timeouts.jitter) = (tuned.election, tuned.election)
            }
        }
        return timeouts
    }
}
