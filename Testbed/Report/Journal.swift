// Journal.swift: what has happened in a run: calls, faults, findings and remarks.
// Belongs here: recording, and the time that clients have to recover. Never here: formats (Report.swift).

import SimulationShared

final class Journal {
    /// The maximum lanes in the timeline; further clients share the last lane.
    private static let lanesMax = 9
    /// The maximum timeline rows kept before the first finding; twice as many are kept once there is one.
    private static let linesMax = 20_000
    private static let remarksMax = 20

    /// How long a client may take to recover once the cluster is healthy.
    let grace: UInt64
    private(set) var lanes = ["n1", "n2", "n3"]
    private(set) var lines: [TraceEvent] = []
    private(set) var bands: [FaultBand] = []
    /// The finished tests, followed by the current one.
    private(set) var tests = [TestRecord()]
    /// The fault to which results are attributed: the latest one of the current test.
    var cause: Fault?
    /// When a fault last ended, or was last seen to slow down the network.
    var lastDisturbance = Moment.zero
    /// The number of the testbed's own writes that the checkers do not know of yet.
    var pendingWrites = 0
    private var hasFindings = false
    /// Whether the program runs until it is stopped, so that no process of it can have finished its work.
    private let isService: Bool
    private(set) var requestCount = 0
    private var messageCount: UInt32 = 0
    private var isClosed = false
    private let ignoredRules: Set<Rule>

    init(grace: UInt64, ignoring rules: Set<Rule> = [], isService: Bool = false) {
        self.grace = grace
        ignoredRules = rules
        self.isService = isService
    }

    var isFaultActive: Bool { bands.last?.to == .never }
    var isChangingKeys: Bool { pendingWrites > 0 }
    var graceText: String { durationText(grace) }
    var test: TestRecord { tests[tests.count - 1] }

    /// Whether a number of grace periods has passed, both since a moment and since the end of the last fault.
    func isOverdue(since moment: Moment, periods: UInt64 = 1) -> Bool {
        !isFaultActive && max(moment, lastDisturbance).age > periods * grace
    }

    func wasDisturbed(since moment: Moment) -> Bool { isFaultActive || lastDisturbance > moment }

    func hasFinding(under fault: Fault) -> Bool { test.findings.contains { $0.fault === fault } }

    /// Returns a lane for a new process, which it shares with earlier ones of the same name.
    func lane(named name: String, except busy: [Int]) -> Int {
        let free = lanes.indices.dropFirst(3).first {
            lanes[$0] == name.prefix(13) && !busy.contains($0)
        }
        if let free { return free }
        if lanes.count < Self.lanesMax {
            lanes.append(String(name.prefix(13)))
        } else {
            lanes[Self.lanesMax - 1] = "other clients"
        }
        return lanes.count - 1
    }

    func beginFault(_ fault: Fault, lanes: [Int]) {
        let text = fault.text
        cause = fault
        bands.append(FaultBand(name: text, machines: lanes, from: .now, to: .never))
        add(.fault, "fault: \(text)", on: lanes.first ?? -1)
    }

    func endFault() {
        guard isFaultActive else { return }
        bands[bands.count - 1].to = .now
        lastDisturbance = .now
        note("the cluster is healthy")
    }

    func beginTest() {
        tests.append(TestRecord())
        cause = nil
    }

    /// Records that the program has met a rule under a fault, by default the latest one.
    func pass(_ rule: Rule, under fault: Fault? = nil) {
        guard !isClosed, let fault = fault ?? cause else { return }
        test.passed.insert(rule)
        fault.isJudged = true
    }

    func leaveUndecided(_ rule: Rule, _ reason: String) {
        guard !isClosed, !ignoredRules.contains(rule) else { return }
        test.undecided[rule] = reason
        addRemark("Not judged: \(reason).")
    }

    /// Adds a finding, unless the same rule and fault already have one for such a process.
    func report(
        _ rule: Rule, in client: Client, _ evidence: [String], isSuspicion: Bool = false,
        under fault: Fault? = nil
    ) {
        let fault = fault ?? cause
        let isKnown = test.findings.contains {
            $0.rule == rule && $0.client.lane == client.lane && $0.fault === fault
                && (isSuspicion || !$0.isSuspicion)
        }
        guard !isKnown, !isClosed else { return }
        fault?.isJudged = true
        if ignoredRules.contains(rule) {
            test.ignored.insert(rule)
            return addRemark("Ignored: \(rule.rawValue) in \(client.name).")
        }
        test.findings.append(
            Finding(
                rule: rule, client: client, evidence: evidence, isSuspicion: isSuspicion,
                fault: fault))
        hasFindings = true
        add(.broken, "\(rule.rawValue): \(rule.consequence)", on: client.lane)
    }

    /// Reports that the program has failed to do something, which may be because its work is finished.
    func reportOmission(
        _ rule: Rule, in client: Client, _ evidence: [String], isSuspicion: Bool = false
    ) {
        guard !isService, !client.isAlive, !ignoredRules.contains(rule) else {
            return report(rule, in: client, evidence, isSuspicion: isSuspicion)
        }
        report(
            .clientExited, in: client, evidence + ["That process has exited."], isSuspicion: true)
    }

    /// Stops accepting findings, so that the program's behavior during shutdown is not checked.
    func close() {
        note("the run ends")
        isClosed = true
    }

    /// Adds a sentence to the summary.
    func addRemark(_ text: String) {
        if test.remarks.count < Self.remarksMax, !test.remarks.contains(text) {
            test.remarks.append(text)
        }
    }

    /// Adds a row to the timeline.
    func note(_ text: String, on lane: Int = -1) {
        add(lane < 0 ? .own : .reported, text, on: lane)
    }

    func record(_ observation: Observation) {
        let connection = observation.call.connection
        var from = connection.member.index
        var to = connection.client.lane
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
        if !hasFindings, lines.count >= Self.linesMax { lines.removeFirst(Self.linesMax / 2) }
        guard lines.count < 2 * Self.linesMax else { return }
        lines.append(
            TraceEvent(
                time: .now, kind: kind, node: lane, first: UInt64(other), second: 0, text: text,
                message: message))
    }
}
