// KeywordTests.swift: old and documented spellings of keywords describe the same experiment.
// Belongs here: aliases, and the CSV output of old files. Never here: the rest of the syntax (ExperimentTests.swift).

import Testing

@testable import Lab

@Suite struct KeywordTests {
    private static let oldSettings = """
        save 3ms
        sweep way 1ms 2ms
        sweep fault deaf leader | mute leader | move leader | ways 011/101/110
        case a: suspicion 250ms
        case b: save 5ms

        """
    private static let newSettings = """
        fsync 3ms
        sweep latency 1ms 2ms
        sweep fault cut-inbound leader | cut-outbound leader | transfer leader | links 011/101/110
        case a: detection 250ms
        case b: fsync 5ms

        """
    private static let oldExpectations = """
        expect way=2ms fault=deaf_leader led most as way=1ms within 10%
        expect fault=ways_011/101/110 case=a led least over 1ms
        """
    private static let newExpectations = """
        expect latency=2ms fault=cut-inbound_leader led max as latency=1ms within 10%
        expect fault=links_011/101/110 case=a led min over 1ms
        """

    private func parse(_ text: String) throws -> Experiment {
        try ExperimentParser.parse(text, file: "test.txt")
    }

    /// The settings of each series, without the spelling of the fault.
    private func settings(of experiment: Experiment) -> [Settings] {
        experiment.series.map { series in
            var result = series.settings
            result.fault.text = ""
            return result
        }
    }

    @Test("both spellings give the same experiment, also when they are mixed")
    func spellings() throws {
        let documented = try parse(Self.newSettings + Self.newExpectations)
        for head in [Self.oldSettings, Self.newSettings] {
            for tail in [Self.oldExpectations, Self.newExpectations] {
                let experiment = try parse(head + tail)
                #expect(settings(of: experiment) == settings(of: documented))
                let first = experiment.expectations[0]
                let second = experiment.expectations[1]
                #expect(first.statistic == Statistic.maximum)
                #expect(second.statistic == Statistic.minimum)
                #expect(experiment.series(with: first.labels) == [8, 9])
                #expect(experiment.series(with: second.labels) == [6, 14])
                for name in ["way", "latency"] {
                    let label = Label(name: name, value: "1ms")
                    #expect(experiment.counterpart(of: 8, with: [label]) == 0)
                }
            }
        }
    }

    @Test("trials.csv keeps the spelling of the experiment file")
    func output() throws {
        for (setting, fault) in [("way", "ways"), ("latency", "links")] {
            let experiment = try parse("sweep \(setting) 1ms\nsweep fault all \(fault)")
            let table = TrialTable(experiment, commit: "-")
            #expect(table.header.hasPrefix("experiment,world,commit,\(setting),seed,"))
            let row = table.row(Trial(seed: 1), series: 0)
            #expect(row.hasPrefix("test,core,-,1ms,1,\(fault)_000/000/000,"))
        }
    }

    @Test("a setting cannot be swept under both of its names")
    func sweptTwice() {
        #expect(throws: LabError.self) { try parse("sweep way 1ms\nsweep latency 2ms") }
    }
}
