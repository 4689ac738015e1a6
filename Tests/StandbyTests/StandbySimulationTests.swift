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
    private struct Summary: Equatable {
        let milliseconds: UInt64
        let reads: Int
        let responses: Int
        let kills: Int
        let diskEffects: [DiskAccident.Effect]
    }

    @discardableResult
    private static func run(seed: UInt64, _ scenario: (StandbySimulation) throws -> Void) throws
        -> Summary
    {
        let simulation = try StandbySimulation(seed: seed)
        defer { simulation.end() }
        do {
            try scenario(simulation)
        } catch {
            throw ModelFailure("seed \(seed): \(error)")
        }
        return Summary(
            milliseconds: simulation.now.milliseconds, reads: simulation.servedReads,
            responses: simulation.clients?.responseCount ?? 0, kills: simulation.kills,
            diskEffects: simulation.diskEffects)
    }

    @discardableResult
    private static func run(seed: UInt64) throws -> Summary {
        try run(seed: seed) { try $0.runLife(accident: seed % StandbySimulation.accidentCount) }
    }

    @Test(
        "standby: it has only its source's states, stops at another history, and is promoted once")
    func seeded() throws {
        let seeds = modelSeeds(default: 1...8)
        let runs = try seeds.map(Self.run)
        let reads = runs.map(\.reads).reduce(0, +)
        let kills = runs.map(\.kills).reduce(0, +)
        Console.warn(
            "standby simulation: \(seeds.count) seeds, \(reads) linearizable reads, \(kills) kills")
        #expect(reads >= seeds.count && kills >= seeds.count)
        for effect in DiskAccident.Effect.allCases {
            let count = runs.flatMap(\.diskEffects).count { $0 == effect }
            Console.warn("standby simulation: \(effect): \(count)")
            #expect(count >= seeds.count / 8, "too few disk faults have caused \(effect)")
        }
        #expect(try Self.run(seed: seeds.lowerBound) == runs[0], "a seed must repeat its run")
    }

    @discardableResult
    private static func runRelay(seed: UInt64) throws -> Summary {
        try run(seed: seed) {
            try $0.runRelay(accident: seed % StandbySimulation.relayAccidentCount)
        }
    }

    @Test("standby: with forwarding, clients on both sides see one store, also through a promotion")
    func relay() throws {
        let seeds = modelSeeds(default: 4...7)
        let runs = try seeds.map(Self.runRelay)
        let responses = runs.map(\.responses).reduce(0, +)
        let kills = runs.map(\.kills).reduce(0, +)
        let diskFaults = runs.flatMap(\.diskEffects).count
        Console.warn(
            "forwarding simulation: \(seeds.count) seeds, \(responses) responses, \(kills) kills, "
                + "\(diskFaults) disk faults")
        #expect(responses >= 100 * seeds.count && kills + diskFaults >= seeds.count)
        #expect(min(kills, diskFaults) >= seeds.count / 4)
        #expect(
            try Self.runRelay(seed: seeds.lowerBound) == runs[0], "a seed must repeat its run")
    }

    @Test(
        "standby: a hung member, a slow source, a lost route or a separate cluster stops no writes for long"
    )
    func outages() throws {
        for seed in modelSeeds(default: 1...1) { try Self.run(seed: seed) { try $0.runOutages() } }
    }

    private static func runRollback(seed: UInt64) throws {
        let accidents = StandbySimulation.RollbackAccident.allCases
        try run(seed: seed) { try $0.runRollback(accidents[Int(seed) % accidents.count]) }
    }

    @Test(
        "standby: a rollback loses no write or lease, whatever fails, and refuses an etcd that was used"
    )
    func rollback() throws {
        try modelSeeds(default: 5...9).forEach(Self.runRollback)
        // This one grants a lease ID again after an interrupted round.
        try Self.run(seed: 33) {
            $0.hasDiskFaults = false
            try $0.runRollback(.kills)
        }
    }

    private static func runAccess(seed: UInt64) throws {
        try run(seed: seed) { try $0.runAccess(hasCertificate: seed.isMultiple(of: 2)) }
    }

    @Test("standby: it closes when its source requires certificates, and not for an outage")
    func access() throws {
        try modelSeeds(default: 1...2).forEach(Self.runAccess)
    }

    #if SIMULATION
        /// A bug that needs a certain accident is first sought with a seed that has it.
        private static let firstSeeds: [StandbyBug: UInt64] = [
            .ancestryUnchecked: 2, .replacedWithoutBackup: 3, .volunteerIgnored: 5,
            .barrierPassedEarly: 3,
            .leasesNotRestarted: 4, .openWritesIgnored: 5, .holdReleasedEarly: 5,
            .unknownOutcomeIgnored: 6,
            .directWritesIgnored: 5, .switchWithoutHold: 5, .heldWriteFails: 5, .historyNotKept: 5,
            .leasesNotReconciled: 5, .lateCallsIgnored: 7, .deletionOvertakes: 9,
            .targetUnchecked: 8, .outageCloses: 1, .lateDemandIgnored: 1,
        ]

        @Test(
            "standby: the simulation finds each planted bug",
            .enabled(if: getenv("MARTLET_PLANT") != nil, "a planted bug affects the whole process"))
        func plantedBugs() throws {
            defer { StandbyBug.planted = nil }
            for bug in StandbyBug.allCases {
                StandbyBug.planted = bug
                let error = #expect(throws: ModelFailure.self, "\(bug) is not found") {
                    let first = Self.firstSeeds[bug] ?? (bug.scenario == .following ? 1 : 4)
                    for seed in first..<first + 8 {
                        switch bug.scenario {
                        case .following: try Self.run(seed: seed)
                        case .promotion: try Self.runRelay(seed: seed)
                        case .outages: try Self.run(seed: seed) { try $0.runOutages() }
                        case .rollback: try Self.runRollback(seed: seed)
                        case .access: try Self.runAccess(seed: seed)
                        }
                    }
                }
                Console.warn("standby simulation: \(bug): \(error?.description.prefix(100) ?? "")")
            }
        }
    #endif
}
