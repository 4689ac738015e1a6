// Replica.swift: the single-threaded loop that connects Raft and Storage.
// Belongs here: the loop's state and inputs. Elsewhere: the extensions Replica+*.swift, here and in ../Failover,
// ../Lease and ../Memory; the type of each stored property has its own file.
// Never here: threads, clocks, sockets (Server/Loops), which supply ticks, requests and messages.
// Source: Architecture.md, "The write path" and what follows it.
//
//   request --> backlog --(window)--> batch: SQLite transaction on the tip --> entry --> Raft --> log
//   saved, commit --> pages published --> events to watches --> responses to callers
//
// A batch is a group of requests executed as one transaction, and the window limits the uncommitted batches.
// Invariants: the published index exceeds neither Raft's commit index nor the tip's index. A response is sent only
// after its batch and all earlier batches are committed. No transaction stays open between two inputs.

internal import Etcd
package import Raft
package import Storage

/// The replica's interface to its host, the server or the simulator; each event loop gets posted messages in order.
package protocol ReplicaOutput: AnyObject {
    func post(_ message: LoopMessage, to loop: Int)
    /// Returns the bytes of events that were posted to a loop and are not yet consumed.
    func eventBytesWaiting(on loop: Int) -> Int
    /// Returns the bytes of responses that were posted to a loop and are not yet consumed.
    func responseBytesWaiting(on loop: Int) -> Int
    /// Sends a Raft message, which may be lost but must not be delayed by other traffic.
    func send(_ message: Message)
    /// Sends Raft messages and flushes posted messages immediately, in the middle of a long turn.
    func sendAtOnce(_ messages: [Message])
    /// How long this turn has taken so far, and how much of that has passed since the last `sendAtOnce`.
    var turnMilliseconds: (total: UInt64, sinceSend: UInt64) { get }
    /// The processor time of the replica's thread.
    var processorMilliseconds: UInt64 { get }
    /// Forwards requests to the leader in order; requests that cannot be sent are reported by `forwardRefused`.
    func forward(_ requests: [ForwardedRequest], to member: MemberID)
    /// Responds to a request that another member forwarded.
    func respond(_ response: ForwardedResponse, to member: MemberID)
    /// Tells an unresponsive member that this one has stepped down, in case it can still receive.
    func announceStepDown(to member: MemberID)
    /// Responds to a member that is about to join.
    func respond(_ outcome: RequestOutcome, toJoiner number: UInt64)
    /// Starts fetching corrupt pages from a member; returns false if a repair is running or was attempted recently.
    func repair(_ corruption: Corruption, from member: MemberID) -> Bool
    /// Starts fetching a snapshot from a member, unless a fetch is already running.
    func fetchSnapshot(from member: MemberID)
    /// Fetches a member's snapshot only if it includes entry `index`; otherwise `snapshotUseless` is reported.
    func fetchSnapshot(from member: MemberID, reaching index: LogIndex)
    /// Reports an event to the operator.
    func report(_ event: ReplicaEvent)
    /// Records an activity for metrics.
    func note(_ activity: ReplicaActivity)
}

extension ReplicaOutput {
    /// Defaults to 0, for hosts whose event loops consume messages immediately.
    func responseBytesWaiting(on loop: Int) -> Int { 0 }

    func note(_ activity: ReplicaActivity) {}
}

/// The kinds of requests that may accumulate without waking the replica, to be processed together later.
package enum CoalescedRequests {
    case nothing
    /// Read index requests, which wait to share one read index while fewer than `until` reads began since startup.
    case reads(until: Int)
    /// Requests that go through the log.
    case writes
    case everything

    /// Returns whether a set of requests may keep waiting without waking the replica.
    ///
    /// - Parameters:
    ///   - isForReadsOnly: whether all of them are read index requests.
    ///   - isForLogOnly: whether all of them go through the log.
    ///   - readsBegun: the number of linearizable reads begun since startup.
    package func delays(isForReadsOnly: Bool, isForLogOnly: Bool, readsBegun: Int) -> Bool {
        switch self {
        case .nothing: false
        case .reads(let wanted): isForReadsOnly && readsBegun < wanted
        case .writes: isForLogOnly
        case .everything: true
        }
    }
}

