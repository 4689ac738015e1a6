// FaultPlan+Permanent.swift: what stays broken for ever while a healed quorum has to serve.
// Belongs here: the kinds, breaking and mending. Elsewhere: which machines are healed (World+Phases.swift).
// A member that is down disturbs nobody: one that is slow, deaf or mute asks for votes, leads, and is waited for.

import Storage

/// How a machine outside the healed quorum is broken.
enum PermanentFault: CaseIterable {
    case down, paused, cut, deaf, mute, slowDisk, slowProcess
}

extension FaultPlan {
    /// Breaks a machine until `healPermanentFaults`.
    func breakPermanently(_ node: SimulatedNode, by random: inout RandomStream) {
        let kind = random.pick(PermanentFault.allCases) ?? .down
        let resets = random.chance(percent: 50)
        let others = world.nodes.indices.filter { $0 != node.machine }
        // As long as the proof of liveness may take; `healPermanentFaults` ends it earlier.
        recordFault(.brokenForGood, [node.machine], world.setup.livenessMicroseconds)
        world.note(
            .fault, node.machine, UInt64(FaultKind.brokenForGood.rawValue), 0, "permanent: \(kind)")
        switch kind {
        case .down:
            node.isHeldDown = true
            world.end(node, .killed)
        case .paused:
            // What lay there from a pause before is done: others may wait for it, and give nothing up that was begun.
            world.resume(node)
            node.pausedUntil = .never
        case .cut:
            cutPermanently(others.flatMap { [(node.machine, $0), ($0, node.machine)] }, resets)
        case .deaf: cutPermanently(others.map { ($0, node.machine) }, resets)
        case .mute: cutPermanently(others.map { (node.machine, $0) }, resets)
        case .slowDisk: node.disk.faults.syncMicroseconds = .seconds(1)
        case .slowProcess: node.turnMicroseconds = .milliseconds(200)
        }
        // What was down before is as broken as it was to be.
        if kind != .down { world.start(node) }
    }

    private func cutPermanently(_ links: [(from: Int, to: Int)], _ resets: Bool) {
        for link in links { world.network.block(from: link.from, to: link.to, resets: resets) }
    }

    /// Lets disks that are slower than elections be so on all machines until `healPermanentFaults`.
    func keepDisksSlow() {
        guard world.setup.hasSlowDisks else { return }
        recordFault(.diskStall, Array(world.nodes.indices), world.setup.livenessMicroseconds)
        for node in world.nodes {
            node.disk.faults.syncMicroseconds = world.setup.disk.syncMicroseconds
        }
    }

    /// Mends everything that `breakPermanently` broke, and disks that were kept slow.
    func healPermanentFaults() {
        world.note(.healed, -1, 1)
        world.network.healAll()
        for node in world.nodes {
            node.isHeldDown = false
            node.disk.faults = DiskFaults()
            node.turnMicroseconds = 0
            node.pausedUntil = min(node.pausedUntil, world.now)
            world.resume(node)
        }
    }
}
