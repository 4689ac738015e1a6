// Fault.swift: one fault of a run, with its random parameters and the proof that it hit (affected a client).
// Belongs here: kinds and state. Never here: what they do (Injector+Network.swift and its siblings).

import Lab
import Raft
import SimulationShared

enum FaultKind: String, CaseIterable {
    case reset, blackhole, stall, drop, outage
    case kill, freeze, partition, quorum
    case compact, restore, expire, rival, token
    case busy, stale, isolate, pause, crash
    case conflict, race, latency, bandwidth

    /// The event that triggers it, unless a rule names another.
    var defaultEvent: Event {
        switch self {
        case .reset, .blackhole, .kill, .freeze, .quorum, .conflict, .race, .latency, .bandwidth,
            .outage, .busy, .stale, .isolate, .pause, .crash:
            .request
        case .stall, .partition, .compact, .restore: .watch
        case .drop: .write
        case .expire: .lease
        case .rival: .campaign
        case .token: .login
        }
    }

    var hasDuration: Bool {
        [.blackhole, .stall, .kill, .freeze, .partition, .quorum, .rival, .outage, .stale]
            .contains(self) || isBackground || actsOnCopy
    }

    var actsOnCopy: Bool { [.isolate, .pause, .crash].contains(self) }

    /// Whether it stays in effect beside other faults.
    var isBackground: Bool { [.race, .latency, .bandwidth].contains(self) }

    /// Whether it can act on the very request that triggers it.
    var isArmedInAdvance: Bool { [.drop, .rival, .conflict].contains(self) }

    /// Whether it can make a read or a write fail.
    var disruptsRequests: Bool {
        [.reset, .blackhole, .drop, .kill, .freeze, .partition, .quorum, .outage, .token].contains(
            self)
    }
}

final class Fault {
    enum State { case waiting, triggered, active, finished }

    /// Its position in the run, from 1.
    var id = 0
    let kind: FaultKind
    /// The microseconds of `latency`, or the bytes per second of `bandwidth`.
    let amount: UInt64
    let jitter: UInt64
    let event: Event
    /// Which occurrence of `event` triggers the fault; 0 if it starts immediately.
    let count: UInt64
    let wait: UInt64
    /// In microseconds; nil uses the default of the fault's kind.
    let duration: UInt64?
    /// Whether the run fails if this fault affects no client.
    let isRequired: Bool
    /// Whether the program has asked for it through the HTTP API.
    let isRequested: Bool
    /// Whether it has led to a decision on any rule.
    var isJudged = false
    var state = State.waiting
    var eventsSeen: UInt64 = 0
    /// How often `race` has changed a key between two pages of a list.
    var pageChangeCount = 0
    /// The call that triggered the fault.
    var call: Call?
    var began = Moment.never
    /// Whether the fault is in effect, even if no client has encountered it yet.
    var isInEffect = false
    /// The evidence that the fault affected a client; nil if there is none.
    var proof: String?
    /// Why the fault affected no client, if it ran to completion.
    var failure: String?
    /// What is reported if the fault leads to no other finding.
    var fallbackFinding: Finding?
    /// The failover times of a fault that has hit the leading copy.
    var trial: Trial?

    /// - Parameter isRequested: if set, a rule without `after` starts at once instead of on its default event.
    init(
        _ rule: FaultRule, using random: inout SeededGenerator, isRequired: Bool,
        isRequested: Bool = false
    ) {
        func draw(_ range: ClosedRange<UInt64>, step: UInt64) -> UInt64 {
            let steps = (range.upperBound - range.lowerBound) / step + 1
            return range.lowerBound + random.next(below: steps) * step
        }
        kind = rule.kind
        self.isRequired = isRequired && !rule.isOptional
        self.isRequested = isRequested
        event = rule.trigger?.event ?? rule.kind.defaultEvent
        count =
            rule.trigger.map { draw($0.count, step: 1) }
            ?? (isRequested || rule.kind.isBackground ? 0 : 1)
        wait = draw(rule.wait, step: 1000)
        duration = rule.duration.map { draw($0, step: 1000) }
        amount = rule.amount.map { draw($0, step: rule.kind == .latency ? 1000 : 1) } ?? 0
        jitter = rule.jitter
        if count == 0 { state = .triggered }
    }

    /// Whether it is in effect until the test or the run ends.
    var isStanding: Bool { kind.isBackground && isInEffect && duration == nil }

    /// Whether it keeps a run from passing: it affected no client, and was required or no other fault did either.
    func isMissed(among faults: [Fault]) -> Bool {
        proof == nil && (isRequired || faults.allSatisfy { $0.proof == nil })
    }

    /// Whether it had to test something and has hit, but no rule was decided.
    var lacksJudgment: Bool { isRequired && proof != nil && !isJudged && !kind.isBackground }

    /// The fault as a rule without ranges.
    var text: String {
        var name = kind.rawValue
        if amount > 0 { name += kind == .latency ? " \(amount / 1000)ms" : " \(amount)" }
        if jitter > 0 { name += " jitter \(jitter / 1000)ms" }
        return name + (count == 0 ? "" : " after \(event.rawValue) \(count)")
            + (wait == 0 ? "" : " wait \(wait / 1000)ms")
            + (duration.map { " last \($0 / 1000)ms" } ?? "")
    }

    /// The proof, or the reason why there is none.
    var outcome: String {
        if let text = proof ?? failure { return text }
        if kind.isBackground, isInEffect {
            return kind == .race
                ? "no watch followed a list or another watch" : "the program had no traffic"
        }
        return state == .waiting
            ? "the event `\(event.rawValue)` occurred \(eventsSeen) of \(count) times"
            : "the run ended before it could affect a client"
    }
}

/// Thrown to end a fault that found no target.
struct Miss: Error {
    let reason: String
}
