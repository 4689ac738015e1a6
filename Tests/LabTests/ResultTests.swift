// ResultTests.swift: figures of trials, the formula, and tables read back.
// Belongs here: what follows from rows. Never here: where rows come from (CoreWorldTests.swift).

import Testing

@testable import Lab

@Suite struct ResultTests {
    private func trials(_ values: [Int?]) -> [Trial] {
        values.enumerated().map { number, value in
            var trial = Trial(seed: UInt64(number), outcome: value == nil ? .never : .moved)
            trial[.led] = value
            return trial
        }
    }

    @Test("a quantile is a value that there is, and trials without one count as endless")
    func quantiles() {
        let sample = Sample(trials((1...100).map { 101 - $0 }), .led)
        #expect(sample.compute(.minimum) == 1)
        #expect(sample.compute(.median) == 50)
        #expect(sample.compute(.p90) == 90)
        #expect(sample.compute(.p99) == 99)
        #expect(sample.compute(.p999) == 100)
        #expect(sample.compute(.maximum) == 100)
        #expect(sample.compute(.mean) == 50)
        let gaps = Sample(trials([4, nil, 2, nil]), .led)
        #expect(gaps.compute(.median) == 4)
        #expect(gaps.compute(.p90) == nil)
        #expect(gaps.compute(.none) == 50_000)
        #expect(gaps.compute(.share) == 50_000)
        #expect(Sample([], .led).compute(.median) == nil)
    }

    @Test("confidence intervals lie between the order statistics of the binomial distribution")
    func intervals() throws {
        func bounds(_ values: [Int?], _ statistic: Statistic) -> [Int?]? {
            Sample(trials(values), .led).interval(statistic).map { [$0.lower, $0.upper] }
        }
        #expect(bounds(Array(1...5), .median) == nil)
        #expect(bounds(Array(1...6), .median) == [1, 6])
        #expect(bounds(Array(1...100), .median) == [40, 61])
        #expect(bounds(Array(1...10_000), .median) == [4902, 5099])
        #expect(bounds(Array(1...367), .p99) == nil)
        #expect(bounds(Array(1...368), .p99) == [360, 368])
        #expect(bounds([1, 2, 3, 4, 5, nil], .median) == [1, nil])
        let experiment = try ExperimentParser.parse("", file: "a.txt")
        let text = Summary(experiment, [trials((1...100).map { $0 * 1000 })]).text
        #expect(text.contains("[40.0, 61.0]") && text.contains("368 for p99"))
        #expect(!Summary(experiment, [trials(Array(1...368))]).text.contains("too few"))
    }

    @Test("fewer trials than the experiment wants need not come near a value, but keep to bounds")
    func quickLook() throws {
        var experiment = try ExperimentParser.parse(
            "trials 3\nexpect led median 9ms within 10%\nexpect led most under 2ms", file: "a.txt")
        let trials = trials([1_000, 1_000, 3_000])
        #expect(Summary(experiment, [trials]).missed == 2)
        experiment.trials = 4
        let summary = Summary(experiment, [trials])
        #expect(summary.missed == 1)
        #expect(summary.text.contains("inconclusive: 3 of 4 trials"))
    }

    @Test("numbers as text are exact")
    func decimals() {
        #expect(Decimal.text(thousandths: 1234) == "1.234")
        #expect(Decimal.text(thousandths: 1050, digits: 1) == "1.1")
        #expect(Decimal.text(thousandths: -1500, digits: 1) == "-1.5")
        #expect(Decimal.text(thousandths: -4, digits: 1) == "0.0")
        #expect(Decimal.text(thousandths: 999, digits: 0) == "1")
        #expect(Decimal.thousandths("287.5") == 287_500)
        #expect(Decimal.thousandths("x") == nil)
    }

    @Test("the formula gives the thesis' shares of split votes")
    func formula() throws {
        for (latency, share) in [(10, 59), (100, 5230), (200, 18080)] {
            var settings = Settings()
            settings.members = 5
            settings.fault = try Fault(["power", "leader", "at", "heartbeat"])
            settings.latency = SpanRange(.milliseconds(latency), .milliseconds(latency))
            let formula = try #require(ClosedForm(settings))
            #expect(formula.predict(.splits, .share) == share)
        }
        #expect(ClosedForm(Settings()) == nil, "a closed connection is no timeout")
    }

    @Test("a client's gaps: the longest, and those beyond the usual")
    func gaps() {
        var log = ClientLog()
        for time in [100, 110, 120, 130, 180, 190] {
            log.note(client: 0, .write, began: time - 2, ended: time)
        }
        var trial = Trial(seed: 1)
        var timeline: Timeline?
        log.fill(&trial, fault: 131, length: 69, writers: 0..<1, timeline: &timeline)
        #expect(trial[.write] == 49)
        #expect(trial[.gap] == 50)
        #expect(trial[.unwritable] == 49 * 100_000 / 69)
        #expect(trial[.read] == nil)
    }

    @Test("tables of other experiments, and broken rows, are refused")
    func tables() throws {
        let experiment = try ExperimentParser.parse("sweep members 3 5", file: "a.txt")
        var table = TrialTable(experiment, commit: "c0ffee")
        var trial = Trial(seed: 7, outcome: .moved)
        trial[.led] = 1500
        trial[.splits] = 2
        table.add(trial, series: 1)
        var copy = TrialTable(experiment, commit: "-")
        #expect(try copy.read(table.text, file: "t") == ["c0ffee"])
        #expect(copy.trials == table.trials)
        for text in [
            "", "a,b\n1,2\n", table.header + "\na,b\n", table.text.replacing(",5,", with: ",9,"),
        ] {
            #expect(throws: LabError.self) { try copy.read(text, file: "t") }
        }
    }
}
