// Report+Trials.swift: the failover times of the copies, in the lab's CSV format and plot.
// Belongs here: the lab's names for the faults. Never here: measuring (Injector+Copies.swift).

import Lab
import SimulationShared

extension Report {
    func writeTrials(to directory: String) throws {
        // The lab's name for a pause has its duration, which here is the longest one.
        let pauses = journal.bands.filter { $0.name.hasPrefix(FaultKind.pause.rawValue) }
        let longest = pauses.map { min($0.to, .now).since($0.from) }.max() ?? 0
        let labFaults: [(kind: FaultKind, text: String)] = [
            (.isolate, "cut leader"), (.pause, "stop \(longest / .seconds(1) + 1)s leader"),
            (.crash, "kill leader"),
        ]
        let sweep = labFaults.map { $0.text }.joined(separator: " | ")
        let experiment = try ExperimentParser.parse(
            "world processes\nsweep fault \(sweep)\nshow noticed led", file: "application")
        var table = TrialTable(experiment, commit: "")
        for (series, (kind, _)) in labFaults.enumerated() {
            for trial in faults.filter({ $0.kind == kind }).compactMap({ $0.trial }) {
                table.add(trial, series: series)
            }
        }
        try System.write(table.text, toFile: "\(directory)/trials.csv")
        let figure = Figure.svg(experiment, table.trials, table.trials.map { _ in nil })
        try System.write(figure, toFile: "\(directory)/figure.svg")
    }
}
