// PictureRows.swift: selects the events that a timeline shows, and tracks the outcome of each message.
// Belongs here: selecting events, pairing sends with arrivals. Never here: shapes and colors (TimelinePage.swift).

/// The rows of a timeline from top to bottom, one event per row.
struct PictureRows {
    /// The rows during which a member considered itself the leader.
    struct LeaderPeriod: Equatable {
        let machine: Int
        let rows: Range<Int>
    }

    private(set) var events: [TraceEvent] = []
    /// Delivered messages, each with the row that follows its arrival.
    private(set) var arrivals: [(event: TraceEvent, row: Int)] = []
    /// The faults that had not ended when the displayed period begins.
    let bands: [FaultBand]
    /// The number of rows at the top that show earlier faults, which were still active when the displayed period began.
    let earlierCount: Int
    /// The numbers of trace lines omitted before and after the displayed period.
    let olderCount: Int
    let laterCount: Int
    private(set) var leaderPeriods: [LeaderPeriod] = []
    /// The row in which each message was sent, by message number.
    private var sent: [UInt32: Int] = [:]
    /// The outcome of each message, by message number; for a duplicated message, the first outcome.
    private var outcomes: [UInt32: TraceKind] = [:]

    /// The maximum number of lines shown after a violation: enough for its consequences, without the healing phase.
    private static let linesAfterMax = 300

    /// - Parameters:
    ///   - linesMax: the maximum number of lines shown; the newest are kept, ending shortly after the violation.
    ///   - violation: the event that names the violated rule, at the time of the violation.
    ///   - hidesHeartbeats: whether to omit heartbeats and their responses.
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
        olderCount = newest.startIndex
        laterCount = shown.count - end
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

    /// Returns the faults that had not ended by `begin`, each cut off at the next `healed` event.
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

    /// Returns the periods from each election until that leader steps down or its process exits.
    private func leaderPeriods(in lines: ArraySlice<TraceEvent>, since begin: Moment)
        -> [LeaderPeriod]
    {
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

    var violationRow: Int? { events.firstIndex { $0.kind == .broken } }

    /// Returns the outcome of a row's message; nil if it was still in flight at the end of the displayed period.
    func outcome(of event: TraceEvent) -> TraceKind? {
        event.kind == .message ? outcomes[event.message] : event.kind
    }

    /// Returns the row in which a delivered message was sent; nil if that row is omitted or the message was held back.
    func origin(of arrival: TraceEvent) -> Int? {
        outcomes[arrival.message] == .arrived ? sent[arrival.message] : nil
    }

    /// Returns a row's label: its trace line and the outcome of its message.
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

    /// The maximum length of a label; longer lines, such as responses with many keys, are complete only in the trace.
    private static let textMax = 240

    /// Returns the first row at or after `moment`, or the row count if there is none.
    func row(at moment: Moment) -> Int {
        events.firstIndex { $0.time >= moment } ?? events.count
    }
}

extension TraceEvent {
    /// Whether the event is the sending of a heartbeat or a heartbeat response.
    fileprivate var isHeartbeat: Bool {
        kind == .message && (text.hasSuffix(" heartbeat") || text.hasSuffix(" heartbeatAnswer"))
    }
}
