// TimelinePage.swift: a run as one self-contained HTML file: lanes, messages as arrows, faults as bands.
// Belongs here: the page and its shapes. Elsewhere: PictureRows.swift (event selection), PictureStyle.swift (colors).
// Time runs downward. A long run is cut to the part that ends shortly after the violation.

/// The HTML timeline of a run; input strings are plain text and are escaped on output.
package struct TimelinePage {
    /// The name of the run, such as its seed.
    package let title: String
    package let verdict: String
    /// The names of the lanes, in the order of `TraceEvent.node`.
    package let lanes: [String]
    package let lines: [TraceEvent]
    package let bands: [FaultBand]
    /// The violation to which the page links.
    package var violation: TraceEvent?
    /// Text for the page header that explains how to read the rows.
    package var explanation = ""
    /// Whether rows show whole trace lines, with a switch for heartbeats; otherwise they show only the events' texts.
    package var showsTrace = false

    /// The maximum number of trace lines shown, so that browsers stay responsive.
    private static let linesMax = 6000
    // Widths and heights are in pixels.
    private static let laneWidth = 110
    private static let rowHeight = 16
    private static let characterWidth = 8
    /// The rows of context shown above the violation when its link is followed.
    private static let rowsAboveViolation = 20
    /// The length of arrows of which only one end is drawn.
    private static let stubWidth = 30

    package init(
        title: String, verdict: String, lanes: [String], lines: [TraceEvent], bands: [FaultBand]
    ) {
        self.title = title
        self.verdict = verdict
        self.lanes = lanes
        self.lines = lines
        self.bands = bands
    }

    /// The complete page; a trace is rendered twice, with and without heartbeats, because rows have fixed coordinates.
    package var html: String {
        let title = Self.escaped(title)
        let verdict = Self.escaped(verdict)
        var views = view("quiet", hidesHeartbeats: showsTrace)
        if showsTrace {
            views = """
                <input type='checkbox' id='beats'><label for='beats'>show heartbeats</label>
                \(views)
                \(view("whole", hidesHeartbeats: false))
                """
        }
        return """
            <!DOCTYPE html><html lang='en'><meta charset='utf-8'>
            <meta name='color-scheme' content='light dark'><title>\(title)</title>
            <style>\(PictureStyle.sheet)</style>
            <header><h1>\(title): \(verdict)</h1>
            \(Self.legend(hasLeaders: showsTrace))
            <p>Time runs downward, in seconds. \(Self.escaped(explanation))</p></header>
            \(views)
            <svg width='0' height='0'>\(PictureStyle.definitions)</svg>
            <p id='end'>\(verdict)</p></html>
            """
    }

    /// Renders the rows and lanes; `name` is the view's HTML ID.
    private func view(_ name: String, hidesHeartbeats: Bool) -> String {
        let rows = PictureRows(
            lines, bands: bands, linesMax: Self.linesMax, violation: violation,
            hidesHeartbeats: hidesHeartbeats)
        let texts = rows.events.map { Self.escaped(showsTrace ? rows.text(of: $0) : $0.text) }
        let left = Self.x(lanes.count)
        let width = left + Self.characterWidth * (texts.map(\.utf8.count).max() ?? 0)
        let names = lanes.enumerated().map {
            "<b style='left:\(Self.x($0) - 8)px'>\(Self.escaped($1))</b>"
        }
        let link = rows.violationRow.map { _ in "<a href='#\(name)-broken'>go to the violation</a> "
        }
        return """
            <section id='\(name)'><p>\(Self.omissions(rows))</p>
            <nav style='width:\(width)px'>\(names.joined())\
            <span style='left:\(left)px'>\(link ?? "")<a href='#end'>to the end</a></span></nav>
            <svg width='\(width)' height='\(Self.y(rows.events.count + 1))'>
            <rect width='100%' height='100%' fill='url(#stripes)'/>
            \(Self.shapes(rows, texts, lanes: lanes.count, name).joined(separator: "\n"))
            </svg></section>
            """
    }

    private static func omissions(_ rows: PictureRows) -> String {
        var text = ""
        if rows.olderCount > 0 {
            text = """
                \(rows.olderCount) older lines are omitted; faults among them that were still active are above the \
                dashed line. 
                """
        }
        if rows.laterCount > 0 {
            text += "\(rows.laterCount) lines from long after the violation are omitted."
        }
        return text
    }

    private static func x(_ lane: Int) -> Int { 150 + lane * laneWidth }

    private static func y(_ row: Int) -> Int { (row + 1) * rowHeight }

    // MARK: the legend

    private static func legend(hasLeaders: Bool) -> String {
        var samples: [(shape: String, text: String)] = [
            (arrow(4, 3, 44, 13), "a message, from send to delivery"),
            (cross(4, 8, 1), "a message that was lost, filtered or held back by a partition"),
            (
                arrow(4, 8, 44, 8, isWhole: false),
                "a message whose other end is not shown, or that arrives after being held back"
            ),
            ("<rect class='band' x='4' width='40' height='16'/>", "an active fault"),
        ]
        if hasLeaders {
            samples.append((line("reign", 24, 0, 24, 16), "the member considers itself the leader"))
        }
        let items = samples.map { sample in
            "<li><svg width='48' height='16'>\(sample.shape)</svg> \(sample.text)</li>"
        }
        return "<ul>\(items.joined())</ul>"
    }

    // MARK: shapes

    private static func shapes(
        _ rows: PictureRows, _ texts: [String], lanes: Int, _ name: String
    ) -> [String] {
        var shapes = rows.bands.flatMap { band in band.machines.map { shape(of: band, $0, rows) } }
        for period in rows.leaderPeriods {
            let top = y(period.rows.lowerBound)
            let bottom = y(period.rows.upperBound)
            shapes.append(line("reign", x(period.machine), top, x(period.machine), bottom))
        }
        if let row = rows.violationRow {
            // Place the anchor a few rows higher, so that the events leading to the violation are visible.
            let top = max(0, y(row) - rowsAboveViolation * rowHeight)
            shapes.append(
                "<g id='\(name)-broken'><rect y='\(top)' width='1' height='1' opacity='0'/></g>")
            shapes.append(
                "<rect class='broken' y='\(y(row) - rowHeight / 2)' width='100%' height='\(rowHeight)'/>"
            )
        }
        for lane in 0..<lanes {
            shapes.append(line("lane", x(lane), 0, x(lane), y(rows.events.count)))
        }
        if rows.earlierCount > 0 {
            let rule = y(rows.earlierCount) - rowHeight / 2
            shapes.append(line("rule", 0, rule, x(lanes), rule))
        }
        for (event, row) in rows.arrivals {
            let from = x(Int(event.first))
            let to = x(event.node)
            // Arrivals have no row, so the arrow ends between two rows.
            let end = y(row) - rowHeight / 2
            if let origin = rows.origin(of: event) {
                shapes.append(arrow(from, y(origin), to, end))
            } else {
                let begin = to + (from < to ? -stubWidth : stubWidth)
                shapes.append(arrow(begin, end, to, end, isWhole: false))
            }
        }
        for (row, event) in rows.events.enumerated() {
            let outcome = rows.outcome(of: event)
            shapes.append(mark(event, outcome, y(row)))
            shapes.append(text("time", 8, row, event.time.seconds))
            let style = PictureStyle.name(of: outcome ?? event.kind)
            shapes.append(text(style, x(lanes), row, texts[row]))
        }
        return shapes
    }

    /// Returns the shape that an event draws on its machine's lane.
    private static func mark(_ event: TraceEvent, _ outcome: TraceKind?, _ y: Int) -> String {
        guard event.node >= 0 else { return "" }
        let begin = x(event.node)
        switch event.kind {
        case .message, .lost, .filtered:
            let side = Int(event.first) > event.node ? 1 : -1
            guard let outcome else {
                return arrow(begin, y, begin + side * stubWidth, y, isWhole: false)
            }
            // A delivered message gets its arrow when its arrival is drawn.
            return outcome == .arrived ? "" : cross(begin, y, side)
        default:
            let style = PictureStyle.name(of: event.kind)
            return "<circle class='\(style)' cx='\(begin)' cy='\(y)' r='4'/>"
        }
    }

    private static func shape(of band: FaultBand, _ lane: Int, _ rows: PictureRows) -> String {
        let top = y(rows.row(at: band.from)) - rowHeight / 2
        let bottom = max(y(rows.row(at: band.to)) - rowHeight / 2, top + 4)
        return "<rect class='band' x='\(x(lane) - 20)' y='\(top)' width='40' "
            + "height='\(bottom - top)'><title>\(escaped(band.name)), \(band.from.seconds) to "
            + "\(band.to.seconds)</title></rect>"
    }

    private static func text(_ style: String, _ x: Int, _ row: Int, _ text: String) -> String {
        "<text class='\(style)' x='\(x)' y='\(y(row) + 4)'>\(text)</text>"
    }

    private static func line(
        _ style: String, _ x1: Int, _ y1: Int, _ x2: Int, _ y2: Int
    ) -> String {
        "<line class='\(style)' x1='\(x1)' y1='\(y1)' x2='\(x2)' y2='\(y2)'/>"
    }

    private static func arrow(
        _ x1: Int, _ y1: Int, _ x2: Int, _ y2: Int, isWhole: Bool = true
    ) -> String {
        line(isWhole ? "sent" : "sent part", x1, y1, x2, y2)
    }

    /// Returns a short line ending in a cross, for an undelivered message; `side` is 1 for right and -1 for left.
    private static func cross(_ x: Int, _ y: Int, _ side: Int) -> String {
        let end = x + side * stubWidth
        return line("gone part", x, y, end, y)
            + "<path class='gone' d='M\(end - 4) \(y - 4)l8 8m0 -8l-8 8'/>"
    }

    /// Escapes text for use as the content of an HTML or XML element.
    package static func escaped(_ text: String) -> String {
        text.map { character in
            switch character {
            case "<": "&lt;"
            case ">": "&gt;"
            case "&": "&amp;"
            default: String(character)
            }
        }.joined()
    }
}
