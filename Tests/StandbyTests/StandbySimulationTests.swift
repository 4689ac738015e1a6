// StandbySimulationTests.swift: runs the simulation of a source and its standby, with and without planted bugs.
// Belongs here: seeds. Never here: the model (StandbySimulation.swift).
// MARTLET_SEEDS=FIRST..LAST runs other seeds, as `make standby-sim` does.

import Glibc
import Member
import Offline
import Testing

@testable import Etcd
@testable import MemberTestSupport

@Suite struct StandbySimulationTests {
    /// Returns the run's final time, the linearizable reads that were served, and the kills.
    @discardableResult
    private static func run(seed: UInt64) throws -> [Int] {
        let simulation = try StandbySimulation(seed: seed)
        do {
            try simulation.runLife(accident: seed % StandbySimulation.accidentCount)
        } catch {
            throw ModelFailure("seed \(seed): \(error)")
        }
        return [Int(simulation.now.milliseconds), simulation.servedReads, simulation.kills]
    }

    @Test(
        "standby: it has only its source's states, stops at another history, and is promoted once")
    func seeded() throws {
        let seeds = modelSeeds(default: 1...8)
        let runs = try seeds.map(Self.run)
        let (reads, kills) = (runs.map { $0[1] }.reduce(0, +), runs.map { $0[2] }.reduce(0, +))
        Console.warn(
            "standby simulation: \(seeds.count) seeds, \(reads) linearizable reads, \(kills) kills")
        #expect(reads >= seeds.count && kills >= seeds.count)
        #expect(try Self.run(seed: seeds.lowerBound) == runs[0], "a seed must repeat its run")
    }

    #if SIMULATION
        @Test(
            "standby: the simulation finds each planted bug",
            .enabled(if: getenv("MARTLET_PLANT") != nil, "a planted bug affects the whole process"))
        func plantedBugs() throws {
            defer { StandbyBug.planted = nil }
            for bug in StandbyBug.allCases {
                StandbyBug.planted = bug
                let error = #expect(throws: ModelFailure.self, "\(bug) is not found") {
                    for seed: UInt64 in 1...8 { try Self.run(seed: seed) }
                }
                Console.warn("standby simulation: \(bug): \(error?.description.prefix(100) ?? "")")
            }
        }
    #endif
}
