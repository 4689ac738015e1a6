// MemberProcess+Snapshot.swift: fetching pages or a snapshot from another member, piece by piece.
// Belongs here: the way between the two ends. Never here: what they say (Member/Transfer), pages and files
// (Storage/Snapshot).
// Source: Server/Peers/SnapshotExchange.swift, SnapshotSender.swift and SnapshotReceiver.swift.

import Storage

@testable import Member

/// One transfer between two processes.
final class SnapshotTransfer {
    /// Transfers that a process sends at once.
    private static let sendersMax = 2
    private static let chunkBytes = 16 << 10
    /// Reads of 64 KiB in the search for more bad pages: the time for it is bounded.
    private static let searchReadsMax = 64

    private let source: MemberProcess
    private let target: MemberProcess
    private let fetch: SnapshotFetch
    /// What the source answers now.
    private var reply: SnapshotResponder?
    private var isSending = false

    init(
        from source: MemberProcess, to target: MemberProcess, corruption: Corruption?,
        reaching index: UInt64
    ) {
        self.source = source
        self.target = target
        fetch = SnapshotFetch(
            corruption, of: target.store.pages, target.store.log, disk: target.node.disk,
            directory: MemberProcess.directoryPath, notify: target.add)
        fetch.indexMin = index
    }

    private var isPossible: Bool {
        // A connection on which nothing comes for ever is given up.
        source.isAlive && target.isAlive
            && source.node.pausedUntil < .never && target.node.pausedUntil < .never
            && source.world.network.isOpen(from: source.node.machine, to: target.node.machine)
            && source.world.network.isOpen(from: target.node.machine, to: source.node.machine)
            && source.world.network.canResolve(source.node, from: target.node.machine)
    }

    func begin() {
        guard isPossible, source.snapshotsSent < Self.sendersMax else { return fail() }
        source.snapshotsSent += 1
        isSending = true
        do throws(StorageError) {
            var reads = 0
            try fetch.search {
                reads += 1
                return reads <= Self.searchReadsMax
            }
            send(try fetch.begin())
        } catch {
            fail(error)
        }
    }

    /// Puts a question to the source, as it comes out of its frame.
    private func send(_ request: SnapshotFetchRequest) {
        let (kind, bytes) = request.frame
        let opened = sending { () throws(StorageError) in
            try SnapshotFetchRequest(kind, bytes).map { (request) throws(StorageError) in
                try SnapshotResponder(to: request, from: source.store.pages)
            }
        }
        guard let reply = opened ?? nil else { return fail() }
        self.reply = reply
        next()
    }

    /// What the source's end does; nil if it can't, of which the target learns no more than that.
    private func sending<Result>(_ body: () throws(StorageError) -> Result) -> Result? {
        do throws(StorageError) {
            return try body()
        } catch {
            source.world.note(.snapshotFetched, source.node.machine, 0, 2, "not sent: \(error)")
            return nil
        }
    }

    private func next() {
        let world = source.world
        let delay = world.network.latency(from: source.node.machine, to: target.node.machine)
        world.schedule(at: world.now.after(microseconds: delay)) { [self] in deliver() }
    }

    private func deliver() {
        let world = source.world
        guard isPossible else { return fail() }
        for node in [source.node, target.node] where world.isPaused(node) {
            return node.parked.append { [self] in deliver() }
        }
        guard !world.buggify.fires(.brokenTransfer) else { return fail() }
        let bytesMax = world.buggify.fires(.tinyPiece) ? 1 : Self.chunkBytes
        let sent = sending { () throws(StorageError) in try reply?.next(bytesMax: bytesMax) }
        guard let (kind, bytes) = (sent ?? nil)?.frame, let chunk = TransferChunk(kind, bytes)
        else { return fail() }
        do throws(StorageError) {
            handle(try fetch.take(chunk))
        } catch {
            fail(error)
        }
    }

    private func handle(_ step: SnapshotFetch.Step) {
        let world = target.world
        switch step {
        case .more: next()
        case .request(let request):
            noteRepaired()
            send(request)
        case .repaired:
            noteRepaired()
            end()
        case .complete(let state):
            stopSending()
            world.note(.snapshotFetched, target.node.machine, state.index, 0)
            world.marks.reach(.snapshotFetched)
            world.end(target.node, .reinstall)
        case .unexpected: world.fail("snapshot", "received an unexpected snapshot chunk")
        }
    }

    private func noteRepaired() {
        target.world.note(
            .snapshotFetched, target.node.machine, 0, 3,
            "repaired \(fetch.repairedCount), left \(fetch.badPages)")
    }

    private func stopSending() {
        if isSending { source.snapshotsSent -= 1 }
        isSending = false
        reply = nil
    }

    /// - Parameter error: what was wrong at the target's end; nil if nothing came any more.
    private func fail(_ error: StorageError? = nil) {
        stopSending()
        guard target.isAlive else { return }
        if let error {
            target.world.note(.snapshotFetched, target.node.machine, 0, 1, "failed: \(error)")
        }
        target.world.marks.reach(.snapshotBrokenOff)
        end(error)
        guard error == nil else { return }
        do throws(StorageError) {
            try fetch.suspend()
        } catch {
            target.world.marks.reach(.stagingNotSaved)
        }
    }

    /// Lets the target go on with the database that it has.
    private func end(_ error: StorageError? = nil) {
        stopSending()
        target.fetchPlan.ended(error, now: target.tick)
        target.store.pages.resumeCheckpoints()
    }
}

extension MemberProcess {
    /// Begins to fetch a snapshot; false if one is being fetched, or was tried a moment ago.
    ///
    /// - Parameter corruption: what of the own database must not be relied on.
    @discardableResult
    func fetchSnapshot(from member: UInt64, corruption: Corruption?, reaching index: UInt64 = 0) -> Bool
    {
        guard fetchPlan.begin(now: tick) else { return false }
        // One that is down is dialled in vain.
        guard let source = world.machine(of: member).flatMap({ world.nodes[$0].process }) else {
            fetchPlan.ended(nil, now: tick)
            return true
        }
        let delay = world.network.latency(from: node.machine, to: source.node.machine)
        let suspected = fetchPlan.untrustedPages(corruption)
        after(microseconds: delay) {
            $0.receiveSnapshot(from: source, corruption: suspected, reaching: index)
        }
        return true
    }

    private func receiveSnapshot(
        from source: MemberProcess, corruption: Corruption?, reaching index: UInt64
    ) {
        guard corruption == nil || store.pages.holdCheckpoints() else {
            return after(microseconds: .milliseconds(10)) {
                $0.receiveSnapshot(from: source, corruption: corruption, reaching: index)
            }
        }
        SnapshotTransfer(from: source, to: self, corruption: corruption, reaching: index).begin()
    }
}
