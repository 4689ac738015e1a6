// Fault.swift: what happens to a cluster in the middle of a trial.
// Belongs here: the faults and their text. Never here: how a world brings them about (Core/, Processes/).
//
//   fault kill leader after heartbeat
//   fault stop 5s leader
//   fault disk +100ms leader for 10s
//   fault links 011/101/110 for 1m
//   fault hub 2

import Raft

/// One fault at one moment.
package struct Fault: Hashable, Sendable {
    /// What goes wrong.
    package enum Kind: Hashable, Sendable {
        /// Nothing: to see how the cluster is without a fault.
        case none
        /// The process ends, and the system closes its connections.
        case kill
        /// The machine is gone at once, without a word to anybody.
        case power
        /// The process stalls, and goes on after a while.
        case stop
        /// Nothing gets in or out.
        case cut
        /// Nothing gets in.
        case deaf
        /// Nothing gets out.
        case mute
        /// Each write to the disk takes so much longer.
        case disk(Span)
        /// The leader is asked to hand over.
        case move
        /// One member after the other is stopped as an upgrade does it, and starts again.
        case restarts
        /// A machine is lost with its disk, and whoever runs the cluster puts a new member in its place.
        case replace
        /// Only these ways are left: row by row whom each member reaches, the leader being the first.
        case links([[Bool]])
        /// Ways drawn by the trial's seed, of which the best connected member has both ways with so many others.
        case hub(Int)
    }

    /// Whom it hits.
    package enum Target: String, Hashable, Sendable {
        /// The leader.
        case leader
        /// A follower, drawn by chance.
        case follower
        /// The leader and a follower, both at once.
        case both
    }

    /// When it happens.
    package enum Timing: Hashable, Sendable {
        /// At any moment between two heartbeats.
        case random
        /// Heartbeats to all leave at one moment, and then it happens at any moment until the next.
        case afterHeartbeat
        /// Heartbeats to all leave at one moment, and it happens at once.
        case atHeartbeat
    }

    /// What goes wrong.
    package var kind = Kind.kill
    /// Whom it hits.
    package var target = Target.leader
    /// When.
    package var timing = Timing.random
    /// How long it lasts; nil if it lasts.
    package var duration: Span?
    /// The words that it was written in, joined by `_`.
    package var text = "kill_leader"

    /// A leader that is killed at any moment.
    package init() {}

    /// Reads what follows `fault`.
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
        if kind == .replace, hasTarget {
            throw LabError("\"replace\" takes no target: it picks any member")
        }
    }

    private static let usage =
        "kill, power, stop 5s, cut, cut-inbound, cut-outbound, disk +100ms, transfer, restarts, replace, "
        + "links 011/101/110, hub 2 or none; "
        + "then leader, follower or both with \"and\"; then \"after heartbeat\" or \"at heartbeat\"; then \"for 10s\""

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

    /// The same with ways of this trial in place of a hub: any graph that has one is as likely as the others.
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

    /// With how many others the best connected member has both ways.
    private static func hub(of rows: [[Bool]]) -> Int {
        rows.indices.map { one in rows.indices.count { rows[one][$0] && rows[$0][one] } }.max() ?? 0
    }

    /// All directed graphs of so many members, each as the text of a fault.
    ///
    /// Those whose members only change places are there as well: the leader's place matters.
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
