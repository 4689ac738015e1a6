// Conditions.swift: network and process disturbances that last throughout a trial, and their syntax.
// Belongs here: the settings. Never here: applying them to messages (NetworkModel.swift), the main fault (Fault.swift).

package import Raft

/// The disturbances of a series; the default has none.
package struct Conditions: Sendable, Equatable {
    /// Pauses of each process, at the times of a Poisson process and with log-normal lengths.
    package struct Stalls: Sendable, Equatable {
        let median: Span
        let sigma: Double
        let every: Span

        /// Draws the time until the next stall, in microseconds.
        package func interval(_ random: inout SeededGenerator) -> Int {
            Conditions.microseconds(Double(every.microseconds) * random.exponential())
        }

        /// Draws the duration of a stall, in microseconds.
        package func length(_ random: inout SeededGenerator) -> Int {
            Conditions.microseconds(Double(median.microseconds) * random.logNormal(sigma: sigma))
        }
    }

    /// A Pareto-distributed delay of each message.
    struct Tail: Equatable {
        let scale: Span
        let alpha: Double
    }

    /// Message loss, either independent per message or in outages whose mean duration is `burst`.
    struct Loss: Equatable {
        let rate: Double
        let burst: Span?
    }

    /// An added delay that rises linearly from zero to `height` and back in each period.
    struct Ramp: Equatable {
        let height: Span
        let period: Span
    }

    var tail: Tail?
    var loss: Loss?
    var ramp: Ramp?
    /// The wait before a lost message is first retransmitted; it doubles after each further loss.
    ///
    /// If nil, only reliable messages are retransmitted (see `NetworkModel.Delivery`).
    var retransmit: Span?
    /// The path of a recorded trace as written in the experiment, and the trace once loaded.
    var tracePath: String?
    var trace: LatencyTrace?
    package var stalls: Stalls?

    /// The names of the settings that this type parses.
    static let names = ["tail", "loss", "retransmit", "ramp", "stalls", "trace"]

    /// Whether messages are delayed or lost.
    var affectsNetwork: Bool { tail != nil || loss != nil || ramp != nil || trace != nil }

    /// Converts a sampled duration to an integer, clamped between 1 microsecond and 1 day.
    static func microseconds(_ value: Double) -> Int { Int(min(max(value, 1), 86_400e6)) }

    /// Applies one setting of an experiment file; the value `off` clears it.
    mutating func set(_ name: Substring, _ words: [Substring]) throws(LabError) {
        guard let first = words.first else { throw LabError("\"\(name)\" needs a value, or off") }
        let isOff = words == ["off"]
        switch name {
        case "trace":
            tracePath = isOff ? nil : words.joined(separator: " ").filter { $0 != "\"" }
        case "retransmit":
            _ = try Self.options(of: name, words, [])
            retransmit = isOff ? nil : try Self.positive(first)
        case "tail":
            let alpha = try Self.options(of: name, words, ["alpha"])[0] ?? "1.5"
            tail =
                isOff
                ? nil : Tail(scale: try Span(first), alpha: try Self.number(alpha, from: 0.01))
        case "ramp":
            let period = try Self.options(of: name, words, ["period"])[0] ?? "1m"
            ramp = isOff ? nil : Ramp(height: try Span(first), period: try Self.positive(period))
        case "stalls":
            let options = try Self.options(of: name, words, ["every", "sigma"])
            guard !isOff else { return stalls = nil }
            stalls = Stalls(
                median: try Self.positive(first),
                sigma: try Self.number(options[1] ?? "1", from: 0),
                every: try Self.positive(options[0] ?? "1m"))
        default:
            let burst = try Self.options(of: name, words, ["burst"])[0]
            guard !isOff else { return loss = nil }
            let percent = try Percent.read(first)
            guard percent < 100 else { throw LabError("\"loss\" must be below 100%") }
            loss = Loss(rate: percent / 100, burst: try burst.map(Self.positive))
        }
    }

    /// Returns the values of the `name=value` options after the first word, in the order of `names`.
    private static func options(
        of setting: Substring, _ words: [Substring], _ names: [Substring]
    ) throws(LabError) -> [Substring?] {
        var values: [Substring?] = names.map { _ in nil }
        for word in words.dropFirst() {
            let parts = word.split(separator: "=")
            guard parts.count == 2, let index = names.firstIndex(of: parts[0]) else {
                let known = names.map { " and \($0)=" }.joined()
                throw LabError("unexpected \"\(word)\": \"\(setting)\" takes one value\(known)")
            }
            guard values[index] == nil else { throw LabError("\(parts[0])= is given twice") }
            values[index] = parts[1]
        }
        return values
    }

    private static func positive(_ word: Substring) throws(LabError) -> Span {
        let span = try Span(word)
        guard span >= .milliseconds(1) else { throw LabError("\"\(word)\" must be at least 1ms") }
        return span
    }

    private static func number(_ word: Substring, from minimum: Double) throws(LabError) -> Double {
        guard let number = Double(String(word)), (minimum...100).contains(number) else {
            throw LabError("\"\(word)\" is not a number from \(minimum) to 100")
        }
        return number
    }
}
