// WatchClient.swift: a client that wants every change of some keys, over broken streams and on any member.
// Belongs here: opening, resuming, canceling, noting what came. Never here: whether it is right (Checkers/).
// Source: what etcd's client library does: its watches share a stream, and resume after the newest revision seen.

@testable import EtcdResponses
@testable import Etcd
@testable import Member

/// Some watches on one stream, kept up.
final class WatchClient: SimulatedClient {
    /// One watch.
    private struct Wish {
        /// Its place in the history.
        let number: Int
        /// The first revision that has not come; 0: from now on.
        var next: Int64 = 0
        /// The stream has confirmed it, and not ended it since.
        var isCreated = false
        /// It wants to be told from time to time how far it has seen everything (W14).
        var wantsNotices = false
        /// It was told so on this stream, since that was awaited last.
        var hasNotice = false
    }

    private unowned(unsafe) let world: World
    private let number: Int
    private let workload: Workload
    /// Decides which streams need a leader.
    private var dice: RandomStream
    /// The id of each on a stream is one more than its place here.
    private var wishes: [Wish] = []
    private var call: SimulatedCall?
    private var place = 0
    /// Counts the streams: what comes on an older one is not listened to.
    private var stream = 0
    private var isStopped = false
    /// It has asked how far it has seen everything, and was not told yet.
    private(set) var awaitsProgress = false
    /// An answer below this revision is that to an earlier question.
    private var wantedProgress: Int64 = 0

    var isBusy: Bool { isStopped && !wishes.allSatisfy(\.isCreated) }

    /// The sum of the revisions that its watches expect next.
    var position: Int64 { wishes.reduce(0) { $0 + $1.next } }

    private static let watchesMax = 3

    /// A watch on every change of every key: what a lost call or a lease did may leave no other trace.
    init(observing world: World, number: Int) {
        self.world = world
        self.number = number
        workload = Workload(.watch)
        dice = world.clients.dice(of: number)
        add(Watch(client: number, number: 0, span: .everything, previous: true))
    }

    init(world: World, number: Int, workload: Workload) {
        self.world = world
        self.number = number
        self.workload = workload
        dice = world.clients.dice(of: number)
        let keys = max(1, Int(workload["keys"]))
        for _ in 0...world.clientDice.below(Self.watchesMax) {
            let isWide = world.clientDice.chance(percent: 60)
            let span =
                isWide
                ? KeySpan(Array("k".utf8), end: Array("l".utf8))
                : KeySpan(Array("k\(world.clientDice.below(keys))".utf8))
            add(
                Watch(
                    client: number, number: 0, span: span,
                    noPut: world.clientDice.chance(percent: 10),
                    noDelete: world.clientDice.chance(percent: 10),
                    previous: world.clientDice.chance(percent: 50)))
        }
    }

    private func add(_ watch: Watch) {
        var watch = watch
        watch.number = world.clients.history.watches.count
        wishes.append(Wish(number: watch.number))
        world.clients.history.watches.append(watch)
    }

    func start() { open() }

    /// It goes on watching, but leaves no stream by itself any more.
    func stop() { isStopped = true }

    /// The cluster is quiet at this revision: everything must have come.
    func settle(_ revision: Int64) {
        for wish in wishes { world.clients.history.watches[wish.number].mustReach = revision }
    }

    // MARK: the stream

    private func open() {
        place = world.clientDice.below(world.nodes.count)
        stream += 1
        let own = stream
        // Kubernetes always asks for a leader.
        let needsLeader = dice.chance(percent: 50)
        call = world.clients.call(
            place, .watch, creation(of: 0), needsLeader: needsLeader
        ) { [self] bytes in
            if own == stream { take(bytes) }
        } onEnd: { [self] _ in
            if own == stream { reopen() }
        }
        for wish in wishes.indices.dropFirst() { call?.request(creation(of: wish)) }
        // What was asked on an earlier stream is answered on none.
        if awaitsProgress { askForProgress() }
        let life = world.clientDice.within(workload["life"] / 4...2 * workload["life"])
        world.schedule(after: life) { [self] in
            guard own == stream, !isStopped || isBusy else { return }
            reopen()
        }
        if wishes.count > 1 { changeSoon(own) }
    }

    private func reopen() {
        call?.cancel()
        call = nil
        stream += 1
        for wish in wishes.indices { wishes[wish].isCreated = false }
        world.marks.reach(.watchResumed)
        let own = stream
        world.schedule(after: world.clientDice.within(1...UInt64.milliseconds(300))) { [self] in
            if own == stream { open() }
        }
    }

