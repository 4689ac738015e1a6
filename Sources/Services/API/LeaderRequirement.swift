// LeaderRequirement.swift: fails calls that require a leader when there is none, or when this member is stalled.
// Belongs here: which calls are refused or canceled. Never here: detecting a stall (AppendAdmission.swift).
// Source: Rules.md G9. A member is stalled if it lacks committed entries and makes no progress. Its watches end with
// `EtcdError.stopped`, because Go's client then resumes them on another member, which it does not after "no leader".

internal import Etcd
internal import Member

/// Tracks the open calls of one event loop that require a leader; confined to that loop.
final class LeaderRequirement {
    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private let hub: WatchHub
    private var calls: [any ServiceCall] = []
    /// The number of `calls` at which the closed ones are removed without waiting for the next check.
    private var sweepCount = 0
    private var leaderlessSince: Tick?
    private var isCheckScheduled = false

    init(context: ServiceContext, replicaClient: ReplicaClient, hub: WatchHub) {
        self.context = context
        self.replicaClient = replicaClient
        self.hub = hub
    }

    func abandon() { calls = [] }

    /// Whether there is a leader, or the last one was lost less than an election timeout ago.
    ///
    /// The clients of a dead leader reconnect during that interval, and "no leader" would make Go's client abandon its
    /// watches permanently. etcd behaves alike: its members report the dead leader until their election timeout.
    func hasOrExpectsLeader(for method: Method) -> Bool {
        let status = context.status
        // A stalled member counts as leaderless, except for keepalives, which it can still forward to the leader.
        guard !status.appends.isStalled || method == .leaseKeepAlive else { return false }
        guard method != .watch || !lacksSource else { return false }
        return status.raft.leader != nil
            || context.environment.now.since(status.raft.leaderLostAt)
                < context.limits.electionTimeoutMilliseconds
    }

    /// Whether a standby that relays has lost its source; if a peer serves, clients are sent there instead.
    private var lacksSource: Bool {
        context.status.relay.condition.isStale && !context.status.assessment.mayDivert
    }

    /// Registers a call that is to fail after three election timeouts without a leader (G9).
    func add(_ call: any ServiceCall) {
        if calls.count >= sweepCount { removeClosed() }
        calls.append(call)
        guard !isCheckScheduled else { return }
        isCheckScheduled = true
        scheduleCheck()
    }

    private func removeClosed() {
        calls.removeAll { !$0.isOpen }
        sweepCount = 2 * calls.count
    }

    private func scheduleCheck() {
        context.environment.after(milliseconds: context.limits.electionTimeoutMilliseconds) {
            [self] in
            for call in takeCallsIfLeaderless() {
                replicaClient.end(call, EtcdError.noLeader.status)
            }
            isCheckScheduled = !calls.isEmpty
            // When the checks stop, reset `leaderlessSince`: nothing would clear it if a leader returned meanwhile.
            if isCheckScheduled { scheduleCheck() } else { leaderlessSince = nil }
        }
    }

    /// Removes and returns all calls if there has been no leader for too long, or the watches without a source.
    private func takeCallsIfLeaderless() -> [any ServiceCall] {
        removeClosed()
        guard context.status.raft.leader == nil else {
            leaderlessSince = nil
            return lacksSource ? takeAllButKeepAlives() : []
        }
        let now = context.environment.now
        let since = leaderlessSince ?? now
        leaderlessSince = since
        guard now.since(since) >= 3 * context.limits.electionTimeoutMilliseconds else { return [] }
        #if SIMULATION
            if ServerBug.leaderlessWatchStays.isPlanted { return [] }
        #endif
        defer { calls = [] }
        return calls
    }

    /// While this member is stalled, ends all watches, which would get no events, and all tracked calls but keepalives.
    ///
    /// A new watch that does not require a leader is accepted, and canceled within an election timeout. Refusing it at
    /// once would make a client with no other endpoint retry in a tight loop.
    func endWatches() {
        guard context.status.appends.isStalled else { return }
        for call in takeAllButKeepAlives() { replicaClient.end(call, EtcdError.noLeader.status) }
        for stream in hub.streams { replicaClient.end(stream.call, EtcdError.stopped.status) }
        let pause = context.limits.electionTimeoutMilliseconds
        context.environment.after(milliseconds: pause) { [self] in endWatches() }
    }

    /// Removes and returns all tracked calls except keepalive streams.
    private func takeAllButKeepAlives() -> [any ServiceCall] {
        let isWatch = { (call: any ServiceCall) in
            if case .keepAlive = call.work { false } else { true }
        }
        defer { calls.removeAll(where: isWatch) }
        return calls.filter { $0.isOpen && isWatch($0) }
    }
}
