// ClientLinks.swift: paused clients, and slow or partitioned links between clients and machines.
// Belongs here: delivery times and queued events. Never here: when faults occur (Faults/FaultPlan+Clients.swift),
// client behavior.
// A paused client receives its pending responses and timers in order when it resumes.

/// The effects of faults on a world's clients.
final class ClientLinks {
    /// The faults that currently affect one client.
    private struct ClientState {
        /// The client's number in the history.
        var name: Int?
        var pausedUntil = Moment.zero
        /// Callbacks that were deferred while the client was paused.
        var parked: [() -> Void] = []
        var slowUntil = Moment.zero
        var addedMicroseconds: UInt64 = 0
        /// For each machine, when the partition from this client heals.
        var cutUntil: [Moment] = []
        /// The time from which responses arrive with normal latency again.
        var disturbedUntil = Moment.zero
    }

    private unowned(unsafe) let world: World
    /// Whether each call records which client made it; only client faults and scenarios with a memory limit need that.
    private let isEnabled: Bool
    /// The state of each client, in the order in which the clients were added.
    private var states: [ClientState] = []
    /// The index of the client whose code is running; nil outside client code, and always nil unless `isEnabled`.
    private(set) var current: Int?

    init(world: World) {
        self.world = world
        isEnabled =
            world.setup.memoryLimits != nil
            || world.setup.rules.contains { $0.keyword.affectsClients }
    }

    var count: Int { states.count }

    /// Registers and starts a client.
    func begin(_ client: any SimulatedClient) {
        guard isEnabled else { return client.start() }
        states.append(ClientState())
        run(states.count - 1) { client.start() }
    }

    /// Records the history number of the client whose code is running.
    func note(_ name: Int) {
        if let current { states[current].name = name }
    }

    /// Returns a client's number in the history.
    func name(of client: Int) -> Int { states[client].name ?? client }

    /// Runs `body` as `client`, deferring it while that client is paused; runs it at once if `client` is nil.
    func run(_ client: Int?, _ body: @escaping () -> Void) {
        guard let client else { return body() }
        guard states[client].pausedUntil <= world.now else {
            return states[client].parked.append(body)
        }
        // Deferred callbacks run first, to preserve order.
        if !states[client].parked.isEmpty { resume(client) }
        perform(client, body)
    }

    /// Runs `body` outside any client's context, even if client code called it.
    func runWithoutClient<Result>(_ body: () -> Result) -> Result {
        let previous = current
        current = nil
        defer { current = previous }
        return body()
    }

    private func perform(_ client: Int, _ body: () -> Void) {
        let previous = current
        current = client
        body()
        current = previous
    }

    private func resume(_ client: Int) {
        guard states[client].pausedUntil <= world.now else { return }
        let waiting = states[client].parked
        states[client].parked = []
        for body in waiting { perform(client, body) }
    }

    /// The arrival time of a message sent now between a client and a machine, in either direction.
    func arrival(_ client: Int?, _ machine: Int, after latency: UInt64) -> Moment {
        guard let client else { return world.now.after(microseconds: latency) }
        let state = states[client]
        let open = state.cutUntil.indices.contains(machine) ? state.cutUntil[machine] : world.now
        let added = state.slowUntil > world.now ? state.addedMicroseconds : 0
        return max(world.now, open).after(microseconds: latency + added)
    }

    /// Whether the client is partitioned from the machine.
    func isCut(_ client: Int?, _ machine: Int) -> Bool {
        guard let client, states[client].cutUntil.indices.contains(machine) else { return false }
        return states[client].cutUntil[machine] > world.now
    }

    /// Whether no fault has delayed the current client or its responses since `moment`.
    func isUndisturbed(since moment: Moment) -> Bool {
        current.map { states[$0].disturbedUntil < moment } ?? true
    }

    // MARK: faults

    func pause(_ client: Int, until end: Moment) {
        states[client].pausedUntil = max(states[client].pausedUntil, end)
        disturb(client, until: end)
        world.schedule(at: states[client].pausedUntil) { [self] in resume(client) }
    }

    /// Adds latency between a client and all machines.
    func slow(_ client: Int, by microseconds: UInt64, until end: Moment) {
        states[client].slowUntil = end
        states[client].addedMicroseconds = microseconds
        disturb(client, until: end.after(microseconds: microseconds))
    }

    /// Partitions a client from some machines; messages are held until `end`, not dropped.
    func cut(_ client: Int, from machines: [Int], until end: Moment) {
        let missing = world.nodes.count - states[client].cutUntil.count
        states[client].cutUntil += Array(repeating: .zero, count: max(0, missing))
        for machine in machines {
            states[client].cutUntil[machine] = max(states[client].cutUntil[machine], end)
        }
        disturb(client, until: end)
    }

    /// Records that a fault may delay the client's responses, for `isUndisturbed`.
    ///
    /// - Parameter end: when the last delayed message is released, excluding normal latency.
    private func disturb(_ client: Int, until end: Moment) {
        states[client].disturbedUntil = max(
            states[client].disturbedUntil, end.after(microseconds: SimulatedCall.latencyMax))
    }

    /// Drops the deferred callbacks when the world is torn down.
    func release() { states = [] }
}
