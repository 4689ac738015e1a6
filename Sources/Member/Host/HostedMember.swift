// HostedMember.swift: assembles a member from its store, replica and checkpoints, and runs its turns.
// Belongs here: the order of calls. Never here: threads, clocks and sockets (MemberHost.swift), decisions (Replica,
// CheckpointWork).
// Source: Architecture.md, "Threads".

internal import Etcd
package import Storage

#if SIMULATION
    internal import Etcd
#endif

/// A member that is independent of its host, which may be the real server, the simulator or a test.
package final class HostedMember: @unchecked Sendable {
    // @unchecked Sendable: inbox and checkpoints are thread-safe; all else is confined to the replica's thread.
    package let settings: ReplicaSettings
    package let replica: Replica
    package let checkpoints: CheckpointWork
    private let inbox: ReplicaInbox
    /// The current turn's input; both buffers are swapped with those of the inbox.
    private var requests: [ReplicaRequest] = []
    private var notifications: [ReplicaNotification] = []
    private var isStopped = false
    /// When the current series of back-to-back turns began; the host reads no connection between such turns.
    private var busySince: Tick?

    /// Assembles a member on an opened store without starting it.
    ///
    /// - Throws: if the store belongs to another cluster or is not writable.
    package init(
        _ settings: ReplicaSettings, on store: OpenedStore, in directory: DataDirectory,
        preVote: Bool = true, inbox: ReplicaInbox, checkpoints: CheckpointWork,
        output: any ReplicaOutput
    ) throws(StorageError) {
        var settings = settings
        settings.isUnconfirmedInitialMember = settings.initialMembers.count > 1 && store.isBlank
        #if SIMULATION
            if ServerBug.foundsUnasked.isPlanted { settings.isUnconfirmedInitialMember = false }
        #endif
        self.settings = settings
        self.inbox = inbox
        self.checkpoints = checkpoints
        // Peers compare incarnations to decide whose messages to accept.
        inbox.status.replica.incarnation = store.incarnation
        replica = Replica(
            settings: settings, node: try store.restore(settings, preVote: preVote),
            log: store.log, pages: store.pages,
            space: DiskSpaceMonitor(disk: directory.disk, directory: directory.path),
            status: inbox.status, output: output)
    }

    /// Starts the replica and runs the first turn, which handles any input that arrived earlier.
    package func start(on host: some MemberHost) {
        replica.start(now: host.now)
        host.send(after: [])
        turn(on: host)
    }

    /// Drains the inbox, runs the replica on that input, and sends its output.
    package func turn(on host: some MemberHost) {
        guard !isStopped else { return }
        inbox.take(&requests, &notifications)
        let now = host.now
        let seriesStart = busySince.take() ?? now
        replica.beginTurn(now: now)
        for item in notifications { replica.take(item, now: now) }
        replica.enqueue(requests, now: now)
        replica.turn(now: now)
        host.send(after: requests)
        if replica.resources.takeCheckpointRequest(), checkpoints.needsWakeup {
            host.resumeCheckpoints()
        }
        requests.removeAllForReuse()
        notifications.removeAllForReuse()
        let end = host.now
        if replica.endTurn(now: end) { return host.wake(.afterReading) }
        // While the replica cannot accept more work, new requests need no turn; they accumulate in the inbox.
        let needsAnotherTurn = inbox.endTurn(
            coalescing: replica.coalescing, awaitsSaves: replica.awaitsSaves)
        guard needsAnotherTurn else { return host.wake(.at(replica.nextWake)) }
        // A leader that neither flushes its entries nor reads the responses would step down for lack of a quorum.
        if end.since(seriesStart) >= ReplicaLimits.turnSeriesMillisecondsMax, !replica.isSingleNode
        {
            return host.wake(.afterReading)
        }
        busySince = seriesStart
        host.wake(.soon)
    }

    package func stop() { isStopped = true }

    /// Handles a notification from the log, on the log writer's thread.
    package func take(_ notifications: ReplicaNotification, on host: some MemberHost) {
        inbox.add(notifications)
        if case .logFailed = notifications { checkpoints.logFailed() }
        if checkpoints.needsWakeup { host.resumeCheckpoints() }
    }
}
