// Picture.swift: a run as one self-contained HTML file: members as lanes, messages as arrows, faults as bands.
// Belongs here: the page and its shapes. Elsewhere: PictureRows.swift (what is drawn), PictureStyle.swift (colours).
// Never here: choosing what was noted (World/Trace.swift).
// Time runs downwards; of a long run only the part is drawn that ends soon after a rule was broken.

/// Draws runs.
public enum Picture {
    /// Lines of the trace that are drawn at most: what a browser shows without pain.
    private static let linesMax = 6000
    // All in pixels.
    private static let laneWidth = 110
    private static let rowHeight = 16
    private static let letterWidth = 8
    /// What a link to a broken rule shows above it.
    private static let rowsAboveBroken = 20
    /// The length of arrows of which only one end is drawn.
    private static let stubWidth = 30

    /// The picture of a world whose trace was kept.
    ///
    /// It has all rows twice, without heartbeats and with them, as each row has its place.
    public static func html(of world: World) -> String {
        let failure = escaped(world.failure.map { "\($0.rule): \($0.text)" } ?? "no violation")
        return """
            <!DOCTYPE html><html lang='en'><meta charset='utf-8'>
            <meta name='color-scheme' content='light dark'><title>seed \(world.setup.seed)</title>
            <style>\(PictureStyle.sheet)</style>
            <header><h1>seed \(world.setup.seed): \(failure)</h1>
            \(legend)</header>
            <input type='checkbox' id='beats'><label for='beats'>show heartbeats</label>
            \(view(of: world, "quiet", hidesHeartbeats: true))
            \(view(of: world, "whole", hidesHeartbeats: false))
            <svg width='0' height='0'>\(PictureStyle.definitions)</svg>
            <p id='end'>\(failure)</p></html>
            """
    }

    /// The rows with their lanes; `name` tells one view of the page from the other.
    private static func view(
        of world: World, _ name: String, hidesHeartbeats: Bool
    ) -> String {
        let broken = world.failure.map { failure in
            TraceEvent(
                time: world.failureMoment, kind: .broken, node: -1, first: 0, second: 0,
                text: "\(failure.rule): \(failure.text)", message: 0)
        }
        let rows = PictureRows(
            world.trace.lines, bands: world.plan.bands, linesMax: linesMax, broken: broken,
            hidesHeartbeats: hidesHeartbeats)
        let lanes = world.nodes.count
        let texts = rows.events.map { escaped(rows.text(of: $0)) }
        let width = x(lanes) + letterWidth * (texts.map(\.utf8.count).max() ?? 0)
        let height = y(rows.events.count + 1)
        let names = (0..<lanes).map { "<b style='left:\(x($0) - 8)px'>n\($0)</b>" }.joined()
        let link = rows.brokenRow.map { _ in "<a href='#\(name)-broken'>go to the violation</a> " }
        return """
            <section id='\(name)'><p>\(omissions(rows))</p>
            <nav style='width:\(width)px'>\(names)\
            <span style='left:\(x(lanes))px'>\(link ?? "")<a href='#end'>to the end</a></span></nav>
            <svg width='\(width)' height='\(height)'>
            <rect width='100%' height='100%' fill='url(#stripes)'/>
            \(shapes(rows, texts, lanes: lanes, name).joined(separator: "\n"))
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

    private static var legend: String {
        let samples: [(shape: String, text: String)] = [
            (arrow(4, 3, 44, 13), "a message, from send to delivery"),
            (cross(4, 8, 1), "a message that was lost, filtered or held back by a partition"),
            (
                arrow(4, 8, 44, 8, isWhole: false),
                "a message whose other end is not shown, or that arrives after being held back"
            ),
            ("<rect class='band' x='4' width='40' height='16'/>", "an active fault"),
            (line("reign", 24, 0, 24, 16), "the member considers itself the leader"),
        ]
        let items = samples.map { sample in
            "<li><svg width='48' height='16'>\(sample.shape)</svg> \(sample.text)</li>"
        }
        return """
            <ul>\(items.joined())</ul>
            <p>Time runs downward, in seconds. Each row shows its trace line: \
            machine, kind, two numbers (see Documentation/Simulation.md) and text. \
            Search the trace for the number after # to follow a message.</p>
            """
    }

    // MARK: shapes

    private static func shapes(
        _ rows: PictureRows, _ texts: [String], lanes: Int, _ name: String
    ) -> [String] {
        var shapes = rows.bands.flatMap { band in band.places.map { shape(of: band, $0, rows) } }
        for reign in rows.reigns {
            let (top, bottom) = (y(reign.rows.lowerBound), y(reign.rows.upperBound))
            shapes.append(line("reign", x(reign.place), top, x(reign.place), bottom))
        }
        if let row = rows.brokenRow {
            // Some rows higher, so that what led to it is seen too.
            let top = max(0, y(row) - rowsAboveBroken * rowHeight)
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
            let (from, to) = (x(Int(event.first)), x(event.node))
            // Between the rows of what happened before and after.
            let end = y(row) - rowHeight / 2
            if let origin = rows.origin(of: event) {
                shapes.append(arrow(from, y(origin), to, end))
            } else {
                let begin = to + (from < to ? -stubWidth : stubWidth)
                shapes.append(arrow(begin, end, to, end, isWhole: false))
            }
        }
        for (row, event) in rows.events.enumerated() {
            let fate = rows.fate(of: event)
            shapes.append(mark(event, fate, y(row)))
            shapes.append(text("time", 8, row, event.time.seconds))
            let style = PictureStyle.name(of: fate ?? event.kind)
            shapes.append(text(style, x(lanes), row, texts[row]))
        }
        return shapes
    }

    /// What an event shows on its machine's lane.
    private static func mark(_ event: TraceEvent, _ fate: TraceKind?, _ y: Int) -> String {
        guard event.node >= 0 else { return "" }
        let begin = x(event.node)
        switch event.kind {
        case .message, .lost, .filtered:
            let side = Int(event.first) > event.node ? 1 : -1
            guard let fate else {
                return arrow(begin, y, begin + side * stubWidth, y, isWhole: false)
            }
            // The arrow of one that arrived is drawn with its arrival.
            return fate == .arrived ? "" : cross(begin, y, side)
        default:
            let style = PictureStyle.name(of: event.kind)
            return "<circle class='\(style)' cx='\(begin)' cy='\(y)' r='4'/>"
        }
    }

    private static func shape(of band: FaultBand, _ lane: Int, _ rows: PictureRows) -> String {
        let top = y(rows.row(at: band.from)) - rowHeight / 2
        let bottom = max(y(rows.row(at: band.to)) - rowHeight / 2, top + 4)
        return "<rect class='band' x='\(x(lane) - 20)' y='\(top)' width='40' "
            + "height='\(bottom - top)'><title>\(band.word), \(band.from.seconds) to "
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

    /// The beginning of an arrow that leads nowhere; `side` is 1 to the right, -1 to the left.
    private static func cross(_ x: Int, _ y: Int, _ side: Int) -> String {
        let end = x + side * stubWidth
        return line("gone part", x, y, end, y)
            + "<path class='gone' d='M\(end - 4) \(y - 4)l8 8m0 -8l-8 8'/>"
    }

    private static func escaped(_ text: String) -> String {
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

extension World {
    /// The kept trace, one line for each event.
    public var traceText: String { trace.lines.map { $0.line + "\n" }.joined() }
}
