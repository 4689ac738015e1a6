// LibraryExampleTests.swift: the example of Docs.docc/Raft.md, compiled and run as a user of the library would.
// Belongs here: that text, word for word. Never here: what other tests need of a cluster (Cluster.swift).
import Foundation
import Raft
import Testing

/// Three members in one process: arrays stand for their disks, and one more for the network.
struct ThreeMembers {
    struct Machine {
        var node: RaftNode
        var hardState = HardState()
        var log: [Entry] = []
        var applied: [Entry] = []
    }

    var machines: [Machine] = []
    var network: [Message] = []

    init() {
        let voters = [MemberID(1), MemberID(2), MemberID(3)]
        for id in voters {
            // At a restart the fields of `Restored` are filled from the disk.
            let node = RaftNode(
                configuration: Configuration(id: id, seed: id.rawValue),
                restoring: Restored(voters: voters))
            machines.append(Machine(node: node))
        }
    }

    /// Steps a member with one input, and performs the effects in the order of the contract.
    @discardableResult
    mutating func step(_ member: Int, _ input: Input) -> ProposalOutcome? {
        let effects = machines[member].node.step(input)
        network += effects.sendNow
        if effects.needsSave {
            // On a real disk: one atomic write and a sync.
            if let kept = effects.truncateAfter {
                machines[member].log.removeAll { $0.id.index > kept }
            }
            machines[member].log += effects.append
            if let state = effects.save { machines[member].hardState = state }
        }
        network += effects.sendAfterSave
        if let range = effects.committed {
            machines[member].applied += machines[member].node.entries(in: range)
            step(member, .applied(through: range.upperBound.previous))
        }
        if effects.needsSave { step(member, .saved(effects.saveNumber)) }
        return effects.proposal
    }

    /// Delivers all messages, and those that follow from them.
    mutating func deliver() {
        while !network.isEmpty {
            let message = network.removeFirst()
            step(Int(message.to.rawValue) - 1, .received(message))
        }
    }

    /// Lets the clock tick until a member leads.
    mutating func elect() -> Int {
        while true {
            if let leader = machines.firstIndex(where: { $0.node.role == .leader }) {
                return leader
            }
            for member in machines.indices { step(member, .tick) }
            deliver()
        }
    }

    /// Proposes a value; whether all three have applied it.
    mutating func agree(on value: [UInt8]) -> Bool {
        let leader = elect()
        // Accepted is not committed yet: it is once an entry with this ID is applied.
        guard case .accepted(let first)? = step(leader, .propose([value])) else { return false }
        deliver()
        return machines.allSatisfy { $0.applied.contains { $0.id == first } }
    }
}

@Suite("example")
struct LibraryExampleTests {
    @Test("example: three members agree on a value, by public names alone")
    func agreement() {
        var members = ThreeMembers()
        let value = Array("hello".utf8)
        let isAgreed = members.agree(on: value)
        #expect(isAgreed)
        #expect(members.machines.allSatisfy { $0.applied.last?.payload == value })
        // What is on the disks is what the nodes have.
        #expect(members.machines.allSatisfy { $0.log.last?.id == $0.node.last })
        #expect(members.machines.allSatisfy { $0.hardState.term == $0.node.term })
    }

    @Test("example: the documentation shows what is compiled here")
    func documentation() throws {
        let file = URL(fileURLWithPath: #filePath)
        let root = file.deletingLastPathComponent().deletingLastPathComponent()
            .deletingLastPathComponent()
        let page = try String(
            contentsOf: root.appendingPathComponent("Sources/Raft/Docs.docc/Raft.md"),
            encoding: .utf8)
        let parts = page.components(separatedBy: "```swift\nimport Raft\n\n")
        let shown = try #require(parts.last?.components(separatedBy: "```").first)
        #expect(parts.count == 2)
        #expect(try String(contentsOf: file, encoding: .utf8).contains(shown))
    }
}
