// HostedMember.swift: one member, put together: store, replica and checkpoints, and what a turn consists of.
// Belongs here: what comes after what. Never here: threads, clocks and sockets (MemberHost.swift), decisions (Replica,
// CheckpointWork).
// Source: Architecture.md, "Threads".

package import Storage

#if SIMULATION
    internal import Etcd
#endif

/// One member on whatever hosts it: threads and sockets, the simulator, or a test.
package final class HostedMember: @unchecked Sendable {
    // @unchecked Sendable: inbox and checkpoints guard themselves; all else belongs to the replica's thread.
    package let settings: ReplicaSettings
    package let replica: Replica
    package let checkpoints: CheckpointWork
    private let inbox: ReplicaInbox
    /// What a turn took; two buffers take turns with the inbox'.
    private var requests: [ReplicaRequest] = []
    private var notifications: [ReplicaNotification] = []
    private var isStopped = false

    /// Puts a member together on a store that was opened; nothing runs yet.
    ///
    /// - Parameters:
    ///   - directory: the store's.
    ///   - preVote: `--pre-vote`.
    /// - Throws: if the store is another cluster's, or can't be written to.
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
        // Members tell by it whose messages they may take.
        inbox.status.incarnation = store.incarnation
        replica = Replica(
            settings: settings, node: try store.restore(settings, preVote: preVote),
            log: store.log, pages: store.pages,
            space: DiskSpaceMonitor(disk: directory.disk, directory: directory.path),
            status: inbox.status, output: output)
    }

    /// Takes the first turn; what came before waits for it.
    package func start(on host: some MemberHost) {
        replica.start(now: host.now)
        host.send(after: [])
        turn(on: host)
    }

    /// Takes what came, has the replica decide on it, and sends what it says.
    package func turn(on host: some MemberHost) {
        guard !isStopped else { return }
        inbox.take(&requests, &notifications)
        let now = host.now
        replica.beginTurn(now: now)
        for item in notifications { replica.take(item, now: now) }
        replica.enqueue(requests, now: now)
        replica.turn(now: now)
        host.send(after: requests)
        if replica.takeCheckpointRequest(), checkpoints.isAwaited { host.resumeCheckpoints() }
        requests.removeAll(keepingCapacity: true)
        notifications.removeAll(keepingCapacity: true)
        if replica.endTurn(now: host.now) { return host.wake(.afterReading) }
        // The connections have their turn once the window of what is under way is full: then requests gather.
        let needsAnotherTurn = inbox.endTurn(
            coalescing: replica.coalescing, awaitsSaves: replica.awaitsSaves)
        host.wake(needsAnotherTurn ? .soon : .at(replica.nextWake))
    }

    /// Takes no more turns.
    package func stop() { isStopped = true }

    /// Takes news of the log, on its writer's thread.
    package func take(_ notifications: ReplicaNotification, on host: some MemberHost) {
        inbox.add(notifications)
        if case .logFailed = notifications { checkpoints.logFailed() }
        if checkpoints.isAwaited { host.resumeCheckpoints() }
    }
}
