// Experiment.swift: an experiment, consisting of series of trials and expectations about their results.
// Belongs here: the model. Never here: its text (ExperimentParser.swift), running it (Command/).

package struct Experiment: Sendable {
    /// The file name without `.txt`.
    package var name: String
    /// The names of the sweeps, the settings that vary between series, in file order; each has a column in trials.csv.
    package var sweeps: [String] = []
    package var series: [Series] = []
    /// Trials in each series unless the command line says otherwise.
    package var trials = 100
    /// The columns whose statistics the summary prints.
    package var shownColumns: [Column] = []
    package var expectations: [Expectation] = []
    /// The bucket width of the timeline; nil for no timeline.
    package var slice: Span?

    /// Whether failover time is plotted against false elections.
    package var hasCurve = false
    /// The detectors that are compared with all others.
    var challengers: [String] = []

    /// The columns of trials.csv.
    var columns: [Column] {
        let hasWarmup = series.contains { $0.settings.warmup > .zero }
        return Column.allCases.filter { hasWarmup || ($0 != .spurious && $0 != .heartbeats) }
            + latencyColumns
    }

    /// The write latency of each site that has a client in any series.
    var latencyColumns: [Column] {
        var seen: Set<String> = []
        return series.flatMap(\.settings.writerSites).filter { seen.insert($0).inserted }
            .map(Column.writeLatency)
    }

    /// Finds the detectors and reads the traces that the series name.
    ///
    /// - Parameter readTrace: called once for each file.
    mutating func resolve(
        detectors: [String: DetectorFactory] = [:],
        readTrace: (_ path: String) throws(LabError) -> LatencyTrace
    ) throws(LabError) {
        var traces: [String: LatencyTrace] = [:]
        func load(_ conditions: inout Conditions) throws(LabError) {
            guard let path = conditions.tracePath else { return }
            if traces[path] == nil { traces[path] = try readTrace(path) }
            conditions.trace = traces[path]
        }
        for index in series.indices {
            let settings = series[index].settings
            try series[index].settings.detector?.resolve(among: detectors, settings)
            try load(&series[index].settings.conditions)
            for link in settings.sites.links.indices {
                try load(&series[index].settings.sites.links[link].conditions)
            }
        }
    }

    /// Returns the indexes of the series that have all these labels.
    package func series(with labels: [Label]) -> [Int] {
        let wanted = Set(labels.map(\.canonical))
        return series.indices.filter { index in
            wanted.isSubset(of: series[index].labels.map(\.canonical))
        }
    }

    /// Returns the index of the series that matches series `index` except for having `labels`.
    package func counterpart(of index: Int, with labels: [Label]) -> Int? {
        let changed: [Label] = labels.map(\.canonical)
        let own: [Label] = series[index].labels.map(\.canonical)
        let wanted: [Label] = own.map { label in
            changed.first { $0.name == label.name } ?? label
        }
        return series.firstIndex { $0.labels.map(\.canonical) == wanted }
    }
}

/// Trials under the same settings, which are one combination of the sweeps' values.
package struct Series: Sendable {
    /// One value for each sweep.
    package var labels: [Label]
    package var settings: Settings

    /// The labels as text; `all` if there are no sweeps.
    package var name: String {
        labels.isEmpty ? "all" : labels.map(\.description).joined(separator: " ")
    }
}
