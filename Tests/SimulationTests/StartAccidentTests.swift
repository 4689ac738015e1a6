// StartAccidentTests.swift: simulated machines start after files were lost, or the power failed during the first start.
// Belongs here: each accident with its rule, and the planted bugs that must break it. Never here: every input of the
// decision (StartDecisionTests.swift), the layout around the store (Conformance/test_layout.py).

import Storage
import Testing

@testable import Member
@testable import Simulation

/// An accident that a start has to recognise, or must not mistake for one.
enum StartAccident: CaseIterable {
    case lostFiles, refusedBefore, powerLossAtFirstStart
}

extension Drill {
    /// The rule that the accident breaks; nil if all hold.
    static func run(_ accident: StartAccident, seed: UInt64) throws -> String? {
        // Each bit stands for a file that is lost, or the number for the operation at which the power fails.
        let variants =
            switch accident {
            case .lostFiles: 1..<31
            case .refusedBefore: 0..<1
            case .powerLossAtFirstStart: 0..<30
            }
        for variant in variants {
            let drill = try Drill(members: 1, seed: seed)
            defer { drill.world.release() }
            do {
                switch accident {
                case .lostFiles: try drill.loseFiles(variant)
                case .refusedBefore: try drill.startAfterRefusal()
                case .powerLossAtFirstStart: try drill.losePower(atOperation: variant)
                }
            } catch let broken as Broken {
                return broken.rule
            }
        }
        return nil
    }

    /// The only machine, with an empty disk and no process.
    private func emptyMachine() throws -> SimulatedNode {
        world.bootstrap()
        let node = world.nodes[0]
        try restore([], on: node)
        node.inspectsFiles = true
        return node
    }

    /// Some files of the store are gone, but not all of them.
    private func loseFiles(_ bits: Int) throws {
        let node = try emptyMachine()
        world.start(node)
        for _ in 0..<random.within(2...20) { try prepare("it serves", writes(node)) }
        let acknowledged = try #require(node.process).status.published.revision
        let names = ["identity", "db", "db.pages", "db.meta", "log"]
        let lost = names.indices.filter { bits >> $0 & 1 == 1 }.map {
            "\(MemberProcess.directoryPath)/\(names[$0])"
        }
        let kept = try image(of: node).filter { file in
            !lost.contains { file.path == $0 || file.path.hasPrefix("\($0)/") }
        }
        // Without these three nothing in the store's folder shows that there was a member: the guard beside it does.
        guard bits & 0b11001 != 0b11001 else { return }
        try restore(kept, on: node)
        world.start(node)
        guard node.process != nil, writes(node, attempts: 4) else { return }
        try demand(
            "no older store is served", node.process?.status.published.revision ?? 0 > acknowledged)
    }

    /// Its peers have refused it earlier, and are down now.
    private func startAfterRefusal() throws {
        let node = try emptyMachine()
        try DataDirectory(path: MemberProcess.directoryPath, disk: node.disk).removeIdentity(
            because: "lost")
        node.disk.powerLost(.nothing)
        world.start(node)
        try demand("no empty store is served", node.refusal == .store(.refused))
    }

    private func losePower(atOperation count: Int) throws {
        let node = try emptyMachine()
        node.disk.operationsLeft = count
        _ = world.admitsStart(of: node)
        node.disk.powerLost(random.pick(PowerLoss.allCases) ?? .nothing)
        node.disk.operationsLeft = nil
        world.start(node)
        try demand("an interrupted first start is repeated", writes(node))
    }
}

@Suite("start accidents")
struct StartAccidentTests {
    private static let seeds: ClosedRange<UInt64> = 1...2

    @Test("start: its rules hold", arguments: StartAccident.allCases)
    func holds(_ accident: StartAccident) throws {
        for seed in Self.seeds {
            #expect(try Drill.run(accident, seed: seed) == nil, "seed \(seed)")
        }
    }

    #if SIMULATION
        @Test("start: each planted bug breaks a rule", arguments: StartBug.allCases)
        func planted(_ bug: StartBug) throws {
            let isFound = try StartBug.$planted.withValue(bug) {
                try Self.seeds.contains { seed in
                    switch bug {
                    case .missingLogIgnored, .missingIdentityIgnored:
                        try Drill.run(StartAccident.lostFiles, seed: seed)
                            == "no older store is served"
                    case .refusalForgotten:
                        try Drill.run(StartAccident.refusedBefore, seed: seed) != nil
                    case .supersessionForgotten:
                        try Drill.run(PeerAccident.firstMemberSetBack, seed: seed)
                            == "it stays down without its peers"
                    }
                }
            }
            #expect(isFound)
        }
    #endif
}
