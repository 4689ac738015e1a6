// Fault.swift: one fault of a run, with its random parameters and the proof that it hit (affected a client).
// Belongs here: kinds and state. Never here: what they do (Injector+Network.swift and its siblings).

import Raft
import SimulationShared

enum FaultKind: String, CaseIterable {
    case reset, blackhole, stall, drop
    case kill, freeze, partition, quorum
    case compact, restore, expire, rival, token

    /// The event that triggers it, unless a rule names another.
    var defaultEvent: Event {
        switch self {
        case .reset, .blackhole, .kill, .freeze, .quorum: .request
        case .stall, .partition, .compact, .restore: .watch
        case .drop: .write
        case .expire: .lease
        case .rival: .campaign
        case .token: .login
        }
    }

    var hasDuration: Bool {
        [.blackhole, .stall, .kill, .freeze, .partition, .quorum, .rival].contains(self)
    }
}

final class Fault {
    enum State { case waiting, triggered, active, finished }

    let kind: FaultKind
    let event: Event
    /// Which occurrence of `event` triggers the fault; 0 if it starts immediately.
    let count: UInt64
    let wait: UInt64
    /// In microseconds; nil uses the default of the fault's kind.
    let duration: UInt64?
    /// Whether the run fails if this fault affects no client.
    let isRequired: Bool
    var state = State.waiting
    var eventsSeen: UInt64 = 0
    /// The call that triggered the fault.
    var call: Call?
    var began = Moment.never
    /// Whether the fault is in effect, even if no client has encountered it yet.
    var isInEffect = false
    /// The evidence that the fault affected a client; nil if there is none.
    var proof: String?
    /// Why the fault affected no client, if it ran to completion.
    var failure: String?

    /// - Parameter isImmediate: whether a rule without `after` starts at once instead of on its default event.
    init(
        _ rule: FaultRule, using random: inout SeededGenerator, isRequired: Bool,
        isImmediate: Bool = false
    ) {
        func draw(_ range: ClosedRange<UInt64>, step: UInt64) -> UInt64 {
            let steps = (range.upperBound - range.lowerBound) / step + 1
            return range.lowerBound + random.next(below: steps) * step
        }
        (kind, self.isRequired) = (rule.kind, isRequired)
        event = rule.trigger?.event ?? rule.kind.defaultEvent
        count = rule.trigger.map { draw($0.count, step: 1) } ?? (isImmediate ? 0 : 1)
        wait = draw(rule.wait, step: 1000)
        duration = rule.duration.map { draw($0, step: 1000) }
        if count == 0 { state = .triggered }
    }

    /// The fault as a rule without ranges.
    var text: String {
        kind.rawValue + (count == 0 ? "" : " after \(event.rawValue) \(count)")
            + (wait == 0 ? "" : " wait \(wait / 1000)ms")
            + (duration.map { " last \($0 / 1000)ms" } ?? "")
    }

    /// The proof, or the reason why there is none.
    var outcome: String {
        if let text = proof ?? failure { return text }
        return state == .waiting
            ? "the event `\(event.rawValue)` occurred \(eventsSeen) of \(count) times"
            : "the run ended before it could affect a client"
    }
}

/// Thrown to end a fault that found no target.
struct Miss: Error {
    let reason: String
}
