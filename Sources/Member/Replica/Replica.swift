// Replica.swift: the single-threaded loop that connects Raft and Storage.
// Belongs here: the loop's state and inputs. Elsewhere: the extensions Replica+*.swift, here and in the folders
// of features; the type of each stored property has its own file.
// Never here: threads, clocks, sockets (Server/Loops), which supply ticks, requests and messages.
// Source: Architecture.md, "The write path" and what follows it.
//
//   request --> backlog --(window)--> batch: SQLite transaction on the tip --> entry --> Raft --> log
//   saved, commit --> pages published --> events to watches --> responses to callers
//
// A batch is a group of requests executed as one transaction, and the window limits the uncommitted batches.
// Invariants: the published index exceeds neither Raft's commit index nor the tip's index. A response is sent only
// after its batch and all earlier batches are committed. No transaction stays open between two inputs.

package import Etcd
package import Raft
package import Storage
internal import Synchronization

/// One member's Raft node and store, and the processing of requests between them.
///
/// The replica orders the steps of a turn, steps Raft, and moves requests through its queues. All other state belongs
/// to a `ReplicaPart`, and changes only through that part's methods.
///
/// Confined to the replica loop: one thread, or the simulator.
package final class Replica: ReplicaPart {
    let context: ReplicaContext

    // The parts. Each can call only parts that are listed before it.
    let saver: LogSaver
    let integrity: CorruptionMonitor
    let regression: RegressionMonitor
    let resources: ResourceMonitor
    let admission: AppendAdmission
    let monitor: HealthMonitor
    let writer: TipWriter
    let publisher: Publisher
    let members: MemberTracker
    let votes: VoteManager
    let responder: Responder
    let forwarder: Forwarder
    let sender: QuorumSender
    let transfer: TransferCoordinator
    let raft: RaftDriver

    // The work in progress, which the replica's extensions share.
    /// Nil on a follower.
    var leadership: Leadership?
    /// Requests that wait to be executed in a batch or forwarded to the leader.
    var backlog = RequestQueue()
    /// Queued requests to list all leases or a lease's keys, which can be slow and so are spread over turns.
    var leaseLists = RequestQueue()
    var pipeline = BatchPipeline()
    var reads: ReadRequests
    var background: BackgroundWork

    /// The fatal storage error, if any; once it is set, the replica does no more work.
    private(set) var failure: StorageError?
    private var nextCacheRelease = Tick(milliseconds: 0)

    /// Called on the leader for each expired lease, once the expiry is committed; nil if there is no observer.
    package var leaseExpired: ((LeaseExpiry) -> Void)?
    /// Called with the number and the outcome of each `StandbyCommand`.
    package var standbyCommandEnded: ((UInt64, RequestOutcome) -> Void)? {
        get { responder.standbyCommandEnded }
        set { responder.standbyCommandEnded = newValue }
    }

    /// The writer connection and its executor; nil unless this member leads.
    var tip: Tip? { leadership?.tip }
    /// Whether this member leads and has opened its tip, so that it can execute requests.
    package var isLeading: Bool { tip != nil }

    package init(
        settings: ReplicaSettings, node: RaftNode, log: LogStore, pages: PageStore,
        space: DiskSpaceMonitor, status: SharedStatus, output: any ReplicaOutput
    ) {
        context = ReplicaContext(
            settings: settings, node: node, log: log, pages: pages, status: status, output: output)
        saver = LogSaver(context)
        integrity = CorruptionMonitor(context)
        regression = RegressionMonitor(context)
        resources = ResourceMonitor(context, space: space)
        admission = AppendAdmission(
            context, saver: saver, resources: resources, integrity: integrity)
        monitor = HealthMonitor(context, saver: saver, resources: resources, admission: admission)
        writer = TipWriter(context, resources: resources)
        publisher = Publisher(context, integrity: integrity)
        members = MemberTracker(context, integrity: integrity, saver: saver)
        votes = VoteManager(context, members: members, monitor: monitor)
        responder = Responder(context, members: members)
        forwarder = Forwarder(context, responder: responder, resources: resources)
        sender = QuorumSender(context, responder: responder, forwarder: forwarder)
        transfer = TransferCoordinator(
            context, responder: responder, resources: resources, members: members, saver: saver,
            monitor: monitor)
        raft = RaftDriver(context)
        reads = ReadRequests(seed: settings.seed)
        background = BackgroundWork(settings: settings)
        status.resources.capacity = MemberCapacity(settings.memory, freeDiskBytes: nil)
        status.raft.note(last: node.last)
        status.replica.acceptedFormat = settings.executor.acceptedFormat
        status.raft.learnersServe = settings.hasAutomaticMembership || settings.voting != .fixed
        // Send heartbeats during slow work, on followers too: a leader that does not hear from a quorum steps down.
        pages.whileLoading = { [weak self] in self?.sendHeartbeats() }
        pages.whileBusy = { [weak self] in self?.checkTurnDuration() }
    }

    // MARK: inputs

    /// Starts the replica; a sole voter campaigns immediately.
    package func start(now: Tick) {
        raft.start(now: now)
        background.start(now: now)
        // An initial linearizable read: once it may be served, the member is ready to serve clients.
        reads.add(.reader(.replica))
        guarded { () throws(StorageError) in
            try publishRecoveredState()
            if !raft.awaitsBootstrapQuorum { try step(.tick) }
        }
        turn(now: now)
    }

    /// Accepts requests from event loops and other members, and refuses those that exceed the queue's limits.
    ///
    /// - Parameter now: the arrival time, from which a keepalive's TTL counts.
    package func enqueue(_ requests: [ReplicaRequest], now: Tick) {
        raft.setTime(max(self.now, now))
        let canQueueAll =
            failure == nil && tip != nil && backlog.isEmpty
            && requests.count <= ReplicaLimits.queuedRequestsMax
            && requests.allSatisfy { $0.body.kind.isLogged }
        if canQueueAll {
            for request in requests where request.sent.round != .zero {
                if case .member(let member, _) = request.origin {
                    acknowledged(by: member, request.sent)
                }
            }
            backlog.fill(with: requests)
        } else {
            for request in requests { accept(request) }
        }
    }

    /// Handles a Raft message from another member.
    ///
    /// - Parameter stamp: the sender's metadata that came with the message, if any.
    package func received(_ message: Message, stamp: SenderStamp? = nil) {
        guard !raft.awaitsBootstrapQuorum,
            members.isSameIncarnation(message.from, stamp?.incarnation ?? 0)
        else { return }
        monitor.note(message, stamp: stamp)
        if let stamp {
            resources.note(stamp, of: message.from)
            members.note(stamp.acceptedFormat, of: message.from)
            forwarder.keep(stamp.receipts)
            transfer.note(message, stamp: stamp)
        }
        guard regression.admits(message, stamp: stamp, termStart: leadership?.termStart) else {
            return
        }
        // Stop on a conflict with a committed entry.
        if case .append = message.body, let entry = raft.contradiction(in: message) {
            return stop(.logDivergence(index: entry.index.rawValue, member: message.from.rawValue))
        }
        if case .append = message.body { return receive(append: message) }
        if case .readIndexRequest = message.body { reads.notePeerRequest(now: now) }
        if case .heartbeat = message.body, let fence = forwarder.beginFence(in: message.term) {
            backlog.append(fence)
        }
        sender.noteQuorumResponse(message)
        stepOrStop(.received(message))
    }

    /// Accepts as many of a leader's entries as memory and disk space allow; the leader resends the rest.
    ///
    /// A few bytes of an entry can change a whole page, so a small message can need much memory. The entries are
    /// therefore accepted in slices, and those that are committed are applied before the next slice is considered.
    private func receive(append message: Message) {
        guard case .append(var previous, let entries, let commit) = message.body else { return }
        let sliceBytes = settings.memory.batchBytes
        var rest = entries[...]
        repeat {
            var pageBytes = 0
            let slice = rest.prefix { entry in
                defer { pageBytes += entry.pageBytes }
                return pageBytes < sliceBytes
            }
            let part = slice.count == entries.count ? entries : Array(slice)
            let body = Message.Body.append(previous: previous, entries: part, commit: commit)
            guard !admission.defersOversized(part, after: previous, commit: commit, in: message),
                admission.hasCapacity(for: body)
            else { return }
            let sliced = Message(from: message.from, to: message.to, term: message.term, body: body)
            stepOrStop(.received(sliced))
            rest = rest.dropFirst(slice.count)
            previous = slice.last?.id ?? previous
        } while !rest.isEmpty && previous.index <= node.last.index
    }

    /// Lets this member take part in Raft, now that a quorum of initial members is confirmed.
    package func bootstrapConfirmed() { raft.confirmBootstrap() }

    /// Handles the completion of all log saves up to a ticket.
    package func saved(through ticket: LogTicket) {
        guard let number = saver.finish(through: ticket) else { return }
        stepOrStop(.saved(number))
    }

    /// Stops the replica after a failed log write or sync, which is never retried.
    package func logFailed(_ error: StorageError) {
        stop(error)
    }

    /// Notifies Raft that the entries before `first` were removed from the log on disk.
    package func logReleased(before first: LogIndex) {
        guard first > LogIndex(1), first.previous <= node.applied else { return }
        stepOrStop(.compacted(through: first.previous))
    }

    /// Advances time, executes waiting requests, and runs the work that is due.
    package func turn(now: Tick) {
        raft.setTime(now)
        guard failure == nil else { return failBacklog() }
        #if SIMULATION
            // This planted bug strikes every few seconds, whenever a turn happens to start on a full second.
            if ServerBug.stopsForNothing.isPlanted, now.milliseconds % 1000 == 0 {
                return stop(.busy(what: "nothing"))
            }
        #endif
        // Record the revision for auto-compaction. Followers do so too, because they may become the leader.
        let retention =
            if let tip { tip.executor.settings.autoCompaction } else {
                status.settings.autoCompaction
            }
        background.sampleRevision(
            now: now, revision: publisher.revision, mode: retention ?? settings.autoCompaction)
        guarded { () throws(StorageError) in
            sender.releaseOverdue()
            saver.startOverdueSaves()
            try saver.saveCommitIfIdle()
            try raft.runTicks(perform)
            try loadDeferredEntries()
            if try resources.checkDiskSpace(leadingSince: leadership?.since) {
                background.diskChanged(isFull: resources.diskSpace.isFull)
            }
            resources.checkReaders()
            try checkLeadership()
            integrity.checkForCorruption()
            repairIfDue()
            admission.checkForStall(isLeading: isLeading)
            monitor.check()
            forwarder.failUndecided()
            serveLeaseLists()
            if tip == nil {
                forwarder.forward(&backlog)
            } else if node.transferTarget == nil {
                try runBatches()
            }
            try requestReadIndex()
        }
        if failure == nil { checkInvariants() }
        status.replica.pendingProposals =
            backlog.callCount + forwarder.table.count + pipeline.callCount
    }

    /// Updates the time before any input is processed.
    ///
    /// Processes overdue ticks until one would fire a timer. That tick could start an election, so it runs in `turn`,
    /// after the waiting messages: one of them may be a heartbeat that shows the leader is alive.
    package func beginTurn(now: Tick) {
        raft.setTime(max(self.now, now))
        raft.skipIdleTicks(until: now)
    }

    /// Ends a turn; returns true if it took so long that peer messages must be read before the next turn.
    ///
    /// - Parameter now: the current time; `self.now` still holds the time at which the turn began.
    package func endTurn(now: Tick) -> Bool {
        let began = self.now
        let length = now.since(began)
        background.ended(turn: began, at: now)
        tip?.executor.turnEnded(after: length)
        releaseCacheIfDue(now: now)
        guard length >= ReplicaLimits.longTurnMilliseconds else { return false }
        tip?.executor.leases.compensateForStall(from: began, to: now)
        saver.compensateForStall(from: began, to: now)
        return true
    }

    /// Periodically empties the writer's SQLite cache, and drops the expired receipts of forwarded requests.
    ///
    /// This frees memory on an idle member. A busy leader refills the cache from the page store in a few milliseconds.
    private func releaseCacheIfDue(now: Tick) {
        guard now >= nextCacheRelease else { return }
        nextCacheRelease = now.advanced(milliseconds: ReplicaLimits.cacheReleaseMilliseconds)
        tip?.connection.releaseCache()
        status.receipts.withLock { $0.removeExpired(now: now) }
    }

    /// Whether this member leads a cluster that has no other voters or learners.
    package var isSingleNode: Bool { leadsAlone }

    // MARK: requests

    /// Handles a request directly, or queues it if it needs a log entry, must be forwarded, or may be slow.
    func accept(_ request: ReplicaRequest) {
        guard failure == nil else { return responder.failOrReturn(request.origin) }
        if case .member(let member, _) = request.origin, request.sent.term != .zero {
            acknowledged(by: member, request.sent)
        }
        switch request.body {
        case .subscribe(let wants): publisher.subscribe(request.origin, wants)
        case .readIndex: reads.add(.reader(request.origin))
        case .moveLeader(let target): transferLeadership(to: target, for: request.origin)
        case .defragment: background.defragment(now: now)
        case .leaseKeepAlive, .leaseTimeToLive, .leaseLeases:
            guard let tip else { return queue(request) }
            if request.body.kind.concernsKeys { return queueLeaseList(request) }
            respondToLeaseQuery(request, on: tip.executor)
        case .loginUsed(let login):
            guard let tip else { return queue(request) }
            tip.executor.logins.renew(login.digest.array, now: now)
            responder.deliver(.message([]), to: request.origin)
        // Requests that go through the log.
        default: queue(request)
        }
    }

    /// Queues a request to be executed in a batch or forwarded to the leader.
    func queue(_ request: ReplicaRequest) {
        if tip == nil, case .member = request.origin {
            return responder.returnToSender(request.origin)
        }
        if !backlog.admit(request, deadline: requestDeadline) {
            responder.fail(request.origin, .tooManyRequests)
        }
    }

    /// Sends a response that has waited for its commit.
    ///
    /// - Parameter index: the last entry that the response depends on, which is already published.
    func post(_ response: ProposedBatch.Response, dependingOn index: LogIndex) {
        switch response.content {
        case .outcome(let outcome):
            responder.deliver(outcome, to: response.origin, dependingOn: index)
        case .renewed(let lease):
            responder.checkResponse(dependingOn: index)
            confirmRenewal(of: lease, to: response.origin)
        }
    }

    // MARK: fatal storage errors

    /// Runs `body` unless the replica has stopped, and stops the replica if `body` throws.
    func guarded(_ body: () throws(StorageError) -> Void) {
        guard failure == nil else { return }
        do throws(StorageError) {
            try body()
        } catch {
            stop(error)
        }
    }

    private func stop(_ error: StorageError) {
        guard failure == nil else { return }
        failure = error
        status.raft.noteFailure(of: node.id, now: now)
        output.report(.stopped(error))
        for response in pipeline.takeResponses() {
            // The outcome is unknown: only this member stops, and the other members may still commit the batch.
            responder.fail(
                response.origin, response.origin.isCall ? .stopped : .timeoutLeaderFailure)
        }
        forwarder.failAll()
        while let request = leadership?.takePostponed() { responder.failOrReturn(request.origin) }
        // These are reads, keepalives and other lease queries, which are safe to retry.
        for waiter in reads.removeAll() { responder.failOrReturn(waiter.origin) }
        for waiter in background.stopLeading() { responder.failOrReturn(waiter.origin) }
        failBacklog()
    }

    private func failBacklog() {
        for request in backlog.takeAll() + leaseLists.takeAll() {
            responder.failOrReturn(request.origin)
        }
    }
}
