// PriorityTests.swift: the check of leader priorities detects a wrong policy.
// Belongs here: its planted bugs. Never here: the policy's waits (Tests/MemberTests).

import Testing

@testable import Simulation

@Suite("leader priorities")
struct PriorityTests {
    @Test("priority: the final check detects each planted bug")
    func plantedBugs() async {
        // A planted bug affects its whole process.
        await #expect(processExitsWith: .success) {
            let scenario = try ScenarioParser.parse(
                """
                members 3
                duration 1s
                priorities 0..1
                workload kv clients=1 keys=4 think=100ms
                """, file: "planted.txt")
            for name in ["priorityIgnored", "equalPriorityPreferred", "requestedTransferUndone"] {
                PlantedBug.plant(PlantedBug.all.first { $0.name == name })
                let isFound = (UInt64(1)...10).contains {
                    SimulationRun.world(scenario, seed: $0).failure?.rule == "priority"
                }
                #expect(isFound, "\(name)")
            }
        }
    }
}