    /// The message that creates a watch where it left off.
    private func creation(of wish: Int) -> [UInt8] {
        let number = wishes[wish].number
        let next = wishes[wish].next
        let watch = world.clients.history.watches[number]
        var request = WatchCreateRequest()
        request.key = Bytes(watch.span.key)
        request.rangeEnd = Bytes(watch.span.end)
        request.startRevision = next
        request.progressNotify = world.clientDice.chance(percent: 50)
        request.fragment = world.clientDice.chance(percent: 20)
        request.prevKV = watch.previous
        request.watchID = Int64(wish + 1)
        if watch.noPut { request.filters.append(WatchCreateRequest.filterNoPut) }
        if watch.noDelete { request.filters.append(WatchCreateRequest.filterNoDelete) }
        wishes[wish].isCreated = false
        wishes[wish].wantsNotices = request.progressNotify
        wishes[wish].hasNotice = false
        world.clients.history.watches[number].attempts.append(
            WatchAttempt(
                member: world.nodes[place].identity.memberID, started: world.now.microseconds,
                startRevision: next))
        world.note(.call, place, UInt64(self.number), UInt64(bitPattern: next), "watch")
        return WatchRequest.create(request).encoded()
    }

    /// Now and then it cancels one of its watches, or asks how far it has seen everything.
    private func changeSoon(_ own: Int) {
        world.schedule(after: world.clientDice.heavyTail(mean: workload["life"] / 8)) { [self] in
            guard own == stream, !isStopped else { return }
            let wish = world.clientDice.below(wishes.count)
            if world.clientDice.chance(percent: 50) {
                askForProgress()
            } else if wishes[wish].isCreated {
                var request = WatchCancelRequest()
                request.watchID = Int64(wish + 1)
                alterAttempt(of: wish) { $0.isCancelAsked = true }
                call?.request(WatchRequest.cancel(request).encoded())
            }
            changeSoon(own)
        }
    }

    /// Asks how far it has seen everything.
    ///
    /// - Parameter revision: an answer below it is that to an earlier question, and does not count.
    func askForProgress(reaching revision: Int64 = 0) {
        awaitsProgress = true
        wantedProgress = max(wantedProgress, revision)
        call?.request(WatchRequest.progress.encoded())
    }

    /// From now on each watch that wants notices waits for the next one.
    func awaitNotice() {
        for wish in wishes.indices { wishes[wish].hasNotice = false }
    }

    var awaitsNotice: Bool { wishes.contains { $0.wantsNotices && !$0.hasNotice } }

    // MARK: what comes

    private func take(_ bytes: [UInt8]) {
        do throws(WireError) {
            note(try DecodedWatch(decoding: bytes))
        } catch {
            world.fail("codec", "a watch response cannot be read: \(error)")
        }
    }

    private func note(_ response: DecodedWatch) {
        guard response.watchID > 0 else {
            // A watch that is refused has no id of its own.
            if response.canceled { return refused() }
            awaitsProgress = awaitsProgress && response.revision < wantedProgress
            // The member was behind, and questions that wait together have one answer: it asks until it is told.
            if awaitsProgress { askForProgress() }
            for wish in wishes.indices where wishes[wish].isCreated {
                note(.progress, response.revision, of: wish)
            }
            return
        }
        let wish = Int(response.watchID) - 1
        guard wishes.indices.contains(wish) else {
            return world.fail("codec", "a watch response names watch \(response.watchID)")
        }
        let content: WatchReceipt.Content
        if response.canceled {
            content = .canceled(compactRevision: response.compactRevision)
        } else if response.created {
            content = .created
        } else if response.events.isEmpty {
            content = .progress
            wishes[wish].hasNotice = true
        } else {
            content = .events(response.events.map(\.plain), fragment: response.fragment)
        }
        note(content, response.revision, of: wish)
    }

    /// All that it asks for is allowed: whoever can read the store has no reason to refuse it.
    private func refused() {
        let node = world.nodes[place]
        if node.disk.isSound {
            world.fail(
                Violation.Rule.watchCancel.rawValue,
                "\(node.name) rejected a watch of client \(number), although its disk never failed")
        }
        reopen()
    }

    /// Changes the record of a watch on this stream.
    private func alterAttempt(of wish: Int, _ change: (inout WatchAttempt) -> Void) {
        let number = wishes[wish].number
        let newest = world.clients.history.watches[number].attempts.count - 1
        change(&world.clients.history.watches[number].attempts[newest])
    }

    private func note(_ content: WatchReceipt.Content, _ revision: Int64, of wish: Int) {
        let receipt = WatchReceipt(at: world.now.microseconds, revision: revision, content)
        alterAttempt(of: wish) { $0.receipts.append(receipt) }
        world.note(.answer, -1, UInt64(self.number), UInt64(bitPattern: revision), "watch")
        switch content {
        case .created:
            wishes[wish].isCreated = true
            // From now on: the watch begins after the revision that the answer names.
            if wishes[wish].next == 0 { wishes[wish].next = revision + 1 }
        case .events(let events, let isFragment):
            // A revision that came in part is wanted again as a whole.
            let newest = events.last?.revision ?? 0
            wishes[wish].next = max(wishes[wish].next, isFragment ? newest : newest + 1)
        case .progress: wishes[wish].next = max(wishes[wish].next, revision + 1)
        case .canceled(let compacted):
            if compacted > 0 {
                world.marks.reach(.watchCompacted)
                wishes[wish].next = max(wishes[wish].next, compacted)
            }
            call?.request(creation(of: wish))
        }
    }
}
