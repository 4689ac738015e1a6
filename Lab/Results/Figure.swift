// Figure.swift: figure.svg: what an experiment gave, drawn.
// Belongs here: which panels there are, and their curves. Never here: shapes as text (Drawing.swift).

/// The figure of an experiment.
package struct Figure {
    private let experiment: Experiment
    private let trials: [[Trial]]
    private let timelines: [Timeline?]
    private var drawing = Drawing(width: 960)

    /// More series than this are drawn as a row each.
    private static let curvesMax = 10
    private static let colours = [
        "#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#000000", "#8c6d31",
        "#7b4173", "#637939",
    ]

    /// The SVG.
    package static func svg(
        _ experiment: Experiment, _ trials: [[Trial]], _ timelines: [Timeline?]
    ) -> String {
        var figure = Figure(experiment: experiment, trials: trials, timelines: timelines)
        figure.draw()
        return figure.drawing.svg
    }

    private init(experiment: Experiment, trials: [[Trial]], timelines: [Timeline?]) {
        self.experiment = experiment
        self.trials = trials
        self.timelines = timelines
    }

    /// Series that have trials.
    private var places: [Int] { experiment.series.indices.filter { !trials[$0].isEmpty } }

    private mutating func draw() {
        drawing.title(experiment.name)
        for column in experiment.shown {
            if places.count <= Self.curvesMax { drawCurves(column) } else { drawRows(column) }
        }
        for group in CurvePoint.groups(experiment, trials) {
            drawing.addCurves(group, colours: Self.colours)
        }
        if places.contains(where: { timelines[$0] != nil }) { drawTimeline() }
    }

    /// The axis for a column; nil if there is nothing above zero.
    ///
    /// Times are shown by their ratios if they differ by much, shares and counts from zero on.
    private func scale(_ column: Column) -> Scale? {
        let values = places.flatMap { trials[$0].compactMap { $0[column] } }.filter { $0 > 0 }
        guard let least = values.min(), let most = values.max() else { return nil }
        let last = Double(most) / Self.unit(column)
        guard column.unit == .time else { return .linear(0...last * 1.05) }
        let first = Double(least) / Self.unit(column)
        return last > 3 * first
            ? .logarithmic(first...last) : .linear(first...max(last, first * 1.01))
    }

    private static func unit(_ column: Column) -> Double { column.unit == .count ? 1 : 1000 }

    private func name(_ column: Column) -> String {
        switch column.unit {
        case .time: "\(column), ms since the fault"
        case .share: "\(column), %"
        case .count: column.rawValue
        }
    }

    /// Cumulative curves: which share of trials was done by then.
    private mutating func drawCurves(_ column: Column) {
        guard let horizontal = scale(column) else { return }
        let range = horizontal.range
        let scale = Self.unit(column)
        var panel = Panel(
            top: drawing.height, height: 300, horizontal: horizontal,
            vertical: .linear(0...100))
        panel.frame(&drawing, name(column), "% of trials")
        for (number, place) in places.enumerated() {
            let colour = Self.colours[number]
            let sample = Sample(trials[place], column)
            var points: [(Double, Double)] = [(range.lowerBound, 0)]
            for (rank, value) in sample.values.enumerated() {
                let time = max(range.lowerBound, Double(value) / scale)
                points.append((time, Double(rank) * 100 / Double(sample.count)))
                points.append((time, Double(rank + 1) * 100 / Double(sample.count)))
            }
            points.append((range.upperBound, points.last?.1 ?? 0))
            panel.line(&drawing, points, colour)
            if let formula = ClosedForm(experiment.series[place].settings) {
                let curve = formula.curve(column).map { (Double($0.time) / scale, $0.share * 100) }
                panel.line(&drawing, curve, colour, isDashed: true)
            }
            panel.legend(&drawing, experiment.series[place].name, colour)
        }
        for expectation in experiment.expectations { mark(expectation, column, scale, panel) }
        drawing.height += panel.height + 70
    }

    /// A cross where a published value lies.
    private mutating func mark(
        _ expectation: Expectation, _ column: Column, _ scale: Double, _ panel: Panel
    ) {
        guard expectation.subject == .column(column), case .number(let value) = expectation.value,
            let rank = expectation.statistic.rank,
            expectation.rule != .under, expectation.rule != .over
        else { return }
        for place in experiment.series(with: expectation.labels) {
            guard let number = places.firstIndex(of: place) else { continue }
            panel.cross(&drawing, (Double(value) / scale, Double(rank) / 10), Self.colours[number])
        }
    }

    /// A row for each series: from the least to p99, with the median.
    private mutating func drawRows(_ column: Column) {
        guard let horizontal = scale(column) else { return }
        let range = horizontal.range
        let scale = Self.unit(column)
        var panel = Panel(
            top: drawing.height, height: Double(places.count) * 14 + 10,
            horizontal: horizontal, vertical: .linear(0...Double(places.count)))
        panel.left = 330
        panel.frame(&drawing, name(column) + ": min, median, p99", "", hasSteps: false)
        for (number, place) in places.enumerated() {
            let row = Double(places.count - number) - 0.5
            let sample = Sample(trials[place], column)
            panel.label(&drawing, experiment.series[place].name, at: row)
            guard let least = sample.figure(.least) else { continue }
            let most = sample.figure(.p99).map { Double($0) / scale } ?? range.upperBound
            let colour = sample.values.count == sample.count ? Self.colours[0] : Self.colours[1]
            let left = max(range.lowerBound, Double(least) / scale)
            panel.line(&drawing, [(left, row), (max(left, most), row)], colour)
            if let median = sample.figure(.median) {
                panel.dot(&drawing, (max(range.lowerBound, Double(median) / scale), row), colour)
            }
        }
        drawing.height += panel.height + 70
    }

    /// Answers a second around the fault, reads and writes apart.
    private mutating func drawTimeline() {
        for isWrite in [true, false] {
            let rates = places.map { place in timelines[place].map { rate($0, isWrite) } ?? [] }
            let most = rates.flatMap { $0.map { $0.1 } }.max() ?? 0
            let last = rates.flatMap { $0.map { $0.0 } }.max() ?? 1
            let first = rates.flatMap { $0.map { $0.0 } }.min() ?? 0
            guard most > 0 else { continue }
            var panel = Panel(
                top: drawing.height, height: 200, horizontal: .linear(first...last),
                vertical: .linear(0...most * 1.05))
            panel.frame(
                &drawing, "ms since the fault", isWrite ? "writes per second" : "reads per second")
            for (number, points) in rates.enumerated() {
                let colour = Self.colours[number % Self.colours.count]
                panel.line(&drawing, points, colour)
                if number < Self.curvesMax {
                    panel.legend(&drawing, experiment.series[places[number]].name, colour)
                }
            }
            drawing.height += panel.height + 70
        }
    }

    private func rate(_ timeline: Timeline, _ isWrite: Bool) -> [(Double, Double)] {
        let seconds = Double(timeline.slice.microseconds * max(1, timeline.trials)) / 1e6
        return (isWrite ? timeline.writes : timeline.reads).enumerated().map { place, count in
            let time = place * timeline.slice.microseconds - timeline.before.microseconds
            return (Double(time) / 1000, Double(count) / seconds)
        }
    }
}
