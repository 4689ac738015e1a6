// Figure.swift: plots the results of an experiment as figure.svg.
// Belongs here: which panels there are, and their curves. Never here: shapes as text (Drawing.swift).

package struct Figure {
    private let experiment: Experiment
    private let trials: [[Trial]]
    private let timelines: [Timeline?]
    private var drawing = Drawing(width: 960)

    /// With more series than this, each is drawn as a row instead of a curve.
    private static let curvesMax = 10
    private static let colors = [
        "#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#000000", "#8c6d31",
        "#7b4173", "#637939",
    ]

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

    private var seriesWithTrials: [Int] { experiment.series.indices.filter { !trials[$0].isEmpty } }

    private mutating func draw() {
        drawing.title(experiment.name)
        for column in experiment.shownColumns {
            if seriesWithTrials.count <= Self.curvesMax {
                drawCurves(column)
            } else {
                drawRows(column)
            }
        }
        for group in CurvePoint.groups(experiment, trials) {
            drawing.addCurves(group, colors: Self.colors)
        }
        if seriesWithTrials.contains(where: { timelines[$0] != nil }) { drawTimeline() }
    }

    /// The axis for a column; nil if no value is positive.
    ///
    /// Times use a logarithmic axis if they span more than a factor of 3; shares and counts use a linear axis from
    /// zero.
    private func scale(_ column: Column) -> Scale? {
        let values = seriesWithTrials.flatMap { trials[$0].compactMap { $0[column] } }.filter {
            $0 > 0
        }
        guard let minimum = values.min(), let maximum = values.max() else { return nil }
        let last = Double(maximum) / Self.unit(column)
        guard column.unit == .time else { return .linear(0...last * 1.05) }
        let first = Double(minimum) / Self.unit(column)
        return last > 3 * first
            ? .logarithmic(first...last) : .linear(first...max(last, first * 1.01))
    }

    private static func unit(_ column: Column) -> Double { column.unit == .count ? 1 : 1000 }

    private func name(_ column: Column) -> String {
        if case .writeLatency(let site) = column { return "write latency in \(site), ms" }
        return switch column.unit {
        case .time: "\(column), ms since the fault"
        case .share: "\(column), %"
        case .count: column.rawValue
        }
    }

    /// Plots the cumulative distribution of a column for each series.
    private mutating func drawCurves(_ column: Column) {
        guard let horizontal = scale(column) else { return }
        let range = horizontal.range
        let scale = Self.unit(column)
        var panel = Panel(
            top: drawing.height, height: 300, horizontal: horizontal,
            vertical: .linear(0...100))
        panel.frame(&drawing, name(column), "% of trials")
        for (number, seriesIndex) in seriesWithTrials.enumerated() {
            let color = Self.colors[number]
            let sample = Sample(trials[seriesIndex], column)
            var points: [(Double, Double)] = [(range.lowerBound, 0)]
            for (rank, value) in sample.values.enumerated() {
                let time = max(range.lowerBound, Double(value) / scale)
                points.append((time, Double(rank) * 100 / Double(sample.count)))
                points.append((time, Double(rank + 1) * 100 / Double(sample.count)))
            }
            points.append((range.upperBound, points.last?.1 ?? 0))
            panel.line(&drawing, points, color)
            if let formula = ClosedForm(experiment.series[seriesIndex].settings) {
                let curve = formula.curve(column).map { (Double($0.time) / scale, $0.share * 100) }
                panel.line(&drawing, curve, color, isDashed: true)
            }
            panel.legend(&drawing, experiment.series[seriesIndex].name, color)
        }
        for expectation in experiment.expectations { mark(expectation, column, scale, panel) }
        drawing.height += panel.height + 70
    }

    /// Marks an expected quantile with a cross.
    private mutating func mark(
        _ expectation: Expectation, _ column: Column, _ scale: Double, _ panel: Panel
    ) {
        guard expectation.subject == .column(column), case .number(let value) = expectation.value,
            let rank = expectation.statistic.rank,
            expectation.rule != .under, expectation.rule != .over
        else { return }
        for seriesIndex in experiment.series(with: expectation.labels) {
            guard let number = seriesWithTrials.firstIndex(of: seriesIndex) else { continue }
            panel.cross(&drawing, (Double(value) / scale, Double(rank) / 10), Self.colors[number])
        }
    }

    /// Plots a row for each series, from the minimum to p99, with a dot at the median.
    private mutating func drawRows(_ column: Column) {
        guard let horizontal = scale(column) else { return }
        let range = horizontal.range
        let scale = Self.unit(column)
        var panel = Panel(
            top: drawing.height, height: Double(seriesWithTrials.count) * 14 + 10,
            horizontal: horizontal, vertical: .linear(0...Double(seriesWithTrials.count)))
        panel.left = 330
        panel.frame(&drawing, name(column) + ": min, median, p99", "", hasVerticalTicks: false)
        for (number, seriesIndex) in seriesWithTrials.enumerated() {
            let row = Double(seriesWithTrials.count - number) - 0.5
            let sample = Sample(trials[seriesIndex], column)
            panel.label(&drawing, experiment.series[seriesIndex].name, at: row)
            guard let minimum = sample.compute(.minimum) else { continue }
            let p99 = sample.compute(.p99).map { Double($0) / scale } ?? range.upperBound
            let color = sample.values.count == sample.count ? Self.colors[0] : Self.colors[1]
            let left = max(range.lowerBound, Double(minimum) / scale)
            panel.line(&drawing, [(left, row), (max(left, p99), row)], color)
            if let median = sample.compute(.median) {
                panel.dot(&drawing, (max(range.lowerBound, Double(median) / scale), row), color)
            }
        }
        drawing.height += panel.height + 70
    }

    /// Plots responses per second around the fault, in separate panels for writes and reads.
    private mutating func drawTimeline() {
        for isWrite in [true, false] {
            let rates = seriesWithTrials.map { seriesIndex in
                timelines[seriesIndex].map { rate($0, isWrite) } ?? []
            }
            let maximum = rates.flatMap { $0.map { $0.1 } }.max() ?? 0
            let last = rates.flatMap { $0.map { $0.0 } }.max() ?? 1
            let first = rates.flatMap { $0.map { $0.0 } }.min() ?? 0
            guard maximum > 0 else { continue }
            var panel = Panel(
                top: drawing.height, height: 200, horizontal: .linear(first...last),
                vertical: .linear(0...maximum * 1.05))
            panel.frame(
                &drawing, "ms since the fault", isWrite ? "writes per second" : "reads per second")
            for (number, points) in rates.enumerated() {
                let color = Self.colors[number % Self.colors.count]
                panel.line(&drawing, points, color)
                if number < Self.curvesMax {
                    panel.legend(&drawing, experiment.series[seriesWithTrials[number]].name, color)
                }
            }
            drawing.height += panel.height + 70
        }
    }

    private func rate(_ timeline: Timeline, _ isWrite: Bool) -> [(Double, Double)] {
        let seconds = Double(timeline.slice.microseconds * max(1, timeline.trials)) / 1e6
        return (isWrite ? timeline.writes : timeline.reads).enumerated().map { index, count in
            let time = index * timeline.slice.microseconds - timeline.before.microseconds
            return (Double(time) / 1000, Double(count) / seconds)
        }
    }
}
