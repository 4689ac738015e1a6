// Fault.swift: the fault that is injected into a cluster during a trial.
// Belongs here: the faults and their syntax. Never here: how a world injects them (Core/, Processes/,
// Simulation/Lab/).
//
//   fault kill leader after heartbeat
//   fault stop 5s leader
//   fault disk +100ms leader for 10s
//   fault links 011/101/110 for 1m
//   fault hub 2
//   fault power site east

import Raft

package struct Fault: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        /// No fault, for a baseline.
        case none
        /// The process is killed, and the kernel closes its connections.
        case kill
        /// The host fails without closing its connections.
        case power
        /// The process is paused for the fault's duration.
        case stop
        /// The member is partitioned in both directions.
        case cut
        /// All inbound messages are dropped.
        case deaf
        /// All outbound messages are dropped.
        case mute
        /// Each disk write is delayed by this duration.
        case disk(Span)
        /// Leadership is transferred to a follower.
        case move
        /// A rolling restart of all members, as in an upgrade.
        case restarts
        /// A host is lost with its disk, and an operator replaces it with a new member.
        case replace
        /// Only these links keep working; rows are senders, columns are receivers, and the leader comes first.
        case links([[Bool]])
        /// Random links, such that the best-connected member has exactly this many bidirectional links.
        case hub(Int)
    }

    package enum Target: String, Hashable, Sendable {
        case leader
        /// A random follower or, if logs differ, the follower with the shortest log.
        case follower
        /// The leader and a follower, both at once.
        case both
    }

    /// When the fault occurs relative to the leader's heartbeats.
    package enum Timing: Hashable, Sendable {
        /// At a random time, independent of heartbeats.
        case random
        /// At a random time between a round of heartbeats to all followers and the next round.
        case afterHeartbeat
        /// Immediately after a round of heartbeats is sent.
        case atHeartbeat
    }

    package var kind = Kind.kill
    package var target = Target.leader
    /// The site whose members are all targeted, in place of `target`.
    package var site: String?
    package var timing = Timing.random
    /// The time until the fault is healed, nil for never; for `restarts`, each member's downtime, nil for 1 s.
    package var duration: Span?
    /// The fault as written in the experiment, with its words joined by `_`.
    package var text = "kill_leader"

    /// Creates the default fault, which kills the leader at a random time.
    package init() {}

    /// Parses the words after `fault`.
    package init(_ words: [Substring]) throws(LabError) {
        text = words.joined(separator: "_")
        var rest = words[...]
        kind = try Self.readKind(&rest, duration: &duration)
        var hasTarget = false
        while let word = rest.popFirst() {
            switch word {
            case "leader", "follower":
                let named: Target = word == "leader" ? .leader : .follower
                guard !hasTarget || (target != named && target != .both) else {
                    throw LabError("a fault can target at most the leader and one follower")
                }
                target = hasTarget ? .both : named
                hasTarget = true
            case "site":
                guard site == nil, let name = rest.popFirst() else {
                    throw LabError("a fault takes one site, as in: power site east")
                }
                site = String(name)
            case "and" where hasTarget: continue
            case "after", "at":
                guard rest.popFirst() == "heartbeat" else {
                    throw LabError("\"\(word)\" must be followed by \"heartbeat\"")
                }
                timing = word == "at" ? .atHeartbeat : .afterHeartbeat
            case "for":
                guard let span = rest.popFirst() else { throw LabError("\"for\" needs a duration") }
                duration = try Span(span)
            default:
                throw LabError("unexpected \"\(word)\" in a fault; expected \(Self.usage)")
            }
        }
        if kind == .stop, duration == nil {
            throw LabError("\"stop\" needs a duration: stop 5s leader")
        }
        if kind == .move, target != .leader {
            throw LabError("only the leader can transfer leadership")
        }
        switch kind {
        case .kill, .power, .stop, .cut, .deaf, .mute, .disk:
            guard site == nil || !hasTarget else {
                throw LabError("a fault targets either a site or members, not both")
            }
        default:
            guard site == nil else { throw LabError("\"\(words[0])\" cannot target a site") }
        }
        if kind == .replace, hasTarget {
            throw LabError("\"replace\" takes no target: it picks any member")
        }
    }

    private static let usage =
        "kill, power, stop 5s, cut, cut-inbound, cut-outbound, disk +100ms, transfer, restarts, replace, "
        + "links 011/101/110, hub 2 or none; "
        + "then leader, follower, both with \"and\", or site NAME; "
        + "then \"after heartbeat\" or \"at heartbeat\"; then \"for 10s\""

    private static func readKind(
        _ rest: inout ArraySlice<Substring>, duration: inout Span?
    ) throws(LabError) -> Kind {
        guard let word = rest.popFirst() else { throw LabError("a fault is one of \(usage)") }
        switch Keyword.fault(word) {
        case "none": return .none
        case "kill": return .kill
        case "power": return .power
        case "cut": return .cut
        case "cut-inbound": return .deaf
        case "cut-outbound": return .mute
        case "transfer": return .move
        case "restarts": return .restarts
        case "replace": return .replace
        case "stop":
            if let time = rest.first, time.first?.isNumber == true {
                duration = try Span(time)
                rest.removeFirst()
            }
            return .stop
        case "disk":
            guard let time = rest.popFirst(), time.hasPrefix("+") else {
                throw LabError("\"disk\" needs the latency to add to each write: disk +100ms")
            }
            return .disk(try Span(time.dropFirst()))
        case "links":
            guard let matrix = rest.popFirst() else {
                throw LabError("\"links\" needs a connectivity matrix: links 011/101/110")
            }
            return .links(try readLinks(matrix))
        case "hub":
            guard let word = rest.popFirst(), let others = Int(word), others >= 0 else {
                throw LabError("\"hub\" needs a number of bidirectional links: hub 2")
            }
            return .hub(others)
        default: throw LabError("unknown fault \"\(word)\"; expected \(usage)")
        }
    }

    private static func readLinks(_ text: Substring) throws(LabError) -> [[Bool]] {
        let rows = text.split(separator: "/", omittingEmptySubsequences: false).map { row in
            row.map { $0 == "1" }
        }
        let isSquare = rows.allSatisfy { $0.count == rows.count }
        guard isSquare, text.allSatisfy({ "01/".contains($0) }) else {
            throw LabError("\"\(text)\" is not a square matrix of 0 and 1")
        }
        return rows
    }

    /// Replaces a `hub` fault with a link matrix drawn uniformly from those that satisfy it.
    func resolvingHub(members: Int, seed: UInt64) -> Fault {
        guard case .hub(let others) = kind else { return self }
        var random = SeededGenerator(seed: seed)
        var fault = self
        var rows: [[Bool]]
        repeat {
            let bits = random.next()
            rows = (0..<members).map { from in
                (0..<members).map { to in from != to && bits >> (from * members + to) & 1 == 1 }
            }
        } while Self.hub(of: rows) != others
        fault.kind = .links(rows)
        return fault
    }

    /// Returns the number of bidirectional links of the best-connected member.
    private static func hub(of rows: [[Bool]]) -> Int {
        rows.indices.map { one in rows.indices.count { rows[one][$0] && rows[$0][one] } }.max() ?? 0
    }

    /// Returns the text of a `links` fault for every directed graph on `members` nodes.
    ///
    /// Isomorphic graphs are all included, because the result depends on the position of the leader, the first node.
    package static func allLinkMatrices(members: Int, keyword: String = "links") -> [String] {
        let pairs = members * (members - 1)
        return (0..<1 << pairs).map { number in
            var bit = pairs
            let rows = (0..<members).map { from in
                (0..<members).map { to -> String in
                    guard from != to else { return "0" }
                    bit -= 1
                    return number >> bit & 1 == 1 ? "1" : "0"
                }.joined()
            }
            return "\(keyword) " + rows.joined(separator: "/")
        }
    }
}
