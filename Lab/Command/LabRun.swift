// LabRun.swift: runs the trials of an experiment and writes the results.
// Belongs here: the order of trials, result files. Never here: the trials themselves (Core/,
// LabRun+Subprocesses.swift).

/// One invocation of the lab.
struct LabRun {
    let options: Options
    let file: String
    private let server: TrialRunner?
    private(set) var experiment: Experiment
    var table: TrialTable
    var timelines: [Timeline?]
    private let commit: String
    /// The text of the experiment, which is saved with the results under `sourceName`.
    private let source: String
    private static let sourceName = "trials.experiment"

    init(
        _ options: Options, file: String, server: TrialRunner?, detectors: [String: DetectorFactory]
    ) throws(LabError) {
        self.options = options
        self.file = file
        self.server = server
        source = try System.read(file)
        experiment = try ExperimentParser.parse(source, file: file)
        try experiment.resolve(detectors: detectors) { (name) throws(LabError) in
            // A relative trace path is resolved against the experiment's directory.
            let folder = file[
                ..<(file.lastIndex(of: "/").map(file.index(after:)) ?? file.startIndex)]
            let path = name.hasPrefix("/") ? name : folder + name
            let trace = try LatencyTrace(try System.read(path), file: path)
            if !options.isSubprocess { System.printLine("\(path): \(trace.summary)") }
            return trace
        }
        if let world = options.world {
            guard !experiment.sweeps.contains("world") else {
                throw LabError(
                    "\(file) sweeps worlds: use --only world=\(world.rawValue) to select one")
            }
            for seriesIndex in experiment.series.indices {
                experiment.series[seriesIndex].settings.world = world
                try experiment.series[seriesIndex].settings.check()
            }
        }
        commit = System.commit(near: file)
        table = TrialTable(experiment, commit: commit)
        let slice = experiment.slice
        timelines = experiment.series.map { series in
            slice.map { Timeline(slice: $0, length: series.settings.length) }
        }
        guard !selectedSeries.isEmpty else {
            throw LabError(
                "\(file): no series has \(options.only.map(\.description).joined(separator: " "))")
        }
    }

    private var selectedSeries: [Int] { experiment.series(with: options.only) }

    var seeds: ClosedRange<UInt64> {
        options.seeds ?? 1...UInt64(options.trials ?? experiment.trials)
    }

    var folder: String { options.output ?? experiment.name + ".lab" }

    /// Runs the trials or merges earlier ones, and writes the results; returns whether all expectations are met.
    mutating func run() throws(LabError) -> Bool {
        try System.makeFolder(folder)
        if options.mergeFolders.isEmpty {
            try runTrials()
        } else {
            for folder in options.mergeFolders { try merge(folder) }
        }
        table.sort()
        var files = [("trials.csv", table.text)]
        if let text = TimelineTable.text(experiment, timelines) {
            files.append(("timeline.csv", text))
        }
        let summary = Summary(experiment, table.trials)
        if !options.isSubprocess {
            if experiment.hasCurve {
                files.append(
                    ("curve.csv", CurvePoint.csv(CurvePoint.groups(experiment, table.trials))))
            }
            files += [
                ("summary.txt", summary.text),
                ("figure.svg", Figure.svg(experiment, table.trials, timelines)),
            ]
        }
        for (name, text) in files { try System.write(text, toFile: "\(folder)/\(name)") }
        try System.write(source, toFile: "\(folder)/\(Self.sourceName)")
        guard !options.isSubprocess else { return true }
        System.printLine("\n" + summary.text)
        System.printLine("results in \(folder): " + files.map { $0.0 }.joined(separator: ", "))
        return summary.missed == 0
    }

    /// Adds the results that another run wrote to `folder`.
    mutating func merge(_ folder: String) throws(LabError) {
        try checkSettings(in: folder)
        let path = folder + "/trials.csv"
        let commits = try table.read(try System.read(path), file: path)
        System.printLine("\(folder): commit \(commits.joined(separator: ", "))")
        guard experiment.slice != nil else { return }
        let timelinePath = folder + "/timeline.csv"
        try TimelineTable.read(
            try System.read(timelinePath), experiment, into: &timelines, file: timelinePath)
    }

