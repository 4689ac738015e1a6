// WatchClient.swift: a client that watches keys and resumes on any member when its stream breaks.
// Belongs here: opening, resuming, canceling, recording responses. Never here: checking them (Checkers/).
// Source: etcd's client library, whose watches share a stream and resume after the newest revision seen.

import Raft

@testable import Etcd
@testable import Member

/// Keeps up to three watches open on one stream.
final class WatchClient: SimulatedClient {
    private struct WatchState {
        /// The index in `History.watches`.
        let number: Int
        /// The next expected revision; 0 starts at the current revision.
        var next: Int64 = 0
        /// Whether the member has confirmed the watch and not canceled it since.
        var isCreated = false
        /// Whether the watch requested periodic progress notifications (Rules.md W14).
        var wantsProgressNotifications = false
        /// Whether a notification arrived on this stream since the last `expectProgressNotification`.
        var hasProgressNotification = false
    }

    private unowned(unsafe) let world: World
    private let number: Int
    private let workload: Workload
    /// Decides which streams require a leader.
    private var random: RandomStream
    /// A watch's ID on the stream is its index here plus one.
    private var watches: [WatchState] = []
    private var call: SimulatedCall?
    private var machine = 0
    /// The stream generation; responses on older streams are ignored.
    private var stream = 0
    private var isStopped = false
    /// Whether a progress request is outstanding.
    private(set) var awaitsProgress = false
    /// The revision that a progress response must reach to clear `awaitsProgress`.
    private var wantedProgress: Int64 = 0

    var isBusy: Bool { isStopped && !watches.allSatisfy(\.isCreated) }

    var position: Int64 { watches.reduce(0) { $0 + $1.next } }

    private static let watchesMax = 3

    /// Creates a client that watches all keys, to give the checkers evidence of every change.
    ///
    /// A lease expiry, or a call with an unknown outcome, may leave no other trace in the history.
    init(observing world: World, number: Int) {
        self.world = world
        self.number = number
        workload = Workload(.watch)
        random = world.clients.randomStream(of: number)
        add(Watch(client: number, number: 0, span: .everything, previous: true))
        // Faults may keep this client from connecting until many revisions exist.
        watches[0].next = 1
    }

    init(world: World, number: Int, workload: Workload) {
        self.world = world
        self.number = number
        self.workload = workload
        random = world.clients.randomStream(of: number)
        let keys = max(1, Int(workload["keys"]))
        for _ in 0...world.clientRandom.below(Self.watchesMax) {
            let isWide = world.clientRandom.chance(percent: 60)
            let span =
                isWide
                ? KeySpan(Array("k".utf8), end: Array("l".utf8))
                : KeySpan(world.setup.key(world.clientRandom.below(keys)))
            add(
                Watch(
                    client: number, number: 0, span: span,
                    noPut: world.clientRandom.chance(percent: 10),
                    noDelete: world.clientRandom.chance(percent: 10),
                    previous: world.clientRandom.chance(percent: 50)))
        }
    }

    private func add(_ watch: Watch) {
        var watch = watch
        watch.number = world.clients.history.watches.count
        watches.append(WatchState(number: watch.number))
        world.clients.history.watches.append(watch)
    }

    func start() { open() }

    /// Keeps watching, but no longer closes working streams at random.
    func stop() { isStopped = true }

    /// Requires every watch to reach `revision`, at which the cluster is idle.
    func requireRevision(_ revision: Int64) {
        for watch in watches { world.clients.history.watches[watch.number].mustReach = revision }
    }

    // MARK: the stream

    private func open() {
        machine = world.clientRandom.below(world.nodes.count)
        stream += 1
        let generation = stream
        // Half of the streams require a leader, as all streams of Kubernetes do.
        let needsLeader = random.chance(percent: 50)
        call = world.clients.call(
            machine, .watch, createRequest(of: 0), needsLeader: needsLeader
        ) { [self] bytes in
            if generation == stream { receive(bytes) }
        } onEnd: { [self] _ in
            if generation == stream { reopen() }
        }
        for slot in watches.indices.dropFirst() { call?.request(createRequest(of: slot)) }
        // A progress request is lost with its stream, so repeat it.
        if awaitsProgress { requestProgress() }
        let lifetime = world.clientRandom.within(workload["life"] / 4...2 * workload["life"])
        world.schedule(after: lifetime) { [self] in
            guard generation == stream, !isStopped || isBusy else { return }
            reopen()
        }
        if watches.count > 1 { changeSoon(generation) }
    }

    private func reopen() {
        call?.cancel()
        call = nil
        stream += 1
        for slot in watches.indices { watches[slot].isCreated = false }
        world.marks.reach(.watchResumed)
        let generation = stream
        world.schedule(after: world.clientRandom.within(1...UInt64.milliseconds(300))) { [self] in
            if generation == stream { open() }
        }
    }

