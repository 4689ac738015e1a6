// Column.swift: what is measured in each trial, and in which unit.
// Belongs here: the columns of trials.csv. Never here: how a world measures (Core/), statistics (Statistics.swift).

/// How a trial ended.
package enum Outcome: String, Sendable, CaseIterable {
    /// Another member leads, and the cluster takes writes.
    case moved
    /// The same member leads in the same term, and the cluster takes writes.
    case kept
    /// Terms still begin at the end: whoever leads does not stay.
    case unstable
    /// Nobody can write at the end.
    case never
}

/// What is measured in each trial.
package enum Column: String, Sendable, CaseIterable {
    /// Until a member campaigns, or the leader steps down.
    case noticed
    /// Until another member leads.
    case led
    /// Until that leader has committed an entry of its own.
    case committed
    /// Until a client's write, begun after the fault, is answered.
    case write
    /// The same of a linearizable read.
    case read
    /// Until a watch tells of a write begun after the fault.
    case watch
    /// Until a lease is kept alive by a request begun after the fault.
    case keepalive
    /// The longest time that any client was without an answer to a write.
    case gap
    /// The share of the time after the fault in which clients waited longer than ever before it.
    case unwritable
    /// Until the last change of who leads, or the last try.
    case settled
    /// Terms begun after the fault.
    case terms
    /// Times that a member campaigned, pre-votes apart.
    case candidacies
    /// Terms of these that nobody came to lead.
    case splits
    /// Terms begun during the warm-up, when the leader was alive.
    case spurious
    /// Heartbeats sent during the warm-up.
    case heartbeats

    /// What a column counts in.
    package enum Unit: Sendable {
        /// Microseconds, written as milliseconds.
        case time
        /// Thousandths of a percent, written as percent.
        case share
        /// Pieces.
        case count

        /// A value as text, with so many digits behind the point.
        package func text(_ value: Int, digits: Int = 3) -> String {
            self == .count ? String(value) : Decimal.text(thousandths: value, digits: digits)
        }

        /// The value that a text has; nil if it has none.
        package func value(_ text: some StringProtocol) -> Int? {
            self == .count ? Int(text) : Decimal.thousandths(text)
        }

        /// What stands behind a value where people read it.
        package var suffix: String {
            switch self {
            case .time: " ms"
            case .share: "%"
            case .count: ""
            }
        }
    }

    /// What it counts in.
    package var unit: Unit {
        switch self {
        case .unwritable: .share
        case .terms, .candidacies, .splits, .spurious, .heartbeats: .count
        default: .time
        }
    }
}

/// Numbers as text, the same on every machine.
package enum Decimal {
    /// A number of thousandths with so many digits behind the point, 3 at most.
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

    /// The thousandths that a text names; nil if it is no number.
    package static func thousandths(_ text: some StringProtocol) -> Int? {
        guard let number = Double(String(text)), abs(number) < 1e15 else { return nil }
        return Int((number * 1000).rounded())
    }
}
