// LogBoundTests.swift: the simulator checks that a member's frames stay within its log's stored bound.
// Belongs here: that check and its planted bug. Elsewhere: the bound itself (WALBoundTests).

import Testing

@testable import Simulation

@Suite("the log's bound in a world")
struct LogBoundTests {
    @Test("a restart detects frames beyond the bound, which only the planted bug writes")
    func plantedBug() async {
        // A planted bug affects its whole process.
        await #expect(processExitsWith: .success) {
            let scenario = try ScenarioParser.parse(
                """
                members 1
                duration 3s
                workload kv clients=2 keys=40 put=100 get=0 txn=0 delete=0 think=10ms size=1500
                fault power every 200ms..400ms last 10ms
                faults all
                """, file: "planted.txt")
            #expect(SimulationRun.world(scenario, seed: 1).failure == nil)
            PlantedBug.plant(PlantedBug.all.first { $0.name == "logPassesBound" })
            let isDetected = (UInt64(1)...8).contains {
                SimulationRun.world(scenario, seed: $0).failure?.rule == "log bound"
            }
            #expect(isDetected)
        }
    }
}
