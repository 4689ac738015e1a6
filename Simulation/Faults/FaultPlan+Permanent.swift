// FaultPlan+Permanent.swift: faults that last while a healed quorum of the other machines must serve requests.
// Belongs here: injecting and healing them. Elsewhere: choosing which machines are healed (World+Phases.swift).
// A slow or half-partitioned member is a harder test than a dead one: it campaigns, leads and delays its peers.

import Storage

/// The fault of a machine outside the healed quorum; `deaf` blocks inbound traffic and `mute` outbound.
enum PermanentFault: CaseIterable {
    case down, paused, cut, deaf, mute, slowDisk, slowProcess, fullDisk
    /// Heartbeats arrive, but entries do not.
    case noEntries
    /// Only the link to the leader is cut.
    case leaderLink
}

extension FaultPlan {
    /// Injects a random fault that lasts until `healPermanentFaults`.
    @discardableResult
    func breakPermanently(_ node: SimulatedNode, by random: inout RandomStream) -> PermanentFault {
        let kind = random.pick(PermanentFault.allCases) ?? .down
        let resets = random.chance(percent: 50)
        let others = world.nodes.indices.filter { $0 != node.machine }
        // The real duration is not known yet, so give the trace and the timeline the liveness deadline instead.
        recordFault(.brokenForGood, [node.machine], world.setup.livenessMicroseconds)
        world.note(
            .fault, node.machine, UInt64(FaultKind.brokenForGood.rawValue), 0, "permanent: \(kind)")
        switch kind {
        case .down:
            node.isHeldDown = true
            world.end(node, .killed)
        case .paused:
            // First run the events that an earlier pause deferred: peers may be waiting for them without a timeout.
            world.resume(node)
            node.pausedUntil = .never
        case .cut:
            cutPermanently(others.flatMap { [(node.machine, $0), ($0, node.machine)] }, resets)
        case .deaf: cutPermanently(others.map { ($0, node.machine) }, resets)
        case .mute: cutPermanently(others.map { (node.machine, $0) }, resets)
        case .slowDisk: node.disk.faults.syncMicroseconds = .seconds(1)
        case .slowProcess: node.turnMicroseconds = .milliseconds(200)
        case .fullDisk: node.disk.faults.capacityBytes = node.disk.usedBytes
        case .noEntries:
            for other in others {
                world.network.filters[Network.pathIndex(other, node.machine)] = [.appends]
            }
        case .leaderLink:
            let other =
                others.first { world.nodes[$0] === world.clients.operators.leader } ?? others[0]
            cutPermanently([(node.machine, other), (other, node.machine)], resets)
        }
        // If the machine was down, start it, so that it shows the chosen fault.
        if kind != .down { world.start(node) }
        return kind
    }

    private func cutPermanently(_ links: [(from: Int, to: Int)], _ resets: Bool) {
        for link in links { world.network.block(from: link.from, to: link.to, resets: resets) }
    }

    /// Keeps all disks slow until `healPermanentFaults`, in worlds whose syncs are slower than elections.
    func keepDisksSlow() {
        guard world.setup.hasSlowDisks else { return }
        recordFault(.diskStall, Array(world.nodes.indices), world.setup.livenessMicroseconds)
        for node in world.nodes {
            node.disk.faults.syncMicroseconds = world.setup.disk.syncMicroseconds
        }
    }

    /// Undoes `breakPermanently` and `keepDisksSlow`.
    func healPermanentFaults() {
        world.note(.healed, -1, 1)
        world.network.healAll()
        for node in world.nodes {
            for other in world.nodes.indices {
                world.network.filters[Network.pathIndex(other, node.machine)] = []
            }
            node.isHeldDown = false
            node.disk.faults = DiskFaults()
            node.turnMicroseconds = 0
            node.pausedUntil = min(node.pausedUntil, world.now)
            world.resume(node)
        }
    }
}
