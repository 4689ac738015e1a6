// WatchHub.swift: the watches of one event loop, each of which is either live or behind.
// Belongs here: matching events to watches. Never here: encoding (WatchHub+Send.swift), reading history
// (WatchHub+CatchUp.swift). Source: Rules.md W1-W23.
// A "live" watch gets its events as the replica delivers them. A watch that is "behind" reads them from the store, in
// bounded scans called catch-up steps.
//
//   behind --(has reached `delivered`)-----------------------------> live
//   live ----(stream congested, limit reached, or events skipped)--> behind
//
// A new watch is live if `delivered` is known and the watch starts after it; otherwise it is behind.
//
// Invariants: `delivered` is the last revision whose events this loop has received; a live watch has been sent every
// event up to `delivered`; a watch that is behind has been sent every event before its `nextRevision`.

package import Calls
internal import Etcd
package import Member
internal import Raft
internal import Storage

/// The watches of one event loop; confined to that loop.
package final class WatchHub {
    let identity: Identity
    let status: SharedStatus
    let store: LoopStore
    let environment: any LoopEnvironment
    let loop: Int32
    let memory: MemoryAccount
    /// A larger response is split into fragments for watches that set `fragment` (Rules.md W12).
    let fragmentBytesMax: Int
    /// The interval of progress notifications for idle watches that set `progress_notify` (Rules.md W14).
    let progressMilliseconds: UInt64
    var limits = WatchLoopLimits()

    var index = WatchIndex()
    /// Watches that are not live, longest-waiting first.
    var behind: [Watcher] = []
    /// A finished catch-up step whose events some watches have not received yet.
    var undeliveredStep: CatchUpStep?
    /// A step that paused within a large revision; no other step starts until it finishes.
    var pausedStep: CatchUpStep?
    /// The cache misses of catching up; no step starts while their pages are fetched.
    let cold = ColdRead()
    /// The maximum number of watches in the next catch-up step.
    var watchesPerStep = WatchLimits.catchUpWatchesMin
    /// How many changes may still be read by steps in queue order, which start at the longest-waiting watch.
    ///
    /// Normal steps start at the watch furthest behind. If every step did so, that watch could starve the rest.
    var queueOrderBudget = 0
    /// The total number of changes that catch-up steps have read.
    var changesRead = 0
    /// Whether a retry is scheduled for watches whose events could not be read.
    var isRetryScheduled = false
    /// How often `sweep` has cleaned up after canceled watches.
    private(set) var sweepCount = 0
    /// Event bytes sent since the last reset; the count is reset after a turn in which it passes `turnBytesMin`.
    var turnBytes = 0
    /// An estimate of the bytes that clients have yet to read: the last measured total, plus the events sent since.
    var unreadBytes = 0
    /// Whether the last step of catching up left events unsent for lack of memory.
    var isWaitingForMemory = false
    /// The size of `behind` as last reported to the metrics.
    private var reportedSlowWatchers = 0
    /// The last revision that this loop has received; nil until the replica confirms the loop's event subscription.
    private(set) var delivered: Int64?
    private var isSubscribed = false
    /// Distinguishes the newest subscribe or unsubscribe request from earlier ones.
    private var subscriptionGeneration: UInt32 = 0
    private var isCatchUpScheduled = false
    private var isSweepScheduled = false
    var isProgressScheduled = false
    var progressWatchers = 0
    private(set) var watcherCount = 0 {
        didSet { status.counts.watchers.add(watcherCount - oldValue) }
    }
    /// The streams with at least one watch, each at its `hubPosition`.
    private(set) var streams: [WatchStream] = []
    /// The streams with a pending progress request; stale entries stay until `respondToProgressRequests` runs.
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

    // MARK: client requests

    /// Creates a watch, or sends the client the reason for refusing it.
    ///
    /// - Parameters:
    ///   - refusal: the authorization error, if any (Rules.md W20).
    ///   - admission: the number under which `WatchAdmissions` rechecks the watch's authorization; 0 for none.
    func create(
        _ request: WatchCreateRequest, on stream: WatchStream, refusal: RPCStatus? = nil,
        admission: UInt64 = 0
    ) throws(StorageError) {
        stream.hasLostLastWatch = false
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
            memory.shared.record(.watchRefused, client: stream.call.address)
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
            scheduleCatchUp()
        }
    }

    // A refused watch is reported as created and canceled in one response, with ID -1 (Rules.md W2, W3, W7).
    private func refuse(_ stream: WatchStream, _ reason: String, _ state: StoreView) {
        var head = WatchResponseHead(header: header(state.revision), watchID: -1)
        head.created = true
        head.canceled = true
        head.cancelReason = reason
        send(head, to: stream)
    }

    /// Cancels a watch at the client's request; an unknown ID gets no response (Rules.md W13).
    func cancel(_ id: Int64, on stream: WatchStream) throws(StorageError) {
        guard let watcher = stream.watcher(id) else { return }
        end(watcher, WatchResponseHead(header: header(try store.state().revision), watchID: id))
    }

    /// Removes all watches of a finished call.
    func close(_ stream: WatchStream) {
        stream.transfer = nil
        guard !stream.watchers.isEmpty else { return }
        stream.watchers.forEach(forget)
        stream.removeAll()
        forget(stream)
        unsubscribeIfIdle()
    }

    /// Resumes a stream whose client has read its buffered output.
    func drained(_ stream: WatchStream) {
        stream.drained()
        if let transfer = stream.transfer { schedule(transfer) }
        guard stream.watchers.contains(where: { !$0.isLive }) else { return }
        scheduleCatchUp()
    }

    // MARK: messages from the replica

    /// Handles the replica's confirmation that it will deliver all events after `revision`.
    func subscribed(at revision: Int64) {
        // A second confirmation means that the loop resubscribed, and missed the events in between.
        if delivered != nil { return skipped(through: revision) }
        delivered = revision
        scheduleCatchUp()
    }

    func deliver(_ batch: EventBatch) {
        guard let delivered else { return }
        precondition(
            batch.revision >= delivered, "events \(batch.revision) after \(delivered)")
        self.delivered = batch.revision
        defer { respondToProgressRequests() }
        guard index.count > 0 else { return }
        send(batch, to: matchEvents(batch))
    }

    /// Records in each live watch's `pending` the events that it matches; returns the watches with a match.
    ///
    /// Once `matchesMax` is reached, a watch with a further match falls behind and reads the batch from the store.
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
                // At the limit of matches, the watch falls behind, unless all matches so far are its own.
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

    /// Makes all live watches fall behind, because the replica did not deliver the events up to `revision`.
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

    /// Removes a watch from the live index; it then reads its events from the store.
    func fallBehind(_ watcher: Watcher, from revision: Int64) {
        index.remove(watcher)
        putBehind(watcher, from: revision)
    }

    private func putBehind(_ watcher: Watcher, from revision: Int64) {
        watcher.isLive = false
        watcher.nextRevision = revision
        behind.append(watcher)
        scheduleCatchUp()
    }

    func end(_ watcher: Watcher, _ head: WatchResponseHead) {
        end([watcher]) { _ in head }
    }

    /// Cancels watches, and notifies their clients.
    ///
    /// Pending progress requests get their responses only after the cancellations. Otherwise a client would conclude
    /// that a canceled watch had received all events up to the reported revision.
    func end(_ watchers: [Watcher], _ head: (Watcher) -> WatchResponseHead) {
        watchers.forEach(forget)
        for watcher in watchers {
            let stream = watcher.stream
            stream.remove(watcher)
            stream.hasLostLastWatch = stream.watchers.isEmpty
            if stream.hasLostLastWatch { forget(stream) }
            var response = head(watcher)
            response.canceled = true
            send(response, to: stream)
        }
        if !progressRequests.isEmpty { scheduleSweep() }
        unsubscribeIfIdle()
    }

    private func forget(_ stream: WatchStream) {
        // Swap with the last stream, so that removal takes constant time.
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

    // Marks a watch as canceled and releases its resources; its stream and `behind` still list it.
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

    /// Schedules one cleanup for all watches that are canceled in this turn.
    ///
    /// One connection may close ten thousand watches, and scanning `behind` for each would take quadratic time.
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

    /// Marks the tickets of subscription requests; `CallTable` never gives this slot to a client's call.
    private static let slot = UInt32.max - 1

    static func owns(_ ticket: CallTicket) -> Bool { ticket.slot == slot }

    /// Retries a subscription that failed because the replica's queue was full or the replica has stopped.
    ///
    /// A failed unsubscribe needs no retry: events without watches are ignored.
    func subscriptionRefused(_ ticket: CallTicket) {
        guard isSubscribed, ticket.generation == subscriptionGeneration else { return }
        isSubscribed = false
        environment.after(milliseconds: WatchLimits.subscribeRetryMilliseconds) { [self] in
            subscribe()
        }
    }

    /// Updates the metric of watches that are behind.
    func reportSlowWatchers() {
        guard behind.count != reportedSlowWatchers else { return }
        status.counts.slowWatchers.add(behind.count - reportedSlowWatchers)
        reportedSlowWatchers = behind.count
    }

    func scheduleCatchUp() {
        reportSlowWatchers()
        guard !isCatchUpScheduled, delivered != nil, !behind.isEmpty else { return }
        isCatchUpScheduled = true
        let next: () -> Void = { [self] in
            isCatchUpScheduled = false
            advanceCatchUp()
        }
        // A paused step sends nothing until it finishes, so continuing it is not throttled.
        let isOnlyReading = pausedStep != nil && undeliveredStep == nil
        // Throttle with a timer. Waiting until clients have read their data would let slow ones block all the others.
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
            clusterID: identity.clusterID, memberID: identity.member.rawValue, revision: revision,
            raftTerm: status.raft.term.rawValue)
    }
}

extension WatchHub {
    /// Lowers the watch limits to fit a memory budget that `loops` event loops share.
    package func constrain(to budget: MemoryBudget, loops: Int) {
        let bytes = budget.watchStepBytes(loops: loops)
        limits.stepBytesMax = min(limits.stepBytesMax, bytes)
        limits.matchesMax = min(limits.matchesMax, bytes / 8)
        limits.catchUpMatchesMax = min(limits.catchUpMatchesMax, bytes / 4)
    }
}