    /// Throws if a series saved in `folder` has the labels of a current series but different settings.
    ///
    /// Nothing is checked if the folder has no copy of its experiment.
    private func checkSettings(in folder: String) throws(LabError) {
        let path = "\(folder)/\(Self.sourceName)"
        guard let text = System.contents(path), text != source else { return }
        let savedSeries = try ExperimentParser.parse(text, file: path).series
        for current in try ExperimentParser.parse(source, file: file).series {
            guard
                savedSeries.contains(where: {
                    $0.labels == current.labels && $0.settings != current.settings
                })
            else { continue }
            throw LabError(
                "\(folder) ran series \(current.name) with other settings than \(file): see \(path)"
            )
        }
    }

    private mutating func runTrials() throws(LabError) {
        if !options.isSubprocess {
            System.printLine(
                "martlet-lab \(file)  commit \(commit)  seeds \(seeds.lowerBound)..\(seeds.upperBound)"
            )
        }
        let began = System.monotonicSeconds
        for (number, seriesIndex) in selectedSeries.enumerated() {
            let progress =
                "series \(number + 1) of \(selectedSeries.count), \(experiment.series[seriesIndex].name)"
            switch experiment.series[seriesIndex].settings.world {
            case .server where server == nil: try runInSimulator(seriesIndex, progress)
            case .processes: try runProcesses(seriesIndex, progress)
            case .core, .server: try run(seriesIndex, progress)
            }
        }
        System.progress("")
        guard !options.isSubprocess else { return }
        let tenths = Int((System.monotonicSeconds - began) * 10)
        System.printLine(
            "\(selectedSeries.count * seeds.count) trials in \(tenths / 10).\(tenths % 10) s")
    }

    private mutating func run(_ seriesIndex: Int, _ progress: String) throws(LabError) {
        let series = experiment.series[seriesIndex]
        var lastProgressAt = System.monotonicSeconds
        for seed in seeds {
            if System.monotonicSeconds - lastProgressAt > 0.2 {
                lastProgressAt = System.monotonicSeconds
                System.progress("\(progress), seed \(seed)")
            }
            let result = try trial(series.settings, seed, timelines[seriesIndex])
            timelines[seriesIndex] = result.timeline
            table.add(result.trial, series: seriesIndex)
        }
    }

    private func trial(
        _ settings: Settings, _ seed: UInt64, _ timeline: Timeline?
    ) throws(LabError) -> (trial: Trial, timeline: Timeline?) {
        switch settings.world {
        case .core:
            var world = CoreWorld(settings, seed: seed, timeline: timeline)
            let result = world.run()
            return (result.trial, result.timeline)
        case .server:
            guard let server else { throw LabError("this program cannot run world server") }
            return try server(settings, seed, timeline)
        case .processes: throw LabError("trials in world processes are not deterministic")
        }
    }

    /// Prints one trial step by step.
    func show(labels: [Label], seed: UInt64) throws(LabError) {
        let matches = experiment.series(with: labels)
        guard let seriesIndex = matches.first, matches.count == 1 else {
            throw LabError(
                "--show needs exactly one series, but \(matches.count) match; the series are: "
                    + experiment.series.prefix(20).map(\.name).joined(separator: "; "))
        }
        let series = experiment.series[seriesIndex]
        guard series.settings.world == .core else {
            throw LabError("--show supports only world core; add --world core")
        }
        var world = CoreWorld(series.settings, seed: seed, recordsDiagram: true)
        let result = world.run()
        if let diagram = result.diagram {
            System.printLine(diagram.text)
            try System.makeFolder(folder)
            try System.write(diagram.svg, toFile: folder + "/trial.svg")
            System.printLine("sequence diagram: \(folder)/trial.svg")
        }
        System.printLine(table.header)
        System.printLine(table.row(result.trial, series: seriesIndex))
    }
}
