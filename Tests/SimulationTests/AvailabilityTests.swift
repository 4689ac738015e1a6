// AvailabilityTests.swift: the checks of sick members and spares detect a wrong policy.
// Belongs here: their planted bugs. Never here: the policies' waits (Tests/MemberTests/Health).

import Testing

@testable import Simulation

@Suite("sick members and spares")
struct AvailabilityTests {
    @Test("availability: the checks detect each planted bug")
    func plantedBugs() async {
        // A planted bug affects its whole process.
        await #expect(processExitsWith: .success) {
            for (bugs, lines) in [
                (PlantedBug.healthBugs, "members 3"),
                (PlantedBug.spareBugs, "members 4\nautomatic-membership 100%\nspares 500ms"),
            ] {
                let scenario = try ScenarioParser.parse(
                    lines + "\nduration 3s\nworkload kv clients=1 keys=4 think=200ms",
                    file: "planted.txt")
                for (name, _) in bugs {
                    PlantedBug.plant(PlantedBug.all.first { $0.name == name })
                    let seed = (UInt64(1)...40).first {
                        SimulationRun.world(scenario, seed: $0).failure != nil
                    }
                    PlantedBug.plant(nil)
                    let found = try #require(seed, "\(name)")
                    #expect(SimulationRun.world(scenario, seed: found).failure == nil, "\(name)")
                }
            }
        }
    }
}
