// ClientLinks.swift: paused clients, and slow or partitioned links between clients and machines.
// Belongs here: delivery times and queued events. Never here: when faults occur (Faults/FaultPlan+Clients.swift),
// client behavior.
// A paused client receives its pending responses and timers in order when it resumes.

/// The effects of faults on a world's clients.
final class ClientLinks {
    /// What one client suffers.
    private struct Lot {
        /// As which it calls, in the history.
        var name: Int?
        var pausedUntil = Moment.beginning
        /// What came while it stalled.
        var parked: [() -> Void] = []
        var slowUntil = Moment.beginning
        var addedMicroseconds: UInt64 = 0
        /// When its ways to machines are open again, by their places.
        var cutUntil: [Moment] = []
        /// From when on answers come as soon as they usually do.
        var disturbedUntil = Moment.beginning
    }

    private unowned(unsafe) let world: World
    /// Whether calls need to know their client: for such faults, and for the behaviors under a memory limit.
    private let isWanted: Bool
    /// By the order in which clients were added.
    private var lots: [Lot] = []
    /// The client whose code runs; nil for everybody else's.
    private(set) var current: Int?

    init(world: World) {
        self.world = world
        isWanted =
            world.setup.memoryLimits != nil || world.setup.rules.contains { $0.word.isOfClients }
    }

    /// How many clients there are to choose from.
    var count: Int { lots.count }

    /// Lets a new client begin.
    func begin(_ client: any SimulatedClient) {
        guard isWanted else { return client.start() }
        lots.append(Lot())
        run(lots.count - 1) { client.start() }
    }

    /// Notes as which the client calls whose code runs.
    func note(_ name: Int) {
        if let current { lots[current].name = name }
    }

    /// As which a client calls.
    func name(of client: Int) -> Int { lots[client].name ?? client }

    /// Runs code of a client, now or when it no longer stalls; of nobody at once.
    func run(_ client: Int?, _ body: @escaping () -> Void) {
        guard let client else { return body() }
        guard lots[client].pausedUntil <= world.now else {
            return lots[client].parked.append(body)
        }
        // What came before goes first.
        if !lots[client].parked.isEmpty { resume(client) }
        perform(client, body)
    }

    /// Runs code that is nobody's, though a client's called it.
    func runForNobody<Result>(_ body: () -> Result) -> Result {
        let former = current
        current = nil
        defer { current = former }
        return body()
    }

    private func perform(_ client: Int, _ body: () -> Void) {
        let former = current
        current = client
        body()
        current = former
    }

    private func resume(_ client: Int) {
        guard lots[client].pausedUntil <= world.now else { return }
        let waiting = lots[client].parked
        lots[client].parked = []
        for body in waiting { perform(client, body) }
    }

    /// When something gets through that is sent now, either way.
    func arrival(_ client: Int?, _ place: Int, after latency: UInt64) -> Moment {
        guard let client else { return world.now.after(microseconds: latency) }
        let lot = lots[client]
        let open = lot.cutUntil.indices.contains(place) ? lot.cutUntil[place] : world.now
        let added = lot.slowUntil > world.now ? lot.addedMicroseconds : 0
        return max(world.now, open).after(microseconds: latency + added)
    }

    /// Whether the way between them is cut.
    func isCut(_ client: Int?, _ place: Int) -> Bool {
        guard let client, lots[client].cutUntil.indices.contains(place) else { return false }
        return lots[client].cutUntil[place] > world.now
    }

    /// Whether nothing has held up the client whose code runs, or its answers, since a moment.
    func isUndisturbed(since moment: Moment) -> Bool {
        current.map { lots[$0].disturbedUntil < moment } ?? true
    }

    // MARK: faults

    /// Has a client stall.
    func pause(_ client: Int, until end: Moment) {
        lots[client].pausedUntil = max(lots[client].pausedUntil, end)
        disturb(client, until: end)
        world.schedule(at: lots[client].pausedUntil) { [self] in resume(client) }
    }

    /// Has everything between a client and all machines take longer.
    func slow(_ client: Int, by microseconds: UInt64, until end: Moment) {
        lots[client].slowUntil = end
        lots[client].addedMicroseconds = microseconds
        disturb(client, until: end.after(microseconds: microseconds))
    }

    /// Holds everything back between a client and some machines.
    func cut(_ client: Int, from places: [Int], until end: Moment) {
        let missing = world.nodes.count - lots[client].cutUntil.count
        lots[client].cutUntil += Array(repeating: .beginning, count: max(0, missing))
        for place in places {
            lots[client].cutUntil[place] = max(lots[client].cutUntil[place], end)
        }
        disturb(client, until: end)
    }

    /// - Parameter end: when the last thing gets through that was held up, but for the usual delay.
    private func disturb(_ client: Int, until end: Moment) {
        lots[client].disturbedUntil = max(
            lots[client].disturbedUntil, end.after(microseconds: SimulatedCall.latencyMax))
    }

    /// The world is over: lets go of what never comes.
    func release() { lots = [] }
}
