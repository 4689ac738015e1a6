// World+Availability.swift: checks that a member with a lasting fault serves, or gets out of its clients' way.
// Belongs here: what each fault allows, and the deadline. Never here: the policy (Member/Health).

import Raft

@testable import Member

extension World {
    /// The time for a member to notice its fault, or for its evidence to expire.
    private static let noticeMicroseconds: UInt64 = .seconds(35)
    /// Somewhat more and less than a request's timeout, because clocks drift.
    static let requestTimeoutMicroseconds: UInt64 = .seconds(8)
    private static let unservedMicrosecondsMin: UInt64 = .seconds(6)

    /// Whether a machine's link to the leader is cut, and all disks are too slow for a transfer of leadership.
    func isStranded(_ machine: Int) -> Bool {
        guard setup.hasSlowDisks, let leader = clients.operators.leader else { return false }
        return !network.isOpen(from: leader.machine, to: machine)
    }

    /// Call this once `quorum` has served a write, which the sick members' reads must then see.
    func checkSickMembers(
        _ sick: [(node: SimulatedNode, fault: PermanentFault)], beside quorum: [Int]
    ) {
        // Older releases give no evidence, nor do members whose own disks are slow.
        let hasEvidence =
            !setup.isUpgraded && !setup.hasSlowDisks && setup.disk.stalls == 0
            && quorum.allSatisfy { nodes[$0].process?.status.health == MemberHealth() }
        // An isolated member must keep its clients even after they have waited for that long.
        if sick.contains(where: { $0.fault == .cut || $0.fault == .deaf }) {
            run(until: now.after(microseconds: Self.requestTimeoutMicroseconds))
        }
        for (node, fault) in sick where failure == nil && fault != .paused {
            // With several faults, no voter may reach everyone.
            let mustServe = fault == .leaderLink && sick.count == 1 && hasEvidence && setup.preVote
            let end = now.after(microseconds: Self.noticeMicroseconds + delayMax)
            while failure == nil,
                let complaint = complaint(
                    about: node, fault, mustServe: mustServe, hasEvidence: hasEvidence)
            {
                if now >= end {
                    fail(
                        "availability",
                        "\(node.name) has the lasting fault \(fault), and \(complaint)")
                }
            }
        }
    }

    /// Checks a member's decision to turn clients away: it must know that it cannot serve, or not have served lately.
    func checkClosing(of process: MemberProcess) {
        let node = process.node
        // The member's state would show only one of its faults.
        let status = process.status
        guard !status.resources.isDiskFull, !status.corruption.hasLocalCorruption else { return }
        let recent = clients.history.operations.reversed().prefix {
            $0.invoked + Self.unservedMicrosecondsMin > now.microseconds
        }
        let served = recent.first {
            $0.member == node.identity.member.rawValue && $0.isLinearizable && $0.completion != nil
        }
        guard let served else { return }
        fail(
            "availability",
            "\(node.name) turns clients away, although it has just served call \(served.number)")
    }

    /// Tries a read on a member, and returns what is still wrong with its behavior.
    private func complaint(
        about node: SimulatedNode, _ fault: PermanentFault, mustServe: Bool, hasEvidence: Bool
    ) -> String? {
        guard node.process != nil else { return nil }
        var isServed = false
        let read = Request.range(RangeRead(KeySpan(Array("alive".utf8))))
        let timeout: UInt64 = .seconds(2)
        clients.run(ClientGroup.prober, node.machine, read, timeout: timeout) { outcome in
            if case .answered = outcome { isServed = true }
        }
        run(until: now.after(microseconds: timeout)) { isServed }
        guard !isServed, let process = node.process, process.hasOpenPorts,
            !process.status.raft.refusesAsLearner
        else { return nil }
        let health = process.status.health
        if mustServe, !health.state.serves {
            return "does not serve, although a voter reaches everyone"
        }
        if health.unreadiness == nil { return "reports that it is ready, but does not serve" }
        switch fault {
        case .cut, .deaf:
            return health.turnsClientsAway
                ? "turns clients away without evidence that a peer serves" : nil
        case .mute: return nil
        default:
            return hasEvidence && !health.turnsClientsAway
                ? "keeps its clients without serving them" : nil
        }
    }
}
