// OperatorModelTests.swift: runs the model of operators' actions, with and without planted bugs.
// Belongs here: which seeds. Never here: the model (OperatorModel.swift).
// MARTLET_SEEDS=FIRST..LAST runs other seeds, as `make archive-model` does.

import Glibc
import Offline
import Storage
import Testing

@testable import MemberTestSupport

@Suite struct OperatorModelTests {
    private static let seeds = modelSeeds(default: 1...20)

    /// Returns how many commands have returned a state.
    @discardableResult
    private static func run(seed: UInt64) throws -> (newest: Int, revision: Int, time: Int) {
        let model = try OperatorModel(seed: seed)
        do {
            try model.run(actionCount: 16)
        } catch {
            throw ModelFailure("seed \(seed): \(error); after \(model.actions.map { "\($0)" })")
        }
        return model.successes
    }

    @Test("archive: commands return the state of their point or refuse, and alerts are true")
    func seeded() {
        var total = [0, 0, 0]
        for seed in Self.seeds {
            do {
                let counts = try Self.run(seed: seed)
                total = zip(total, [counts.newest, counts.revision, counts.time]).map(+)
            } catch {
                Issue.record("\(error)")
            }
        }
        Console.warn(
            "archive model: the newest state, a revision and a time were restored \(total) times")
        // Refusing everything would satisfy the oracle.
        #expect(total.allSatisfy { $0 >= 4 * Self.seeds.count })
    }

    @Test("archive: a copy's changes stay marked after retention has removed the first base")
    func marksOutliveRetention() throws {
        try Self.run(seed: 186)
    }

    #if SIMULATION
        private static func fails(seed: UInt64) -> Bool {
            do {
                try run(seed: seed)
                return false
            } catch {
                return true
            }
        }

        @Test(
            "archive: the model finds each planted bug",
            .enabled(if: getenv("MARTLET_PLANT") != nil, "a planted bug affects the whole process"))
        func plantedBugs() throws {
            defer { ArchiveBug.planted = nil }
            for bug in ArchiveBug.allCases {
                ArchiveBug.planted = bug
                let seed = try #require(
                    (1...200).first(where: Self.fails), "\(bug) is not found")
                ArchiveBug.planted = nil
                try Self.run(seed: seed)
                Console.warn("archive model: \(bug) is found with seed \(seed)")
            }
        }
    #endif
}
