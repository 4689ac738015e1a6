// World+Harness.swift: what clients and checks of a harness may ask of a world, and do to it.
// Belongs here: the public side of the cluster. Elsewhere: time and records (World.swift), calls (ClientGroup.swift).
// Never here: anything that the simulator itself needs.

extension World {
    /// How many machines there are, named from 0 on.
    ///
    /// Faults may add some.
    public var machineCount: Int { nodes.count }

    /// The machine whose member leads in the newest term; nil if none does.
    ///
    /// Another one may still take itself for the leader.
    public var leader: Int? { clients.operators.leader?.machine }

    /// Kills the process of a machine, and starts it again after so many microseconds.
    ///
    /// Once faults are over it is back earlier: a healed cluster has to serve.
    ///
    /// - Returns: false if none runs there, or data may be lost by it that the cluster can't make good.
    @discardableResult
    public func kill(_ machine: Int, for microseconds: UInt64) -> Bool {
        let node = nodes[machine]
        guard node.process != nil, plan.atlas.mayCrash(node) else { return false }
        clients.links.runWithoutClient { plan.stop(node, .killed, .crash, microseconds) }
        return true
    }

    /// Writes an event of the harness into trace and picture.
    ///
    /// - Parameters:
    ///   - text: what happened, made only if somebody reads it.
    ///   - machine: the one that it is about, if any.
    public func note(_ text: @autoclosure () -> String, on machine: Int? = nil) {
        note(.own, machine ?? -1, 0, 0, text())
    }
}
