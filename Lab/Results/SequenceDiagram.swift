// SequenceDiagram.swift: one trial step by step, as lines of text and as a picture.
// Belongs here: recording and rendering the trace for --show. Never here: the events themselves (Core/).

import Raft

/// The event trace of one trial.
package struct SequenceDiagram: Sendable {
    private struct Line {
        var time: Int
        var member: Int
        var text: String
        /// For a message, its receiver and arrival time; `arrival` is nil if the message was lost.
        var target: Int?
        var arrival: Int?
    }

    private let members: Int
    private var lines: [Line] = []
    /// The time of the fault, which is the origin of the displayed times.
    var fault = 0

    init(members: Int) { self.members = members }

    /// Records an event on a member.
    mutating func note(at time: Int, _ member: Int, _ text: String) {
        lines.append(Line(time: time, member: member, text: text))
    }

    /// Records a message; `arrives` is nil if it was lost.
    mutating func sent(_ message: Message, at time: Int, arrives: Int?) {
        lines.append(
            Line(
                time: time, member: Int(message.from.rawValue) - 1,
                text: "\(Self.name(message.body)), term \(message.term.rawValue)",
                target: Int(message.to.rawValue) - 1, arrival: arrives))
    }

    private static func name(_ body: Message.Body) -> String {
        switch body {
        case .preVoteRequest: "requests a pre-vote"
        case .preVoteAnswer(let granted): granted ? "grants a pre-vote" : "refuses a pre-vote"
        case .voteRequest: "requests a vote"
        case .voteAnswer(let granted): granted ? "votes" : "refuses a vote"
        case .append(_, let entries, _): "append of \(entries.count)"
        case .committed: "commit"
        case .appendAccepted: "accepts"
        case .appendRejected: "rejects"
        case .heartbeat: "heartbeat"
        case .heartbeatAnswer: "heartbeat response"
        case .readIndexRequest: "requests a read index"
        case .readIndexAnswer: "read index"
        case .timeoutNow: "transfers leadership"
        case .snapshotOffer: "offers a snapshot"
        }
    }

    /// One line per event, with the milliseconds since the fault, the member and a description.
    package var text: String {
        lines.map { line in
            let time = Decimal.text(thousandths: line.time - fault)
            let padding = String(repeating: " ", count: max(0, 12 - time.count))
            var text = "\(padding)\(time)  \(line.member + 1)  "
            if let target = line.target {
                let end =
                    line.arrival.map {
                        "arrives after \(Decimal.text(thousandths: $0 - line.time)) ms"
                    } ?? "is lost"
                text += "-> \(target + 1) \(line.text), \(end)"
            } else {
                text += line.text
            }
            return text + "\n"
        }.joined()
    }

    // MARK: SVG

    private static let rowsMax = 600
    private static let rowHeight = 15.0
    private static let laneWidth = 130.0
    private static let left = 90.0

    /// Members as lanes and messages as arrows, from the fault on; time goes down, a row for each event.
    package var svg: String {
        let shown = lines.filter { $0.time >= fault }.prefix(Self.rowsMax)
        // Each arrival gets its own row, in time order.
        let times = shown.enumerated().flatMap { number, line in
            [(line.time, number, false)] + (line.arrival.map { [($0, number, true)] } ?? [])
        }.sorted { ($0.0, $0.1) < ($1.0, $1.1) }
        var drawing = Drawing(width: Self.left + Double(members) * Self.laneWidth + 260)
        drawing.title("ms since the fault")
        let top = drawing.height + 20
        var rows: [Int: (sent: Double, arrived: Double?)] = [:]
        for (row, (time, number, isArrival)) in times.enumerated() {
            let y = top + Double(row) * Self.rowHeight
            if isArrival { rows[number]?.arrived = y } else { rows[number] = (y, nil) }
            drawing.text(
                Decimal.text(thousandths: time - fault), x: Self.left - 40, y: y + 4, anchor: "end",
                size: 10)
        }
        drawing.height = top + Double(times.count) * Self.rowHeight + 20
        for member in 0..<members {
            let x = Self.lane(member)
            drawing.line([(x, top - 10), (x, drawing.height - 10)], "#bbb", width: 1)
            drawing.text("member \(member + 1)", x: x, y: top - 16, anchor: "middle")
        }
        for (number, line) in shown.enumerated() {
            guard let (sent, arrived) = rows[number] else { continue }
            draw(line, sent, arrived, &drawing)
        }
        return drawing.svg
    }

    private static func lane(_ member: Int) -> Double { left + (Double(member) + 0.5) * laneWidth }

    private func draw(_ line: Line, _ sent: Double, _ arrived: Double?, _ drawing: inout Drawing) {
        let x = Self.lane(line.member)
        guard let target = line.target else {
            drawing.dot(x, sent, "#d55e00")
            return drawing.text(line.text, x: x + 6, y: sent + 4, size: 10)
        }
        let end = Self.lane(target)
        let color = arrived == nil ? "#cc79a7" : "#0072b2"
        let endPoint = arrived.map { (end, $0) } ?? ((x + end) / 2, sent + 6)
        drawing.line([(x, sent), endPoint], color, width: 1, dash: arrived == nil ? "3 3" : "")
        if arrived != nil { drawing.dot(endPoint.0, endPoint.1, color) }
        let isRight = end > x
        drawing.text(
            line.text, x: isRight ? x + 6 : x - 6, y: sent - 2, anchor: isRight ? "start" : "end",
            size: 8)
    }
}
