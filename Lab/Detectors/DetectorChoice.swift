// DetectorChoice.swift: selects the failure detector of a series by name, and creates each member's instance.
// Belongs here: detector names and parameters. Never here: a detector's algorithm.

public import Raft

/// The inputs from which a member's failure detector is created, each time the member starts.
public struct DetectorSetup: Sendable {
    /// The member's ID and seed, and the experiment's `timeout` and `heartbeat` in ticks.
    public let configuration: Configuration
    /// The length of a tick.
    public let tickMilliseconds: Double
    /// The value after the colon in `detector NAME:VALUE`; a duration is converted to ticks.
    public let parameter: Double?
}

/// Makes one member's failure detector.
public typealias DetectorFactory = @Sendable (DetectorSetup) -> any FailureDetector

/// The value of the setting `detector`.
package struct DetectorChoice: Sendable, Equatable {
    private enum Parameter: Equatable {
        case number(Double)
        case duration(Span)
    }

    /// The name without the transport and the parameter.
    package let name: String
    /// Whether heartbeats and their responses are neither retransmitted nor delayed by earlier messages.
    package let usesDatagrams: Bool
    private let parameter: Parameter?
    private var factory: DetectorFactory?
    /// Whether the detector was supplied by the program that embeds the lab.
    package private(set) var isCustom = false

    private static let builtInNames = [
        "akka", "cassandra", "dynatune", "etcd", "martlet", "phi", "quorum",
    ]

    /// Parses `phi`, `phi:8`, `phi/udp:8` or `etcd:500ms`.
    init(_ word: Substring) throws(LabError) {
        let parts = word.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        let transport = ["/tcp", "/udp"].first { parts[0].hasSuffix($0) }
        name = String(parts[0].dropLast(transport?.count ?? 0))
        usesDatagrams = transport.map { $0 == "/udp" } ?? (name == "dynatune")
        guard parts.count == 2 else {
            parameter = nil
            return
        }
        if let number = Double(String(parts[1])), number.isFinite {
            parameter = .number(number)
        } else if parts[1].first?.isNumber == true {
            parameter = .duration(try Span(parts[1]))
        } else {
            throw LabError("\"\(word)\" needs a number or a duration after the colon")
        }
    }

    /// Ignores the factory, because closures cannot be compared and the name determines the factory.
    package static func == (left: Self, right: Self) -> Bool {
        left.name == right.name && left.parameter == right.parameter
            && left.usesDatagrams == right.usesDatagrams
    }

    /// Whether the world must measure round-trip times for this detector.
    package var usesRoundTrips: Bool { isCustom || name == "dynatune" }

    /// The flags that make a real member use this detector; nil if there are none.
    var serverFlags: [String]? {
        guard ["martlet", "quorum"].contains(name), !usesDatagrams, !isCustom else { return nil }
        let milliseconds =
            if case .duration(let span) = parameter { span.microseconds / 1000 } else { 250 }
        return [
            "--martlet-failover-timeout=\(milliseconds)",
            "--martlet-failover-adaptive=\(name == "martlet")",
        ]
    }

    /// Creates one member's detector; `resolve` must have succeeded.
    package func make(_ configuration: Configuration, tick: Span) -> any FailureDetector {
        guard let factory else { preconditionFailure("detector \(name) was not resolved") }
        let value: Double? =
            switch parameter {
            case .number(let number): number
            case .duration(let span): Double(span.microseconds) / Double(tick.microseconds)
            case nil: nil
            }
        return factory(
            DetectorSetup(
                configuration: configuration, tickMilliseconds: Double(tick.microseconds) / 1000,
                parameter: value))
    }

    /// Finds the factory by its name, and checks a built-in detector's parameter.
    mutating func resolve(
        among custom: [String: DetectorFactory], _ settings: Settings
    ) throws(LabError) {
        isCustom = custom[name] != nil
        if isCustom, settings.world == .processes {
            throw LabError("world processes cannot run your own detector")
        }
        switch name {
        case _ where isCustom: factory = custom[name]
        case "etcd":
            try checkDuration(from: settings.heartbeatSpan, to: nil)
            factory = Self.etcd
        case "martlet", "quorum":
            var minimum = name == "quorum" ? settings.tick : settings.heartbeatSpan
            // A real member needs 2.5 heartbeat intervals.
            if settings.world == .processes {
                minimum = Span(microseconds: settings.heartbeatSpan.microseconds * 5 / 2 - 1000)
            }
            try checkDuration(from: minimum, to: settings.timeout)
            guard settings.preVote, settings.checkQuorum else {
                throw LabError("detector \(name) needs prevote and checkquorum on")
            }
            factory = name == "quorum" ? Self.quorum : Self.martlet
        case "akka":
            if case .duration = parameter {
                return factory = { AkkaDetector($0.configuration, pause: $0.parameter) }
            }
            try checkNumber(in: 0.5...100)
            factory = { AkkaDetector($0.configuration, threshold: $0.parameter) }
        case "cassandra":
            try checkNumber(in: 0.5...100)
            factory = { CassandraDetector($0.configuration, threshold: $0.parameter ?? 8) }
        case "phi":
            try checkNumber(in: 0.5...100)
            factory = { PhiAccrualDetector($0.configuration, threshold: $0.parameter ?? 8) }
        case "dynatune":
            try checkNumber(in: 0...1000)
            factory = { DynatuneDetector($0.configuration, safetyFactor: $0.parameter ?? 3) }
        default:
            let names = (Self.builtInNames + custom.keys).sorted().joined(separator: ", ")
            throw LabError("\"\(name)\" is not a detector; this program has \(names)")
        }
    }

    private func checkDuration(from minimum: Span, to maximum: Span?) throws(LabError) {
        guard let parameter else { return }
        if case .duration(let span) = parameter, span > minimum, span <= maximum ?? span { return }
        throw LabError(
            "detector \(name) takes a duration above \(minimum)"
                + (maximum.map { " and at most the timeout \($0)" } ?? ""))
    }

    private func checkNumber(in range: ClosedRange<Double>) throws(LabError) {
        guard let parameter else { return }
        if case .number(let number) = parameter, range.contains(number) { return }
        throw LabError(
            "detector \(name) takes a number from \(range.lowerBound) to \(range.upperBound)")
    }

    private static let etcd: DetectorFactory = { setup in
        var configuration = setup.configuration
        if let ticks = setup.parameter.map({ Int($0.rounded()) }) {
            configuration.electionTimeoutTicks = ticks
            configuration.electionJitterTicks = ticks
        }
        return FixedTimeoutDetector(configuration)
    }

    private static let quorum: DetectorFactory = { setup in
        QuorumDetector(
            setup.configuration,
            detectionTicks: Int((setup.parameter ?? 250 / setup.tickMilliseconds).rounded()))
    }

    private static let martlet: DetectorFactory = { setup in
        FastFailoverDetector(
            setup.configuration,
            detectionTicks: Int((setup.parameter ?? 250 / setup.tickMilliseconds).rounded()),
            memoryTicks: Int(60_000 / setup.tickMilliseconds))
    }
}
