// MetricRegistry.swift: names, help and labels of metrics, and their text for Prometheus.
// Belongs here: the exposition format 0.0.4. Never here: which metrics exist (Metrics.swift).
// Source: Prometheus documentation, "Exposition formats".

internal import Formatting
internal import Member

/// The labels of one series, already formatted for exposition.
struct MetricLabels: Sendable, Equatable {
    /// Pairs without braces, such as `op="Put",version="v3"`; empty for none.
    let text: String

    static let none = MetricLabels([])

    init(_ pairs: [(name: String, value: String)]) {
        text = pairs.map { "\($0.name)=\"\(Self.escape($0.value))\"" }.joined(separator: ",")
    }

    private static func escape(_ value: String) -> String {
        var escaped = ""
        for character in value.unicodeScalars {
            switch character {
            case "\\": escaped += #"\\"#
            case "\"": escaped += #"\""#
            case "\n": escaped += #"\n"#
            default: escaped.unicodeScalars.append(character)
            }
        }
        return escaped
    }
}

/// All metrics of one name.
struct MetricFamily: Sendable {
    /// The word after `# TYPE`.
    enum Kind: String, Sendable {
        case counter, gauge, histogram
    }

    /// The source of a series' value.
    enum Source: Sendable {
        case counter(Counter)
        case gauge(Gauge)
        case histogram(Histogram)
        /// A value that is computed at each scrape.
        case computed(@Sendable () -> Double)
    }

    let name: String
    let help: String
    let kind: Kind
    /// Whether to omit empty histograms, as etcd does for series that it creates on first use.
    var hidesUnused = false
    var series: [(labels: MetricLabels, source: Source)]
    /// Returns additional series that may change between scrapes.
    var dynamic: (@Sendable () -> [(labels: MetricLabels, source: Source)])?

    func write(to text: inout String) {
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind.rawValue)\n"
        for (labels, source) in series + (dynamic?() ?? []) {
            switch source {
            case .counter(let counter):
                line(name, labels.text, "\(counter.value)", to: &text)
            case .gauge(let gauge):
                line(name, labels.text, Units.exact(gauge.value), to: &text)
            case .computed(let read):
                line(name, labels.text, Units.exact(read()), to: &text)
            case .histogram(let histogram):
                write(histogram, labels: labels.text, to: &text)
            }
        }
    }

    private func write(_ histogram: Histogram, labels: String, to text: inout String) {
        let snapshot = histogram.snapshot()
        let total = snapshot.cumulative.last ?? 0
        if hidesUnused, total == 0 { return }
        let prefix = labels.isEmpty ? "" : "\(labels),"
        for (bound, count) in zip(histogram.buckets.bounds, snapshot.cumulative) {
            line("\(name)_bucket", "\(prefix)le=\"\(Units.exact(bound))\"", "\(count)", to: &text)
        }
        line("\(name)_bucket", "\(prefix)le=\"+Inf\"", "\(total)", to: &text)
        line("\(name)_sum", labels, Units.exact(snapshot.sum), to: &text)
        line("\(name)_count", labels, "\(total)", to: &text)
    }

    private func line(_ name: String, _ labels: String, _ value: String, to text: inout String) {
        text += name
        if !labels.isEmpty {
            text += "{"
            text += labels
            text += "}"
        }
        text += " "
        text += value
        text += "\n"
    }
}

/// Gathers families while ``Metrics`` is built.
struct MetricRegistry {
    private(set) var families: [MetricFamily] = []

    mutating func add(_ family: MetricFamily) {
        precondition(!families.contains { $0.name == family.name }, "metric \(family.name) twice")
        families.append(family)
    }

    /// Adds a family with one series, which has no labels.
    mutating func add(
        _ name: String, _ help: String, _ kind: MetricFamily.Kind, _ source: MetricFamily.Source
    ) {
        add(MetricFamily(name: name, help: help, kind: kind, series: [(.none, source)]))
    }

    mutating func counter(_ name: String, _ help: String) -> Counter {
        let counter = Counter()
        add(name, help, .counter, .counter(counter))
        return counter
    }

    mutating func gauge(_ name: String, _ help: String) -> Gauge {
        let gauge = Gauge()
        add(name, help, .gauge, .gauge(gauge))
        return gauge
    }

    mutating func histogram(
        _ name: String, _ help: String, _ buckets: HistogramBuckets, unit: Histogram.Unit = .seconds
    ) -> Histogram {
        let histogram = Histogram(buckets, unit: unit)
        add(name, help, .histogram, .histogram(histogram))
        return histogram
    }

    /// Adds a family whose series appear with their first use.
    mutating func add(_ name: String, _ help: String, _ counters: LabeledCounter) {
        var family = MetricFamily(name: name, help: help, kind: .counter, series: [])
        family.dynamic = { counters.series }
        add(family)
    }

    mutating func add(_ name: String, _ help: String, _ gauges: LabeledGauge) {
        var family = MetricFamily(name: name, help: help, kind: .gauge, series: [])
        family.dynamic = { gauges.series }
        add(family)
    }

    /// Adds an info metric: a gauge that is always 1 and carries its information in a label.
    mutating func info(_ name: String, _ help: String, label: String, value: String) {
        let labels = MetricLabels([(label, value)])
        add(
            MetricFamily(name: name, help: help, kind: .gauge, series: [(labels, .computed { 1 })]))
    }
}
