// Network+Faults.swift: blocks and heals the links between machines.
// Belongs here: the effect on connections. Never here: choosing times and links (Faults/).

extension Network {
    /// Blocks one direction until `unblock`; connections break immediately if `resets`, or else time out.
    func block(from: Int, to: Int, resets: Bool) {
        blocks[Self.pathIndex(from, to)] += 1
        guard blocks[Self.pathIndex(from, to)] == 1 else { return }
        for link in links where link.isUp && touches(link, from, to) {
            if resets {
                world.faults.count(.connectionReset)
                breakLink(link)
            } else {
                world.faults.count(.halfOpen)
                scheduleIdleTimeout(link)
            }
        }
    }

    func unblock(from: Int, to: Int) {
        let pathIndex = Self.pathIndex(from, to)
        guard blocks[pathIndex] > 0 else { return }
        blocks[pathIndex] -= 1
        guard blocks[pathIndex] == 0 else { return }
        for link in links where link.isUp && touches(link, from, to) { release(link) }
    }

    /// Removes all blocks and added delays.
    func healAll() {
        for from in world.nodes.indices {
            for to in world.nodes.indices {
                delays[Self.pathIndex(from, to)] = 0
                while blocks[Self.pathIndex(from, to)] > 0 { unblock(from: from, to: to) }
            }
        }
    }

    /// Moves a machine away from its address in the member table, or back, and breaks its connections.
    func relocate(_ node: SimulatedNode, isRelocated: Bool) {
        node.isRelocated = isRelocated
        for link in links where link.dialer == node.machine || link.acceptor == node.machine {
            breakLink(link)
        }
    }

    func touches(_ link: Link, _ from: Int, _ to: Int) -> Bool {
        link.dialer == from && link.acceptor == to || link.dialer == to && link.acceptor == from
    }

    /// Breaks the connection if it is still blocked after the idle timeout.
    private func scheduleIdleTimeout(_ link: Link) {
        let epoch = link.epoch
        let delay = settings.idleTimeoutMicroseconds + random.within(0...UInt64.seconds(1))
        world.schedule(at: world.now.after(microseconds: delay)) { [self] in
            guard link.epoch == epoch,
                !isOpen(from: link.dialer, to: link.acceptor)
                    || !isOpen(from: link.acceptor, to: link.dialer)
            else { return }
            breakLink(link)
        }
    }
}