/// One member's Raft node and store, and the processing of requests between them.
///
/// Confined to the replica loop: one thread, or the simulator.
package final class Replica {
    let settings: ReplicaSettings
    let log: LogStore
    let pages: PageStore
    let status: SharedStatus
    let output: any ReplicaOutput
    /// Called on the leader for each expired lease, once the expiry is committed; nil if there is no observer.
    package var leaseExpired: ((LeaseExpiry) -> Void)?
    /// Called with the number and the outcome of each `StandbyCommand`.
    package var standbyCommandEnded: ((UInt64, RequestOutcome) -> Void)?
    var node: RaftNode

    var role = ReplicaRole.follower(FollowerState())
    /// The writer connection and its executor; nil unless this member leads.
    var tip: Tip? {
        guard case .leader(let leadership) = role else { return nil }
        return leadership.tip
    }
    var nextCacheRelease = Tick(milliseconds: 0)
    #if SIMULATION
        /// The writer connection of the previous leadership, which only `ServerBug.staleCache` keeps.
        var keptWriter: Connection?
    #endif
    /// Requests that wait to be executed in a batch or forwarded to the leader.
    var backlog = RequestQueue()
    /// Queued requests to list all leases or a lease's keys, which can be slow and so are spread over turns.
    var leaseLists = RequestQueue()
    var pipeline = BatchPipeline()
    /// Unfinished log saves, and the messages that wait for them.
    var saves = PendingSaves() {
        didSet { status.oldestSave = saves.oldestRequestedAt }
    }
    /// The followers that a leader asks first to persist an entry, and to confirm a read.
    var writeQuorum = QuorumFirst()
    var readQuorum = QuorumFirst()
    var delayedResponses = DelayedResponses()
    var stallDetector = StallDetector()
    var reads: ReadRequests
    var forwards: ForwardTable
    var publishedMembers: PublishedMembers
    var regression = LogRegression()
    /// Whether this initial member still waits for a quorum to confirm the bootstrap, and so takes no part in Raft.
    private var awaitsBootstrapQuorum: Bool
    var repair = Repair()
    var transfers = LeadershipTransfers()
    /// The replica's own reader of the committed state.
    let store: LoopStore
    /// The state that has been announced to the event loops.
    var publication: Publication
    var background: BackgroundWork
    /// The fatal storage error, if any; once it is set, the replica does no more work.
    private(set) var failure: StorageError?
    package var now = Tick(milliseconds: 0)
    private(set) var ticks: RaftTicker
    var diskSpace: ClusterDiskSpace
    /// Tracks the memory used by page versions.
    let pageMemory: PageMemory
    /// The memory limits and free disk space of the other members.
    var capacity: ClusterCapacity
    /// Set when writes wait for a checkpoint to free memory; cleared by `takeCheckpointRequest`.
    var wantsCheckpoint = false
    /// Tracks whether the wall clock can be trusted to timestamp revisions; kept across terms to notice every jump.
    var revisionClock: RevisionClock
    var quotaMonitor = QuotaMonitor()

    package init(
        settings: ReplicaSettings, node: RaftNode, log: LogStore, pages: PageStore,
        space: DiskSpaceMonitor, status: SharedStatus, output: any ReplicaOutput
    ) {
        diskSpace = ClusterDiskSpace(of: node.id, space)
        self.settings = settings
        revisionClock = RevisionClock(start: settings.readClocks?())
        awaitsBootstrapQuorum = settings.isUnconfirmedInitialMember
        self.node = node
        self.log = log
        self.pages = pages
        pageMemory = PageMemory(of: pages, bytesMax: settings.overlayBytesMax)
        capacity = ClusterCapacity(settings.memory)
        self.status = status
        self.output = output
        publishedMembers = PublishedMembers(
            of: settings.identity.member, publishing: settings.member)
        publication = Publication(loopCount: settings.loopCount)
        ticks = RaftTicker(
            milliseconds: settings.tickMilliseconds, lateMilliseconds: settings.lateMilliseconds)
        reads = ReadRequests(seed: settings.seed)
        forwards = ForwardTable(seed: settings.seed)
        store = LoopStore(pages: pages) { _ in }
        background = BackgroundWork(settings: settings)
        saves.bytesMax = settings.memory.inFlightBytes
        status.capacity = MemberCapacity(settings.memory, freeDiskBytes: nil)
        status.note(last: node.last)
        status.acceptedFormat = settings.executor.acceptedFormat
        status.learnersServe = settings.hasAutomaticMembership
        // Send heartbeats during slow work, on followers too: a leader that does not hear from a quorum steps down.
        pages.whileLoading = { [weak self] in self?.sendHeartbeats() }
        pages.whileBusy = { [weak self] in self?.checkTurnDuration() }
    }

    // MARK: inputs

    /// Starts the replica; a sole voter campaigns immediately.
    package func start(now: Tick) {
        self.now = now
        ticks.start(now: now)
        background.start(now: now)
        // An initial linearizable read: once it may be served, the member is ready to serve clients.
        reads.add(.reader(.replica))
        guarded { () throws(StorageError) in
            try publishRecoveredState()
            if !awaitsBootstrapQuorum { try perform(node.step(.tick)) }
        }
        turn(now: now)
    }

    /// Accepts requests from event loops and other members, and refuses those that exceed the queue's limits.
    ///
    /// - Parameter now: the arrival time, from which a keepalive's TTL counts.
    package func enqueue(_ requests: [ReplicaRequest], now: Tick) {
        self.now = max(self.now, now)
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
        guard !awaitsBootstrapQuorum, isSameIncarnation(message.from, stamp?.incarnation ?? 0)
        else { return }
        if let stamp {
            diskSpace.note(message.from, isFull: stamp.isDiskFull)
            publishedMembers.note(stamp.acceptedFormat, of: message.from)
            keep(stamp.receipts)
            if stamp.capacity != MemberCapacity() {
                capacity.note(stamp.capacity, of: message.from, among: node.membership.members)
            }
        }
        guard admitsAfterRegressionCheck(message, stamp: stamp) else { return }
        // Stop on a conflict with a committed entry. Check only appends: calling `contradiction` copies `RaftNode`.
        if case .append = message.body, let entry = node.contradiction(in: message) {
            return stop(.logDivergence(index: entry.index.rawValue, member: message.from.rawValue))
        }
        if case .append = message.body { return receive(append: message) }
        if case .readIndexRequest = message.body { reads.notePeerRequest(now: now) }
        if case .heartbeat = message.body { fenceIfNeeded(in: message.term) }
        noteQuorumResponse(message)
        guarded { () throws(StorageError) in try perform(node.step(.received(message))) }
    }

    /// Lets this member take part in Raft, now that a quorum of initial members is confirmed.
    package func bootstrapConfirmed() { awaitsBootstrapQuorum = false }

    /// Handles the completion of all log saves up to a ticket.
    package func saved(through ticket: LogTicket) {
        guard let number = saves.finish(through: ticket) else { return }
        while let messages = saves.takeMessages(through: number) {
            for message in messages { output.send(message) }
        }
        guarded { () throws(StorageError) in try perform(node.step(.saved(number))) }
    }

    /// Stops the replica after a failed log write or sync, which is never retried.
    package func logFailed(_ error: StorageError) {
        stop(error)
    }

    /// Notifies Raft that the entries before `first` were removed from the log on disk.
    package func logReleased(before first: LogIndex) {
        guard first > LogIndex(1), first.previous <= node.applied else { return }
        guarded { () throws(StorageError) in
            try perform(node.step(.compacted(through: first.previous)))
        }
    }

    /// Advances time, executes waiting requests, and runs the work that is due.
    package func turn(now: Tick) {
        self.now = now
        guard failure == nil else { return failBacklog() }
        #if SIMULATION
            // This planted bug strikes every few seconds, whenever a turn happens to start on a full second.
            if ServerBug.stopsForNothing.isPlanted, now.milliseconds % 1000 == 0 {
                return stop(.busy(what: "nothing"))
            }
        #endif
        // Record the revision for auto-compaction. Followers do so too, because they may become the leader.
        background.sampleRevision(now: now, revision: publication.revision)
        guarded { () throws(StorageError) in
            releaseOverdue()
            try advanceTicks()
            try loadDeferredEntries()
            try checkDiskSpace()
            try checkLeadership()
            checkForCorruption()
            repairIfDue()
            checkForStall()
            failUndecidedForwards()
            serveLeaseLists()
            if tip == nil {
                forwardBacklog()
            } else if node.transferTarget == nil {
                try runBatches()
            }
            try requestReadIndex()
        }
        if failure == nil { checkInvariants() }
        status.pendingProposals = backlog.callCount + forwards.count + pipeline.callCount
    }

    /// Updates the time before any input is processed.
    ///
    /// Processes overdue ticks until one would fire a timer. That tick could start an election, so it runs in `turn`,
    /// after the waiting messages: one of them may be a heartbeat that shows the leader is alive.
    package func beginTurn(now: Tick) {
        self.now = max(self.now, now)
        guard ticks.isDue(now: now), !isSingleNode, !awaitsBootstrapQuorum else { return }
        node.skip(ticks: ticks.skip(before: node.ticksUntilDue, now: now))
    }

    private func advanceTicks() throws(StorageError) {
        ticks.dropMissedTicks(now: now)
        while ticks.take(now: now) {
            // A single node's ticks have no effect; skipping them lets an idle member sleep.
            if !isSingleNode, !awaitsBootstrapQuorum { try perform(node.step(.tick)) }
        }
    }

    /// Whether this member leads a cluster that has no other voters or learners.
    package var isSingleNode: Bool { status.leadsAsSoleVoter && node.membership.learners.isEmpty }

    // MARK: requests

    /// Handles a request directly, or queues it if it needs a log entry, must be forwarded, or may be slow.
    func accept(_ request: ReplicaRequest) {
        guard failure == nil else { return failOrReturn(request.origin) }
        if case .member(let member, _) = request.origin, request.sent.term != .zero {
            acknowledged(by: member, request.sent)
        }
        switch request.body {
        case .subscribe(let wants): subscribe(request.origin, wants)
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
            deliver(.message([]), to: request.origin)
        // Requests that go through the log.
        default: queue(request)
        }
    }

    /// Queues a request to be executed in a batch or forwarded to the leader.
    func queue(_ request: ReplicaRequest) {
        if tip == nil, case .member = request.origin { return returnToSender(request.origin) }
        if !backlog.admit(request, deadline: requestDeadline) {
            fail(request.origin, .tooManyRequests)
        }
    }

    /// When a request that arrives now times out.
    var requestDeadline: Tick { now.advanced(milliseconds: settings.requestTimeoutMilliseconds) }

    private func subscribe(_ origin: RequestOrigin, _ wants: Bool) {
        guard case .call(let ticket) = origin else { return }
        let loop = Int(ticket.loop)
        publication.setSubscription(by: loop, wants)
        if wants { output.post(.subscribed(revision: publication.revision), to: loop) }
    }

    func fail(_ origin: RequestOrigin, _ error: EtcdError) {
        deliver(.failure(error.status), to: origin)
    }

    /// Sends a response that has waited for its commit.
    ///
    /// - Parameter index: the last entry that the response depends on, which is already published.
    func post(_ response: ProposedBatch.Response, dependingOn index: LogIndex) {
        switch response.content {
        case .outcome(let outcome): deliver(outcome, to: response.origin, dependingOn: index)
        case .renewed(let lease):
            checkResponse(dependingOn: index)
            confirmRenewal(of: lease, to: response.origin)
        }
    }

    /// Sends a request's outcome to its origin; only `.readable` and `.subscribed` take another path.
    ///
    /// - Parameter index: the last entry that the outcome depends on; 0 for none.
    func deliver(
        _ outcome: RequestOutcome, to origin: RequestOrigin, dependingOn index: LogIndex = .zero
    ) {
        checkResponse(dependingOn: index)
        switch origin {
        case .call(let ticket):
            pipeline.noteResponded(to: ticket)
            switch droppingIfOverBudget(outcome, on: Int(ticket.loop)) {
            case .message(let bytes): output.post(.response(ticket, bytes), to: Int(ticket.loop))
            case .failure(let status): output.post(.failure(ticket, status), to: Int(ticket.loop))
            case .notTaken: break
            }
        case .member(let member, let sequence):
            output.respond(
                ForwardedResponse(
                    sequence: sequence, index: status.applied, content: outcome, sent: senderState),
                to: member)
        case .joiner(let number): output.respond(outcome, toJoiner: number)
        case .sourceFollower(let number): standbyCommandEnded?(number, outcome)
        case .replica: publishedMembers.endPublishing()
        case .nobody: break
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
        status.noteFailure(of: node.id, now: now)
        output.report(.stopped(error))
        for response in pipeline.takeResponses() {
            // The outcome is unknown: only this member stops, and the other members may still commit the batch.
            fail(response.origin, response.origin.isCall ? .stopped : .timeoutLeaderFailure)
        }
        for origin in forwards.removeAll() { fail(origin, .stopped) }
        while let request = role.leadership?.takePostponed() { failOrReturn(request.origin) }
        // These are reads, keepalives and other lease queries, which are safe to retry.
        for waiter in reads.removeAll() { failOrReturn(waiter.origin) }
        for waiter in background.stopLeading() { failOrReturn(waiter.origin) }
        failBacklog()
    }

    private func failBacklog() {
        for request in backlog.takeAll() + leaseLists.takeAll() { failOrReturn(request.origin) }
    }
}
