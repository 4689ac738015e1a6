// Replica.swift: Raft and Storage in the one loop that decides.
// Belongs here: the loop's state and its inputs. Elsewhere: +Batch (requests into an entry), +Effects (what Raft
// asks for), +Apply (committed entries), +Forward (requests for the leader), +Reads, +Membership, +Lease, +Handover,
// +Room, +Damage, +Regression, +Wake, +Invariants, and ../Failover; each value that it keeps has a file of its own.
// Never here: threads, clocks, sockets (Server/Loops), which hand in ticks, requests and messages.
// Source: Architecture.md, "The write path" and what follows it.
//
//   request --> backlog --(window)--> batch: SQLite transaction on the tip --> entry --> Raft --> log
//   saved, commit --> pages published --> events to watches --> answers to callers
//
// Invariants: published <= committed <= tip; answers leave only after the commit of the batch they belong to, and
// after every batch before it; nothing runs in a transaction between two inputs.

internal import Etcd
package import Raft
package import Storage

/// Where the replica's messages go; posted messages reach each loop in order.
package protocol ReplicaOutput: AnyObject {
    /// Hands a message to an event loop.
    func post(_ message: LoopMessage, to loop: Int)
    /// Bytes of events handed to a loop and not yet taken.
    func eventBytesWaiting(on loop: Int) -> Int
    /// Bytes of responses handed to a loop and not yet taken.
    func responseBytesWaiting(on loop: Int) -> Int
    /// Sends a message of the consensus core; it may be lost, and may not be delayed by other traffic.
    func send(_ message: Message)
    /// Sends such messages, and hands over what was posted, before the turn ends, which takes long.
    func sendAtOnce(_ messages: [Message])
    /// How long this turn has taken so far, and how much of that has passed since the last `sendAtOnce`.
    var turnMilliseconds: (total: UInt64, sinceSend: UInt64) { get }
    /// The processor time of the replica's thread.
    var processorMilliseconds: UInt64 { get }
    /// Passes requests on to the leader, in order; what can't be sent comes back by `forwardRefused`.
    func forward(_ requests: [ForwardedRequest], to member: UInt64)
    /// Answers what another member forwarded.
    func respond(_ respond: ForwardedResponse, to member: UInt64)
    /// Breaks the connections with a member once all is sent, so that it learns of it though nothing of it comes.
    func disconnect(_ member: UInt64)
    /// Answers a member that is about to join.
    func respond(_ outcome: RequestOutcome, toJoiner number: UInt64)
    /// Begins to fetch what is damaged from a member; false if that is under way, or was tried a moment ago.
    func repair(_ corruption: Corruption, from member: UInt64) -> Bool
    /// Begins to fetch a snapshot from a member, unless one is being fetched.
    func fetchSnapshot(from member: UInt64)
    /// The same, if that snapshot has an entry; otherwise `snapshotUseless` follows.
    func fetchSnapshot(from member: UInt64, reaching index: UInt64)
    /// Says something an operator should read.
    func report(_ event: ReplicaEvent)
    /// Says what it does, for whoever measures it.
    func note(_ activity: ReplicaActivity)
}

extension ReplicaOutput {
    /// Where a loop takes its messages at once, none wait.
    func responseBytesWaiting(on loop: Int) -> Int { 0 }

    /// Nobody measures.
    func note(_ activity: ReplicaActivity) {}
}

/// Requests that need not wake the replica.
package enum CoalescedRequests {
    case nothing
    /// Questions for a read index, until so many reads have begun since the start: one question is under way, or they
    /// are about to share the next.
    case reads(until: Int)
    /// What goes through the log.
    case writes
    case everything

    /// - Parameters:
    ///   - isForReadsOnly: whether such questions are all that waits.
    ///   - isForLogOnly: whether all that waits goes through the log.
    ///   - readsBegun: linearizable reads that clients have begun since the start.
    package func holds(isForReadsOnly: Bool, isForLogOnly: Bool, readsBegun: Int) -> Bool {
        switch self {
        case .nothing: false
        case .reads(let wanted): isForReadsOnly && readsBegun < wanted
        case .writes: isForLogOnly
        case .everything: true
        }
    }
}

