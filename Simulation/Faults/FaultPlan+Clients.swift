// FaultPlan+Clients.swift: faults that befall clients, and their ways to the machines.
// Belongs here: choosing victims, and for how long. Never here: what a fault does to a client (ClientLinks.swift).
// None outlasts the phase in which things break: what is healed then has to serve at once.

extension FaultPlan {
    /// A client is cut off from some machines, or from all; now and then its connections break at once.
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

    /// All that a client sends and gets takes longer.
    func slowClient(_ duration: UInt64) {
        guard let client = clientVictim() else { return }
        let added = world.faultRandom.within(Self.clientDelays)
        let end = note(.clientSlow, of: client, ", \(added / 1000) ms each way", duration)
        world.clients.links.slow(client, by: added, until: end)
    }

    /// A client does nothing, and finds all that came meanwhile when it goes on.
    func pauseClient(_ duration: UInt64) {
        guard let client = clientVictim() else { return }
        let end = note(.clientPause, of: client, "", duration)
        world.clients.links.pause(client, until: end)
    }

    /// What `clientslow` adds to each way.
    private static let clientDelays: ClosedRange<UInt64> = .milliseconds(10)...UInt64.seconds(2)

    private func clientVictim() -> Int? {
        let count = world.clients.links.count
        return count == 0 ? nil : world.faultRandom.below(count)
    }

    /// Counts a fault and writes it into the trace; returns when it ends.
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
