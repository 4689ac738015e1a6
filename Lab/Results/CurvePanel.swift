// CurvePanel.swift: draws the curves of failure detectors under one set of conditions.
// Belongs here: that panel. Never here: the numbers (Curve.swift), shapes as text (Drawing.swift).

extension Drawing {
    /// Adds a panel with a curve for each detector, and the confidence intervals as bars.
    mutating func addCurves(_ group: [CurvePoint], colors: [String]) {
        let times = group.compactMap(\.led?.value)
        let rates = group.map(\.falseElectionsPerHour.high)
        guard let fastest = times.min(), let slowest = times.max(), let lowest = rates.min(),
            let highest = rates.max()
        else { return }
        // A logarithmic axis cannot show zero, so zero rates are drawn at the left edge.
        let edge = lowest / 8
        var panel = Panel(
            top: height + 10, height: 260, horizontal: .logarithmic(edge...highest * 1.2),
            vertical: .logarithmic(max(fastest, 0.1) / 1.2...max(slowest, 0.1) * 1.2))
        panel.frame(
            &self, "false elections per hour (left edge: none)",
            "mean time to a new leader (ms)   \(group[0].conditions)")
        var families: [String] = []
        for point in group where !families.contains(point.family) { families.append(point.family) }
        for (number, family) in families.enumerated() {
            let color = colors[number % colors.count]
            var centers: [(Double, Double)] = []
            for point in group where point.family == family {
                guard let time = point.led else { continue }
                let rate = point.falseElectionsPerHour
                let x = max(rate.value, edge)
                centers.append((x, time.value))
                panel.dot(&self, (x, time.value), color)
                panel.bar(&self, (x, max(time.low, 0.01)), (x, time.high), color)
                panel.bar(&self, (max(rate.low, edge), time.value), (rate.high, time.value), color)
            }
            panel.line(&self, centers, color)
            panel.legend(&self, family, color)
        }
        height += 330
    }
}
