// Journal.swift: what has happened in a run: calls, faults, findings and remarks.
// Belongs here: recording, and the time that clients have to recover. Never here: formats (Report.swift).

import SimulationShared

final class Journal {
    /// The maximum lanes in the timeline; further clients share the last lane.
    private static let lanesMax = 8
    /// The maximum timeline rows kept before the first finding; twice as many are kept once there is one.
    private static let linesMax = 20_000
    private static let remarksMax = 20

    /// How long a client may take to recover once the cluster is healthy.
    let grace: UInt64
    private(set) var lanes = ["n1", "n2", "n3"]
    private(set) var lines: [TraceEvent] = []
    private(set) var bands: [FaultBand] = []
    private(set) var findings: [Finding] = []
    private(set) var remarks: [String] = []
    private(set) var requestCount = 0
    private var messageCount: UInt32 = 0
    private var isClosed = false
    private let ignoredRules: Set<Rule>

    init(grace: UInt64, ignoring rules: Set<Rule> = []) {
        (self.grace, ignoredRules) = (grace, rules)
    }

    var isFaultActive: Bool { bands.last?.to == .never }
    var latestFault: String { bands.last?.name ?? "none" }

    /// Whether the grace period has passed, both since a moment and since the end of the last fault.
    func isOverdue(since moment: Moment) -> Bool {
        max(moment, bands.last?.to ?? .zero).age > grace
    }

    func addLane(_ name: String) -> Int {
        if lanes.count < Self.lanesMax {
            lanes.append(String(name.prefix(13)))
        } else {
            lanes[Self.lanesMax - 1] = "other clients"
        }
        return lanes.count - 1
    }

    func beginFault(_ text: String, lanes: [Int]) {
        bands.append(FaultBand(name: text, machines: lanes, from: .now, to: .never))
        add(.fault, "fault: \(text)", on: lanes.first ?? -1)
    }

    func endFault() {
        guard isFaultActive else { return }
        bands[bands.count - 1].to = .now
        note("the cluster is healthy")
    }

    /// Adds a finding, unless the same client, rule and fault already have one.
    func add(_ finding: Finding) {
        let isKnown = findings.contains {
            ($0.rule, $0.client, $0.fault) == (finding.rule, finding.client, finding.fault)
        }
        guard !isKnown, !isClosed else { return }
        let name = finding.rule.rawValue
        if ignoredRules.contains(finding.rule) {
            return addRemark("Ignored: \(name) in \(finding.client).")
        }
        findings.append(finding)
        add(.broken, "\(name): \(finding.rule.consequence)", on: finding.lane)
    }

    /// Stops accepting findings, so that the program's behavior during shutdown is not checked.
    func close() {
        note("the run ends")
        isClosed = true
    }

    /// Adds a sentence to the summary.
    func addRemark(_ text: String) {
        if remarks.count < Self.remarksMax, !remarks.contains(text) { remarks.append(text) }
    }

    /// Adds a row to the timeline.
    func note(_ text: String, on lane: Int = -1) {
        add(lane < 0 ? .own : .reported, text, on: lane)
    }

    func record(_ observation: Observation) {
        let connection = observation.call.connection
        var (from, to) = (connection.member.index, connection.client.lane)
        if case .request = observation {
            swap(&from, &to)
            requestCount += 1
        }
        guard let text = observation.text else { return }
        if case .ended = observation { return note(text, on: to) }
        messageCount += 1
        add(.message, text, on: from, other: to, message: messageCount)
        if case .everything = connection.hold {
            add(.lost, "", on: from, other: to, message: messageCount)
        } else {
            add(.arrived, "", on: to, other: from, message: messageCount)
        }
    }

    private func add(
        _ kind: TraceKind, _ text: String, on lane: Int, other: Int = 0, message: UInt32 = 0
    ) {
        if findings.isEmpty, lines.count >= Self.linesMax { lines.removeFirst(Self.linesMax / 2) }
        guard lines.count < 2 * Self.linesMax else { return }
        lines.append(
            TraceEvent(
                time: .now, kind: kind, node: lane, first: UInt64(other), second: 0, text: text,
                message: message))
    }
}
