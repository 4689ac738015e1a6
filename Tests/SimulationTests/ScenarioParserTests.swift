// ScenarioParserTests.swift: what scenarios may say, and what is said of those that are wrong.
// Belongs here: the format. Never here: what the words do.

import Testing

@testable import Simulation

@Suite("scenario parser")
struct ScenarioParserTests {
    @Test("scenario: ranges, units and options are read")
    func read() throws {
        let scenario = try ScenarioParser.parse(
            """
            # a comment
            members 3..5
            duration 1500ms..2s   # another
            network delay=100us..5ms loss=0%..1.5% reorder=30%
            chance 0..2%
            upgrade 50%
            disk slow=5ms..4s
            log retention=4k
            store quota=250k..1M history=1s
            workload kv clients=2 think=5ms
            workload compact ahead=5
            fault power every 2s..3s last 10ms..2m
            fault relocate every 2s last 1s
            """, file: "a/b.txt")
        #expect(scenario.name == "b")
        #expect(scenario.members == 3...5)
        #expect(scenario.duration == 1_500_000...2_000_000)
        #expect(scenario.delay == 100...5000)
        #expect(scenario.loss == 0...15_000)
        #expect(scenario.reorder == 300_000...300_000)
        #expect(scenario.buggify == 0...20_000)
        #expect(scenario.upgrade == 500_000...500_000)
        #expect(scenario.slow == 5000...4_000_000)
        #expect(scenario.retention == 4096...4096)
        #expect(scenario.quota == 256_000...1_048_576)
        #expect(scenario.history == 1_000_000...1_000_000)
        #expect(scenario.workloads.first?["think"] == 5000)
        #expect(scenario.workloads.last?["ahead"] == 5)
        #expect(scenario.rules.map(\.keyword) == [.power, .relocate])
        #expect(scenario.rules.first?.duration == 10_000...120_000_000)
    }

    @Test(
        "scenario: a mistake is told with file and line",
        arguments: [
            ("wrokload kv", "unknown keyword `wrokload`"),
            ("memroy limit=1GiB", "store, memory, "),
            ("workload kw", "unknown workload `kw`"),
            ("workload kv cleints=3", "no option `cleints`"),
            ("workload kv clients", "should be name=value"),
            ("workload kv clients=many", "is not a valid number"),
            ("fault earthquake every 1s", "unknown fault `earthquake`"),
            ("fault crash last 1s", "needs an interval"),
            ("fault crash every", "needs a value"),
            ("fault crash after 1s", "unknown keyword `after`"),
            ("fault partition every 2s..10s", "a duration: `last 500ms..5s`"),
            ("fault crash every 2s last 0s", "a duration: `last 500ms..5s`"),
            ("fault jump every 2s", "how far the clock jumps: `last 500ms..5s`"),
            ("fault relocate every 2s", "a duration: `last 500ms..5s`"),
            ("fault move every 2s last 1s", "fault move is instantaneous: remove `last`"),
            ("duration 5s..1s", "ends before it begins"),
            ("duration 5 6", "one value is expected"),
            ("members 0", "1 to 9 members"),
            ("members 12", "1 to 9 members"),
            ("network speed=1s", "unknown setting `speed`"),
            ("faults some", "takes the word `all`"),
            ("network loss=101%", "100% at most"),
            ("network loss=5ms", "a percentage such as"),
            ("network delay=5%", "a time such as"),
            ("duration 10", "a time such as"),
            ("duration 2d", "a time such as"),
            ("log retention=2s", "a size such as"),
            ("clock drift=60%", "50% at most"),
            ("workload kv clients=2000", "1000 clients at most"),
            ("workload kv think=7", "a time such as"),
            ("workload compact every=0", "workload compact needs `every=1ms` or more"),
            ("workload backup every=0", "workload backup needs `every=1ms` or more"),
            ("workload watch life=5us", "workload watch needs `life=1ms` or more"),
            ("workload auth think=0", "workload auth needs `think=1ms` or more"),
            ("workload auth users=0", "workload auth needs `users=1` or more"),
            ("workload kv put=0 get=0 txn=0 delete=0", "workload kv does nothing"),
            ("chance often", "a percentage such as"),
        ])
    func wrong(_ line: String, _ complaint: String) {
        do {
            _ = try ScenarioParser.parse("workload kv\n\(line)\n", file: "x.txt")
            Issue.record("\(line) was taken")
        } catch {
            #expect("\(error)".hasPrefix("x.txt:2: "))
            #expect("\(error)".contains(complaint), "\(error)")
        }
    }

    @Test("scenario: former keywords parse like their documented names")
    func aliases() throws {
        let documented = try ScenarioParser.parse(
            """
            workload kv
            buggify 1%..2%
            automatic-membership 50%
            fault asymmetric every 1s last 2s
            fault transfer every 3s
            fault concurrent-churn every 4s
            """, file: "x.txt")
        let former = try ScenarioParser.parse(
            """
            workload kv
            chance 1%..2%
            organised 50%
            fault deaf every 1s last 2s
            fault move every 3s
            fault rush every 4s
            """, file: "x.txt")
        #expect(documented.buggify == 10_000...20_000)
        #expect(documented.automaticMembership == 500_000...500_000)
        let words: [FaultKeyword] = [.asymmetric, .transfer, .concurrentChurn]
        #expect(documented.rules.map(\.keyword) == words)
        #expect(former.buggify == documented.buggify)
        #expect(former.automaticMembership == documented.automaticMembership)
        #expect(former.rules == documented.rules)
        let change = try RunChange("faults=deaf,move:2")
        #expect(change.description == "faults=asymmetric,transfer:2")
    }

    @Test("the former names of scenario files are aliases")
    func fileAliases() {
        #expect(ScenarioParser.renamedFile("a/b/founders.txt") == "a/b/bootstrap.txt")
        #expect(ScenarioParser.renamedFile("mending.txt") == "repair.txt")
        #expect(ScenarioParser.renamedFile("a/my-founders.txt") == nil)
    }

    @Test("scenario: 0 is taken where it does no harm")
    func zero() throws {
        let scenario = try ScenarioParser.parse(
            """
            workload kv clients=0 keys=0 think=0
            workload auth every=0
            fault crash every 1s last 0..1s
            """, file: "x.txt")
        #expect(scenario.workloads.map { $0.options.first?.value } == [0, 4])
        #expect(scenario.rules.first?.duration == 0...1_000_000)
    }

    @Test("scenario: one without a workload is refused")
    func empty() {
        #expect(throws: ScenarioError.self) {
            _ = try ScenarioParser.parse("members 3\n", file: "x.txt")
        }
    }
}
