// TrialTable.swift: formats and parses trials.csv, which has a row for each trial.
// Belongs here: the format. Never here: file I/O (Command/), statistics (Statistics.swift).

/// All trials of an experiment, by series.
package struct TrialTable: Sendable {
    private let experiment: Experiment
    private let columns: [Column]
    /// The commit that every row is written with, even a row merged from a run of another commit.
    private let commit: String
    /// The trials of each series, in insertion order until `sort` is called.
    package private(set) var trials: [[Trial]]

    package init(_ experiment: Experiment, commit: String) {
        self.experiment = experiment
        self.commit = commit
        columns = experiment.columns
        trials = experiment.series.map { _ in [] }
    }

    package mutating func add(_ trial: Trial, series: Int) { trials[series].append(trial) }

    package var header: String {
        (["experiment", "world", "commit"] + extraSweeps.map(\.name) + ["seed", "fault", "outcome"]
            + columns.map(\.rawValue)).joined(separator: ",")
    }

    /// The sweeps other than `world` and `fault`, which always have their own columns.
    private var extraSweeps: [(index: Int, name: String)] {
        experiment.sweeps.enumerated().map { ($0.offset, $0.element) }.filter {
            $0.name != "world" && $0.name != "fault"
        }
    }

    package func row(_ trial: Trial, series: Int) -> String {
        let current = experiment.series[series]
        var cells = [experiment.name, current.settings.world.rawValue, commit]
        cells += extraSweeps.map { current.labels[$0.index].value }
        cells += [String(trial.seed), current.settings.fault.text, trial.outcome.rawValue]
        cells += columns.map { column in
            trial[column].map { column.unit.text($0) } ?? ""
        }
        return cells.joined(separator: ",")
    }

    /// The whole table as CSV.
    package var text: String {
        var lines = [header]
        for (series, rows) in trials.enumerated() {
            lines += rows.map { row($0, series: series) }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    /// Adds the rows of another table of this experiment; returns the commits that they name.
    package mutating func read(_ text: String, file: String) throws(LabError) -> [String] {
        let lines = text.split(whereSeparator: \.isNewline)
        guard let first = lines.first else { throw LabError("\(file) is empty") }
        guard first == header else {
            throw LabError("\(file) does not have the columns of \(experiment.name): \(first)")
        }
        var commits: [String] = []
        let names = first.split(separator: ",")
        for (number, line) in lines.enumerated().dropFirst() where line != first {
            let cells = line.split(separator: ",", omittingEmptySubsequences: false)
            guard cells.count == names.count, let trial = Self.trial(names, cells),
                let series = series(names, cells)
            else {
                throw LabError("\(file):\(number + 1): not a trial of \(experiment.name)")
            }
            let world = experiment.series[series].settings.world.rawValue
            guard cells[1] == world else {
                throw LabError(
                    "\(file):\(number + 1): a trial of world \(cells[1]), not \(world): set --world"
                )
            }
            if !commits.contains(String(cells[2])) { commits.append(String(cells[2])) }
            trials[series].append(trial)
        }
        return commits
    }

    /// Sorts the trials of each series by seed, and drops duplicates.
    package mutating func sort() {
        for series in trials.indices {
            var last: UInt64?
            trials[series] = trials[series].sorted { $0.seed < $1.seed }.filter { trial in
                defer { last = trial.seed }
                return trial.seed != last
            }
        }
    }

    private static func trial(_ names: [Substring], _ cells: [Substring]) -> Trial? {
        var trial: Trial?
        for (name, cell) in zip(names, cells) {
            if name == "seed" { trial = UInt64(cell).map { Trial(seed: $0) } }
            if name == "outcome" {
                guard let outcome = Outcome(rawValue: String(cell)) else { return nil }
                trial?.outcome = outcome
            }
            guard let column = Column(rawValue: String(name)), !cell.isEmpty else { continue }
            guard let value = column.unit.value(cell) else { return nil }
            trial?[column] = value
        }
        return trial
    }

    private func series(_ names: [Substring], _ cells: [Substring]) -> Int? {
        let labels = experiment.sweeps.map { sweep in
            Label(
                name: sweep,
                value: names.firstIndex { $0 == sweep }.map { String(cells[$0]) } ?? "")
        }
        return experiment.series.firstIndex { $0.labels == labels }
    }
}
