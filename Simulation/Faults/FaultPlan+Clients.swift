// FaultPlan+Clients.swift: faults of clients and of their links to the machines.
// Belongs here: choosing victims and durations. Never here: the effect on a client (ClientLinks.swift).
// All of these faults end with the fault phase, because the healed cluster must serve clients immediately.

extension FaultPlan {
    /// Partitions a client from some or all machines, and sometimes resets its connections.
    func cutClient(_ duration: UInt64) {
        guard let client = clientVictim() else { return }
        let links = world.clients.links
        let machines =
            world.faultRandom.chance(percent: 30)
            ? Array(world.nodes.indices)
            : world.nodes.indices.filter { _ in world.faultRandom.chance(percent: 50) }
        let resets = world.faultRandom.chance(percent: 30)
        let end = note(.clientCut, of: client, " from \(machines.map { "n\($0)" })", duration)
        links.cut(client, from: machines, until: end)
        if resets { world.clients.breakConnections(of: client, with: machines) }
    }

    func slowClient(_ duration: UInt64) {
        guard let client = clientVictim() else { return }
        let added = world.faultRandom.within(Self.clientDelays)
        let end = note(.clientSlow, of: client, ", \(added / 1000) ms each way", duration)
        world.clients.links.slow(client, by: added, until: end)
    }

    /// Pauses a client; responses queue up until it resumes.
    func pauseClient(_ duration: UInt64) {
        guard let client = clientVictim() else { return }
        let end = note(.clientPause, of: client, "", duration)
        world.clients.links.pause(client, until: end)
    }

    /// The one-way latency that `clientslow` adds.
    private static let clientDelays: ClosedRange<UInt64> = .milliseconds(10)...UInt64.seconds(2)

    private func clientVictim() -> Int? {
        let count = world.clients.links.count
        return count == 0 ? nil : world.faultRandom.below(count)
    }

    /// Counts and traces a fault; returns when it ends.
    private func note(
        _ kind: FaultKind, of client: Int, _ more: String, _ duration: UInt64
    ) -> Moment {
        let last = Moment(microseconds: world.setup.safetyMicroseconds)
        let end = min(world.now.after(microseconds: duration), max(last, world.now))
        world.faults.count(kind)
        world.note(
            .fault, -1, UInt64(kind.rawValue), end.since(world.now),
            "\(kind.name) of client \(world.clients.links.name(of: client))\(more)")
        return end
    }
}
