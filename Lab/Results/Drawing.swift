// Drawing.swift: lines and text as SVG, and panels with axes.
// Belongs here: shapes and scales. Never here: what is drawn (Figure.swift).

import Glibc

/// An SVG image that grows downward.
struct Drawing {
    let width: Double
    /// The height used so far, where the next panel begins.
    var height = 0.0
    private var shapes = ""

    init(width: Double) { self.width = width }

    var svg: String {
        """
        <svg xmlns="http://www.w3.org/2000/svg" width="\(Self.number(width))" height="\(Self.number(height))" \
        font-family="sans-serif" font-size="12">
        <rect width="100%" height="100%" fill="white"/>
        \(shapes)</svg>

        """
    }

    /// Formats a coordinate with one decimal place.
    static func number(_ value: Double) -> String {
        Decimal.text(thousandths: Int((value * 1000).rounded()), digits: 1)
    }

    mutating func title(_ text: String) {
        self.text(text, x: 10, y: height + 24, size: 16)
        height += 50
    }

    mutating func text(
        _ text: String, x: Double, y: Double, anchor: String = "start", size: Int = 12
    ) {
        let plain = text.map { character in
            switch character {
            case "&": "&amp;"
            case "<": "&lt;"
            case ">": "&gt;"
            default: String(character)
            }
        }.joined()
        shapes +=
            "<text x=\"\(Self.number(x))\" y=\"\(Self.number(y))\" text-anchor=\"\(anchor)\" "
            + "font-size=\"\(size)\">\(plain)</text>\n"
    }

    mutating func line(
        _ points: [(Double, Double)], _ color: String, width: Double = 1.5, dash: String = ""
    ) {
        var text = ""
        var last = (x: -Double.infinity, y: 0.0)
        for (number, point) in points.enumerated() {
            // Skip points within half a pixel of the previous one.
            let isNew = abs(point.0 - last.x) >= 0.5 || abs(point.1 - last.y) >= 0.5
            guard isNew || number == points.count - 1 else { continue }
            text += "\(Self.number(point.0)),\(Self.number(point.1)) "
            last = point
        }
        let dashes = dash.isEmpty ? "" : " stroke-dasharray=\"\(dash)\""
        shapes +=
            "<polyline fill=\"none\" stroke=\"\(color)\" stroke-width=\"\(Self.number(width))\"\(dashes) "
            + "points=\"\(text)\"/>\n"
    }

    mutating func dot(_ x: Double, _ y: Double, _ color: String) {
        shapes +=
            "<circle cx=\"\(Self.number(x))\" cy=\"\(Self.number(y))\" r=\"3\" fill=\"\(color)\"/>\n"
    }
}

/// Maps values to positions on an axis.
enum Scale {
    case linear(ClosedRange<Double>)
    case logarithmic(ClosedRange<Double>)

    var range: ClosedRange<Double> {
        switch self {
        case .linear(let range), .logarithmic(let range): range
        }
    }

    /// The relative position of a value, clamped to 0...1.
    func position(_ value: Double) -> Double {
        let share =
            switch self {
            case .linear(let range):
                (value - range.lowerBound) / (range.upperBound - range.lowerBound)
            case .logarithmic(let range):
                log(value / range.lowerBound) / log(range.upperBound / range.lowerBound)
            }
        return min(1, max(0, share))
    }

    /// The values of the tick marks.
    var ticks: [Double] {
        switch self {
        case .linear(let range):
            let width = range.upperBound - range.lowerBound
            let decade = pow(10, floor(log10(width / 4)))
            let step = [1.0, 2, 5, 10].map { $0 * decade }.first { width / $0 <= 8 } ?? width
            let first = (range.lowerBound / step).rounded(.up)
            let last = (range.upperBound / step).rounded(.down)
            return first <= last ? (Int(first)...Int(last)).map { Double($0) * step } : []
        case .logarithmic(let range):
            let decades = Int(floor(log10(range.lowerBound)))...Int(ceil(log10(range.upperBound)))
            let digits =
                range.upperBound / range.lowerBound > 1000 ? [1.0] : [1.0, 1.5, 2, 3, 5, 7]
            return decades.flatMap { decade in digits.map { $0 * pow(10, Double(decade)) } }
                .filter(range.contains)
        }
    }
}

