// Column.swift: what is measured in each trial, and in which unit.
// Belongs here: the columns of trials.csv. Never here: how a world measures (Core/), statistics (Statistics.swift).

/// How a trial ended.
package enum Outcome: String, Sendable, CaseIterable {
    /// A leader was elected in a later term, possibly the same member, and the cluster accepts writes.
    case moved
    /// The same member leads in the same term, and the cluster accepts writes.
    case kept
    /// Leadership changed repeatedly, and was still changing in the last quarter of the trial.
    case unstable
    /// The cluster accepts no writes at the end of the trial.
    case never
}

/// A per-trial metric; times are measured from the fault.
package enum Column: Hashable, Sendable, CaseIterable {
    /// Time until a member campaigns or the leader steps down.
    case noticed
    /// Time until a leader is elected in a later term.
    case led
    /// Time until the new leader commits an entry of its own term.
    case committed
    /// Time until the first write that began after the fault completes.
    case write
    /// Time until the first linearizable read that began after the fault completes.
    case read
    /// Time until a watch delivers a write that began after the fault.
    case watch
    /// Time until the first lease keepalive that began after the fault completes.
    case keepalive
    /// The longest gap between write responses that any client saw.
    case gap
    /// The share of the time after the fault that writers spent in long gaps between responses.
    ///
    /// A gap is long if it exceeds twice that writer's longest gap before the fault.
    case unwritable
    /// Time until the last change of leadership.
    case settled
    /// Terms begun after the fault.
    case terms
    /// The number of campaigns, excluding pre-votes.
    case candidacies
    /// Terms begun after the fault that elected no leader.
    case splits
    /// Terms begun during the warm-up, when the leader was alive.
    case spurious
    /// Heartbeats sent during the warm-up.
    case heartbeats
    /// The duration of one write by a client in this site, shortly before the fault.
    case writeLatency(site: String)

    /// The columns that do not depend on sites, in the order of trials.csv.
    package static let allCases: [Column] = [
        .noticed, .led, .committed, .write, .read, .watch, .keepalive, .gap, .unwritable, .settled,
        .terms, .candidacies, .splits, .spurious, .heartbeats,
    ]

    private static let names = Dictionary(uniqueKeysWithValues: allCases.map { ($0.rawValue, $0) })
    private static let latencyPrefix = "latency@"

    /// The column's name in experiment files and results.
    package var rawValue: String {
        if case .writeLatency(let site) = self { Self.latencyPrefix + site } else { "\(self)" }
    }

    package init?(rawValue: String) {
        if rawValue.hasPrefix(Self.latencyPrefix) {
            self = .writeLatency(site: String(rawValue.dropFirst(Self.latencyPrefix.count)))
        } else if let column = Self.names[rawValue] {
            self = column
        } else {
            return nil
        }
    }

    package enum Unit: Sendable {
        /// Microseconds, written as milliseconds.
        case time
        /// Thousandths of a percent, written as percent.
        case share
        case count

        /// Formats a value with `digits` decimal places.
        package func text(_ value: Int, digits: Int = 3) -> String {
            self == .count ? String(value) : Decimal.text(thousandths: value, digits: digits)
        }

        /// Parses a value; nil if the text is invalid.
        package func value(_ text: some StringProtocol) -> Int? {
            self == .count ? Int(text) : Decimal.thousandths(text)
        }

        /// The unit symbol for human-readable output.
        package var suffix: String {
            switch self {
            case .time: " ms"
            case .share: "%"
            case .count: ""
            }
        }
    }

    package var unit: Unit {
        switch self {
        case .unwritable: .share
        case .terms, .candidacies, .splits, .spurious, .heartbeats: .count
        default: .time
        }
    }
}

/// Locale-independent formatting and parsing of fixed-point numbers.
package enum Decimal {
    /// Formats a count of thousandths with `digits` decimal places, at most 3.
    package static func text(thousandths: Int, digits: Int = 3) -> String {
        let scale = [1000, 100, 10, 1][digits]
        let rounded = (abs(thousandths) + scale / 2) / scale
        let unit = 1000 / scale
        let sign = thousandths < 0 && rounded > 0 ? "-" : ""
        guard digits > 0 else { return sign + String(rounded) }
        let fraction = String(rounded % unit)
        return sign + String(rounded / unit) + "."
            + String(repeating: "0", count: digits - fraction.count) + fraction
    }

    /// Parses a decimal number into thousandths; nil if the text is invalid.
    package static func thousandths(_ text: some StringProtocol) -> Int? {
        guard let number = Double(String(text)), abs(number) < 1e15 else { return nil }
        return Int((number * 1000).rounded())
    }
}
