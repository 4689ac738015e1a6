// Summary.swift: the tables of statistics printed at the end of an experiment.
// Belongs here: formatting them, and checking expectations. Never here: writing the output (Command/).

/// The statistics of all series as text.
package struct Summary: Sendable {
    package private(set) var text = ""
    /// The number of expectations that were not met.
    package private(set) var missed = 0

    private let experiment: Experiment
    private let trials: [[Trial]]
    /// Whether a series has too few trials for a confidence interval.
    private var lacksInterval = false

    private static let statistics: [Statistic] = [.minimum, .mean, .median, .p90, .p99, .maximum]

    package init(_ experiment: Experiment, _ trials: [[Trial]]) {
        self.experiment = experiment
        self.trials = trials
        for column in experiment.shownColumns { add(column) }
        if lacksInterval {
            text +=
                "too few: a 95% confidence interval needs 6 trials for a median, and 368 for p99\n\n"
        }
        for group in CurvePoint.groups(experiment, trials) {
            text += Self.table(CurvePoint.rows(group))
            for family in experiment.challengers
            where group.contains(where: { $0.family == family }) {
                text +=
                    CurveComparison(of: family, in: group, challengers: experiment.challengers).text
                    + "\n"
            }
            text += "\n"
        }
        addOutcomes()
        addExpectations()
    }

    /// Appends the table of one column.
    private mutating func add(_ column: Column) {
        let unit = column.unit.suffix.isEmpty ? "" : " (\(column.unit.suffix.drop { $0 == " " }))"
        var rows = [
            ["\(column.rawValue)\(unit)", "trials", "none"] + Self.statistics.map(\.rawValue)
        ]
        let site: String? = if case .writeLatency(let site) = column { site } else { nil }
        let showsSplits = column.unit == .time && site == nil
        rows[0] += (showsSplits ? ["split"] : []) + ["median 95% CI", "p99 95% CI"]
        func cell(_ value: Int?) -> String { value.map { column.unit.text($0, digits: 1) } ?? "-" }
        for (seriesIndex, series) in experiment.series.enumerated()
        where !trials[seriesIndex].isEmpty
            && site.map(series.settings.writerSites.contains) != false
        {
            let sample = Sample(trials[seriesIndex], column)
            var row = [
                series.name, String(sample.count), String(sample.count - sample.values.count),
            ]
            row += Self.statistics.map { cell(sample.compute($0)) }
            if showsSplits {
                let split = Sample(trials[seriesIndex], .splits).compute(.share)
                row.append(split.map { Decimal.text(thousandths: $0, digits: 1) + "%" } ?? "-")
            }
            for interval in [Statistic.median, .p99].map(sample.interval) {
                lacksInterval = lacksInterval || interval == nil
                row.append(interval.map { "[\(cell($0.lower)), \(cell($0.upper))]" } ?? "too few")
            }
            rows.append(row)
        }
        text += Self.table(rows) + "\n"
    }

    /// Appends the counts of outcomes, unless every trial ended as `moved`.
    private mutating func addOutcomes() {
        let outcomes = Outcome.allCases.filter { outcome in
            trials.contains { $0.contains { $0.outcome == outcome } }
        }
        guard outcomes != [.moved] else { return }
        var rows = [["outcome"] + outcomes.map(\.rawValue)]
        for (seriesIndex, series) in experiment.series.enumerated()
        where !trials[seriesIndex].isEmpty {
            rows.append(
                [series.name]
                    + outcomes.map { kind in
                        String(trials[seriesIndex].count { $0.outcome == kind })
                    })
        }
        text += Self.table(rows) + "\n"
    }

    private mutating func addExpectations() {
        var rows: [[String]] = []
        for expectation in experiment.expectations {
            let matches = experiment.series(with: expectation.labels).filter { !trials[$0].isEmpty }
            let checked = matches.compactMap { check(expectation, $0) }
            rows += checked
            if case .formula = expectation.value, checked.isEmpty, !matches.isEmpty {
                text += "\"as formula\" was not checked: the model does not fit these settings\n"
            }
        }
        guard !rows.isEmpty else { return }
        text += Self.table([["check", "series", "measured", "expected", ""]] + rows)
        if missed > 0 { text += "\(missed) of \(rows.count) missed\n" }
    }

    private mutating func check(_ expectation: Expectation, _ seriesIndex: Int) -> [String]? {
        guard !trials[seriesIndex].isEmpty else { return nil }
        let expected: Int?
        switch expectation.value {
        case .number(let number): expected = number
        case .series(let labels):
            // Do not compare a series with itself or with a series that did not run.
            guard let other = experiment.counterpart(of: seriesIndex, with: labels),
                other != seriesIndex,
                !trials[other].isEmpty
            else { return nil }
            expected = expectation.measure(trials[other])
        case .formula:
            guard case .column(let column) = expectation.subject,
                let formula = ClosedForm(experiment.series[seriesIndex].settings),
                let value = formula.predict(column, expectation.statistic)
            else { return nil }
            expected = value
        }
        let measured = expectation.measure(trials[seriesIndex])
        let verdict = verdict(
            on: expectation, expectation.isMet(measured, by: expected), seriesIndex)
        let subject =
            switch expectation.subject {
            case .column(let column): column.rawValue
            case .outcome(let outcome): outcome.rawValue
            }
        let rule =
            switch expectation.rule {
            case .informational: ""
            case .under: "under "
            case .over: "over "
            case .within(let percent):
                "within \(Decimal.text(thousandths: Int(percent * 1000), digits: 0))% of "
            }
        return [
            "\(subject) \(expectation.statistic.rawValue)", experiment.series[seriesIndex].name,
            Self.text(measured, expectation.unit), rule + Self.text(expected, expectation.unit),
            verdict,
        ]
    }

    /// Returns the verdict on an expectation, and counts a miss.
    ///
    /// Missing a `within` rule is inconclusive, and is not counted, if fewer trials ran than the experiment specifies,
    /// because small samples are noisy.
    private mutating func verdict(
        on expectation: Expectation, _ isMet: Bool, _ seriesIndex: Int
    ) -> String {
        switch expectation.rule {
        case .informational: return "published"
        case _ where isMet: return "yes"
        case .within where trials[seriesIndex].count < experiment.trials:
            return "inconclusive: \(trials[seriesIndex].count) of \(experiment.trials) trials"
        case .within, .under, .over:
            missed += 1
            return "MISSED"
        }
    }

    private static func text(_ value: Int?, _ unit: Column.Unit) -> String {
        value.map { unit.text($0, digits: unit == .share ? 2 : 1) + unit.suffix } ?? "infinite"
    }

    /// Formats rows as a table, with text aligned left and numbers aligned right.
    private static func table(_ rows: [[String]]) -> String {
        let columns = rows.map(\.count).max() ?? 0
        let widths = (0..<columns).map { column in
            rows.map { column < $0.count ? $0[column].count : 0 }.max() ?? 0
        }
        return rows.map { row in
            var line = ""
            for (column, cell) in row.enumerated() {
                let padding = String(repeating: " ", count: widths[column] - cell.count)
                let isText = column == 0 || rows[0][0] == "check"
                line += (column == 0 ? "" : "  ") + (isText ? cell + padding : padding + cell)
            }
            while line.last == " " { line.removeLast() }
            return line + "\n"
        }.joined()
    }
}
