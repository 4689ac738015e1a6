// Settings.swift: all that is fixed for one series of trials, and the words that set it.
// Belongs here: the settings, their defaults and bounds. Never here: sweeps (ExperimentParser.swift).

/// What runs the trials.
package enum WorldKind: String, Sendable, CaseIterable {
    /// The consensus core alone, under virtual time.
    case core
    /// Whole members, under virtual time.
    case server
    /// Real processes, under real time.
    case processes
}

/// One series of trials: a cluster, its surroundings and what goes wrong.
package struct Settings: Sendable, Equatable {
    /// What runs the trials.
    package var world = WorldKind.core
    /// How many members vote.
    package var members = 3
    /// How long a message takes from one member to another, the disk apart.
    package var latency = SpanRange(Span(microseconds: 45), Span(microseconds: 55))
    /// How long a save takes until it lasts.
    package var fsync = SpanRange(Span(microseconds: 900), Span(microseconds: 1100))
    /// What members count time in.
    package var tick = Span.milliseconds(25)
    /// The time between two heartbeats.
    package var heartbeat = Heartbeat.span(.milliseconds(100))
    /// The least time without a leader before a member campaigns.
    package var timeout = Span.milliseconds(1000)
    /// How much longer it may be by chance.
    package var jitter = Span.milliseconds(1000)
    /// How long a leader, or its quorum, is silent before it is suspected; nil to wait for the timeout.
    package var detection: Span?
    /// A failure detector that replaces those rules.
    package var detector: DetectorChoice?
    /// How the network and the processes misbehave throughout.
    package var conditions = Conditions()
    /// How long the cluster runs before the fault, beyond what it needs to settle; its elections are false ones.
    package var warmup = Span.zero
    /// Members ask whether they could win before they campaign.
    package var preVote = true
    /// A leader that hears from no quorum steps down.
    package var checkQuorum = true
    /// Followers have logs of different lengths when the fault comes.
    package var logsDiffer = false
    /// What goes wrong.
    package var fault = Fault()
    /// How many clients write, and as many read.
    package var clients = 0
    /// The leader answers reads alone as long as it leads, without asking a quorum.
    package var readsByLease = false
    /// The least time from the beginning of one request of a client to that of its next.
    package var requestInterval = Span.milliseconds(5)
    /// How long the cluster is watched after the fault.
    package var length = Span.seconds(10)

    /// The time between two heartbeats.
    package enum Heartbeat: Sendable, Equatable {
        /// This long.
        case span(Span)
        /// So many percent of the least timeout.
        case percent(Double)
    }

    /// Settings as they are without a word.
    package init() {}

    /// The time between two heartbeats.
    package var heartbeatSpan: Span {
        switch heartbeat {
        case .span(let span): span
        case .percent(let share):
            Span(microseconds: Int((Double(timeout.microseconds) * share / 100).rounded()))
        }
    }

    /// Refuses what whole members have no setting for.
    package func checkSupportedByServer() throws(LabError) {
        let defaultDetection = max(
            .milliseconds(250), Span(microseconds: heartbeatSpan.microseconds * 5 / 2))
        guard jitter == timeout, checkQuorum, !logsDiffer, fault.timing == .random, !readsByLease,
            detection == nil || detection == defaultDetection
        else {
            throw LabError(
                "worlds server and processes need a timeout of the form T+T, checkquorum on, logs equal, "
                    + "reads quorum, detection \(defaultDetection) or off, and a fault that is not tied to a heartbeat"
            )
        }
    }

    /// The words that set something, in the order in which errors list them.
    package static let names =
        [
            "world", "members", "latency", "fsync", "tick", "heartbeat", "timeout", "detection",
            "prevote",
            "checkquorum", "logs", "fault", "clients", "reads", "pace", "length", "detector",
            "warmup",
        ] + Conditions.names

    /// Sets what a line names.
    package mutating func set(_ name: Substring, _ words: [Substring]) throws(LabError) {
        switch Keyword.setting(name) {
        case "latency": latency = try SpanRange(words)
        case "fsync": fsync = try SpanRange(words)
        case "fault": fault = try Fault(words)
        case _ where Conditions.names.contains(String(name)): try conditions.set(name, words)
        default:
            guard words.count == 1, let word = words.first else {
                throw LabError("\"\(name)\" takes one value")
            }
            try set(name, word)
        }
    }

    private mutating func set(_ name: Substring, _ word: Substring) throws(LabError) {
        switch Keyword.setting(name) {
        case "world":
            world = try Self.choice(word, of: WorldKind.allCases.map { ($0.rawValue, $0) })
        case "members": members = try Self.count(word, 1...9)
        case "tick": tick = try Span(word)
        case "heartbeat":
            heartbeat =
                word.hasSuffix("%") ? .percent(try Percent.read(word)) : .span(try Span(word))
        case "timeout": try setTimeout(word)
        case "detection": detection = word == "off" ? nil : try Span(word)
        case "prevote": preVote = try Self.choice(word, of: Self.switches)
        case "checkquorum": checkQuorum = try Self.choice(word, of: Self.switches)
        case "logs": logsDiffer = try Self.choice(word, of: [("equal", false), ("differ", true)])
        case "clients": clients = try Self.count(word, 0...100)
        case "reads":
            readsByLease = try Self.choice(word, of: [("quorum", false), ("lease", true)])
        case "detector": detector = try DetectorChoice(word)
        case "warmup": warmup = try Span(word)
        case "pace": requestInterval = try Span(word)
        case "length": length = try Span(word)
        default:
            throw LabError(
                "\"\(name)\" is not a setting; the settings are \(Self.names.joined(separator: ", "))"
            )
        }
    }

    /// `150ms+5ms`: from 150 to 155 ms.
    private mutating func setTimeout(_ word: Substring) throws(LabError) {
        let parts = word.split(separator: "+", omittingEmptySubsequences: false)
        guard parts.count == 2 else {
            throw LabError(
                "a timeout is written as minimum+jitter, such as 150ms+5ms, not \"\(word)\""
            )
        }
        timeout = try Span(parts[0])
        jitter = try Span(parts[1])
    }

    private static let switches = [("on", true), ("off", false)]

    private static func choice<Value>(
        _ word: Substring, of values: [(name: String, value: Value)]
    ) throws(LabError) -> Value {
        for (name, value) in values where name == word { return value }
        throw LabError(
            "\"\(word)\" is not one of \(values.map(\.name).joined(separator: ", "))")
    }

    private static func count(
        _ word: Substring, _ range: ClosedRange<Int>
    ) throws(LabError) -> Int {
        guard let number = Int(word), range.contains(number) else {
            throw LabError(
                "\"\(word)\" is not a number from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }

    /// Refuses what contradicts itself.
    package func check() throws(LabError) {
        guard tick > .zero else { throw LabError("\"tick\" must be greater than 0") }
        guard heartbeatSpan >= tick else {
            throw LabError(
                "the heartbeat interval \(heartbeatSpan) is shorter than the tick \(tick)")
        }
        guard timeout > heartbeatSpan else {
            throw LabError(
                "a timeout of \(timeout) must exceed the heartbeat interval \(heartbeatSpan)")
        }
        if let detection {
            guard detection > Span(microseconds: 2 * heartbeatSpan.microseconds),
                detection <= timeout, preVote, checkQuorum
            else {
                throw LabError(
                    "\"detection\" must be over two heartbeats and at most the timeout, with prevote and checkquorum on"
                )
            }
        }
        guard detector == nil || detection == nil else {
            throw LabError("\"detector\" replaces \"detection\"; set only one of them")
        }
        guard
            world != .processes
                || (detector == nil && conditions == Conditions() && warmup == .zero)
        else {
            throw LabError(
                "world processes supports none of detector, warmup, "
                    + Conditions.names.joined(separator: ", "))
        }
        guard fault.kind != .replace || world == .server && members > 2 else {
            throw LabError(
                "\"replace\" needs world server and at least 3 members"
            )
        }
        if case .links(let rows) = fault.kind, rows.count != members {
            throw LabError("\"links\" has \(rows.count) rows for \(members) members")
        }
        if case .hub(let others) = fault.kind {
            guard world == .core, members <= 5, others < members else {
                throw LabError(
                    "\"hub N\" needs world core, at most 5 members, and N below that count")
            }
        }
        guard fault.target == .leader || members > 1 else {
            throw LabError("a single-node cluster has no follower")
        }
        guard clients == 0 || requestInterval > .zero else {
            throw LabError("\"pace\" must be greater than 0")
        }
        guard length > .zero else { throw LabError("\"length\" must be greater than 0") }
    }
}
