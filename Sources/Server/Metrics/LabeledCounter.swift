// LabeledCounter.swift: a counter family whose series are created on first use.
// Belongs here: a bounded table of label values. Never here: metric names.

import Synchronization

/// Counters keyed by label values; thread-safe.
final class LabeledCounter: Sendable {
    /// Further label values share one "other" series, because clients control some of the values.
    static let seriesMax = 64

    private let names: [String]
    private let counters = Mutex<[(values: [String], counter: Counter)]>([])

    init(_ names: [String]) {
        self.names = names
    }

    /// Returns the counter for these label values; cache the result on hot paths.
    func counter(_ values: [String]) -> Counter {
        precondition(values.count == names.count, "\(values) for \(names)")
        return counters.withLock { counters in
            if let found = counters.first(where: { $0.values == values }) { return found.counter }
            let isFull = counters.count >= Self.seriesMax
            let kept = isFull ? names.map { _ in "other" } : values
            if isFull, let other = counters.first(where: { $0.values == kept }) {
                return other.counter
            }
            let created = Counter()
            counters.append((kept, created))
            return created
        }
    }

    var series: [(labels: MetricLabels, source: MetricFamily.Source)] { series { $0 } }

    /// - Parameter label: maps each value to the one that is shown.
    func series(showing label: (String) -> String)
        -> [(labels: MetricLabels, source: MetricFamily.Source)]
    {
        counters.withLock { $0 }.map { values, counter in
            (
                MetricLabels(zip(names, values).map { (name: $0, value: label($1)) }),
                .counter(counter)
            )
        }
    }
}
