// LockExampleTests.swift: the example of `make harness`, and what faults of clients are for.
// Belongs here: that the right lock holds, and that the classic mistake is found. Elsewhere: the clients, in the folder
// Linked; what the faults do (ClientFaultTests.swift).

import Foundation
import Simulation
import Testing

@Suite("lock example")
struct LockExampleTests {
    /// The example's world.
    private func world(_ seed: UInt64) throws -> World {
        let file = URL(filePath: #filePath).deletingLastPathComponent()
            .deletingLastPathComponent().deletingLastPathComponent()
            .appending(path: "Simulation/Example/lock.txt")
        let text = try String(contentsOf: file, encoding: .utf8)
        // Tests run debug code: shorter worlds will do.
        let short = text.replacingOccurrences(of: "10s..20s", with: "6s..8s")
        #expect(short != text)
        let scenario = try ScenarioParser.parse(short, file: "lock.txt")
        return SimulationRun.world(scenario, seed: seed) {
            Lock.prepare($0, countingFrom: .request)
        }
    }

    @Test("lock: clients that count their lease from when they asked never have it together")
    func right() throws {
        for seed in UInt64(1)...2 {
            let failure = try world(seed).failure
            #expect(failure == nil, "seed \(seed): \(failure?.text ?? "")")
        }
    }

    @Test("lock: nothing of a world stays behind, although its clients know each other")
    func lifetime() throws {
        let remains = WorldRemains(try world(1))
        #expect(remains.names == [])
    }

    @Test(
        "lock: clients that count it from the answer do, where they stand still or their ways are slow"
    )
    func classicMistake() throws {
        let scenario = try ScenarioParser.parse(
            """
            members 3
            duration 6s..8s
            clock drift=0%
            workload kv clients=1 keys=2 think=200ms
            fault clientslow every 500ms..1s last 1s..3s
            fault clientpause every 500ms..1s last 1s..3s
            """, file: "lock.txt")
        // One of thirty such worlds shows it, and here one of the first.
        let isFound = (UInt64(67)...300).contains { seed in
            let world = SimulationRun.world(scenario, seed: seed) {
                Lock.prepare($0, countingFrom: .response)
            }
            return world.failure?.rule == "lock"
        }
        #expect(isFound)
    }
}
