// ClientLinks.swift: paused clients, and slow or partitioned links between clients and machines.
// Belongs here: delivery times and queued events. Never here: when faults occur (Faults/FaultPlan+Clients.swift),
// client behavior.
// A paused client receives its pending responses and timers in order when it resumes.

/// The effects of faults on a world's clients.
final class ClientLinks {
    /// What one client suffers.
    private struct ClientState {
        /// As which it calls, in the history.
        var name: Int?
        var pausedUntil = Moment.zero
        /// What came while it stalled.
        var parked: [() -> Void] = []
        var slowUntil = Moment.zero
        var addedMicroseconds: UInt64 = 0
        /// When its ways to machines are open again, by their places.
        var cutUntil: [Moment] = []
        /// From when on answers come as soon as they usually do.
        var disturbedUntil = Moment.zero
    }

    private unowned(unsafe) let world: World
    /// Whether calls need to know their client: for such faults, and for the behaviors under a memory limit.
    private let isEnabled: Bool
    /// By the order in which clients were added.
    private var states: [ClientState] = []
    /// The client whose code runs; nil for everybody else's.
    private(set) var current: Int?

    init(world: World) {
        self.world = world
        isEnabled =
            world.setup.memoryLimits != nil || world.setup.rules.contains { $0.keyword.affectsClients }
    }

    /// How many clients there are to choose from.
    var count: Int { states.count }

    /// Lets a new client begin.
    func begin(_ client: any SimulatedClient) {
        guard isEnabled else { return client.start() }
        states.append(ClientState())
        run(states.count - 1) { client.start() }
    }

    /// Notes as which the client calls whose code runs.
    func note(_ name: Int) {
        if let current { states[current].name = name }
    }

    /// As which a client calls.
    func name(of client: Int) -> Int { states[client].name ?? client }

    /// Runs code of a client, now or when it no longer stalls; of nobody at once.
    func run(_ client: Int?, _ body: @escaping () -> Void) {
        guard let client else { return body() }
        guard states[client].pausedUntil <= world.now else {
            return states[client].parked.append(body)
        }
        // What came before goes first.
        if !states[client].parked.isEmpty { resume(client) }
        perform(client, body)
    }

    /// Runs code that is nobody's, though a client's called it.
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

    /// When something gets through that is sent now, either way.
    func arrival(_ client: Int?, _ machine: Int, after latency: UInt64) -> Moment {
        guard let client else { return world.now.after(microseconds: latency) }
        let state = states[client]
        let open = state.cutUntil.indices.contains(machine) ? state.cutUntil[machine] : world.now
        let added = state.slowUntil > world.now ? state.addedMicroseconds : 0
        return max(world.now, open).after(microseconds: latency + added)
    }

    /// Whether the way between them is cut.
    func isCut(_ client: Int?, _ machine: Int) -> Bool {
        guard let client, states[client].cutUntil.indices.contains(machine) else { return false }
        return states[client].cutUntil[machine] > world.now
    }

    /// Whether nothing has held up the client whose code runs, or its answers, since a moment.
    func isUndisturbed(since moment: Moment) -> Bool {
        current.map { states[$0].disturbedUntil < moment } ?? true
    }

    // MARK: faults

    /// Has a client stall.
    func pause(_ client: Int, until end: Moment) {
        states[client].pausedUntil = max(states[client].pausedUntil, end)
        disturb(client, until: end)
        world.schedule(at: states[client].pausedUntil) { [self] in resume(client) }
    }

    /// Has everything between a client and all machines take longer.
    func slow(_ client: Int, by microseconds: UInt64, until end: Moment) {
        states[client].slowUntil = end
        states[client].addedMicroseconds = microseconds
        disturb(client, until: end.after(microseconds: microseconds))
    }

    /// Holds everything back between a client and some machines.
    func cut(_ client: Int, from machines: [Int], until end: Moment) {
        let missing = world.nodes.count - states[client].cutUntil.count
        states[client].cutUntil += Array(repeating: .zero, count: max(0, missing))
        for machine in machines {
            states[client].cutUntil[machine] = max(states[client].cutUntil[machine], end)
        }
        disturb(client, until: end)
    }

    /// - Parameter end: when the last thing gets through that was held up, but for the usual delay.
    private func disturb(_ client: Int, until end: Moment) {
        states[client].disturbedUntil = max(
            states[client].disturbedUntil, end.after(microseconds: SimulatedCall.latencyMax))
    }

    /// The world is over: lets go of what never comes.
    func release() { states = [] }
}
