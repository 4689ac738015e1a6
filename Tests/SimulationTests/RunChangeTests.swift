// RunChangeTests.swift: what is left out of a run, as a text and back, and what of a run stays as it was.
// Belongs here: the parts that can go. Never here: which of them a failure needs (HarnessExampleTests.swift).

import Testing

@testable import Simulation

@Suite("run change")
struct RunChangeTests {
    @Test(
        "change: a text is read and written again",
        arguments: [
            "", "faults=isolate,power:2,power:5-7", "faults=none", "operations=0,17-20",
            "operations=none", "workloads=0,2", "workloads=none", "clients=1", "ms=1200", "calm",
            "faults=rot; operations=3; workloads=0; clients=1; ms=0; calm",
        ])
    func text(_ text: String) throws {
        let change = try RunChange(text)
        #expect(change.description == text)
        #expect((change == RunChange()) == text.isEmpty)
    }

    @Test("change: spaces, order and empty parts do not matter")
    func free() throws {
        let change = try RunChange("calm;ms = 5 ;; faults=power, rot;")
        #expect(change.description == "faults=power,rot; ms=5; calm")
    }

    @Test(
        "change: a mistake is told",
        arguments: [
            ("fault=power", "unknown part `fault`"),
            ("faults", "should be name=value"),
            ("calm=1", "unknown part `calm`"),
            ("faults=earthquake", "unknown fault `earthquake`"),
            ("faults=", "unknown fault ``"),
            ("faults=power:0", "`0` is not an integer from 1"),
            ("faults=power:x", "`x` is not an integer"),
            ("operations=7-3", "ends before it begins"),
            ("operations=1,,2", "`` is not an integer"),
            ("operations=-3", "`` is not an integer"),
            ("workloads=kv", "`kv` is not an integer"),
            ("ms=1s", "`1s` is not an integer"),
            ("clients=99999999999", "is not an integer from 0 to 1000000000"),
        ])
    func wrong(_ text: String, _ complaint: String) {
        do {
            _ = try RunChange(text)
            Issue.record("\(text) was taken")
        } catch {
            #expect("\(error)".contains(complaint), "\(error)")
        }
    }

    private func scenario() throws -> Scenario {
        try ScenarioParser.parse(
            """
            members 3
            duration 4s
            workload kv clients=2
            workload watch
            fault isolate every 200ms..600ms last 50ms..200ms
            fault clog every 200ms..600ms last 50ms..200ms
            faults all
            """, file: "parts.txt")
    }

    @Test("change: what a scenario does not have is told")
    func foreign() throws {
        let scenario = try scenario()
        try RunChange("faults=clog:3; workloads=1").check(scenario)
        for text in ["faults=clog,rot", "workloads=0,2"] {
            let change = try RunChange(text)
            #expect(throws: RunChangeError.self) { try change.check(scenario) }
        }
    }

    @Test("change: people read the names of what is left")
    func summary() throws {
        let scenario = try scenario()
        let change = try RunChange("faults=clog:3; operations=5,7-9; workloads=1")
        let text = change.summary(of: scenario)
        #expect(text == "faults clog:3; 4 of the clients' operations; workload watch")
        #expect(RunChange().summary(of: scenario) == "everything")
    }

    /// When which machines were struck while faults came.
    private func strikes(_ world: World, _ kind: FaultKind) -> [String] {
        let end = Moment(microseconds: world.setup.safetyMicroseconds)
        return world.plan.bands.filter { $0.name == kind.name && $0.from < end }.map {
            "\($0.machines) at \($0.from.microseconds)"
        }
    }

    @Test("change: a fault comes when and where it did, whatever else is left out")
    func faults() throws {
        let whole = SimulationRun.world(try scenario(), seed: 5)
        let clogs = strikes(whole, .clog)
        #expect(clogs.count > 3 && strikes(whole, .partition).count > 3)
        let some = SimulationRun.world(
            try scenario(), seed: 5, change: try RunChange("faults=clog; operations=none"))
        #expect(strikes(some, .clog) == clogs)
        #expect(strikes(some, .partition).isEmpty)
        let third = SimulationRun.world(
            try scenario(), seed: 5, change: try RunChange("faults=clog:3"))
        #expect(strikes(third, .clog) == [clogs[2]])
        #expect(third.failure == nil, "\(third.failure?.text ?? "")")
    }

    @Test("change: operations that are left out are not sent, and their clients go on")
    func operations() throws {
        let none = SimulationRun.world(
            try scenario(), seed: 5, change: try RunChange("operations=none"))
        #expect(none.failure == nil, "\(none.failure?.text ?? "")")
        #expect(none.clients.startedCount > 50)
        let asked = none.clients.history.operations.map(\.client)
        #expect(asked.allSatisfy { $0 == ClientGroup.prober })
        let some = SimulationRun.world(
            try scenario(), seed: 5, change: try RunChange("operations=3,10-12"))
        #expect(some.failure == nil, "\(some.failure?.text ?? "")")
        let sent = some.clients.history.operations.filter { $0.client != ClientGroup.prober }
        #expect(sent.count == 4)
    }

    @Test("change: the trace of a smaller run has the numbers that name its operations")
    func numbers() throws {
        let world = SimulationRun.world(
            try scenario(), seed: 5, change: try RunChange("operations=3,10-12"), keepsLines: true)
        let calls = world.trace.lines.filter { $0.kind == .call && $0.text.contains("operations=") }
        let numbers = calls.map { $0.text.split(separator: "=")[1].prefix { $0 != " " } }
        #expect(numbers == ["3", "10", "11", "12"])
    }
}
