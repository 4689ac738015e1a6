// Network+Faults.swift: ways between machines are cut, slowed and healed.
// Belongs here: the effect on connections. Never here: when, and which ways (Faults/).

extension Network {
    /// Lets nothing through one way until `unblock`; connections on it may break at once.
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

    /// Heals all ways.
    func healAll() {
        for from in world.nodes.indices {
            for to in world.nodes.indices {
                delays[Self.pathIndex(from, to)] = 0
                while blocks[Self.pathIndex(from, to)] > 0 { unblock(from: from, to: to) }
            }
        }
    }

    /// Takes a machine to another address than the table of members has, or back: its connections break.
    func relocate(_ node: SimulatedNode, isRelocated: Bool) {
        node.isRelocated = isRelocated
        for link in links where link.dialer == node.machine || link.acceptor == node.machine {
            breakLink(link)
        }
    }

    func touches(_ link: Link, _ from: Int, _ to: Int) -> Bool {
        link.dialer == from && link.acceptor == to || link.dialer == to && link.acceptor == from
    }

    /// A connection on which nothing comes any more is given up by both ends.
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
