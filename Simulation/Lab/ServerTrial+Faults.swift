// ServerTrial+Faults.swift: fault injection in a `ServerTrial`.
// Belongs here: injecting the lab's faults into the simulator. Never here: the simulator's own faults (Faults/).

import Lab
import Raft

@testable import Etcd
@testable import Member

extension ServerTrial {
    private func victims(_ fault: Fault) -> [SimulatedNode] {
        settings.victims(leader: fault.leader.machine, others: fault.others.map(\.machine))
            .map { world.nodes[$0] }
    }

    /// The running members that the fault does not affect, or all members if there are none.
    var reachable: [SimulatedNode] {
        let victims = fault.map(victims) ?? []
        let left = world.nodes.filter { node in
            node.process?.acceptsCalls ?? false && !victims.contains { $0 === node }
        }
        return left.isEmpty ? world.nodes : left
    }

    /// Injects a fault, and schedules its end if it has a duration.
    func begin(_ wanted: Lab.Fault, _ fault: Fault) {
        let victims = victims(fault)
        if let lasts = wanted.duration, wanted.kind != .restarts {
            world.schedule(after: UInt64(lasts.microseconds)) { [self] in end(victims) }
        }
        switch wanted.kind {
        case .none, .hub: break
        case .kill: victims.forEach { world.end($0, .killed) }
        case .power: victims.forEach { world.end($0, .powerLost(.nothing)) }
        case .stop: victims.forEach { $0.pausedUntil = .never }
        case .cut: cut(victims, out: true, into: true)
        case .deaf: cut(victims, out: false, into: true)
        case .mute: cut(victims, out: true, into: false)
        case .disk(let delay):
            for node in victims { node.disk.faults.syncMicroseconds += UInt64(delay.microseconds) }
        case .move: if let target = fault.others.first { transfer(from: fault.leader, to: target) }
        case .replace: world.clients.operators.loseMachine()
        case .restarts: restart(world.nodes[...])
        case .links(let rows):
            let order = [fault.leader] + fault.others
            for (from, row) in rows.enumerated() {
                for (to, isOpen) in row.enumerated() where from != to && !isOpen {
                    world.network.block(
                        from: order[from].machine, to: order[to].machine, resets: false)
                }
            }
        }
        moveClients()
        probe()
    }

    func transfer(from leader: SimulatedNode, to target: SimulatedNode) {
        let request = MoveLeaderRequest(targetID: target.identity.member.rawValue)
        world.clients.ask(leader.machine, .moveLeader, request.encoded(), timeout: .seconds(5)) {
            _ in
        }
    }

    private func end(_ victims: [SimulatedNode]) {
        // The delays are the experiment's latency, and no part of the fault.
        let delays = world.network.delays
        world.network.healAll()
        world.network.delays = delays
        for node in victims {
            node.disk.faults.syncMicroseconds = world.setup.disk.syncMicroseconds
            if node.pausedUntil == .never {
                node.pausedUntil = world.now
                world.resume(node)
            }
            world.start(node)
        }
    }

    private func cut(_ victims: [SimulatedNode], out: Bool, into: Bool) {
        for node in victims {
            for other in world.nodes where settings.separates(node.machine, from: other.machine) {
                if out { world.network.block(from: node.machine, to: other.machine, resets: false) }
                if into {
                    world.network.block(from: other.machine, to: node.machine, resets: false)
                }
            }
        }
    }

    /// Restarts the members gracefully one after another, as in a rolling upgrade.
    private func restart(_ nodes: ArraySlice<SimulatedNode>) {
        guard let node = nodes.first, let process = node.process else { return }
        let downtime = UInt64((settings.fault.duration ?? .seconds(1)).microseconds)
        world.stop(process) { [self] in
            moveClients()
            world.schedule(after: downtime) { [self] in
                world.start(node)
                world.schedule(after: downtime) { [self] in restart(nodes.dropFirst()) }
            }
        }
    }
}