/// A plot area with two axes.
struct Panel {
    let top: Double
    let height: Double
    let horizontal: Scale
    let vertical: Scale
    var left = 60.0
    private let right = 650.0
    private var legends = 0

    init(top: Double, height: Double, horizontal: Scale, vertical: Scale) {
        self.top = top
        self.height = height
        self.horizontal = horizontal
        self.vertical = vertical
    }

    private func point(_ value: (Double, Double)) -> (Double, Double) {
        (
            left + horizontal.position(value.0) * (right - left),
            top + (1 - vertical.position(value.1)) * height
        )
    }

    func frame(
        _ drawing: inout Drawing, _ horizontalLabel: String, _ verticalLabel: String,
        hasVerticalTicks: Bool = true
    ) {
        let bottom = top + height
        for step in horizontal.ticks {
            let x = left + horizontal.position(step) * (right - left)
            drawing.line([(x, top), (x, bottom)], "#ddd", width: 1)
            drawing.text(Self.text(step), x: x, y: bottom + 16, anchor: "middle")
        }
        for step in hasVerticalTicks ? vertical.ticks : [] {
            let y = top + (1 - vertical.position(step)) * height
            drawing.line([(left, y), (right, y)], "#ddd", width: 1)
            drawing.text(Self.text(step), x: left - 6, y: y + 4, anchor: "end")
        }
        drawing.line(
            [(left, top), (right, top), (right, bottom), (left, bottom), (left, top)], "#888",
            width: 1)
        drawing.text(horizontalLabel, x: (left + right) / 2, y: bottom + 34, anchor: "middle")
        drawing.text(verticalLabel, x: left, y: top - 6)
    }

    private static func text(_ value: Double) -> String {
        value == value.rounded()
            ? String(Int(value))
            : Decimal.text(
                thousandths: Int((value * 1000).rounded()),
                digits: Int((value * 100).rounded()) % 10 == 0 && abs(value) >= 0.1 ? 1 : 2)
    }

    func line(
        _ drawing: inout Drawing, _ points: [(Double, Double)], _ color: String,
        isDashed: Bool = false
    ) {
        drawing.line(points.map(point), color, dash: isDashed ? "5 4" : "")
    }

    func bar(
        _ drawing: inout Drawing, _ start: (Double, Double), _ end: (Double, Double),
        _ color: String
    ) {
        drawing.line([point(start), point(end)], color, width: 0.6)
    }

    func cross(_ drawing: inout Drawing, _ value: (Double, Double), _ color: String) {
        let (x, y) = point(value)
        drawing.line([(x - 6, y - 6), (x + 6, y + 6)], color, width: 2.5)
        drawing.line([(x - 6, y + 6), (x + 6, y - 6)], color, width: 2.5)
    }

    func dot(_ drawing: inout Drawing, _ value: (Double, Double), _ color: String) {
        let (x, y) = point(value)
        drawing.dot(x, y, color)
    }

    func label(_ drawing: inout Drawing, _ text: String, at row: Double) {
        drawing.text(text, x: left - 8, y: point((0, row)).1 + 4, anchor: "end", size: 11)
    }

    /// Adds a legend entry to the right of the panel.
    mutating func legend(_ drawing: inout Drawing, _ text: String, _ color: String) {
        let y = top + 10 + Double(legends) * 18
        drawing.line([(right + 12, y), (right + 34, y)], color, width: 3)
        drawing.text(text, x: right + 40, y: y + 4, size: 11)
        legends += 1
    }
}
