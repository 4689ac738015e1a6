// FaultPlan+Processes.swift: paused, slow, restarting and crash-looping processes, and clock faults.
// Belongs here: choosing victims. Elsewhere: crashes (FaultPlan.swift). Never here: the process, the clock (Node/).

import Storage

extension FaultPlan {
    func pause(_ node: SimulatedNode, _ duration: UInt64) {
        recordFault(.pause, [node.machine], duration)
        let end = world.now.after(microseconds: duration)
        node.pausedUntil = max(node.pausedUntil, end)
        world.schedule(at: node.pausedUntil) { [world] in world.resume(node) }
    }

    /// Gracefully restarts the next machine in round-robin order, if all machines are running.
    func rollingRestart(_ duration: UInt64) {
        guard world.nodes.allSatisfy({ $0.isRetired || $0.process?.acceptsCalls ?? false }) else {
            return
        }
        rollingRestartCount += 1
        restart(world.nodes[(rollingRestartCount - 1) % world.nodes.count], duration)
    }

    func restart(_ duration: UInt64) {
        if let node = victim() { restart(node, duration) }
    }

    private func restart(_ node: SimulatedNode, _ duration: UInt64) {
        guard let process = node.process, process.acceptsCalls else { return }
        recordFault(.cleanRestart, [node.machine], duration)
        world.stop(process) { [self] in
            until(duration) { [self] in world.start(node) }
        }
    }

    func restartLoop(_ duration: UInt64) {
        guard let node = victim(), atlas.mayCrash(node) else { return }
        recordFault(.restartLoop, [node.machine], duration)
        killAgain(node, until: world.now.after(microseconds: duration))
    }

    private func killAgain(_ node: SimulatedNode, until end: Moment) {
        guard world.now < end, !isOver else { return }
        if node.process != nil {
            let down = world.faultRandom.within(1...UInt64.milliseconds(100))
            if world.faultRandom.chance(percent: 50) {
                stop(node, .killed, .crash, down)
            } else {
                let loss = world.faultRandom.pick(PowerLoss.allCases) ?? .nothing
                stop(node, .powerLost(loss), .powerLoss, down)
            }
        }
        world.schedule(after: world.faultRandom.within(1...UInt64.milliseconds(300))) { [self] in
            killAgain(node, until: end)
        }
    }

    /// May arm a power loss during startup, on a machine that has lost power before.
    func willStart(_ node: SimulatedNode) {
        guard node.disk.hasLostPower, !isOver, atlas.mayCrash(node),
            world.faultRandom.chance(percent: 25)
        else { return }
        node.disk.operationsLeft = world.faultRandom.below(Self.startOperationsMax)
    }

    /// The upper bound on the disk mutations that succeed before a power loss during startup.
    ///
    /// Startup performs about ten, and many more if it installs a snapshot.
    private static let startOperationsMax = 40

    /// Handles a power loss during startup, and restarts the machine shortly afterward.
    func losePowerAtStart(_ node: SimulatedNode) {
        world.faults.count(.tornWrite)
        world.marks.reach(.startCutShort)
        world.note(.ended, node.machine, 1, 0, "power loss during startup")
        let loss = world.faultRandom.pick(PowerLoss.allCases) ?? .nothing
        let duration = world.faultRandom.within(UInt64.milliseconds(1)...UInt64.milliseconds(100))
        recordFault(.powerLoss, [node.machine], duration)
        node.disk.powerLost(loss)
        // A snapshot may have partly overwritten the database file.
        node.isFileTorn = true
        until(duration) { [self] in world.start(node) }
    }

    func slow(_ duration: UInt64) {
        guard let node = victim(), node.turnMicroseconds == 0 else { return }
        recordFault(.slowTurns, [node.machine], duration)
        node.turnMicroseconds = world.faultRandom.within(
            UInt64.milliseconds(2)...UInt64.milliseconds(500))
        until(duration) { node.turnMicroseconds = 0 }
    }

    func jump(_ duration: UInt64) {
        guard let node = victim() else { return }
        recordFault(.clockJump, [node.machine], 0)
        node.clock.jump(microseconds: duration, at: world.now)
    }

    func freeze(_ duration: UInt64) {
        guard let node = victim() else { return }
        recordFault(.clockFrozen, [node.machine], duration)
        node.clock.freeze(microseconds: duration, at: world.now)
    }
}
