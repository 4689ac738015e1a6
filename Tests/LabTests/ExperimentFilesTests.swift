// ExperimentFilesTests.swift: the experiments of this repository can be run, and are documented.
// Belongs here: what holds for each file in Lab/Experiments. Never here: what a word means (ExperimentTests.swift).

import Foundation
import Testing

@testable import Lab

@Suite struct ExperimentFilesTests {
    private static let root = URL(filePath: #filePath).deletingLastPathComponent()
        .deletingLastPathComponent().deletingLastPathComponent()

    private func experiments() throws -> [Experiment] {
        let folder = Self.root.appending(path: "Lab/Experiments")
        let files = try FileManager.default.contentsOfDirectory(atPath: folder.path).sorted()
        return try files.map { file in
            let text = try String(contentsOf: folder.appending(path: file), encoding: .utf8)
            var experiment = try ExperimentParser.parse(text, file: file)
            try experiment.resolve { (path) throws(LabError) in throw LabError(path) }
            return experiment
        }
    }

    @Test("each file can be read, expects something, and stands on the lab's page")
    func files() throws {
        let page = try String(
            contentsOf: Self.root.appending(path: "Documentation/internals/Lab.md"),
            encoding: .utf8)
        let experiments = try experiments()
        #expect(experiments.count > 9)
        for experiment in experiments {
            #expect(!experiment.expectations.isEmpty, "\(experiment.name)")
            #expect(page.contains("`\(experiment.name)`"), "\(experiment.name)")
        }
    }

    @Test("each series in world core has an end, and the same the second time")
    func trials() throws {
        for experiment in try experiments() {
            for series in experiment.series.prefix(2) where series.settings.world == .core {
                var settings = series.settings
                settings.length = min(settings.length, .seconds(3))
                settings.warmup = min(settings.warmup, .seconds(3))
                settings.requestInterval = max(settings.requestInterval, .milliseconds(50))
                let trials = (0..<2).map { _ in
                    var world = CoreWorld(settings, seed: 9)
                    return world.run().trial
                }
                #expect(trials[0] == trials[1], "\(experiment.name) \(series.name)")
                #expect(trials[0][.settled] != nil, "\(experiment.name) \(series.name)")
            }
        }
    }

    @Test("figure 16: the published median, in sixty trials")
    func figure16() throws {
        var experiment = try #require(try experiments().first { $0.name == "figure16" })
        experiment.trials = 60
        var trials = experiment.series.map { _ in [Trial]() }
        let labels = [Label(name: "timeout", value: "150ms+5ms")]
        let place = try #require(experiment.series(with: labels).first)
        for seed in 1...60 {
            var world = CoreWorld(experiment.series[place].settings, seed: UInt64(seed))
            trials[place].append(world.run().trial)
        }
        let summary = Summary(experiment, trials)
        #expect(summary.missed == 0, "\(summary.text)")
    }
}
