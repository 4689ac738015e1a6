// NetworkModel.swift: applies the conditions of a series to each message, in the worlds `core` and `server`.
// Belongs here: delays and losses. Never here: the base latency and the order of messages (the worlds).

package import Raft

/// The state of the links during one trial; both directions of a link share their outages and their trace.
package struct NetworkModel {
    private struct Link {
        let loss: Conditions.Loss?
        let trace: LatencyTrace?
        var traceOffset: Int
        /// Current and future outages, in order; generated lazily as messages are sent.
        var outages: [Range<Int>] = []
        var drawnUntil = 0
    }

    private let conditions: Conditions
    private let hasDatagramHeartbeats: Bool
    private var random: SeededGenerator
    private var links: [Link] = []
    private let rampOffset: Int

    /// Exceeds the maximum cluster size, because a replacement member gets a new machine index.
    private static let machinesMax = 16
    /// The maximum tail delay, in microseconds; once retransmissions have taken this long, the next one succeeds.
    private static let delayMax = 60_000_000
    /// The minimum retransmission timeout of Linux's TCP, used for reliable messages if the conditions set none.
    private static let defaultRetransmit = Span.milliseconds(200)

    /// Draws one starting phase of the ramp for all links, and a separate starting point in the trace for each link.
    package init(_ settings: Settings, seed: UInt64) {
        conditions = settings.conditions
        hasDatagramHeartbeats = settings.detector?.usesDatagrams == true
        random = SeededGenerator(seed: seed)
        rampOffset = Int(random.next(below: UInt64(conditions.ramp?.period.microseconds ?? 1)))
        for link in 0..<Self.machinesMax * Self.machinesMax {
            let own = settings.conditions(
                from: link / Self.machinesMax, to: link % Self.machinesMax)
            let offset = random.next(below: UInt64(own.trace?.length ?? 1))
            links.append(Link(loss: own.loss, trace: own.trace, traceOffset: Int(offset)))
        }
    }

    /// How a message is treated when it is lost.
    package enum Delivery {
        /// It is never retransmitted, and independent of other messages.
        case datagram
        /// It is retransmitted if the conditions have a `retransmit` setting.
        case configured
        case reliable
    }

    package func delivery(of message: Message) -> Delivery {
        switch message.body {
        case .heartbeat, .heartbeatAnswer: heartbeatDelivery
        default: .configured
        }
    }

    private var heartbeatDelivery: Delivery { hasDatagramHeartbeats ? .datagram : .configured }

    /// The microseconds that a message takes beyond the base latency; nil if it is lost.
    ///
    /// - Parameter now: the send time, which must not decrease between calls.
    package mutating func delay(from: Int, to: Int, now: Int, as delivery: Delivery = .configured)
        -> Int?
    {
        let link = min(from, to) * Self.machinesMax + max(from, to)
        links[link].outages.removeAll { $0.upperBound <= now }
        var timeout = (conditions.retransmit ?? Self.defaultRetransmit).microseconds
        var waited = 0
        while waited < Self.delayMax {
            if let delay = attempt(on: link, at: now + waited) { return waited + delay }
            guard delivery == .reliable || delivery == .configured && conditions.retransmit != nil
            else { return nil }
            waited += timeout
            timeout *= 2
        }
        return waited
    }

    /// Simulates a round-trip probe that the leader sends with a heartbeat.
    ///
    /// The leader learns the result after one round trip, and the follower half a round trip later.
    ///
    /// - Parameters:
    ///   - model: nil if the series has no conditions that affect the network.
    ///   - base: the base latency of both directions together.
    ///   - getsResponse: whether the follower runs, and no fault blocks either direction.
    /// - Returns: in microseconds, the round-trip time (nil without a response), and when each side learns it.
    package static func probe(
        in model: inout NetworkModel?, from leader: Int, to follower: Int, now: Int, base: Int,
        getsResponse: Bool
    ) -> (time: Int?, leaderDelay: Int, followerDelay: Int) {
        let extra = model == nil ? 0 : model?.roundTrip(from: leader, to: follower, now: now)
        let time = getsResponse ? extra.map { base + $0 } : nil
        let delay = time ?? base
        return (time, delay, delay * 3 / 2)
    }

    /// The microseconds that a probe and its response take beyond the base latency; nil if either is lost.
    private mutating func roundTrip(from: Int, to: Int, now: Int) -> Int? {
        guard let outbound = delay(from: from, to: to, now: now, as: heartbeatDelivery),
            let inbound = delay(from: to, to: from, now: now, as: heartbeatDelivery)
        else { return nil }
        return outbound + inbound
    }

    private mutating func attempt(on link: Int, at time: Int) -> Int? {
        guard !isLost(on: link, at: time) else { return nil }
        var delay = 0
        if let trace = links[link].trace {
            guard let recorded = trace.latency(at: time + links[link].traceOffset) else {
                return nil
            }
            delay += recorded
        }
        if let ramp = conditions.ramp {
            let period = ramp.period.microseconds
            let phase = Double((time + rampOffset) % period) / Double(period)
            delay += Int(Double(ramp.height.microseconds) * 2 * min(phase, 1 - phase))
        }
        if let tail = conditions.tail {
            let drawn = Double(tail.scale.microseconds) * min(random.pareto(alpha: tail.alpha), 1e9)
            delay += min(Conditions.microseconds(drawn), Self.delayMax)
        }
        return delay
    }

    /// Decides whether a message is lost; bursts follow Gilbert's model, with exponential up and down times.
    private mutating func isLost(on link: Int, at time: Int) -> Bool {
        guard let loss = links[link].loss, loss.rate > 0 else { return false }
        guard let burst = loss.burst else { return random.unit() <= loss.rate }
        let outage = Double(burst.microseconds)
        while links[link].drawnUntil <= time {
            let working = outage * (1 - loss.rate) / loss.rate * random.exponential()
            let start = links[link].drawnUntil + Conditions.microseconds(working)
            links[link].drawnUntil = start + Conditions.microseconds(outage * random.exponential())
            links[link].outages.append(start..<links[link].drawnUntil)
        }
        return links[link].outages.contains { $0.contains(time) }
    }
}
