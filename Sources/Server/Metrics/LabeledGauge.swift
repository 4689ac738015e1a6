// LabeledGauge.swift: a gauge family whose series are created on first use.
// Belongs here: a table of label values. Never here: metric names.

internal import Synchronization

/// Gauges that are 1 or 0, keyed by label values; thread-safe.
final class LabeledGauge: Sendable {
    /// Above this number the series that are 0 are dropped, because clients control some of the values.
    private static let seriesMax = 512

    private let names: [String]
    private let states = Mutex<[[String]: Bool]>([:])

    init(_ names: [String]) {
        self.names = names
    }

    func set(_ values: [String], to isOn: Bool) { states.withLock { $0[values] = isOn } }

    /// Sets these series to 1, and all others to 0.
    func setOnly(_ active: [[String]]) {
        states.withLock { states in
            states = states.count > Self.seriesMax ? [:] : states.mapValues { _ in false }
            for values in active { states[values] = true }
        }
    }

    var series: [(labels: MetricLabels, source: MetricFamily.Source)] {
        let sorted = states.withLock { $0 }.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        return sorted.map { values, isOn in
            (
                MetricLabels(zip(names, values).map { (name: $0, value: $1) }),
                .computed { isOn ? 1 : 0 }
            )
        }
    }
}
