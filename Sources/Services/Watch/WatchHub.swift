// WatchHub.swift: all watches of one event loop: live ones, and those that catch up.
// Belongs here: who gets which event when. Never here: bytes on the wire (WatchHub+Send.swift), reading history
// (WatchHub+CatchUp.swift). Source: Rules.md W1-W23.
//
//   create --> behind --(reached `delivered`)--> live --(stream congested, or events skipped)--> behind
//                 \------------------(compacted, canceled, stream gone)------------------/
//
// Invariants: `delivered` is the last revision whose events this loop has been handed; a live watch has been
// sent every event up to it; a watch behind has been sent every event before its `nextRevision`.

package import Calls
internal import Etcd
package import Member
internal import Storage

/// The watches of one event loop; confined to it.
package final class WatchHub {
    let identity: Identity
    let status: SharedStatus
    let store: LoopStore
    let environment: any LoopEnvironment
    let loop: Int32
    let memory: MemoryAccount
    /// A response above this is split for watches that asked for it (W12).
    let fragmentBytesMax: Int
    /// How often idle watches that asked for it hear of the revision (W14), in milliseconds.
    let progressMilliseconds: UInt64
    /// What all watches together may take.
    var limits = WatchLoopLimits()

    var index = WatchIndex()
    /// Watches that are not live; who has waited longest for a step comes first.
    var behind: [Watcher] = []
    /// A step of catching up in which some of them have events that they were not sent yet.
    var undeliveredStep: CatchUpStep?
    /// A step that is within a large revision, which takes it several turns; no other one begins before it ends.
    var pausedStep: CatchUpStep?
    /// For how many of them the next step of catching up reads at most.
    var watchesPerStep = WatchLimits.catchUpWatchesMin
    /// Changes that may be read for the first of them although another is further behind.
    var outOfTurnBudget = 0
    /// Changes read from the history for all of them, since the start.
    var changesRead = 0
    /// Whether those whose events could not be read will be tried again.
    var isRetryScheduled = false
    /// How often all that are behind were looked through for those that had ended, since the start.
    private(set) var sweepCount = 0
    /// Bytes of events sent since this loop last looked at its connections, small responses counted as more, and of
    /// those before no more than `turnBytesMin`.
    var turnBytes = 0
    /// Bytes that clients had not taken when that was last looked at, and those of events sent since.
    var unreadBytes = 0
    /// Whether the last step of catching up left events unsent for lack of memory.
    var isWaitingForMemory = false
    /// How many of `behind` operators were told of.
    private var reportedSlowWatchers = 0
    /// The last revision handed to this loop; nil until the replica has confirmed the subscription.
    private(set) var delivered: Int64?
    private var isSubscribed = false
    /// Tells the newest subscription, or its end, from those before.
    private var subscriptionGeneration: UInt32 = 0
    private var isPumpScheduled = false
    private var isSweepScheduled = false
    var isProgressScheduled = false
    var progressWatchers = 0
    /// All watches on this loop.
    private(set) var watcherCount = 0 {
        didSet { status.counts.watchers.add(watcherCount - oldValue) }
    }
    /// The streams with at least one watch, each at its `hubPosition`.
    private(set) var streams: [WatchStream] = []
    /// Those of them whose client waits to hear how far it has seen everything, and until the next look some that no
    /// longer wait.
    var progressRequests: [WatchStream] = []

    package init(
        identity: Identity, status: SharedStatus, store: LoopStore,
        environment: any LoopEnvironment, loop: Int32, fragmentBytesMax: Int,
        progressMilliseconds: UInt64, memory: MemoryAccount = MemoryAccount()
    ) {
        self.memory = memory
        self.identity = identity
        self.status = status
        self.store = store
        self.environment = environment
        self.loop = loop
        self.fragmentBytesMax = fragmentBytesMax
        self.progressMilliseconds = progressMilliseconds
    }

    // MARK: requests of clients

    /// Creates a watch, or tells the client why not.
    ///
    /// - Parameter refusal: why the client may not have it (W20).
    func create(
        _ request: WatchCreateRequest, on stream: WatchStream, refusal: RPCStatus? = nil,
        admission: UInt64 = 0
    ) throws(StorageError) {
        stream.isAbandoned = false
        let state = try store.state()
        if let refusal { return refuse(stream, WatchCancelReason.refused(refusal), state) }
        guard !request.isRangeEmpty else {
            return refuse(stream, WatchCancelReason.emptyRange, state)
        }
        guard request.startRevision >= 0 else {
            return refuse(stream, WatchCancelReason.negativeRevision, state)
        }
        guard stream.watchers.count < WatchLimits.watchesPerStreamMax,
            memory.admits(
                longLived: Watcher.charge(for: request),
                isLightlyLoaded: stream.watchers.count < WatchLimits.lightLoadWatchesMax)
        else {
            memory.memory.record(.watchRefused, client: stream.call.address)
            return refuse(stream, EtcdError.tooManyRequests.rawValue, state)
        }
        guard let id = stream.takeID(requested: request.watchID) else {
            return refuse(stream, WatchCancelReason.duplicateWatchID, state)
        }
        let next = request.startRevision == 0 ? state.revision + 1 : request.startRevision
        let watcher = Watcher(request, id: id, stream: stream, nextRevision: next)
        watcher.admission = admission
        #if SIMULATION
            if ServerBug.watchBeginsEarly.isPlanted, next > 1 { watcher.nextRevision = next - 1 }
        #endif
        if stream.watchers.isEmpty {
            stream.hubPosition = streams.count
            streams.append(stream)
            status.counts.watchStreams.add(1)
        }
        stream.insert(watcher)
        watcherCount += 1
        memory.chargeLongLived(watcher.charge)
        var head = WatchResponseHead(header: header(state.revision), watchID: id)
        head.created = true
        send(head, to: stream)
        if watcher.wantsProgress {
            progressWatchers += 1
            scheduleProgress()
        }
        subscribe()
        #if SIMULATION
            if ServerBug.watchStartsLive.isPlanted { return makeLive(watcher) }
        #endif
        if let delivered, next > delivered {
            makeLive(watcher)
        } else {
            behind.append(watcher)
            schedulePump()
        }
    }

    // A refused watch is created and canceled in one reply, under no id (W2, W3, W7).
    private func refuse(_ stream: WatchStream, _ reason: String, _ state: StoreView) {
        var head = WatchResponseHead(header: header(state.revision), watchID: -1)
        head.created = true
        head.canceled = true
        head.cancelReason = reason
        send(head, to: stream)
    }

    /// Ends a watch at the client's wish; an unknown id gets no reply (W13).
    func cancel(_ id: Int64, on stream: WatchStream) throws(StorageError) {
        guard let watcher = stream.watcher(id) else { return }
        end(watcher, WatchResponseHead(header: header(try store.state().revision), watchID: id))
    }

    /// The call is gone.
    func close(_ stream: WatchStream) {
        stream.transfer = nil
        guard !stream.watchers.isEmpty else { return }
        stream.watchers.forEach(forget)
        stream.removeAll()
        forget(stream)
        unsubscribeIfIdle()
    }

    /// The client has caught up with what was sent to it.
    func drained(_ stream: WatchStream) {
        stream.drained()
        if let transfer = stream.transfer { schedule(transfer) }
        guard stream.watchers.contains(where: { !$0.isLive }) else { return }
        schedulePump()
    }

    // MARK: messages of the replica

    /// Events after `revision` will follow.
    func subscribed(at revision: Int64) {
        // An answer to a former subscription may have come before: what lies between was not sent.
        if delivered != nil { return skipped(through: revision) }
        delivered = revision
        schedulePump()
    }

    /// Hands events to the live watches.
    func deliver(_ batch: EventBatch) {
        guard let delivered else { return }
        precondition(
            batch.revision >= delivered, "events \(batch.revision) after \(delivered)")
        self.delivered = batch.revision
        defer { respondToProgressRequests() }
        guard index.count > 0 else { return }
        send(batch, to: matchEvents(batch))
    }

    /// Notes with each live watch which events of a batch it wants; returns those that want any.
    ///
    /// Once all together have noted too many, those that want another one read the batch from the store.
    private func matchEvents(_ batch: EventBatch) -> [Watcher] {
        var touched: [Watcher] = []
        var matchCount = 0
        var excess: [Watcher] = []
        for (eventIndex, event) in batch.events.enumerated() {
            index.forEachWatcher(of: event.key) { watcher in
                #if SIMULATION
                    if ServerBug.watchIgnoresStart.isPlanted {
                        if watcher.pending.isEmpty { touched.append(watcher) }
                        return watcher.pending.append(Int32(eventIndex))
                    }
                #endif
                guard event.record.revision.main >= watcher.nextRevision,
                    watcher.wants(isDelete: !event.record.isLive)
                else { return }
                // Never the only one that has any: it would have to note as many then.
                guard matchCount < limits.matchesMax || matchCount == watcher.pending.count else {
                    matchCount -= watcher.pending.count
                    return excess.append(watcher)
                }
                if watcher.pending.isEmpty { touched.append(watcher) }
                watcher.pending.append(Int32(eventIndex))
                matchCount += 1
            }
            for watcher in excess {
                let first = watcher.pending.first.map { Int($0) } ?? eventIndex
                watcher.pending = []
                fallBehind(watcher, from: batch.events[first].record.revision.main)
            }
            excess.removeAll(keepingCapacity: true)
        }
        return touched
    }

    /// Events up to `revision` were not handed over: all live watches read them from the store.
    func skipped(through revision: Int64) {
        guard let previous = delivered, revision > previous else { return }
        delivered = revision
        index = WatchIndex()
        forEachLiveWatcher { watcher in
            #if SIMULATION
                if ServerBug.futureWatchRewound.isPlanted { watcher.nextRevision = previous + 1 }
            #endif
            putBehind(watcher, from: max(watcher.nextRevision, previous + 1))
        }
    }

    func forEachLiveWatcher(_ body: (Watcher) -> Void) {
        for stream in streams {
            for watcher in stream.watchers where watcher.isLive { body(watcher) }
        }
    }

    // MARK: live and behind

    func makeLive(_ watcher: Watcher) {
        watcher.isLive = true
        index.insert(watcher)
    }

    /// Takes a watch out of the live ones; it goes on from the store.
    func fallBehind(_ watcher: Watcher, from revision: Int64) {
        index.remove(watcher)
        putBehind(watcher, from: revision)
    }

    private func putBehind(_ watcher: Watcher, from revision: Int64) {
        watcher.isLive = false
        watcher.nextRevision = revision
        behind.append(watcher)
        schedulePump()
    }

    /// Forgets a watch, and tells the client so.
    func end(_ watcher: Watcher, _ head: WatchResponseHead) {
        end([watcher]) { _ in head }
    }

    /// Forgets watches, and tells their clients so.
    ///
    /// Nothing that a stream's other watches have reached is told before: it would seem to hold for these.
    func end(_ watchers: [Watcher], _ head: (Watcher) -> WatchResponseHead) {
        watchers.forEach(forget)
        for watcher in watchers {
            let stream = watcher.stream
            stream.remove(watcher)
            stream.isAbandoned = stream.watchers.isEmpty
            if stream.isAbandoned { forget(stream) }
            var response = head(watcher)
            response.canceled = true
            send(response, to: stream)
        }
        if !progressRequests.isEmpty { scheduleSweep() }
        unsubscribeIfIdle()
    }

    private func forget(_ stream: WatchStream) {
        // The last takes the place of the one that goes: ten thousand streams go in ten thousand steps.
        let position = stream.hubPosition
        precondition(streams[position] === stream, "a stream without watches was forgotten")
        streams.swapAt(position, streams.count - 1)
        streams[position].hubPosition = position
        streams.removeLast()
        if stream.progressRequested != nil {
            stream.progressRequested = nil
            scheduleSweep()
        }
        status.counts.watchStreams.add(-1)
    }

    // All but the lists that hold it.
    private func forget(_ watcher: Watcher) {
        if watcher.isLive {
            index.remove(watcher)
            watcher.isLive = false
        } else {
            scheduleSweep()
        }
        watcher.isCanceled = true
        watcherCount -= 1
        memory.chargeLongLived(-watcher.charge)
        if watcher.wantsProgress { progressWatchers -= 1 }
    }

    /// Does what the end of watches leaves to do, once for all that end in this turn.
    ///
    /// With a connection ten thousand that are behind may end: each would look through all the others.
    private func scheduleSweep() {
        guard !isSweepScheduled else { return }
        isSweepScheduled = true
        environment.later { [self] in
            isSweepScheduled = false
            sweep()
        }
    }

    private func sweep() {
        sweepCount += 1
        behind.removeAll { $0.isCanceled }
        undeliveredStep?.watchers.removeAll { $0.isCanceled }
        if undeliveredStep?.watchers.isEmpty == true { undeliveredStep = nil }
        pausedStep?.removeCanceled()
        if pausedStep?.watchers.isEmpty == true { pausedStep = nil }
        reportSlowWatchers()
        respondToProgressRequests()
    }

    private func unsubscribeIfIdle() {
        guard watcherCount == 0, isSubscribed else { return }
        submit(subscribe: false)
        isSubscribed = false
        delivered = nil
    }

    private func subscribe() {
        guard !isSubscribed, watcherCount > 0 else { return }
        submit(subscribe: true)
        isSubscribed = true
    }

    private func submit(subscribe: Bool) {
        subscriptionGeneration &+= 1
        environment.submit(
            ReplicaRequest(
                ticket: CallTicket(loop: loop, slot: Self.slot, generation: subscriptionGeneration),
                body: .subscribe(subscribe), byteCount: 0))
    }

    /// No call has this slot, so a refused subscription meets no call.
    private static let slot = UInt32.max - 1

    static func owns(_ ticket: CallTicket) -> Bool { ticket.slot == slot }

    /// The replica's queue was full, or it has stopped: the watches wait and ask again.
    ///
    /// The end of a subscription needs no second attempt: events that nobody watches are passed over.
    func subscriptionRefused(_ ticket: CallTicket) {
        guard isSubscribed, ticket.generation == subscriptionGeneration else { return }
        isSubscribed = false
        environment.after(milliseconds: WatchLimits.subscribeRetryMilliseconds) { [self] in
            subscribe()
        }
    }

    /// Tells operators how many watches are behind.
    func reportSlowWatchers() {
        guard behind.count != reportedSlowWatchers else { return }
        status.counts.slowWatchers.add(behind.count - reportedSlowWatchers)
        reportedSlowWatchers = behind.count
    }

    func schedulePump() {
        reportSlowWatchers()
        guard !isPumpScheduled, delivered != nil, !behind.isEmpty else { return }
        isPumpScheduled = true
        let next: () -> Void = { [self] in
            isPumpScheduled = false
            pump()
        }
        // Reading on within a revision gives clients nothing more to take.
        let isOnlyReading = pausedStep != nil && undeliveredStep == nil
        // Soon and not when clients have taken enough: those that hardly read would hold up all others.
        if !isOnlyReading, hasTooMuchUnread() {
            environment.after(milliseconds: WatchLimits.unreadPauseMilliseconds, next)
        } else if !isOnlyReading, isWaitingForMemory {
            environment.after(milliseconds: MemoryQueue.intervalMilliseconds, next)
        } else {
            environment.step(next)
        }
    }

    func header(_ revision: Int64) -> ResponseHeader {
        ResponseHeader(
            clusterID: identity.clusterID, memberID: identity.memberID, revision: revision,
            raftTerm: status.term)
    }
}

extension WatchHub {
    /// Applies the limits that follow from a memory budget.
    package func constrain(to budget: MemoryBudget, loops: Int) {
        let bytes = budget.watchStepBytes(loops: loops)
        limits.stepBytesMax = min(limits.stepBytesMax, bytes)
        limits.matchesMax = min(limits.matchesMax, bytes / 8)
        limits.catchUpMatchesMax = min(limits.catchUpMatchesMax, bytes / 4)
    }
}
