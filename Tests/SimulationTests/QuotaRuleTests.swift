// QuotaRuleTests.swift: the model of the quota rules detects wrong counts.
// Belongs here: the planted bugs of the counts. Never here: refused writes (CheckerMutationTests.swift), the quota of
// the whole store (SpaceTests.swift).

import Testing

@testable import Simulation

@Suite("quota rules")
struct QuotaRuleTests {
    @Test("usage: the model detects each planted bug of the counts")
    func plantedBugs() async {
        // A planted bug affects its whole process.
        await #expect(processExitsWith: .success) {
            // A run ends at its first violation, long before its duration.
            let scenario = try ScenarioParser.parse(
                """
                duration 30s
                quota-rules 100%
                workload kv clients=2 keys=300 put=80 get=0 txn=0 delete=20 think=10ms
                workload compact every=30ms behind=5
                fault transfer every 200ms..400ms
                fault restart every 500ms..1s last 10ms
                faults all
                """, file: "planted.txt")
            for name in [
                "quotaSkipsUnstoredChanges", "quotaSubtractsUncounted", "quotaTrustsOlderLeader",
            ] {
                PlantedBug.plant(PlantedBug.all.first { $0.name == name })
                // This seed has members of an older release, and small steps of counting.
                let failure = SimulationRun.world(scenario, seed: 6).failure
                #expect(failure?.rule == "quota usage", "\(name)")
            }
        }
    }
}
