// Summary.swift: the table of figures that ends an experiment.
// Belongs here: its text, and which expectations are met. Never here: where it goes (Command/).

/// Figures of all series as text.
package struct Summary: Sendable {
    /// The text.
    package private(set) var text = ""
    /// Expectations that are not met.
    package private(set) var missed = 0

    private let experiment: Experiment
    private let trials: [[Trial]]

    private static let figures: [Statistic] = [.least, .mean, .median, .p90, .p99, .most]

    /// Makes it.
    package init(_ experiment: Experiment, _ trials: [[Trial]]) {
        self.experiment = experiment
        self.trials = trials
        for column in experiment.shown { add(column) }
        for group in CurvePoint.groups(experiment, trials) {
            text += Self.table(CurvePoint.rows(group)) + "\n"
        }
        addOutcomes()
        addExpectations()
    }

    /// The table of one column.
    private mutating func add(_ column: Column) {
        let unit = column.unit.sign.isEmpty ? "" : " (\(column.unit.sign.drop { $0 == " " }))"
        var rows = [["\(column)\(unit)", "trials", "none"] + Self.figures.map(\.rawValue)]
        if column.unit == .time { rows[0].append("split") }
        for (place, series) in experiment.series.enumerated() where !trials[place].isEmpty {
            let sample = Sample(trials[place], column)
            var row = [
                series.name, String(sample.count), String(sample.count - sample.values.count),
            ]
            row += Self.figures.map { figure in
                sample.figure(figure).map { column.unit.text($0, digits: 1) } ?? "-"
            }
            if column.unit == .time {
                let split = Sample(trials[place], .splits).figure(.share)
                row.append(split.map { Decimal.text(thousandths: $0, digits: 1) + "%" } ?? "-")
            }
            rows.append(row)
        }
        text += Self.table(rows) + "\n"
    }

    /// How trials ended, where they did not all end alike or not well.
    private mutating func addOutcomes() {
        let ends = Outcome.allCases.filter { outcome in
            trials.contains { $0.contains { $0.outcome == outcome } }
        }
        guard ends != [.moved] else { return }
        var rows = [["outcome"] + ends.map(\.rawValue)]
        for (place, series) in experiment.series.enumerated() where !trials[place].isEmpty {
            rows.append(
                [series.name]
                    + ends.map { end in String(trials[place].count { $0.outcome == end }) })
        }
        text += Self.table(rows) + "\n"
    }

    private mutating func addExpectations() {
        var rows: [[String]] = []
        for expectation in experiment.expectations {
            let places = experiment.series(with: expectation.labels).filter { !trials[$0].isEmpty }
            let judged = places.compactMap { judge(expectation, $0) }
            rows += judged
            if case .formula = expectation.value, judged.isEmpty, !places.isEmpty {
                text += "\"as formula\" was not checked: the model does not fit these settings\n"
            }
        }
        guard !rows.isEmpty else { return }
        text += Self.table([["check", "series", "measured", "expected", ""]] + rows)
        if missed > 0 { text += "\(missed) of \(rows.count) missed\n" }
    }

    private mutating func judge(_ expectation: Expectation, _ place: Int) -> [String]? {
        guard !trials[place].isEmpty else { return nil }
        let wanted: Int?
        switch expectation.value {
        case .number(let number): wanted = number
        case .series(let labels):
            // A series is not compared with itself, nor with one that was left out.
            guard let other = experiment.counterpart(of: place, with: labels), other != place,
                !trials[other].isEmpty
            else { return nil }
            wanted = expectation.figure(trials[other])
        case .formula:
            guard case .column(let column) = expectation.subject,
                let formula = ClosedForm(experiment.series[place].settings),
                let value = formula.figure(column, expectation.statistic)
            else { return nil }
            wanted = value
        }
        let figure = expectation.figure(trials[place])
        let verdict = verdict(on: expectation, expectation.isMet(figure, by: wanted), place)
        let subject =
            switch expectation.subject {
            case .column(let column): column.rawValue
            case .outcome(let outcome): outcome.rawValue
            }
        let rule =
            switch expectation.rule {
            case .shown: ""
            case .under: "under "
            case .over: "over "
            case .within(let percent):
                "within \(Decimal.text(thousandths: Int(percent * 1000), digits: 0))% of "
            }
        return [
            "\(subject) \(expectation.statistic.rawValue)", experiment.series[place].name,
            Self.text(figure, expectation.unit), rule + Self.text(wanted, expectation.unit),
            verdict,
        ]
    }

    /// Says whether a figure is as expected, and counts it if it is not.
    ///
    /// Few trials scatter: in a quick look nobody can expect to come near a value.
    private mutating func verdict(
        on expectation: Expectation, _ isMet: Bool, _ place: Int
    ) -> String {
        switch expectation.rule {
        case .shown: return "published"
        case _ where isMet: return "yes"
        case .within where trials[place].count < experiment.trials:
            return "inconclusive: \(trials[place].count) of \(experiment.trials) trials"
        case .within, .under, .over:
            missed += 1
            return "MISSED"
        }
    }

    private static func text(_ value: Int?, _ unit: Column.Unit) -> String {
        value.map { unit.text($0, digits: unit == .share ? 2 : 1) + unit.sign } ?? "infinite"
    }

    /// Columns side by side: the first one begins left, numbers end right.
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
