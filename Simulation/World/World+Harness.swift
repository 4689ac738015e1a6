// World+Harness.swift: the API through which an external test harness inspects and controls a world.
// Belongs here: public access to the cluster. Elsewhere: time and records (World.swift), calls (ClientGroup.swift).
// Never here: code that the simulator itself needs.

extension World {
    /// The number of machines, which are indexed from 0; faults may add machines.
    public var machineCount: Int { nodes.count }

    /// The machine of the leader with the highest term, or nil; a stale leader may exist at the same time.
    public var leader: Int? { clients.operators.leader?.machine }

    /// Kills a machine's process and restarts it after `microseconds`, or earlier if the fault phase ends.
    ///
    /// - Returns: false if no process is running, or if the crash could lose data that the cluster cannot recover.
    @discardableResult
    public func kill(_ machine: Int, for microseconds: UInt64) -> Bool {
        let node = nodes[machine]
        guard node.process != nil, plan.atlas.mayCrash(node) else { return false }
        clients.links.runWithoutClient { plan.stop(node, .killed, .crash, microseconds) }
        return true
    }

    /// Records a harness event in the trace and the timeline.
    ///
    /// - Parameters:
    ///   - text: the description, evaluated only if trace lines are in use.
    ///   - machine: the machine that the event concerns, if any.
    public func note(_ text: @autoclosure () -> String, on machine: Int? = nil) {
        note(.own, machine ?? -1, 0, 0, text())
    }
}
