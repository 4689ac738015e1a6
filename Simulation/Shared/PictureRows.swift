// PictureRows.swift: which events of a run are drawn, and what became of the messages among them.
// Belongs here: choosing and pairing. Never here: shapes and colours (TimelinePage.swift).

/// What is drawn of a run: an event in each row, from top to bottom.
struct PictureRows {
    /// A member led in these rows, its own word for it.
    struct LeaderPeriod: Equatable {
        let machine: Int
        let rows: Range<Int>
    }

    private(set) var events: [TraceEvent] = []
    /// Messages that arrived, each with the row before which it did.
    private(set) var arrivals: [(event: TraceEvent, row: Int)] = []
    /// Faults that last into what is drawn.
    let bands: [FaultBand]
    /// The first rows: faults from long before the others, which had not ended yet.
    let earlierCount: Int
    /// Lines before and behind what is drawn.
    let olderCount: Int
    let laterCount: Int
    /// Who led when.
    private(set) var leaderPeriods: [LeaderPeriod] = []
    /// The rows of messages, by their numbers.
    private var sent: [UInt32: Int] = [:]
    /// What became of messages, by their numbers; of one that was doubled, what happened first.
    private var outcomes: [UInt32: TraceKind] = [:]

    /// What is drawn after the moment at which a rule broke: what follows from it, not what healed machines did later.
    private static let linesAfterMax = 300

    /// - Parameters:
    ///   - linesMax: as many of the newest lines are drawn, up to soon after a rule was broken.
    ///   - broken: says which rule that was, at its moment.
    ///   - hidesHeartbeats: leaves them and their answers out.
    init(
        _ lines: [TraceEvent], bands all: [FaultBand], linesMax: Int, violation: TraceEvent? = nil,
        hidesHeartbeats: Bool = false
    ) {
        let shown = hidesHeartbeats ? Self.withoutHeartbeats(lines) : lines
        var end = shown.count
        if let violation, let next = shown.firstIndex(where: { $0.time > violation.time }) {
            end = min(end, next + Self.linesAfterMax)
        }
        let newest = shown[..<end].suffix(linesMax)
        let begin = newest.first?.time ?? .never
        let seen = Self.bands(all, since: begin, lines)
        let old = seen.filter { $0.from < begin }
        let earlier = shown[..<newest.startIndex].filter { line in
            line.kind == .fault
                && old.contains { $0.from == line.time && $0.machines.contains(line.node) }
        }
        bands = seen
        earlierCount = earlier.count
        (olderCount, laterCount) = (newest.startIndex, shown.count - end)
        earlier.forEach { add($0) }
        var rule = violation
        for event in newest {
            if let next = rule, event.time > next.time {
                add(next)
                rule = nil
            }
            add(event)
        }
        if let rule { add(rule) }
        leaderPeriods = leaderPeriods(in: shown[..<end], since: begin)
    }

    private static func withoutHeartbeats(_ lines: [TraceEvent]) -> [TraceEvent] {
        var heartbeats: Set<UInt32> = []
        for line in lines where line.isHeartbeat { heartbeats.insert(line.message) }
        return lines.filter { !heartbeats.contains($0.message) }
    }

    /// Faults that had not ended at a moment; none lasts longer than until all is healed.
    private static func bands(
        _ all: [FaultBand], since begin: Moment, _ lines: [TraceEvent]
    ) -> [FaultBand] {
        let healings = lines.filter { $0.kind == .healed }.map(\.time)
        return all.compactMap { band in
            var band = band
            if let healed = healings.first(where: { $0 > band.from }) {
                band.to = min(band.to, healed)
            }
            return band.to >= begin ? band : nil
        }
    }

    /// From each election to the end of the process, or to the moment at which it no longer leads.
    private func leaderPeriods(in lines: ArraySlice<TraceEvent>, since begin: Moment) -> [LeaderPeriod] {
        var found: [LeaderPeriod] = []
        var leading: [(machine: Int, since: Moment)] = []
        func end(_ machine: Int, at moment: Moment) {
            guard let index = leading.firstIndex(where: { $0.machine == machine }) else { return }
            let period = leading.remove(at: index)
            guard moment >= begin else { return }
            let first = max(row(at: period.since), earlierCount)
            found.append(LeaderPeriod(machine: machine, rows: first..<max(first, row(at: moment))))
        }
        for line in lines {
            switch line.kind {
            case .becameLeader:
                end(line.node, at: line.time)
                leading.append((line.node, line.time))
            case .deposed, .ended: end(line.node, at: line.time)
            default: break
            }
        }
        for period in leading { end(period.machine, at: .never) }
        return found
    }

    private mutating func add(_ event: TraceEvent) {
        guard event.message > 0, event.kind != .message else {
            if event.message > 0 { sent[event.message] = events.count }
            return events.append(event)
        }
        if outcomes[event.message] == nil { outcomes[event.message] = event.kind }
        if event.kind == .arrived { arrivals.append((event, events.count)) }
    }

    /// The row in which a rule broke; nil if none did.
    var violationRow: Int? { events.firstIndex { $0.kind == .broken } }

    /// What became of the message of a row; nil if it was on its way when the run ended.
    func outcome(of event: TraceEvent) -> TraceKind? {
        event.kind == .message ? outcomes[event.message] : event.kind
    }

    /// The row from which a message came straight; nil if it is not drawn, or the message was held back.
    func origin(of arrival: TraceEvent) -> Int? {
        outcomes[arrival.message] == .arrived ? sent[arrival.message] : nil
    }

    /// What stands beside a row: its line of the trace, and what became of its message.
    func text(of event: TraceEvent) -> String {
        guard event.kind == .message else {
            let text = event.content
            return text.utf8.count <= Self.textMax ? text : text.prefix(Self.textMax) + "…"
        }
        switch outcome(of: event) {
        case .heldBack: return event.content + ", held back"
        case .lost: return event.content + ", lost in transit"
        default: return event.content
        }
    }

    /// Letters of a line that are shown: answers with many keys are longer, and whole in the trace.
    private static let textMax = 240

    /// The first row at or after a moment; that behind the last if there is none.
    func row(at moment: Moment) -> Int {
        events.firstIndex { $0.time >= moment } ?? events.count
    }
}

extension TraceEvent {
    /// Whether a heartbeat or the answer to one is sent.
    fileprivate var isHeartbeat: Bool {
        kind == .message && (text.hasSuffix(" heartbeat") || text.hasSuffix(" heartbeatAnswer"))
    }
}