    /// Records a new attempt and returns the create request that resumes the watch.
    private func createRequest(of slot: Int) -> [UInt8] {
        let number = watches[slot].number
        let next = watches[slot].next
        let watch = world.clients.history.watches[number]
        var request = WatchCreateRequest()
        request.key = Bytes(watch.span.key)
        request.rangeEnd = Bytes(watch.span.end)
        request.startRevision = next
        request.progressNotify = world.clientRandom.chance(percent: 50)
        request.fragment = world.clientRandom.chance(percent: 20)
        request.prevKV = watch.previous
        request.watchID = Int64(slot + 1)
        if watch.noPut { request.filters.append(WatchCreateRequest.filterNoPut) }
        if watch.noDelete { request.filters.append(WatchCreateRequest.filterNoDelete) }
        watches[slot].isCreated = false
        watches[slot].wantsProgressNotifications = request.progressNotify
        watches[slot].hasProgressNotification = false
        world.clients.history.watches[number].attempts.append(
            WatchAttempt(
                member: world.nodes[machine].identity.member.rawValue,
                started: world.now.microseconds,
                startRevision: next))
        world.note(.call, machine, UInt64(self.number), UInt64(bitPattern: next), "watch")
        return WatchRequest.create(request).encoded()
    }

    /// Cancels a watch or requests progress, at random intervals.
    private func changeSoon(_ generation: Int) {
        world.schedule(after: world.clientRandom.heavyTail(mean: workload["life"] / 8)) { [self] in
            guard generation == stream, !isStopped else { return }
            let slot = world.clientRandom.below(watches.count)
            if world.clientRandom.chance(percent: 50) {
                requestProgress()
            } else if watches[slot].isCreated {
                var request = WatchCancelRequest()
                request.watchID = Int64(slot + 1)
                updateAttempt(of: slot) { $0.isCancelRequested = true }
                call?.request(WatchRequest.cancel(request).encoded())
            }
            changeSoon(generation)
        }
    }

    /// Sends progress requests until a response reports at least `revision`.
    func requestProgress(reaching revision: Int64 = 0) {
        awaitsProgress = true
        wantedProgress = max(wantedProgress, revision)
        call?.request(WatchRequest.progress.encoded())
    }

    /// Makes each watch that requested progress notifications wait for a new one.
    func expectProgressNotification() {
        for slot in watches.indices { watches[slot].hasProgressNotification = false }
    }

    var awaitsProgressNotification: Bool {
        watches.contains { $0.wantsProgressNotifications && !$0.hasProgressNotification }
    }

    // MARK: responses

    private func receive(_ bytes: [UInt8]) {
        do throws(WireError) {
            note(try ReceivedWatchResponse(decoding: bytes))
        } catch {
            world.fail("codec", "a watch response cannot be read: \(error)")
        }
    }

    private func note(_ response: ReceivedWatchResponse) {
        guard response.watchID > 0 else {
            // A response without a watch ID is either a rejected create request or the response to a progress request.
            if response.canceled { return handleRejection() }
            awaitsProgress = awaitsProgress && response.revision < wantedProgress
            // The member was behind, or merged this request with an earlier one, so ask again.
            if awaitsProgress { requestProgress() }
            for slot in watches.indices where watches[slot].isCreated {
                note(.progress, response.revision, of: slot)
            }
            return
        }
        let slot = Int(response.watchID) - 1
        guard watches.indices.contains(slot) else {
            return world.fail("codec", "a watch response names watch \(response.watchID)")
        }
        let content: WatchReceipt.Content
        if response.canceled {
            content = .canceled(compactRevision: response.compactRevision)
        } else if response.created {
            content = .created
        } else if response.events.isEmpty {
            content = .progress
            watches[slot].hasProgressNotification = true
        } else {
            content = .events(response.events.map(\.plain), fragment: response.fragment)
        }
        note(content, response.revision, of: slot)
    }

    /// Reopens the stream; every request is valid, so a rejection fails the run unless the disk was faulty.
    private func handleRejection() {
        let node = world.nodes[machine]
        if node.disk.isHealthy {
            world.fail(
                Violation.Rule.watchCancel.rawValue,
                "\(node.name) rejected a watch of client \(number), although its disk never failed")
        }
        reopen()
    }

    private func updateAttempt(of slot: Int, _ change: (inout WatchAttempt) -> Void) {
        let number = watches[slot].number
        let newest = world.clients.history.watches[number].attempts.count - 1
        change(&world.clients.history.watches[number].attempts[newest])
    }

    private func note(_ content: WatchReceipt.Content, _ revision: Int64, of slot: Int) {
        let receipt = WatchReceipt(at: world.now.microseconds, revision: revision, content)
        updateAttempt(of: slot) { $0.receipts.append(receipt) }
        world.note(.answer, -1, UInt64(self.number), UInt64(bitPattern: revision), "watch")
        switch content {
        case .created:
            watches[slot].isCreated = true
            // A watch without a start revision begins after the revision in the response.
            if watches[slot].next == 0 { watches[slot].next = revision + 1 }
        case .events(let events, let isFragment):
            // If the stream breaks after a fragment, the whole revision must be requested again.
            let newest = events.last?.revision ?? 0
            watches[slot].next = max(watches[slot].next, isFragment ? newest : newest + 1)
        case .progress: watches[slot].next = max(watches[slot].next, revision + 1)
        case .canceled(let compacted):
            if compacted > 0 {
                world.marks.reach(.watchCompacted)
                watches[slot].next = max(watches[slot].next, compacted)
            }
            call?.request(createRequest(of: slot))
        }
    }
}