/// One member: its part in the agreement, its store, and the requests between them.
///
/// Confined to the replica loop: one thread, or the simulator.
package final class Replica {
    let settings: ReplicaSettings
    let log: LogStore
    let pages: PageStore
    let status: SharedStatus
    let output: any ReplicaOutput
    /// Told, by the member that led, of each lease whose time was over, once that is committed; nil if nobody asks.
    package var leaseExpired: ((LeaseExpiry) -> Void)?
    var node: RaftNode

    /// Whether this member leads or follows, and what it needs for that alone.
    var role = ReplicaRole.follower(FollowerState())
    /// The writer and what runs on it; only while this member leads.
    var tip: Tip? {
        guard case .leader(let leadership) = role else { return nil }
        return leadership.tip
    }
    /// When the writer's cache is emptied next.
    var nextCacheRelease = Tick(milliseconds: 0)
    #if SIMULATION
        /// The writer's connection from the leadership before, where `ServerBug.staleCache` keeps it.
        var keptWriter: Connection?
    #endif
    /// Requests that wait for a place in a batch, or for the way to the leader.
    var backlog = RequestQueue()
    /// Lists of leases, and of their keys, that this leader has yet to serve.
    var leaseLists = RequestQueue()
    /// Batches that wait for their commit, and the answers that leave with it.
    var inFlight = BatchesInFlight()
    /// The first committed entry of a batch whose last part is not committed yet.
    var firstHeldPart: LogIndex?
    /// Saves that the log was asked for, and the messages that wait for them.
    var saves = PendingSaves() {
        didSet { status.oldestSave = saves.oldestRequestedAt }
    }
    /// Since when this member has not got on, if anything keeps it.
    var stallDetector = StallDetector()
    var reads: ReadRequests
    var forwards: ForwardTable
    /// Requests of this member's own clients that it has begun as a leader and not answered; never iterated.
    var begunCalls: [CallTicket: ReplicaRequest] = [:]
    var publishedMembers: PublishedMembers
    /// Logs that went backwards.
    var regression = LogRegression()
    /// Takes no part in elections, nor in anything that others send.
    private var awaitsBootstrapQuorum: Bool
    /// What of the database is damaged, and how far its repair is.
    var repair = Repair()
    var transfers = LeadershipTransfers()
    /// The committed state, for what this member reads itself.
    let store: LoopStore
    /// What the event loops know of the store.
    var publication: Publication
    var background: BackgroundWork
    /// Set when the store can't go on; nothing is done any more.
    private(set) var failure: StorageError?
    package var now = Tick(milliseconds: 0)
    /// Those of the core.
    private(set) var ticks: RaftTicker
    var diskSpace: ClusterDiskSpace
    /// What versions of pages take of the memory.
    let pageMemory: PageMemory
    /// The memory limits and free disk space of the other members.
    var capacity: ClusterCapacity
    /// Whether writes have waited for page memory since the host last asked.
    var wantsCheckpoint = false
    /// How many milliseconds into its turn the open batch becomes overdue.
    var batchDeadline: UInt64 = 0
    /// The pages for which a batch was executed again since the last one that succeeded.
    var repeatedPages: [UInt32] = []
    /// Outlives every term, because it compares the wall clock with the process's monotonic clock.
    var revisionClock: RevisionClock
    /// Tells when the quota comes near.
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
        publishedMembers = PublishedMembers(of: settings.identity.memberID, publishing: settings.member)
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
        // Followers too: an entry may change thousands of pages, and its leader needs a quorum that it hears from.
        pages.whileLoading = { [weak self] in self?.sendHeartbeats() }
        pages.whileBusy = { [weak self] in self?.checkTurnDuration() }
    }

    // MARK: inputs

    /// Begins: a sole voter campaigns at once.
    package func start(now: Tick) {
        self.now = now
        ticks.start(now: now)
        background.start(now: now)
        // The first read of all: once it may be served, so may everybody's.
        reads.add(.reader(.replica))
        guarded { () throws(StorageError) in
            try noteRestored()
            if !awaitsBootstrapQuorum { try perform(node.step(.tick)) }
        }
        turn(now: now)
    }

    /// Takes requests from event loops and from other members; those that are too many are refused.
    ///
    /// - Parameter now: the time they came; a keep-alive counts from then on.
    package func enqueue(_ requests: [ReplicaRequest], now: Tick) {
        self.now = max(self.now, now)
        let isQueuedWhole =
            failure == nil && tip != nil && backlog.isEmpty
            && requests.count <= ReplicaLimits.queuedRequestsMax
            && requests.allSatisfy { $0.body.kind.isLogged }
        if isQueuedWhole {
            for request in requests where request.sent.round > 0 {
                if case .member(let member, _) = request.origin {
                    acknowledged(by: member, request.sent)
                }
            }
            backlog.fill(with: requests)
        } else {
            for request in requests { accept(request) }
        }
    }

    /// A message of another member's core came.
    ///
    /// - Parameter stamp: what came with it; nil if nothing did.
    package func received(_ message: Message, stamp: SenderStamp? = nil) {
        guard !awaitsBootstrapQuorum, isSameIncarnation(message.from, stamp?.incarnation ?? 0) else { return }
        if let stamp {
            diskSpace.note(message.from, isFull: stamp.isDiskFull)
            publishedMembers.note(stamp.acceptedFormat, of: message.from.rawValue)
            keep(stamp.receipts)
            if stamp.capacity != MemberCapacity() {
                capacity.note(stamp.capacity, of: message.from, among: node.membership.members)
            }
        }
        guard checkRegression(message, stamp: stamp) else { return }
        // Nothing else brings entries, and to ask the core that takes a copy of it.
        if case .append = message.body, let entry = node.contradiction(in: message) {
            return stop(.logDivergence(index: entry.index.rawValue, member: message.from.rawValue))
        }
        if case .append = message.body { return receive(append: message) }
        if case .readIndexRequest = message.body { reads.notePeerRequest(now: now) }
        if case .heartbeat = message.body { fenceIfNeeded(in: message.term) }
        guarded { () throws(StorageError) in try perform(node.step(.received(message))) }
    }

    /// A quorum of initial members is known: this one may take part.
    package func bootstrapConfirmed() { awaitsBootstrapQuorum = false }

    /// The log has saved everything up to a ticket.
    package func saved(through ticket: LogTicket) {
        guard let number = saves.finish(through: ticket) else { return }
        while let messages = saves.takeMessages(through: number) {
            for message in messages { output.send(message) }
        }
        guarded { () throws(StorageError) in try perform(node.step(.saved(number))) }
    }

    /// The log can't save any more: a write or a sync failed, and is never retried.
    package func logFailed(_ error: StorageError) {
        stop(error)
    }

    /// The log on disk begins later than before.
    package func logReleased(before first: UInt64) {
        guard first > 1, LogIndex(first - 1) <= node.applied else { return }
        guarded { () throws(StorageError) in
            try perform(node.step(.compacted(through: LogIndex(first - 1))))
        }
    }

    /// Passes time on, carries out what waits, and does what is due.
    package func turn(now: Tick) {
        self.now = now
        guard failure == nil else { return failBacklog() }
        #if SIMULATION
            // There is a turn in this very millisecond every few seconds.
            if ServerBug.stopsForNothing.isPlanted, now.milliseconds % 1000 == 0 {
                return stop(.busy(what: "nothing"))
            }
        #endif
        // Followers too, whenever something wakes them: the next leader needs what they have seen.
        background.sampleRevision(now: now, revision: publication.revision)
        guarded { () throws(StorageError) in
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
        status.pendingProposals = backlog.callCount + forwards.count + inFlight.callCount
    }

    /// Notes the time before anything that came is dealt with.
    ///
    /// Ticks that only count are made up for here. One that would have an effect comes after the messages that
    /// are waiting (`turn`): a heartbeat that is here already means that the leader lives.
    package func beginTurn(now: Tick) {
        self.now = max(self.now, now)
        guard ticks.areDue(now: now), !isSingleNode, !awaitsBootstrapQuorum else { return }
        node.skip(ticks: ticks.skip(before: node.ticksUntilDue, now: now))
    }

    private func advanceTicks() throws(StorageError) {
        ticks.dropMissedTicks(now: now)
        while ticks.take(now: now) {
            // A sole leader's ticks decide nothing; skipping them keeps an idle member asleep.
            if !isSingleNode, !awaitsBootstrapQuorum { try perform(node.step(.tick)) }
        }
    }

    /// Whether there is nobody to talk to.
    package var isSingleNode: Bool { status.readsLocally && node.membership.learners.isEmpty }

    // MARK: requests

    /// Answers a request that needs no log entry, and lets others wait.
    func accept(_ request: ReplicaRequest) {
        guard failure == nil else { return reject(request.origin) }
        if case .member(let member, _) = request.origin, request.sent.term > 0 {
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
        // All that goes through the log.
        default: queue(request)
        }
    }

    /// Lets a request wait for a batch, or for the way to the leader.
    func queue(_ request: ReplicaRequest) {
        if tip == nil, case .member = request.origin { return refuse(request.origin) }
        if !backlog.admit(request, deadline: requestDeadline) {
            fail(request.origin, .tooManyRequests)
        }
    }

    /// When a request that arrives now times out.
    var requestDeadline: Tick { now.advanced(milliseconds: settings.requestTimeoutMilliseconds) }

    private func subscribe(_ origin: RequestOrigin, _ wants: Bool) {
        guard case .call(let ticket) = origin else { return }
        let loop = Int(ticket.loop)
        publication.watch(by: loop, wants)
        if wants { output.post(.subscribed(revision: publication.revision), to: loop) }
    }

    /// Tells whoever waits how a request ended.
    func fail(_ origin: RequestOrigin, _ error: EtcdError) {
        deliver(.failure(error.status), to: origin)
    }

    /// Hands an answer out.
    ///
    /// - Parameter index: the last entry that it rests on, which is published.
    func post(_ response: ProposedBatch.Response, dependingOn index: UInt64) {
        switch response.content {
        case .outcome(let outcome): deliver(outcome, to: response.origin, dependingOn: index)
        case .renewed(let lease):
            checkResponse(dependingOn: index)
            confirmRenewal(of: lease, to: response.origin)
        }
    }

    /// Hands over what became of a request: there is no other way out.
    ///
    /// - Parameter index: the last entry that it rests on; 0 if it rests on none.
    func deliver(_ outcome: RequestOutcome, to origin: RequestOrigin, dependingOn index: UInt64 = 0) {
        checkResponse(dependingOn: index)
        switch origin {
        case .call(let ticket):
            if !begunCalls.isEmpty { begunCalls[ticket] = nil }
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
        case .replica: publishedMembers.endPublishing()
        case .nobody: break
        }
    }

    // MARK: errors that end the store

    /// Runs a piece of the loop; an error that gets out of it ends the store.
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
        status.noteFailure(of: settings.identity.memberID, now: now)
        output.report(.stopped(error))
        for response in inFlight.takeResponses() {
            // The others may commit it all the same, and only this member stops.
            fail(response.origin, response.origin.isCall ? .stopped : .timeoutLeaderFailure)
        }
        for origin in forwards.removeAll() { fail(origin, .stopped) }
        while let request = role.leadership?.takePostponed() { reject(request.origin) }
        // Questions, which may be asked twice.
        for waiter in reads.removeAll() { reject(waiter.origin) }
        for waiter in background.stopLeading() { reject(waiter.origin) }
        failBacklog()
    }

    private func failBacklog() {
        for request in backlog.takeAll() + leaseLists.takeAll() { reject(request.origin) }
    }
}
