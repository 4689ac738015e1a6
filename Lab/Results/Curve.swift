// Curve.swift: failover time against false elections per hour, for each failure detector.
// Belongs here: the points, their confidence intervals, table rows and CSV. Never here: the plot (CurvePanel.swift).
// Source: Documentation/internals/Lab.md, "Compare failure detectors".

/// A value with its 95% confidence interval.
struct Estimate: Equatable {
    let value: Double
    let low: Double
    let high: Double

    private static let z = 1.96

    /// The mean of a sample, by the normal approximation; nil without values.
    init?(meanOf values: [Double]) {
        guard !values.isEmpty else { return nil }
        let (mean, variance) = Self.moments(values)
        let margin = Self.z * (variance / Double(values.count)).squareRoot()
        value = mean
        low = max(0, mean - margin)
        high = mean + margin
    }

    /// The rate of events that were counted in trials of equal length.
    ///
    /// The interval is Byar's approximation for Poisson counts. But elections come in bursts, so their counts vary more
    /// than Poisson counts do. To compensate, the count is divided by `dispersion` (variance over mean) and the bounds
    /// are multiplied by it, which widens the interval by about the square root of `dispersion`.
    init(rateOf counts: [Double], hoursEach: Double) {
        let (mean, variance) = Self.moments(counts)
        let dispersion = mean > 0 ? max(1, variance / mean) : 1
        let events = mean * Double(counts.count) / dispersion
        func bound(_ count: Double, _ z: Double) -> Double {
            guard count > 0 else { return 0 }
            let root = max(0, 1 - 1 / (9 * count) + z / (3 * count.squareRoot()))
            return count * root * root * root * dispersion / (hoursEach * Double(counts.count))
        }
        value = mean / hoursEach
        low = bound(events, -Self.z)
        high = bound(events + 1, Self.z)
    }

    private static func moments(_ values: [Double]) -> (mean: Double, variance: Double) {
        let mean = values.reduce(0, +) / Double(values.count)
        let squares = values.reduce(0) { $0 + ($1 - mean) * ($1 - mean) }
        return (mean, squares / Double(max(1, values.count - 1)))
    }
}

/// One detector with one parameter, under one set of conditions.
struct CurvePoint {
    /// The labels of the point's series, excluding the detector.
    let conditions: String
    /// The detector's name without its parameter; `detector` includes the parameter.
    let family: String
    let detector: String
    /// Milliseconds until a member campaigns, and until a new leader is elected.
    let noticed: Estimate?
    let led: Estimate?
    /// Trials in which no new leader was elected.
    let unfinished: Int
    let falseElectionsPerHour: Estimate
    /// The heartbeat rate per follower; nil in world `processes`.
    let heartbeatsPerSecond: Double?

    /// The points of an experiment that has a curve, grouped by their conditions.
    static func groups(_ experiment: Experiment, _ trials: [[Trial]]) -> [[CurvePoint]] {
        guard experiment.hasCurve else { return [] }
        var groups: [[CurvePoint]] = []
        for (series, trials) in zip(experiment.series, trials) where !trials.isEmpty {
            let point = CurvePoint(series, trials)
            if let index = groups.firstIndex(where: { $0[0].conditions == point.conditions }) {
                groups[index].append(point)
            } else {
                groups.append([point])
            }
        }
        return groups
    }

    private init(_ series: Series, _ trials: [Trial]) {
        func values(_ column: Column) -> [Double] {
            trials.compactMap { $0[column].map(Double.init) }
        }
        let seconds = Double(series.settings.warmup.microseconds) / 1e6
        conditions = series.labels.filter { $0.name != "detector" }.map(\.description)
            .joined(separator: " ")
        detector = series.labels.first { $0.name == "detector" }?.value ?? ""
        family = String(detector.prefix { $0 != ":" })
        noticed = Estimate(meanOf: values(.noticed).map { $0 / 1000 })
        led = Estimate(meanOf: values(.led).map { $0 / 1000 })
        unfinished = trials.count - values(.led).count
        falseElectionsPerHour = Estimate(
            rateOf: trials.map { Double($0[.spurious] ?? 0) }, hoursEach: seconds / 3600)
        let links = Double(trials.count * max(1, series.settings.members - 1))
        heartbeatsPerSecond =
            values(.heartbeats).isEmpty ? nil : values(.heartbeats).reduce(0, +) / links / seconds
    }

    private static func text(_ value: Double, digits: Int) -> String {
        Decimal.text(thousandths: Int((value * 1000).rounded()), digits: digits)
    }

    /// The rows of one group's table in the summary.
    static func rows(_ group: [CurvePoint]) -> [[String]] {
        func cell(_ estimate: Estimate?, digits: Int) -> String {
            guard let estimate else { return "-" }
            let parts = [estimate.value, estimate.low, estimate.high].map {
                text($0, digits: digits)
            }
            return "\(parts[0]) (\(parts[1]) to \(parts[2]))"
        }
        let title = group[0].conditions.isEmpty ? "detector" : group[0].conditions
        return [[title, "noticed (ms)", "led (ms)", "none", "false elections/h", "heartbeats/s"]]
            + group.map { point in
                [
                    point.detector, cell(point.noticed, digits: 0), cell(point.led, digits: 0),
                    String(point.unfinished), cell(point.falseElectionsPerHour, digits: 1),
                    point.heartbeatsPerSecond.map { text($0, digits: 0) } ?? "-",
                ]
            }
    }

    /// The text of curve.csv.
    static func csv(_ groups: [[CurvePoint]]) -> String {
        let estimates = ["noticed", "led", "false_per_hour"].flatMap {
            [$0, $0 + "_low", $0 + "_high"]
        }
        var lines = [["conditions", "detector"] + estimates + ["none", "heartbeats_per_second"]]
        for point in groups.joined() {
            let values = [point.noticed, point.led, point.falseElectionsPerHour].flatMap {
                estimate in
                [estimate?.value, estimate?.low, estimate?.high].map { value in
                    value.map { text($0, digits: 3) } ?? ""
                }
            }
            lines.append(
                [point.conditions, point.detector] + values
                    + [
                        String(point.unfinished),
                        point.heartbeatsPerSecond.map { text($0, digits: 1) } ?? "",
                    ])
        }
        return lines.map { $0.joined(separator: ",") + "\n" }.joined()
    }
}
