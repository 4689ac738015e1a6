// Drill.swift: a simulated cluster on which a test plays an operator's accident step by step.
// Belongs here: the steps. Never here: accidents and their rules (PeerAccidentTests.swift, StartAccidentTests.swift).

import Raft
import Storage
import Testing

@testable import Member
@testable import Simulation

/// The files of a machine at one moment; nil stands for a directory.
typealias DiskImage = [(path: String, bytes: [UInt8]?)]

/// One accident in one world.
final class Drill {
    /// A rule of the accident is broken.
    struct Broken: Error { let rule: String }
    /// The accident could not be set up.
    struct Unprepared: Error { let step: String }

    let world: World
    var random: RandomStream

    /// - Parameter settings: further lines of the scenario.
    init(members: Int, seed: UInt64, settings: String = "") throws {
        let scenario = try ScenarioParser.parse(
            "members \(members)\n\(settings)\nworkload kv", file: "drill.txt")
        world = World(setup: Swarm.setup(scenario, seed: seed), keepsLines: false)
        world.checkScope = .ownChecks
        random = RandomStream(seed: seed, .faults, number: 9)
    }

    // MARK: steps

    func pass(_ microseconds: UInt64) {
        world.run(until: world.now.after(microseconds: microseconds))
    }

    func reaches(within seconds: UInt64 = 60, _ goal: () -> Bool) -> Bool {
        world.run(until: world.now.after(microseconds: .seconds(seconds)), unless: goal)
        return goal()
    }

    func prepare(_ step: String, _ isDone: Bool) throws {
        if !isDone { throw Unprepared(step: step) }
    }

    func demand(_ rule: String, _ holds: Bool) throws {
        if !holds { throw Broken(rule: rule) }
    }

    /// Whether a machine acknowledges a write, by default a put, within some attempts.
    func writes(_ node: SimulatedNode, _ request: Request? = nil, attempts: Int = 30) -> Bool {
        for _ in 0..<attempts {
            var hasResponse: Bool?
            let put = Put(Array("key".utf8), Array("\(world.now.microseconds)".utf8))
            let request = request ?? .put(put)
            world.clients.run(ClientGroup.prober, node.machine, request, timeout: .seconds(1)) {
                if case .answered = $0 { hasResponse = true } else { hasResponse = false }
            }
            _ = reaches { hasResponse != nil }
            if hasResponse == true { return true }
            pass(.milliseconds(500))
        }
        return false
    }

    func cut(_ one: SimulatedNode, _ other: SimulatedNode) {
        world.network.block(from: one.machine, to: other.machine, resets: true)
        world.network.block(from: other.machine, to: one.machine, resets: true)
    }

    func image(of node: SimulatedNode) throws -> DiskImage {
        let paths = node.disk.files { _ in true }
        return try paths.map { path in
            guard !paths.contains(where: { $0.hasPrefix(path + "/") }) else { return (path, nil) }
            let file = try node.disk.open(path, create: false)
            var bytes = [UInt8](repeating: 0, count: Int(try file.size()))
            try file.read(into: &bytes, at: 0)
            return (path, bytes)
        }
    }

    /// Stops a machine and replaces its disk.
    func restore(_ image: DiskImage, on node: SimulatedNode) throws {
        world.end(node, .killed)
        node.disk.wipe()
        for (path, bytes) in image {
            if let bytes {
                let file = try node.disk.open(path, create: true)
                try file.write(bytes, at: 0)
                try file.sync()
            } else {
                try node.disk.createDirectory(path)
            }
            try node.disk.syncDirectory(DataDirectory.parent(of: path))
        }
    }

    /// Adds members until three vote.
    func grow(_ first: SimulatedNode) throws {
        for _ in 0..<60 {
            guard let members = first.process?.replica.node.membership else { break }
            if members.voters.count == 3 { return }
            world.clients.operators.changeMembers()
            pass(.seconds(2))
        }
        throw Unprepared(step: "the cluster grows to three")
    }

    /// Bootstraps three members.
    func three() throws -> (leader: SimulatedNode, SimulatedNode, SimulatedNode) {
        world.bootstrap()
        try prepare("the cluster serves", world.nodes.allSatisfy { writes($0) })
        pass(.seconds(1))
        let leader = try #require(world.clients.operators.leader)
        let others = random.reordered(Array(0..<3).filter { $0 != leader.machine })
        return (leader, world.nodes[others[0]], world.nodes[others[1]])
    }
}
