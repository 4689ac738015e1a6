// LeaderWatch.swift: calls that want a leader, where there is none, or this member does not keep up with it.
// Belongs here: what is refused then, and which streams end. Never here: whether it keeps up (Replica+Space.swift).
// Source: Rules.md G9. Go's clients go on with another member when a watch ends as Unavailable; only told of no
// leader they give it up.

internal import Etcd
internal import Member

/// The open streams of one event loop whose clients want to know when there is no leader; confined to it.
final class LeaderWatch {
    private let context: LoopContext
    private let replicaClient: ReplicaClient
    private let hub: WatchHub
    private var calls: [any ServiceCall] = []
    private var leaderlessSince: Tick?
    private var isCheckScheduled = false

    init(_ context: LoopContext, _ replicaClient: ReplicaClient, _ hub: WatchHub) {
        (self.context, self.replicaClient, self.hub) = (context, replicaClient, hub)
    }

    func abandon() { calls = [] }

    /// Whether there is a leader, or the last one is gone for less than an election timeout.
    ///
    /// Clients of a leader that died come here in just that moment, and Go's give a watch up for good when they are
    /// told of no leader. etcd's members go on naming the dead one for that long.
    func hasOrExpectsLeader(for method: Method) -> Bool {
        let status = context.status
        // Go's clients want a leader for keep-alives, too, and those are passed on all the same.
        guard !status.isStalled || method == .leaseKeepAlive else { return false }
        return status.leader != 0
            || context.environment.now.since(status.leaderLost)
                < context.limits.electionTimeoutMilliseconds
    }

    /// Ends a call that needs a leader once there has been none for three election timeouts (G9).
    func add(_ call: any ServiceCall) {
        calls.append(call)
        guard !isCheckScheduled else { return }
        isCheckScheduled = true
        scheduleCheck()
    }

    private func scheduleCheck() {
        context.environment.after(milliseconds: context.limits.electionTimeoutMilliseconds) {
            [self] in
            for call in takeLeaderless() { replicaClient.end(call, EtcdError.noLeader.status) }
            isCheckScheduled = !calls.isEmpty
            // Without calls nobody sees the leader come back from now on.
            if isCheckScheduled { scheduleCheck() } else { leaderlessSince = nil }
        }
    }

    /// The streams to end: all, if there was no leader for too long.
    private func takeLeaderless() -> [any ServiceCall] {
        calls.removeAll { !$0.isOpen }
        guard context.status.leader == 0 else {
            leaderlessSince = nil
            return []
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

    /// Ends all watches, now and while this member is stalled: they hear of nothing here.
    ///
    /// Those that come meanwhile go an election timeout later, not at once: a client that knows no other member would
    /// come again without a pause.
    func endWatches() {
        guard context.status.isStalled else { return }
        for call in takeWatches() { replicaClient.end(call, EtcdError.noLeader.status) }
        for stream in hub.streams { replicaClient.end(stream.call, EtcdError.stopped.status) }
        let pause = context.limits.electionTimeoutMilliseconds
        context.environment.after(milliseconds: pause) { [self] in endWatches() }
    }

    /// Takes out all streams but those of keep-alives, to be ended whoever leads.
    private func takeWatches() -> [any ServiceCall] {
        let isWatch = { (call: any ServiceCall) in
            if case .keepAlive = call.work { false } else { true }
        }
        defer { calls.removeAll(where: isWatch) }
        return calls.filter { $0.isOpen && isWatch($0) }
    }
}
