// Settings.swift: the parameters of one series of trials, and their syntax.
// Belongs here: the settings, their defaults and bounds. Never here: sweeps (ExperimentParser.swift).

/// The environment in which trials run.
package enum WorldKind: String, Sendable, CaseIterable {
    /// Only the Raft nodes, under virtual time.
    case core
    /// Whole members, under virtual time.
    case server
    /// Real processes, under real time.
    case processes
}

/// The cluster, environment and fault of one series of trials.
package struct Settings: Sendable, Equatable {
    package var world = WorldKind.core
    /// Whether world `processes` runs etcd in place of Martlet.
    var runsEtcd = false
    /// The number of voting members.
    package var members = 3
    package var sites = Sites()
    /// The one-way network latency between members, unless a link between their sites has its own.
    package var latency = SpanRange(Span(microseconds: 45), Span(microseconds: 55))
    /// The time to make a save durable.
    package var fsync = SpanRange(Span(microseconds: 900), Span(microseconds: 1100))
    /// The duration of a Raft tick in world `core`; the other worlds derive theirs from the heartbeat interval.
    package var tick = Span.milliseconds(25)
    package var heartbeat = Heartbeat.span(.milliseconds(100))
    /// The minimum election timeout.
    package var timeout = Span.milliseconds(1000)
    /// The maximum random addition to the election timeout.
    package var jitter = Span.milliseconds(1000)
    /// How long a leader or quorum may be unresponsive before fast failover suspects it; nil to wait for `timeout`.
    package var detection: Span?
    /// A failure detector that replaces the built-in timeouts.
    package var detector: DetectorChoice?
    /// The members' leader priorities; empty for the default.
    package var priorities: [Int32] = []
    package var conditions = Conditions()
    /// Extra time before the fault, after the cluster has settled; elections during it count as spurious.
    package var warmup = Span.zero
    package var preVote = true
    package var checkQuorum = true
    /// Whether followers have logs of different lengths at the time of the fault.
    package var logsDiffer = false
    package var fault = Fault()
    /// The number of writers, and also the number of readers.
    package var clients = 0
    /// Whether the leader serves reads locally, without confirming its leadership with a quorum.
    package var readsByLease = false
    /// The minimum time between the starts of a client's consecutive requests.
    package var requestInterval = Span.milliseconds(5)
    /// How long the trial continues after the fault.
    package var length = Span.seconds(10)

    /// The heartbeat interval, absolute or relative.
    package enum Heartbeat: Sendable, Equatable {
        case span(Span)
        /// A percentage of the minimum election timeout.
        case percent(Double)
    }

    package init() {}

    package var heartbeatSpan: Span {
        switch heartbeat {
        case .span(let span): span
        case .percent(let share):
            Span(microseconds: Int((Double(timeout.microseconds) * share / 100).rounded()))
        }
    }

    /// Throws for settings that the full server cannot be configured with.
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

    /// The names of all settings, in the order in which error messages list them.
    package static let names =
        [
            "world", "members", "latency", "fsync", "tick", "heartbeat", "timeout", "detection",
            "prevote",
            "checkquorum", "logs", "fault", "clients", "reads", "pace", "length", "detector",
            "warmup", "priorities", "sites", "link", "leader", "program",
        ] + Conditions.names

    /// Applies one setting of an experiment file.
    package mutating func set(_ name: Substring, _ words: [Substring]) throws(LabError) {
        switch Keyword.setting(name) {
        case "latency": latency = try SpanRange(words)
        case "fsync": fsync = try SpanRange(words)
        case "fault": fault = try Fault(words)
        case "link": try sites.setLink(words)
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
        case "clients":
            sites.clients = word.first?.isLetter == true ? try Sites.names(word) : []
            clients = try Self.count(
                sites.clients.isEmpty ? word : "\(sites.clients.count)", 0...100)
        case "sites":
            sites.members = try Sites.names(word)
            members = sites.members.count
            guard members <= 9 else { throw LabError("\"sites\" places at most 9 members") }
        case "leader": sites.leader = String(word)
        case "program": runsEtcd = try Self.choice(word, of: [("martlet", false), ("etcd", true)])
        case "reads":
            readsByLease = try Self.choice(word, of: [("quorum", false), ("lease", true)])
        case "detector": detector = try DetectorChoice(word)
        case "priorities":
            priorities = try word.split(separator: "/", omittingEmptySubsequences: false).map {
                (part) throws(LabError) in
                guard let priority = Int32(part) else {
                    throw LabError(
                        "priorities are written as one number per member, such as 1/1/0, not \"\(word)\""
                    )
                }
                return priority
            }
        case "warmup": warmup = try Span(word)
        case "pace": requestInterval = try Span(word)
        case "length": length = try Span(word)
        default:
            throw LabError(
                "\"\(name)\" is not a setting; the settings are \(Self.names.joined(separator: ", "))"
            )
        }
    }

    /// Parses a timeout such as `150ms+5ms`, which means 150 to 155 ms.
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

    /// Throws if the settings are inconsistent.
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
        guard priorities.isEmpty || world != .core && priorities.count == members else {
            throw LabError(
                "\"priorities\" needs world server or processes, and one number for each of the \(members) members"
            )
        }
        try checkSites()
        try checkProcesses()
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

    /// Throws for settings that real processes cannot run with, or that only they can.
    private func checkProcesses() throws(LabError) {
        guard
            !runsEtcd
                || world == .processes && detection == nil && detector == nil && priorities.isEmpty
        else {
            throw LabError(
                "\"program etcd\" needs world processes, and etcd has no detection, detector or priorities"
            )
        }
        guard world == .processes else { return }
        var supported = Conditions()
        supported.loss = conditions.loss
        supported.tracePath = conditions.tracePath
        supported.trace = conditions.trace
        let losses = [conditions.loss] + sites.links.map(\.conditions.loss)
        guard conditions == supported, losses.allSatisfy({ $0?.burst == nil }),
            detector == nil || detector?.serverFlags != nil
        else {
            throw LabError(
                "world processes supports only the detectors martlet and quorum, and of the conditions only traces "
                    + "and loss without bursts")
        }
    }
}
